//! The shared-folder workload (W11). It runs W4's clients and checkers on a virtual folder with a quota.
//!
//! The clients log in as several guests without a quota, who mount a subpath of the folder. The history lists their
//! operations under [`OBSERVER`].

use anyhow::{Context, Result};
use serde_json::json;

use super::{MIB, Quota, STEP, Users, World};
use crate::workload::{AFTER_RECOVERY, eventually};

/// The name of the folder, and of a read-only user whose home is its root. That user never logs in. The harness reads
/// the account's grants and requests its scans by that name.
pub const OBSERVER: &str = "w11-folder";
pub const USERS: Users = &[(OBSERVER, QUOTA)];
/// About three files fit, so even a slow run has refusals to check.
const QUOTA: Quota = Quota { bytes: 2 * MIB, files: 0 };
const GUESTS: [&str; 3] = ["w11-a", "w11-b", "w11-c"];
/// The mounted subpath. The mount point has the same name, so a client's path is also the path within the root.
const SUBPATH: &str = "inbox";

pub async fn prepare(world: &World) -> Result<()> {
    world.make(OBSERVER, json!({"permissions": {"/": ["list"]}})).await?;
    let admin = world.fleet.admin(1);
    let folder =
        json!({"name": OBSERVER, "mapped_path": world.fleet.files().join(OBSERVER), "quota_size": QUOTA.bytes});
    // A new cluster refuses the folder until it has raised its feature level.
    let is_made = async || {
        Ok(admin.post("/api/v2/folders", &folder, STEP).await.is_ok_and(|answer| matches!(answer.status, 201 | 409)))
    };
    eventually(AFTER_RECOVERY, "the folder is made", is_made).await.with_context(|| folder.to_string())?;
    let mount = json!({"name": OBSERVER, "virtual_path": format!("/{SUBPATH}"), "subpath": SUBPATH});
    for guest in GUESTS {
        world.make(guest, json!({"virtual_folders": [mount], "filters": {"upload_mode": "resumable"}})).await?;
    }
    super::record_quota(world, OBSERVER, QUOTA);
    Ok(())
}

/// Returns the names with which the clients of the history's `user` log in.
pub(super) fn logins(user: &str) -> Vec<&str> {
    if user == OBSERVER { GUESTS.to_vec() } else { vec![user] }
}

pub(super) fn login(user: &str, client: u64) -> &str {
    let names = logins(user);
    names[client as usize % names.len()]
}

/// Returns the history's user for a login name.
pub fn user_of(login: &str) -> &str {
    if GUESTS.contains(&login) { OBSERVER } else { login }
}

/// Returns the client's path for a path in the place that the history's `user` fills.
pub(super) fn at(user: &str, path: &str) -> String {
    if user == OBSERVER { format!("/{SUBPATH}{path}") } else { path.to_owned() }
}
