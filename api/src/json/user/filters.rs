//! The `filters` of a user or a group in JSON. They hold SFTPGo's restrictions and Flotilla's own rules.

use flotilla_model::{Filters, Rule, RuleValues, Rules, State, TotpOwner, TransferQuota};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::rules::{AccessTimeJson, MountBody, PatternsJson, RetentionJson, flag};
use crate::error::ApiError;
use crate::json::known;
use crate::service::records::omitted::OmittedFields;
use crate::service::records::rule_input::MIB;

#[derive(Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "FiltersInput", transform = known::of_filters)]
pub(crate) struct FiltersBody {
    allowed_ip: Vec<String>,
    denied_ip: Vec<String>,
    denied_login_methods: Vec<String>,
    denied_protocols: Vec<String>,
    max_upload_file_size: u64,
    file_patterns: Vec<PatternsJson>,
    /// The periods in which the user may be logged in. Empty means always.
    access_time: Vec<AccessTimeJson>,
    /// The folder in which a session starts.
    start_directory: String,
    /// The protocols over which a login needs a one-time code: `SSH`, `FTP`.
    two_factor_protocols: Vec<String>,
    /// 1 requires TLS for FTP.
    #[schemars(range(max = 1))]
    ftp_security: u8,
    /// The seconds for which a node remembers that a directory accepted a credential.
    external_auth_cache_time: u32,
    /// Changes nothing. `enabled` is refused for a user who has no one-time codes.
    totp_config: Value,
    /// A PUT that omits it keeps it.
    retention: Option<Vec<RetentionJson>>,
    /// KB/s over all connections and nodes. A PUT that omits it keeps it.
    total_upload_bandwidth: Option<u64>,
    /// KB/s over all connections and nodes. A PUT that omits it keeps it.
    total_download_bandwidth: Option<u64>,
    /// Whether the transfer counters are reset each month. A PUT that omits it keeps it while a limit remains.
    data_transfer_monthly: Option<bool>,
    /// Whether a certificate of a trusted SSH authority can log the user in. A PUT that omits it keeps it.
    allow_certificates: Option<bool>,
    /// The directory that checks the user's logins. A PUT that omits it keeps it.
    checked_by: Option<String>,
    /// Which end of a data connection completes an FTP upload: `careful` or `any`. A PUT that omits it keeps it.
    ftp_upload_end: Option<String>,
    /// Whether an FTP data connection must reuse its TLS session: `required` or `optional`. A PUT that omits it keeps it.
    ftp_tls_reuse: Option<String>,
    /// Whether FTP's ASCII mode converts line ends: `off`, `on` or `on-request`. A PUT that omits it keeps it.
    ftp_ascii: Option<String>,
    /// The ranges from which a passive FTP data connection may also come. A PUT that omits it keeps it.
    ftp_data_addresses: Option<Vec<String>>,
    /// What the portal allows: `files`, `links`, `password`, `keys` and `codes`. A PUT that omits it keeps it.
    portal: Option<Vec<String>>,
    /// Denials that take from `portal`, such as `shares-disabled`.
    web_client: Vec<String>,
    /// When an upload becomes visible: `direct`, `whole` or `resumable`. A PUT that omits it keeps it.
    upload_mode: Option<String>,
}

/// The limits for uploads, downloads and both together, in MiB.
pub(crate) type TransferLimits = [u64; 3];

impl FiltersBody {
    /// Converts the filters, and the rules that SFTPGo has beside them.
    pub(crate) fn parse(self, transfer: TransferLimits, mounts: Vec<MountBody>) -> Result<(Filters, Rules), ApiError> {
        let [upload_bytes, download_bytes, total_bytes] = transfer.map(|limit| limit.saturating_mul(MIB));
        let monthly = self.data_transfer_monthly.unwrap_or_default();
        let rules = Rules::from_iter([
            Rule::Mounts(mounts.into_iter().map(MountBody::parse).collect::<Result<_, _>>()?),
            Rule::FilePatterns(self.file_patterns.into_iter().map(PatternsJson::parse).collect::<Result<_, _>>()?),
            Rule::AccessTimes(self.access_time.into_iter().map(AccessTimeJson::parse).collect::<Result<_, _>>()?),
            Rule::StartDirectory(self.start_directory),
            Rule::TransferQuota(TransferQuota { upload_bytes, download_bytes, total_bytes, monthly }),
            Rule::TotalUploadBandwidth(self.total_upload_bandwidth.unwrap_or_default()),
            Rule::TotalDownloadBandwidth(self.total_download_bandwidth.unwrap_or_default()),
            Rule::Retention(self.retention.into_iter().flatten().map(RetentionJson::parse).collect()),
            Rule::TwoFactorProtocols(self.two_factor_protocols),
            Rule::AllowCertificates(self.allow_certificates.unwrap_or_default()),
            Rule::RequireFtpTls(flag("filters.ftp_security", self.ftp_security)?),
            Rule::CheckedBy(self.checked_by.unwrap_or_default()),
            Rule::ExternalAuthCacheSeconds(self.external_auth_cache_time),
            Rule::FtpUploadEnd(self.ftp_upload_end.unwrap_or_default()),
            Rule::FtpTlsReuse(self.ftp_tls_reuse.unwrap_or_default()),
            Rule::FtpAscii(self.ftp_ascii.unwrap_or_default()),
            Rule::FtpDataAddresses(self.ftp_data_addresses.unwrap_or_default()),
            Rule::Portal(self.portal.unwrap_or_default()),
            Rule::WebClient(self.web_client),
            Rule::UploadMode(self.upload_mode.unwrap_or_default()),
        ]);
        let Self { allowed_ip, denied_ip, denied_login_methods, denied_protocols, max_upload_file_size, .. } = self;
        Ok((Filters { allowed_ip, denied_ip, denied_login_methods, denied_protocols, max_upload_file_size }, rules))
    }

    pub(crate) fn omitted(&self, transfer: TransferLimits, mounts: &[MountBody]) -> OmittedFields {
        let additions = [
            ("retention", self.retention.is_none()),
            ("total_upload_bandwidth", self.total_upload_bandwidth.is_none()),
            ("total_download_bandwidth", self.total_download_bandwidth.is_none()),
            ("allow_certificates", self.allow_certificates.is_none()),
            ("checked_by", self.checked_by.is_none()),
            ("ftp_upload_end", self.ftp_upload_end.is_none()),
            ("ftp_tls_reuse", self.ftp_tls_reuse.is_none()),
            ("ftp_ascii", self.ftp_ascii.is_none()),
            ("ftp_data_addresses", self.ftp_data_addresses.is_none()),
            ("portal", self.portal.is_none()),
            ("upload_mode", self.upload_mode.is_none()),
        ];
        OmittedFields {
            names: additions.into_iter().filter_map(|(name, is_omitted)| is_omitted.then_some(name)).collect(),
            monthly: self.data_transfer_monthly.is_none() && transfer != [0; 3],
            mounts: mounts.iter().map(MountBody::omitted).collect(),
            ..OmittedFields::default()
        }
    }

    pub(crate) fn claims_totp(&self) -> bool {
        Totp::is_claimed(&self.totp_config)
    }
}

/// Access filters. `hooks` and `totp_config` are always present, and the others only if set.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Filters")]
pub(crate) struct FiltersShown {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    allowed_ip: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    denied_ip: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    denied_login_methods: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    denied_protocols: Vec<String>,
    #[serde(skip_serializing_if = "is_unset")]
    max_upload_file_size: u64,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    file_patterns: Vec<PatternsJson>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    access_time: Vec<AccessTimeJson>,
    #[serde(skip_serializing_if = "is_unset")]
    start_directory: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    two_factor_protocols: Vec<String>,
    #[serde(skip_serializing_if = "is_unset")]
    ftp_security: u8,
    #[serde(skip_serializing_if = "is_unset")]
    external_auth_cache_time: u32,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    retention: Vec<RetentionJson>,
    #[serde(skip_serializing_if = "is_unset")]
    total_upload_bandwidth: u64,
    #[serde(skip_serializing_if = "is_unset")]
    total_download_bandwidth: u64,
    #[serde(skip_serializing_if = "is_unset")]
    data_transfer_monthly: bool,
    #[serde(skip_serializing_if = "is_unset")]
    allow_certificates: bool,
    #[serde(skip_serializing_if = "is_unset")]
    checked_by: String,
    #[serde(skip_serializing_if = "is_unset")]
    ftp_upload_end: String,
    #[serde(skip_serializing_if = "is_unset")]
    ftp_tls_reuse: String,
    #[serde(skip_serializing_if = "is_unset")]
    ftp_ascii: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ftp_data_addresses: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    portal: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    web_client: Vec<String>,
    #[serde(skip_serializing_if = "is_unset")]
    upload_mode: String,
    hooks: Hooks,
    totp_config: Totp,
}

/// The filters and the transfer limits of a user or a group.
#[derive(Serialize, JsonSchema)]
pub(crate) struct RulesShown {
    /// MiB. 0 means unlimited.
    upload_data_transfer: u64,
    download_data_transfer: u64,
    total_data_transfer: u64,
    filters: FiltersShown,
}

impl RulesShown {
    pub(crate) fn of(filters: &Filters, rules: &RuleValues, totp_config: Totp) -> RulesShown {
        let filters = FiltersShown {
            allowed_ip: filters.allowed_ip.clone(),
            denied_ip: filters.denied_ip.clone(),
            denied_login_methods: filters.denied_login_methods.clone(),
            denied_protocols: filters.denied_protocols.clone(),
            max_upload_file_size: filters.max_upload_file_size,
            file_patterns: rules.file_patterns.iter().map(PatternsJson::of).collect(),
            access_time: rules.access_times.iter().map(AccessTimeJson::of).collect(),
            start_directory: rules.start_directory.clone(),
            two_factor_protocols: rules.two_factor_protocols.clone(),
            ftp_security: rules.require_ftp_tls.into(),
            external_auth_cache_time: rules.external_auth_cache_seconds,
            retention: rules.retention.iter().map(RetentionJson::of).collect(),
            total_upload_bandwidth: rules.total_upload_bandwidth,
            total_download_bandwidth: rules.total_download_bandwidth,
            data_transfer_monthly: rules.transfer_quota.monthly,
            allow_certificates: rules.allow_certificates,
            checked_by: rules.checked_by.clone(),
            ftp_upload_end: rules.ftp_upload_end.clone(),
            ftp_tls_reuse: rules.ftp_tls_reuse.clone(),
            ftp_ascii: rules.ftp_ascii.clone(),
            ftp_data_addresses: rules.ftp_data_addresses.clone(),
            portal: rules.portal.clone(),
            web_client: rules.web_client.clone(),
            upload_mode: rules.upload_mode.clone(),
            hooks: Hooks::default(),
            totp_config,
        };
        RulesShown {
            upload_data_transfer: rules.transfer_quota.upload_bytes.div_ceil(MIB),
            download_data_transfer: rules.transfer_quota.download_bytes.div_ceil(MIB),
            total_data_transfer: rules.transfer_quota.total_bytes.div_ceil(MIB),
            filters,
        }
    }
}

/// Returns rules as the fields of a user in REST, without the mounts.
pub fn rules_to_json(rules: &RuleValues) -> Value {
    let mut shown = serde_json::json!(RulesShown::of(&Filters::default(), rules, Totp::default()));
    if let Some(filters) = shown["filters"].as_object_mut() {
        filters.retain(|name, _| name != "hooks" && name != "totp_config");
    }
    shown
}

/// Not supported. All values are false.
#[derive(Default, Serialize, JsonSchema)]
struct Hooks {
    external_auth_disabled: bool,
    pre_login_disabled: bool,
    check_password_disabled: bool,
}

/// Whether logins need a one-time code. The secret is never shown.
#[derive(Default, Serialize, JsonSchema)]
pub(crate) struct Totp {
    enabled: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    protocols: Vec<String>,
}

impl Totp {
    pub(crate) fn of(state: &State, owner: &TotpOwner) -> Totp {
        state.totp(owner).map(|totp| Totp { enabled: true, protocols: totp.protocols.clone() }).unwrap_or_default()
    }

    /// Returns whether a request's `totp_config` says that one-time codes are on.
    pub(crate) fn is_claimed(config: &Value) -> bool {
        !known::is_empty(config.get("enabled").unwrap_or(config))
    }
}

pub(crate) fn is_unset<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
