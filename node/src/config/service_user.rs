//! Runs file checks as the service's user, because root would pass them all.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use rustix::fs::{Gid, Uid};
use rustix::thread::{set_thread_groups, set_thread_res_gid, set_thread_res_uid};

/// Runs `check`. If the process is root, `check` runs on a thread with the uid and groups of the owner of `data`.
pub fn run_as_owner<T: Send>(data: &Path, check: impl FnOnce() -> T + Send) -> Result<T> {
    let owner = std::fs::metadata(data).map(|found| (found.uid(), found.gid()));
    match owner {
        Ok((uid, gid)) if uid != 0 && rustix::process::geteuid().is_root() => std::thread::scope(|threads| {
            let worker = threads.spawn(move || {
                become_user(uid, gid)
                    .with_context(|| format!("switching to uid {uid}, which owns {}", data.display()))?;
                Ok(check())
            });
            worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        }),
        _ => Ok(check()),
    }
}

/// Switches the current thread to a user. Linux keeps credentials per thread.
fn become_user(uid: u32, gid: u32) -> Result<()> {
    let groups: Vec<Gid> = groups(uid).unwrap_or_else(|| vec![gid]).into_iter().map(Gid::from_raw).collect();
    let (uid, gid) = (Uid::from_raw(uid), groups.first().copied().unwrap_or(Gid::from_raw(gid)));
    set_thread_groups(&groups)?;
    set_thread_res_gid(gid, gid, gid)?;
    Ok(set_thread_res_uid(uid, uid, uid)?)
}

/// Returns the user's groups, primary first. Runs `id`, because users may come from a directory service.
fn groups(uid: u32) -> Option<Vec<u32>> {
    let output = Command::new("id").args(["-G", &uid.to_string()]).output().ok().filter(|out| out.status.success())?;
    let groups = String::from_utf8(output.stdout).ok()?;
    groups
        .split_whitespace()
        .map(|group| group.parse().ok())
        .collect::<Option<Vec<u32>>>()
        .filter(|all| !all.is_empty())
}
