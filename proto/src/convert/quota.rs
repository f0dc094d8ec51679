//! Converts a user's limits and usage to a gRPC message.

use flotilla_model as model;

use crate::admin::v1;

/// Returns a user's quota limits and storage usage. The usage is zero if the home folder has never been used.
pub fn quota(state: &model::State, user: &model::User, home_dir: String) -> v1::Quota {
    let limits = v1::Quota {
        username: user.username.to_string(),
        home_dir,
        quota_size: user.quota_size,
        quota_files: user.quota_files,
        ..v1::Quota::default()
    };
    match state.account(user.account) {
        Some(account) => with_ledger(state, account, limits),
        None => limits,
    }
}

/// Returns the waiting or running scan of a folder, if it has one.
pub fn folder_scan(state: &model::State, folder: &model::Folder) -> Option<v1::FolderScan> {
    let quota = with_ledger(state, state.account_by_root(folder.spec.root.as_ref()?)?, v1::Quota::default());
    (quota.scanning || quota.scan_wanted).then(|| v1::FolderScan {
        name: folder.name.to_string(),
        start_time: if quota.scanning { quota.scan_started_at } else { quota.scan_wanted_at },
        running: quota.scanning,
        waits_for: quota.scan_waits_for,
    })
}

fn with_ledger(state: &model::State, account: &model::Account, limits: v1::Quota) -> v1::Quota {
    let used = account.used.at_least_zero();
    let granted = account.outstanding().at_least_zero();
    let wanted = state.wants_scan(account);
    v1::Quota {
        used_size: used.bytes.unsigned_abs(),
        used_files: used.files.unsigned_abs(),
        granted_size: granted.bytes.unsigned_abs(),
        granted_files: granted.files.unsigned_abs(),
        scan_wanted: wanted,
        uncertain: state.account_is_uncertain(account),
        scanning: account.scan.is_some(),
        scan_wanted_at: if account.marked { account.marked_wall.0 } else { 0 },
        scan_started_at: account.scan.as_ref().map_or(0, |scan| scan.begun_wall.0),
        scan_waits_for: if wanted { waits_for(state, account) } else { String::new() },
        scan_forced: account.forced,
        last_scan_index: account.scan_committed,
        ..limits
    }
}

/// Describes why a requested scan of a folder's storage usage has not run yet. Returns an empty string if nothing
/// blocks it.
fn waits_for(state: &model::State, account: &model::Account) -> String {
    let obstacle = match state.scan_obstacle(account, account.forced) {
        Some(model::reply::AccountRefusal::InUse) if state.scan_is_urgent(account) => None,
        obstacle => obstacle.map(|obstacle| obstacle.to_string()),
    };
    let given_up = account.scan_given_up.as_ref().map(|reason| format!("the last scan was given up: {reason}"));
    let parts: Vec<String> = given_up.into_iter().chain(obstacle).collect();
    parts.join("; ")
}
