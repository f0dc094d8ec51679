//! Names a file by its place on a storage, which is the same for all users who see the file.

use flotilla_model::event::{Detail, EventKind};
use flotilla_model::{Event, FileEvent, Root, file_of, version_in};

/// Returns `STORAGE/HOME/PATH` for a path in a user's home.
pub(crate) fn of(home: &Root, path: &[u8]) -> Vec<u8> {
    let parts = [home.storage.as_str().as_bytes(), home.path().as_bytes(), path];
    Vec::from_iter(parts.into_iter().flat_map(names)).join(&b'/')
}

/// Returns the place of a client's path at the time of an operation.
pub(crate) fn in_event(file: &FileEvent, path: &[u8]) -> Vec<u8> {
    let (root, path) = file.locate(path);
    of(root, path)
}

/// Splits a path into its names.
pub(crate) fn names(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    path.split(|byte| *byte == b'/').filter(|name| !name.is_empty())
}

/// Returns the operation's path and target, as far as it has them.
pub(crate) fn paths(file: &FileEvent) -> impl Iterator<Item = &[u8]> {
    [&file.path[..], &file.target].into_iter().filter(|path| !path.is_empty())
}

/// Returns the path that an automation's event is about. Outcomes from before feature level 14 have no version, and
/// were stored without their names.
pub(crate) fn of_job(event: &Event) -> Option<&[u8]> {
    match &event.fact {
        EventKind::FileFound { file, .. } => Some(file_of(file)),
        EventKind::Automation { report, .. } => version_in(&event.details).map(|_| report.path.as_slice()),
        _ => None,
    }
}

/// Returns the further paths by which a search finds an event: a guest's own path for its file, and the paths of a
/// delivery. Events from before feature level 15 have none, so their stored index stays right.
pub(crate) fn further_paths(event: &Event) -> Vec<Vec<u8>> {
    let mut paths = Vec::new();
    for detail in &event.details {
        match (detail, &event.fact) {
            (Detail::SentAs(path), _) => {
                paths.push(path.clone());
                paths.extend(without_number(path));
            }
            (Detail::DeliveredFrom(..), EventKind::Automation { report, .. }) => {
                paths.extend([&report.path, &report.copied_to, &report.moved_to].map(Vec::clone));
            }
            _ => {}
        }
    }

    paths.retain(|path| !path.is_empty());
    paths
}

/// Turns `a (2).pdf` into `a.pdf`. The portal's page numbers a guest's corrected file like that.
fn without_number(path: &[u8]) -> Option<Vec<u8>> {
    let (before, rest) = str::from_utf8(path).ok()?.rsplit_once(" (")?;
    let (number, after) = rest.split_once(')')?;

    let is_numbered = number.parse::<u32>().is_ok() && !after.contains('/');
    if is_numbered { Some([before, after].concat().into_bytes()) } else { None }
}

/// Returns the place from which a delivery has taken its file. A delivery is the outcome of a copy or a move.
pub(crate) fn source_of(event: &Event) -> Option<Vec<u8>> {
    event.details.iter().find_map(|detail| match detail {
        Detail::DeliveredFrom(root, path) => Some(of(root, path)),
        _ => None,
    })
}

/// Returns the places to which a delivery has brought its file.
pub(crate) fn targets_of(event: &Event) -> impl Iterator<Item = Vec<u8>> {
    event.details.iter().filter_map(|detail| match detail {
        Detail::DeliveredTo(root, path) => Some(of(root, path)),
        _ => None,
    })
}

/// Returns a delivery's source and targets.
pub(crate) fn of_delivery(event: &Event) -> impl Iterator<Item = Vec<u8>> {
    source_of(event).into_iter().chain(targets_of(event))
}
