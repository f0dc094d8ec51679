//! Finds the places on the storages between which a job has copied or moved a file. With them, the history follows the
//! file to the users who see the target.
//!
//! Only the job's outcome names a `folder:` target if the user or the automation has a role, or if the job has failed
//! after its copy. Other events and notices then do not say where the file went.

use crate::event::Detail;
use crate::level::DELIVERY_PLACES;
use crate::{Mount, Name, Outcome, OutcomeReport, Root, State, User};

/// The start of an outcome's path that is outside the user's view.
const IN_FOLDER: &[u8] = b"folder:";

/// Returns the details for an outcome's event.
pub(super) fn of_outcome(state: &State, report: &OutcomeReport) -> Vec<Detail> {
    let is_delivered = matches!(report.outcome, Outcome::Copied | Outcome::Moved);
    if !is_delivered || state.feature_level() < DELIVERY_PLACES {
        return Vec::new();
    }
    let Some(user) = report.username.as_ref().and_then(|name| state.user(name)) else { return Vec::new() };

    let mut targets = Vec::from_iter(locate(state, user, &report.copied_to));
    if report.moved_to.starts_with(IN_FOLDER) {
        targets.extend(locate(state, user, &report.moved_to));
    }

    let mut details = Vec::from_iter(targets.into_iter().map(|(root, path)| Detail::DeliveredTo(root, path)));
    if !details.is_empty() {
        details.extend(locate(state, user, &report.path).map(|(root, path)| Detail::DeliveredFrom(root, path)));
    }
    details
}

/// Returns the root that holds a path of an outcome, and the path within that root.
fn locate(state: &State, user: &User, shown: &[u8]) -> Option<(Root, Vec<u8>)> {
    if shown.is_empty() {
        return None;
    }

    if let Some(rest) = shown.strip_prefix(IN_FOLDER) {
        let (name, within) = rest.split_at(rest.iter().position(|byte| *byte == b'/')?);
        let name = str::from_utf8(name).ok()?;
        let mount = Mount::new(Name::parse(name).ok()?, &format!("/{name}"));
        return Some((state.mounted_root(user, &mount)?, within.to_vec()));
    }

    match user.rules.mount_of(shown) {
        Some((mount, within)) => Some((state.mounted_root(user, mount)?, within.to_vec())),
        None => Some((user.home.clone(), shown.to_vec())),
    }
}
