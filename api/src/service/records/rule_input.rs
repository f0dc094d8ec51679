//! Normalizes the rules in a request as SFTPGo does. The state machine validates the result.

use flotilla_auth::name;
use flotilla_model::level::TLS_REUSE;
use flotilla_model::{FilePatterns, Name, PORTAL_WORDS, PortalRight, Rule, Rules, TransferQuota};

use super::record_input::cannot_change;
use crate::error::{ApiError, Code};
use crate::service::Service;
use crate::service::request::{checks, request_context};

/// The unit of transfer quotas in REST.
pub(crate) const MIB: u64 = 1 << 20;

impl Service {
    /// Fails if a member of the previous release could not read one of the rules in a log entry.
    pub(super) fn require_readable(&self, rules: impl IntoIterator<Item = Rule>) -> Result<(), ApiError> {
        let is_new = rules.into_iter().any(|rule| matches!(rule, Rule::FtpTlsReuse(_)));
        if is_new && self.local_state().feature_level() < TLS_REUSE {
            let text = "ftp_tls_reuse needs this version on every node: finish the upgrade first";
            return Err(ApiError::new(Code::Conflict, text));
        }
        Ok(())
    }
}

/// Returns the rules that a record stores.
pub(super) fn set_rules(rules: &Rules) -> impl Iterator<Item = Rule> {
    rules.all().into_iter().filter(Rule::is_set)
}

pub(super) fn normalize_all(rules: &Rules) -> Result<Rules, ApiError> {
    set_rules(rules).map(normalize).collect()
}

/// Returns the normalized rule that a path of an update mask names.
pub(in crate::service) fn masked(rules: &Rules, path: &str) -> Result<Rule, ApiError> {
    let is_named = |rule: &Rule| match rule {
        Rule::Mounts(_) => path == rule.name(),
        _ => path.strip_prefix("rules.") == Some(rule.name()),
    };
    normalize(rules.all().into_iter().find(is_named).ok_or_else(|| cannot_change(path))?)
}

pub(crate) fn folder_name(text: &str) -> Result<Name, ApiError> {
    name::record_name(text).map_err(|error| ApiError::field("virtual_folders", format_args!("{text:?}: {error}")))
}

/// Reads a list of the portal's parts, and returns them in their usual order. `all` stands for each right, but
/// lifts no address rule.
pub(crate) fn portal_rights(field: &'static str, rights: &[String]) -> Result<Vec<String>, ApiError> {
    let given = Vec::from_iter(rights.iter().map(|right| right.trim().to_lowercase()));
    checks::one_of(field, &given, &[&PORTAL_WORDS[..], &["all"]].concat())?;

    let has_all = given.iter().any(|right| right == "all");
    let is_given =
        |name: &&str| given.iter().any(|right| right == name) || has_all && PortalRight::NAMES.contains(name);
    Ok(PORTAL_WORDS.into_iter().filter(is_given).map(String::from).collect())
}

pub(super) fn normalize(mut rule: Rule) -> Result<Rule, ApiError> {
    match &mut rule {
        Rule::Mounts(mounts) => {
            for mount in mounts {
                mount.virtual_path = format!("/{}", relative("virtual_folders", &mount.virtual_path)?);
                mount.subpath = relative("virtual_folders", &mount.subpath)?;
            }
        }
        Rule::FilePatterns(entries) => entries.iter_mut().try_for_each(normalize_patterns)?,
        Rule::Retention(entries) => {
            for entry in entries {
                entry.path = absolute("filters.retention", &entry.path)?;
            }
        }
        Rule::StartDirectory(path) => {
            *path = format!("/{}", relative("filters.start_directory", path)?).trim_end_matches('/').to_owned();
        }
        Rule::TransferQuota(quota) => normalize_transfer(quota),
        Rule::TwoFactorProtocols(protocols) => {
            checks::one_of("filters.two_factor_protocols", protocols, &crate::Protocol::FILTER_NAMES)?;
            *protocols = distinct(protocols.iter().cloned());
        }
        Rule::FtpUploadEnd(word) | Rule::FtpTlsReuse(word) | Rule::FtpAscii(word) | Rule::UploadMode(word) => {
            *word = word.trim().to_lowercase()
        }
        Rule::FtpDataAddresses(ranges) => {
            *ranges = distinct(checks::networks("filters.ftp_data_addresses", ranges)?.into_iter());
        }
        Rule::Portal(rights) => *rights = portal_rights("filters.portal", rights)?,
        Rule::WebClient(denials) => {
            checks::one_of("filters.web_client", denials, &flotilla_model::WEB_CLIENT_DENIALS)?;
            *denials = distinct(denials.iter().cloned());
        }
        _ => {}
    }
    Ok(rule)
}

fn normalize_patterns(entry: &mut FilePatterns) -> Result<(), ApiError> {
    entry.path = absolute("filters.file_patterns", &entry.path)?;
    if entry.allowed.is_empty() && entry.denied.is_empty() {
        return Err(ApiError::field("filters.file_patterns", format_args!("{} has no pattern", entry.path)));
    }
    for patterns in [&mut entry.allowed, &mut entry.denied] {
        *patterns = distinct(patterns.iter().map(|pattern| pattern.to_lowercase()));
    }
    Ok(())
}

fn normalize_transfer(quota: &mut TransferQuota) {
    if quota.total_bytes != 0 && (quota.upload_bytes, quota.download_bytes) != (0, 0) {
        request_context::warn("total_data_transfer: it replaces the limits for uploads and downloads".into());
        (quota.upload_bytes, quota.download_bytes) = (0, 0);
    }
    // A limit must not change when a REST client sends back what it read.
    for bytes in [&mut quota.upload_bytes, &mut quota.download_bytes, &mut quota.total_bytes] {
        *bytes = bytes.div_ceil(MIB).min(u64::MAX / MIB) * MIB;
    }
}

fn distinct(items: impl Iterator<Item = String>) -> Vec<String> {
    let mut seen = std::collections::BTreeSet::new();
    items.filter(|item| seen.insert(item.clone())).collect()
}

/// Normalizes a path that must start with a slash. An empty path must not turn into a rule for the whole home.
fn absolute(field: &str, path: &str) -> Result<String, ApiError> {
    if !path.starts_with('/') {
        return Err(ApiError::field(field, format_args!("{path:?} is not an absolute path")));
    }
    Ok(format!("/{}", relative(field, path)?))
}

/// Removes leading, trailing and repeated slashes.
fn relative(field: &str, path: &str) -> Result<String, ApiError> {
    let names = Vec::from_iter(path.split('/').filter(|name| !matches!(*name, "" | ".")));
    if names.contains(&"..") {
        return Err(ApiError::field(field, format_args!("{path:?} contains ..")));
    }
    Ok(names.join("/"))
}
