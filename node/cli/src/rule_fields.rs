//! Command-line options for the mounts and rules of a user or a group.

use clap::Args;
use flotilla_api::human::rules::{parse_access_times, parse_mount, parse_patterns, parse_retention};
use flotilla_proto::admin::v1;
use flotilla_proto::convert;

use super::failure::CliError;
use super::shared_fields::FieldSetter;

#[derive(Args, Clone, Debug, Default)]
pub(super) struct RuleFields {
    /// Mounts a virtual folder or one of its subfolders, such as inbox=/in or docs/public=/docs:ro. Can be repeated.
    /// Replaces the current list. "" clears it.
    #[arg(long, value_name = "FOLDER=PATH")]
    mount: Vec<String>,
    /// File names that a folder allows or denies, such as '/in=*.csv,*.xml' or '/=!*.exe:hide'. Can be repeated.
    /// Replaces the current list. "" clears it.
    #[arg(long, value_name = "PATH=PATTERNS")]
    file_patterns: Vec<String>,
    /// Hours for sessions, such as mon-fri=08:00-18:00. Can be repeated. Replaces the current list. "" clears it.
    #[arg(long, value_name = "DAYS=FROM-TO")]
    access_time: Vec<String>,
    /// Age at which files are deleted, such as /in=30d, /tmp=12h:dirs (also empty folders) or /in/archive=keep. Can be
    /// repeated. Replaces the current list. "" clears it.
    #[arg(long, value_name = "PATH=AGE")]
    retention: Vec<String>,
    /// Folder in which a session starts.
    #[arg(long, value_name = "PATH")]
    start_directory: Option<String>,
    /// Data that may be uploaded until the counters are reset, rounded up to whole MiB; 0 = unlimited.
    #[arg(long, value_parser = crate::values::size, value_name = "SIZE")]
    upload_data_transfer: Option<u64>,
    /// Data that may be downloaded until the counters are reset; 0 = unlimited.
    #[arg(long, value_parser = crate::values::size, value_name = "SIZE")]
    download_data_transfer: Option<u64>,
    /// Data for uploads and downloads together. Replaces the other two limits; 0 = unlimited.
    #[arg(long, value_parser = crate::values::size, value_name = "SIZE")]
    total_data_transfer: Option<u64>,
    /// Resets the transfer counters at the start of each month.
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
    data_transfer_monthly: Option<bool>,
    /// Upload speed over all connections and nodes, in KB/s or with a unit: 10MiB; 0 = unlimited.
    #[arg(long, value_parser = crate::values::rate, value_name = "RATE")]
    total_upload_bandwidth: Option<u64>,
    /// Download speed over all connections and nodes, in KB/s or with a unit: 10MiB; 0 = unlimited.
    #[arg(long, value_parser = crate::values::rate, value_name = "RATE")]
    total_download_bandwidth: Option<u64>,
    #[arg(long, value_name = "PROTOCOL", help = flotilla_api::human::protocols::help(
        "Protocol that needs a one-time code",
        r#"The portal then asks too. Can be repeated. Replaces the current list. "" clears it"#,
    ))]
    two_factor_protocol: Vec<String>,
    /// Allows logins with a certificate of a trusted SSH authority.
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
    allow_certificates: Option<bool>,
    /// How uploads are stored: whole, resumable or direct. With resumable, a resume can join two versions. With
    /// direct, readers can see incomplete files. "" leaves it to the groups and the node.
    #[arg(long, value_name = "MODE")]
    upload_mode: Option<String>,
    /// Refuses FTP without TLS.
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
    require_ftp_tls: Option<bool>,
    /// Which end of a data connection completes an FTP upload: careful, or any for clients such as .NET. With any, a
    /// client that is killed leaves an incomplete file. "" leaves it to the groups and the node.
    #[arg(long, value_name = "END")]
    ftp_upload_end: Option<String>,
    /// Whether an FTP data connection must reuse its TLS session: required, or optional for clients such as ftplib. With
    /// optional, others behind the same NAT can take a transfer. "" leaves it to the groups and the node.
    #[arg(long, value_name = "REUSE")]
    ftp_tls_reuse: Option<String>,
    /// Whether FTP's ASCII mode converts line ends: off, on, or on-request for only after TYPE A. "" clears it.
    #[arg(long, value_name = "MODE")]
    ftp_ascii: Option<String>,
    /// Address or range from which FTP data connections may also come, as behind a NAT pool. Can be repeated. Replaces
    /// the current list. "" clears it.
    #[arg(long, value_name = "RANGE")]
    ftp_data_address: Vec<String>,
    /// What is allowed in the portal: some of files,links,password,keys,codes, or all. Add guests-anywhere to exempt
    /// the guests of new links from the user's address rules. Replaces the current list. "" closes the portal.
    #[arg(long, value_name = "RIGHTS", value_delimiter = ',')]
    portal: Vec<String>,
    /// Removes a right that --portal grants. Give SFTPGo's name for the restriction, such as shares-disabled. Can be
    /// repeated. Replaces the current list. "" clears it.
    #[arg(long, value_name = "DENIAL")]
    web_client: Vec<String>,
    /// Time for which a node remembers that a directory accepted a credential.
    #[arg(long, value_name = "SECONDS")]
    external_auth_cache_time: Option<u32>,
}

impl RuleFields {
    pub(super) fn apply(self, user: &mut v1::User, set: &mut FieldSetter<'_>) -> Result<(), CliError> {
        let mounts = list("mount", &self.mount, |text| parse_mount(text).map(convert::mount))?;
        let patterns = list("file-patterns", &self.file_patterns, parse_patterns)?;
        let periods = list("access-time", &self.access_time, parse_access_times)?.map(|lines| lines.concat());
        let protocols = list("two-factor-protocol", &self.two_factor_protocol, |text| Ok(text.to_owned()))?;
        let ranges = list("ftp-data-address", &self.ftp_data_address, |text| Ok(text.to_owned()))?;
        let mut rules = convert::rules_from(user.rules.take());
        if self.changes_transfer() {
            let quota = &mut rules.transfer_quota;
            quota.upload_bytes = self.upload_data_transfer.unwrap_or(quota.upload_bytes);
            quota.download_bytes = self.download_data_transfer.unwrap_or(quota.download_bytes);
            quota.total_bytes = self.total_data_transfer.unwrap_or(quota.total_bytes);
            quota.monthly = self.data_transfer_monthly.unwrap_or(quota.monthly);
            set.mask.push("rules.data_transfer".to_owned());
        }
        set.field("virtual_folders", mounts, &mut user.virtual_folders);
        set.field("rules.file_patterns", patterns, &mut rules.file_patterns);
        set.field("rules.access_time", periods, &mut rules.access_times);
        set.field("rules.retention", list("retention", &self.retention, parse_retention)?, &mut rules.retention);
        set.field("rules.start_directory", self.start_directory, &mut rules.start_directory);
        set.field("rules.total_upload_bandwidth", self.total_upload_bandwidth, &mut rules.total_upload_bandwidth);
        set.field("rules.total_download_bandwidth", self.total_download_bandwidth, &mut rules.total_download_bandwidth);
        set.field("rules.two_factor_protocols", protocols, &mut rules.two_factor_protocols);
        set.field("rules.allow_certificates", self.allow_certificates, &mut rules.allow_certificates);
        set.field("rules.ftp_security", self.require_ftp_tls, &mut rules.require_ftp_tls);
        set.field("rules.upload_mode", self.upload_mode, &mut rules.upload_mode);
        set.field("rules.ftp_upload_end", self.ftp_upload_end, &mut rules.ftp_upload_end);
        set.field("rules.ftp_tls_reuse", self.ftp_tls_reuse, &mut rules.ftp_tls_reuse);
        set.field("rules.ftp_ascii", self.ftp_ascii, &mut rules.ftp_ascii);
        set.field("rules.ftp_data_addresses", ranges, &mut rules.ftp_data_addresses);
        set.field("rules.portal", list("portal", &self.portal, |text| Ok(text.to_owned()))?, &mut rules.portal);
        set.field(
            "rules.web_client",
            list("web-client", &self.web_client, |text| Ok(text.to_owned()))?,
            &mut rules.web_client,
        );
        set.field(
            "rules.external_auth_cache_time",
            self.external_auth_cache_time,
            &mut rules.external_auth_cache_seconds,
        );
        user.rules = (!rules.is_empty()).then(|| convert::rules(&rules));
        Ok(())
    }

    pub(super) fn changes_transfer(&self) -> bool {
        let limit = self.upload_data_transfer.or(self.download_data_transfer).or(self.total_data_transfer);
        limit.is_some() || self.data_transfer_monthly.is_some()
    }
}

/// Parses the values of a repeated option. Returns `None` if the option is not given, and skips empty values.
fn list<T>(option: &str, given: &[String], parse: fn(&str) -> Result<T, String>) -> Result<Option<Vec<T>>, CliError> {
    let parsed = given.iter().filter(|text| !text.is_empty()).map(|text| parse(text)).collect::<Result<_, _>>();
    let parsed = parsed.map_err(|why| CliError::usage(format!("--{option} {why}")))?;
    Ok((!given.is_empty()).then_some(parsed))
}
