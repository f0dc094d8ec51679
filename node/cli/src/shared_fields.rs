//! Command-line options for the fields that users and groups have in common.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;
use flotilla_proto::admin::v1;

use super::failure::CliError;
use super::rule_fields::RuleFields;
use super::user_fields::read_text;

#[derive(Args, Clone, Debug, Default)]
pub(super) struct SharedFields {
    /// Home folder, as an absolute path inside a storage. Default: a folder named after the user in the first storage.
    /// A group's may contain %username% and %role%.
    #[arg(long)]
    home_dir: Option<String>,
    /// JSON file that describes a store of its own on S3, Azure, Swift or Tahoe-LAFS.
    #[arg(long, value_name = "FILE", conflicts_with = "home_dir")]
    filesystem_file: Option<PathBuf>,
    /// Maximum number of concurrent sessions in the whole cluster; 0 = unlimited.
    #[arg(long)]
    max_sessions: Option<u32>,
    /// Size quota, in bytes or with a unit: 10MiB; 0 = unlimited.
    #[arg(long, value_parser = crate::values::size)]
    quota_size: Option<u64>,
    /// Maximum number of files and symlinks; 0 = unlimited.
    #[arg(long)]
    quota_files: Option<u64>,
    /// Permissions in a folder, such as /in=list,upload. Repeat it for each folder, "/" included. Replaces all entries.
    #[arg(long = "permission", value_name = "PATH=PERMISSIONS")]
    permissions: Vec<String>,
    /// Upload speed of each connection, in KB/s (1,000 bytes) or with a unit: 10MiB; 0 = unlimited.
    #[arg(long, value_parser = crate::values::rate)]
    upload_bandwidth: Option<u64>,
    /// Download speed of each connection, in KB/s (1,000 bytes) or with a unit: 10MiB; 0 = unlimited.
    #[arg(long, value_parser = crate::values::rate)]
    download_bandwidth: Option<u64>,
    #[command(flatten)]
    filters: FilterFields,
    #[command(flatten)]
    rules: RuleFields,
}

#[derive(Args, Clone, Debug, Default)]
struct FilterFields {
    /// Address or network to allow logins from, such as 192.0.2.0/24. Can be repeated. Replaces the current list. ""
    /// allows all.
    #[arg(long)]
    allowed_ip: Vec<String>,
    /// Address or network to deny logins from. Can be repeated. Replaces the current list. "" clears it.
    #[arg(long)]
    denied_ip: Vec<String>,
    /// Login method to deny: password, publickey, keyboard-interactive, password-over-SSH, publickey+password or
    /// publickey+keyboard-interactive. Can be repeated. Replaces the current list. "" clears it.
    #[arg(long)]
    denied_login_method: Vec<String>,
    /// Allows only logins behind sshd, by denying all login methods. To undo it, pass --denied-login-method "".
    #[arg(long, conflicts_with = "denied_login_method")]
    sshd_only: bool,
    #[arg(long, help = flotilla_api::human::protocols::help(
        "Protocol to deny",
        r#"HTTP is the portal. Can be repeated. Replaces the current list. "" clears it"#,
    ))]
    denied_protocol: Vec<String>,
    /// Maximum size of an uploaded file, in bytes or with a unit; 0 = unlimited.
    #[arg(long, value_parser = crate::values::size)]
    max_upload_file_size: Option<u64>,
}

impl SharedFields {
    /// Copies the options given on the command line into `user`, and adds their field names to the update mask.
    pub(super) fn apply(self, user: &mut v1::User, mask: &mut Vec<String>) -> Result<(), CliError> {
        let mut set = FieldSetter { mask };
        set.field("home_dir", self.home_dir, &mut user.home_dir);
        set.field("filesystem", self.filesystem_file.as_deref().map(read_text).transpose()?, &mut user.filesystem);
        set.field("max_sessions", self.max_sessions, &mut user.max_sessions);
        set.field("quota_size", self.quota_size, &mut user.quota_size);
        set.field("quota_files", self.quota_files, &mut user.quota_files);
        set.field("upload_bandwidth", self.upload_bandwidth, &mut user.upload_bandwidth);
        set.field("download_bandwidth", self.download_bandwidth, &mut user.download_bandwidth);
        set.field("permissions", permissions(&self.permissions)?, &mut user.permissions);
        if self.filters.is_given() {
            self.filters.apply(user.filters.get_or_insert_default());
            set.mask.push("filters".to_owned());
        }
        self.rules.apply(user, &mut set)
    }

    /// Returns whether an option changes only a part of a field. The caller must then fetch the current record first.
    pub(super) fn needs_current(&self) -> bool {
        self.filters.is_given() || self.rules.changes_transfer()
    }
}

/// Copies the options that were given, and names their fields in an update mask.
pub(super) struct FieldSetter<'a> {
    pub mask: &'a mut Vec<String>,
}

impl FieldSetter<'_> {
    pub fn field<T>(&mut self, name: &str, given: Option<T>, into: &mut T) {
        if let Some(value) = given {
            *into = value;
            self.mask.push(name.to_owned());
        }
    }
}

impl FilterFields {
    fn is_given(&self) -> bool {
        let lists = [&self.allowed_ip, &self.denied_ip, &self.denied_login_method, &self.denied_protocol];
        lists.iter().any(|list| !list.is_empty()) || self.max_upload_file_size.is_some() || self.sshd_only
    }

    /// Copies options such as `--allowed-ip` into the user's `filters`. A filter whose option was not given keeps its
    /// value.
    fn apply(self, filters: &mut v1::Filters) {
        let lists = [
            (self.allowed_ip, &mut filters.allowed_ip),
            (self.denied_ip, &mut filters.denied_ip),
            (self.denied_login_method, &mut filters.denied_login_methods),
            (self.denied_protocol, &mut filters.denied_protocols),
        ];
        for (given, list) in lists {
            if !given.is_empty() {
                *list = given.into_iter().filter(|text| !text.is_empty()).collect();
            }
        }
        if self.sshd_only {
            filters.denied_login_methods = flotilla_model::LoginMethods::ALL.map(String::from).into();
        }
        if let Some(bytes) = self.max_upload_file_size {
            filters.max_upload_file_size = bytes;
        }
    }
}

/// Parses the values of `--permission`. If a path is given twice, its last entry counts.
fn permissions(given: &[String]) -> Result<Option<BTreeMap<String, v1::Permissions>>, CliError> {
    let parse = |text: &String| {
        let (path, names) = text.split_once('=').ok_or_else(|| {
            CliError::usage(format!("--permission {text:?}: not PATH=PERMISSIONS, for example /=list,download"))
        })?;
        let names = names.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect();
        Ok((path.to_owned(), v1::Permissions { names }))
    };
    if given.is_empty() {
        return Ok(None);
    }
    given.iter().filter(|text| !text.is_empty()).map(parse).collect::<Result<_, _>>().map(Some)
}
