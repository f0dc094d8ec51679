//! Adds up the parts of a download, and finds the one that completes it (protocol rule 23.12).

use super::file_event;
use crate::apply::Scope;
use crate::event::Detail;
use crate::{DownloadProgress, FileEvent, FilePlace, FileStatus, LastPart, RecentDownloads, SentBytes};

/// The number of files whose downloads are remembered for each user.
const MAX_FILES: usize = 128;
/// The most bytes that a look at a file's end reads. A longer last part is a resume, even if no earlier part is known.
const MAX_LOOK_BYTES: u64 = 1 << 20;

/// Counts the bytes that a report names as sent, and returns the details for its event. That must be the next event.
pub(in crate::apply) fn count_download(scope: &mut Scope<'_>, event: &FileEvent, reported: &[Detail]) -> Vec<Detail> {
    let [details @ .., Detail::Sent(sent)] = reported else { return reported.to_vec() };
    let mut details = details.to_vec();
    if scope.state.user(&event.username).is_none() {
        return details;
    }

    let mut progress = DownloadProgress {
        link: event.protocol().link,
        place: FilePlace::in_event(event, &event.path),
        sent: SentBytes::clone(sent),
        last_part: None,
        is_complete: event.status == FileStatus::Ok && Detail::completes_download(&details),
    };
    let mut files = scope.get::<RecentDownloads>(&event.username).map(|row| row.files.clone()).unwrap_or_default();
    let earlier = find_earlier(&files, &progress).map(|at| files.remove(at));

    if progress.is_complete {
        // Another client may yet resume its own download.
        if earlier.is_some_and(|earlier| is_unfinished(&earlier, sent)) {
            return details;
        }
    } else {
        if let Some(earlier) = earlier {
            add_earlier(&mut progress, &earlier);
        }
        count_part(scope, event, &mut details, &mut progress);
    }

    if files.len() == MAX_FILES {
        files.remove(files.iter().position(|file| file.is_complete).unwrap_or(0));
    }
    files.push(progress);
    scope.beside_budget(|scope| scope.put(RecentDownloads { username: event.username.clone(), files }));
    details
}

/// Finds the file by its name, or else by its inode, because it may have been renamed.
fn find_earlier(files: &[DownloadProgress], new: &DownloadProgress) -> Option<usize> {
    let by_name = files.iter().position(|file| file.link == new.link && file.place == new.place);
    by_name.or_else(|| files.iter().position(|file| file.link == new.link && file.sent.file == new.sent.file))
}

fn is_unfinished(earlier: &DownloadProgress, sent: &SentBytes) -> bool {
    !earlier.is_complete && (sent.size, sent.modified) == (earlier.sent.size, earlier.sent.modified)
}

/// Adds the earlier parts, if they still count.
fn add_earlier(progress: &mut DownloadProgress, earlier: &DownloadProgress) {
    let sent = &mut progress.sent;

    if is_unfinished(earlier, sent) {
        sent.ranges.add_all(&earlier.sent.ranges);
        progress.last_part = earlier.last_part;
    } else if sent.size > earlier.sent.size && (!earlier.is_complete || sent.ranges.start() == earlier.sent.size) {
        // Clients follow a growing file by resuming it.
        sent.ranges.add_all(&earlier.sent.ranges);
    }
}

/// Decides whether a part completes its file.
fn count_part(scope: &mut Scope<'_>, event: &FileEvent, details: &mut Vec<Detail>, progress: &mut DownloadProgress) {
    let size = progress.sent.size;
    let is_ok = event.status == FileStatus::Ok;
    details.push(Detail::FileSize(size));

    if !is_ok {
        // A part that had ended before the broken download began is not its resume.
        progress.last_part.take_if(|last| last.ended_at_ms <= event.at_ms.saturating_sub(event.elapsed_ms));
    } else if details.contains(&Detail::ReachedEnd(true)) {
        progress.last_part = Some(LastPart { event: scope.state.last_event_number() + 1, ended_at_ms: event.at_ms });
        if event.size > MAX_LOOK_BYTES {
            progress.sent.ranges.add(0..size);
        }
    }

    let Some(last) = progress.last_part else { return };
    progress.is_complete = progress.sent.ranges.cover(size);

    if progress.is_complete && is_ok {
        details.push(Detail::Resumed);
    } else if progress.is_complete {
        // The node has learned of the break only after the resume. The jobs name the resume's event.
        let resume = FileEvent { status: FileStatus::Ok, ..event.clone() };
        file_event(scope, last.event, &resume, &[Detail::Resumed, Detail::FileSize(size)]);
    }
}
