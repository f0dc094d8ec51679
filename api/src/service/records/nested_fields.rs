//! Applies the paths of an update mask that name one field inside another, such as `filters.allowed_ip`.

use std::collections::BTreeSet;

use flotilla_model::{Filters, LogIndex, RequestId, Rule, TransferQuota, UserPatch, Username};

use super::filesystem::WithSecret;
use super::input::UserInput;
use super::record_input::cannot_change;
use super::rule_input;
use crate::access::Verb;
use crate::error::ApiError;
use crate::service::request::checks;
use crate::service::request::retry::retry_on_mismatch;
use crate::service::{AppliedChange, Caller, Service};

const FILTERS: &str = "filters.";
pub(super) const TRANSFER: &str = "rules.data_transfer.";

/// An update of a user by a mask. A patch holds only whole fields, so nested ones need the stored user.
pub(crate) struct MaskedUpdate {
    pub username: Username,
    whole: WithSecret<UserPatch>,
    nested_paths: BTreeSet<String>,
    filters: Filters,
    transfer_quota: TransferQuota,
}

impl Service {
    pub(crate) async fn masked_update(
        &self,
        username: Username,
        mask: Vec<String>,
        input: UserInput,
    ) -> Result<MaskedUpdate, ApiError> {
        let is_nested = |path: &String| path.starts_with(FILTERS) || path.starts_with(TRANSFER);
        let (nested, whole): (Vec<_>, Vec<_>) = mask.into_iter().partition(is_nested);
        let filters = input.filters.clone();
        let transfer_quota = input.rules.transfer_quota;

        let whole = if whole.is_empty() && !nested.is_empty() {
            UserPatch::default().into()
        } else {
            self.patch(&username, &whole, input).await?
        };
        Ok(MaskedUpdate { username, whole, nested_paths: BTreeSet::from_iter(nested), filters, transfer_quota })
    }

    /// Like [`Self::update_user`]. It starts again if somebody else changes the fields that it has copied.
    pub(crate) async fn update_user_by_mask(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        expected: Option<LogIndex>,
        update: &MaskedUpdate,
    ) -> Result<AppliedChange, ApiError> {
        let attempt = |id| async move {
            let (patch, copied) = self.complete_patch(caller, update).await?;
            self.update_user(caller, id, update.username.clone(), expected.or(copied), patch).await
        };
        retry_on_mismatch(id, expected, attempt).await
    }

    /// Returns the patch of an update. If it copies from the stored user, that user's revision comes with it.
    pub(crate) async fn complete_patch(
        &self,
        caller: &Caller,
        update: &MaskedUpdate,
    ) -> Result<(WithSecret<UserPatch>, Option<LogIndex>), ApiError> {
        let mut patch = update.whole.clone();
        if update.nested_paths.is_empty() {
            return Ok((patch, None));
        }

        caller.authorize(Verb::UpdateUser)?;
        let (_, user) = self.find(caller, update.username.as_str(), false).await?;
        // The values that groups give must not become the user's own.
        let own = user.spec();

        let mut filters = None;
        let mut quota = None;
        for path in &update.nested_paths {
            match path.strip_prefix(FILTERS) {
                Some(_) => copy_filter(filters.get_or_insert_with(|| own.filters.clone()), &update.filters, path)?,
                None => copy_transfer(quota.get_or_insert(own.rules.transfer_quota), &update.transfer_quota, path)?,
            }
        }

        // A mask that also names the whole field has already replaced it.
        if let Some(filters) = filters.filter(|_| patch.record.filters.is_none()) {
            patch.record.filters = Some(checks::filters(filters)?);
        }
        let has_quota = patch.record.rules.iter().any(|rule| matches!(rule, Rule::TransferQuota(_)));
        if let Some(quota) = quota.filter(|_| !has_quota) {
            patch.record.rules.push(rule_input::normalize(Rule::TransferQuota(quota))?);
        }
        Ok((patch, Some(user.revision)))
    }
}

/// Copies the filter that a user's or a group's path names.
pub(super) fn copy_filter(filters: &mut Filters, given: &Filters, path: &str) -> Result<(), ApiError> {
    let Filters { allowed_ip, denied_ip, denied_login_methods, denied_protocols, max_upload_file_size } = given;
    match path.strip_prefix("user_settings.").unwrap_or(path) {
        "filters.allowed_ip" => filters.allowed_ip.clone_from(allowed_ip),
        "filters.denied_ip" => filters.denied_ip.clone_from(denied_ip),
        "filters.denied_login_methods" => filters.denied_login_methods.clone_from(denied_login_methods),
        "filters.denied_protocols" => filters.denied_protocols.clone_from(denied_protocols),
        "filters.max_upload_file_size" => filters.max_upload_file_size = *max_upload_file_size,
        _ => return Err(cannot_change(path)),
    }
    Ok(())
}

/// Copies the part of a transfer quota that a path names.
pub(super) fn copy_transfer(quota: &mut TransferQuota, given: &TransferQuota, path: &str) -> Result<(), ApiError> {
    let TransferQuota { upload_bytes, download_bytes, total_bytes, monthly } = *given;
    match path.strip_prefix(TRANSFER) {
        Some("upload_bytes") => quota.upload_bytes = upload_bytes,
        Some("download_bytes") => quota.download_bytes = download_bytes,
        Some("total_bytes") => quota.total_bytes = total_bytes,
        Some("monthly") => quota.monthly = monthly,
        _ => return Err(cannot_change(path)),
    }
    Ok(())
}
