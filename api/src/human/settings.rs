//! The settings of a user, a group or a folder as rows of text, and the labels of their fields.

use flotilla_model::{Filters, KeyFingerprint, LoginMethods, Membership, Protocol, Rule, Status, UserSpec};

use super::rules::{display_access_times, display_mount, display_patterns, display_retention};
use super::value::{format_number, sanitize};
use super::{permissions, protocols, size};

/// The kinds of membership, in the order of their numbers in the API.
pub const MEMBERSHIPS: [&str; 3] = ["Primary", "Secondary", "No effect"];

/// The name and the label of each field.
pub const LABELS: [(&str, &str); 50] = [
    ("public_keys", "Public keys"),
    ("password", "Password"),
    ("permissions", "Permissions"),
    ("quota_size", "Space"),
    ("quota_files", "Files"),
    ("max_upload_file_size", "Largest file"),
    ("upload_bandwidth", "Upload speed"),
    ("download_bandwidth", "Download speed"),
    ("max_sessions", "Sessions"),
    ("status", "State"),
    ("expiration_date", "Last day"),
    ("denied_login_methods", "Login methods"),
    ("denied_protocols", "Protocols"),
    ("allowed_ip", "Allowed addresses"),
    ("denied_ip", "Denied addresses"),
    ("home_dir", "Home folder"),
    ("filesystem", "Store settings"),
    ("uid", "Owner (uid)"),
    ("gid", "Group (gid)"),
    ("role", "Role"),
    ("email", "E-mail"),
    ("description", "Description"),
    ("additional_info", "Notes"),
    ("groups", "Groups"),
    ("expires_in", "Expires after (days)"),
    ("mapped_path", "Path"),
    ("virtual_folders", "Mounted folders"),
    ("file_patterns", "File patterns"),
    ("retention", "Retention"),
    ("access_time", "Access times"),
    ("start_directory", "Start folder"),
    ("upload_data_transfer", "May upload"),
    ("download_data_transfer", "May download"),
    ("total_data_transfer", "Both together"),
    ("data_transfer_monthly", "Counted"),
    ("total_upload_bandwidth", "All uploads"),
    ("total_download_bandwidth", "All downloads"),
    ("two_factor_protocols", "One-time code"),
    ("allow_certificates", "SSH certificates"),
    ("ftp_security", "TLS for FTP"),
    ("checked_by", "Checked by"),
    ("external_auth_cache_time", "Directory cache (s)"),
    ("upload_mode", "Upload mode"),
    ("ftp_upload_end", "End of an FTP upload"),
    ("ftp_tls_reuse", "TLS reuse for FTP"),
    ("ftp_ascii", "FTP ASCII mode"),
    ("ftp_data_addresses", "FTP data also from"),
    ("portal", "Portal"),
    ("web_client", "Denied in the portal"),
    ("list_entry", "List entry"),
];

/// Returns a field's label, or its name if it has none.
pub fn label(field: &str) -> &str {
    LABELS.iter().find(|(known, _)| *known == field).map_or(field, |(_, label)| label)
}

/// A value that is set, or one entry of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    pub field: &'static str,
    /// What identifies the entry of a list, such as its path. It is empty for a single value.
    pub key: String,
    pub text: String,
}

/// Collects rows, and leaves out the values that are not set.
#[derive(Default)]
pub struct Rows(pub Vec<Row>);

impl Rows {
    pub fn text(&mut self, field: &'static str, text: &str) {
        self.entry(field, "", text);
    }

    pub fn number(&mut self, field: &'static str, number: u64) {
        if number != 0 {
            self.text(field, &format_number(field, number));
        }
    }

    /// Adds a size. One that a unit would round also gets its bytes, so that each change shows.
    pub fn size(&mut self, field: &'static str, bytes: u64) {
        let shown = size::display(bytes);
        match bytes {
            0 => {}
            _ if size::parse(&shown) == Ok(bytes) => self.text(field, &shown),
            _ => self.text(field, &format!("{shown} ({bytes} bytes)")),
        }
    }

    fn flag(&mut self, field: &'static str, is_set: bool, word: &str) {
        self.text(field, if is_set { word } else { "" });
    }

    fn entry(&mut self, field: &'static str, key: &str, text: &str) {
        if !text.is_empty() {
            self.0.push(Row { field, key: key.to_owned(), text: sanitize(text) });
        }
    }

    fn list(&mut self, field: &'static str, items: &[String]) {
        items.iter().for_each(|item| self.entry(field, item, item));
    }

    /// Describes settings whose home is at `home`. Keys appear as fingerprints, and a password only as set.
    pub fn of(spec: &UserSpec, home: &str) -> Rows {
        let mut rows = Rows::default();
        rows.flag("status", spec.status == Status::Disabled, "disabled");
        rows.flag("password", spec.password_hash.is_some(), "set");
        let keys = spec.public_keys.iter().filter_map(|line| Some(KeyFingerprint::of(line)?.to_string()));
        rows.list("public_keys", &Vec::from_iter(keys));
        rows.number("expiration_date", spec.expiration_date);
        for one in &spec.groups {
            let kind = membership(one.membership).to_lowercase();
            rows.entry("groups", one.group.as_str(), &format!("{} ({kind})", one.group));
        }
        rows.text("home_dir", home);
        for (path, held) in &spec.permissions {
            rows.entry("permissions", path, &format!("{path}={}", permissions::display(held)));
        }
        rows.size("quota_size", spec.quota_size);
        rows.number("quota_files", spec.quota_files);
        rows.number("max_sessions", spec.max_sessions.into());
        rows.number("upload_bandwidth", spec.upload_bandwidth);
        rows.number("download_bandwidth", spec.download_bandwidth);
        rows.number("uid", spec.uid.into());
        rows.number("gid", spec.gid.into());
        rows.text("role", spec.role.as_ref().map_or("", |role| role.as_str()));
        rows.filters(&spec.filters);
        spec.rules.all().into_iter().filter(Rule::is_set).for_each(|rule| rows.rule(&rule));
        rows
    }

    fn filters(&mut self, filters: &Filters) {
        self.size("max_upload_file_size", filters.max_upload_file_size);
        self.list("allowed_ip", &filters.allowed_ip);
        self.list("denied_ip", &filters.denied_ip);

        // The command line prints these texts after "denied_…", so each has a verb of its own.
        let methods = &filters.denied_login_methods;
        self.flag("denied_login_methods", !methods.is_empty(), &format!("allows {}", login_methods(methods)));
        self.text("denied_protocols", &protocols::denied(&filters.denied_protocols));
    }

    fn rule(&mut self, rule: &Rule) {
        let field = rule.name();
        match rule {
            Rule::Mounts(all) => all.iter().for_each(|one| self.entry(field, &one.virtual_path, &display_mount(one))),
            Rule::FilePatterns(all) => all.iter().for_each(|one| self.entry(field, &one.path, &display_patterns(one))),
            Rule::Retention(all) => all.iter().for_each(|one| self.entry(field, &one.path, &display_retention(one))),
            Rule::AccessTimes(periods) => self.list(field, &display_access_times(periods)),
            Rule::TwoFactorProtocols(items)
            | Rule::FtpDataAddresses(items)
            | Rule::Portal(items)
            | Rule::WebClient(items) => self.list(field, items),
            Rule::StartDirectory(text)
            | Rule::CheckedBy(text)
            | Rule::FtpUploadEnd(text)
            | Rule::FtpTlsReuse(text)
            | Rule::FtpAscii(text)
            | Rule::UploadMode(text) => self.text(field, text),
            Rule::TotalUploadBandwidth(rate) | Rule::TotalDownloadBandwidth(rate) => self.number(field, *rate),
            Rule::ExternalAuthCacheSeconds(seconds) => self.number(field, (*seconds).into()),
            Rule::AllowCertificates(_) => self.text(field, "accepted"),
            Rule::RequireFtpTls(_) => self.text(field, "required"),
            Rule::TransferQuota(quota) => {
                self.size("upload_data_transfer", quota.upload_bytes);
                self.size("download_data_transfer", quota.download_bytes);
                self.size("total_data_transfer", quota.total_bytes);
                self.flag("data_transfer_monthly", quota.monthly, "per month");
            }
        }
    }
}

pub fn membership(kind: Membership) -> &'static str {
    MEMBERSHIPS[kind as usize]
}

/// Names the logins that a list of denied methods leaves open.
pub fn login_methods(denied: &[String]) -> String {
    let ssh = LoginMethods::over_ssh(&Filters { denied_login_methods: denied.to_vec(), ..Filters::default() });
    let over_ssh = match (ssh.key, ssh.password) {
        (true, true) => "key or password",
        (true, false) => "key only",
        (false, true) => "password only",
        _ if ssh.has_two_steps() => "key, then password",
        _ => "only behind sshd",
    };

    let denies_password = denied.iter().any(|method| method == "password");
    if denies_password || ssh.prompt {
        return over_ssh.to_owned();
    }
    if ssh.password {
        return format!("{over_ssh}, without a prompt");
    }

    let others = protocols::list("or", |protocol| match protocol {
        Protocol::Ssh => false,
        Protocol::Ftp | Protocol::Http => true,
    });
    format!("{over_ssh} over SSH, and a password where {others} is open")
}
