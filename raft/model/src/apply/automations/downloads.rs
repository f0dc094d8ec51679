//! Adds up the parts of a download, and finds the one that completes it (protocol rule 23.12).

use super::file_event;
use crate::apply::Scope;
use crate::event::Detail;
use crate::{DownloadProgress, FileEvent, FileStatus, LastPart, RecentDownloads, SentBytes};

/// The number of files whose downloads are remembered for each user.
const MAX_FILES: usize = 128;

/// Counts the bytes that a report names as sent, and returns the details for its event. That must be the next event.
pub(in crate::apply) fn count_download(scope: &mut Scope<'_>, event: &FileEvent, reported: &[Detail]) -> Vec<Detail> {
    let [details @ .., Detail::Sent(sent)] = reported else { return reported.to_vec() };
    let mut details = details.to_vec();
    if scope.state.user(&event.username).is_none() {
        return details;
    }

    let mut files = scope.get::<RecentDownloads>(&event.username).map(|row| row.files.clone()).unwrap_or_default();
    let mut progress = take_progress(&mut files, event, sent);

    let is_ok = event.status == FileStatus::Ok;
    if is_ok && details.contains(&Detail::ReachedEnd(true)) {
        progress.last_part = Some(LastPart { event: scope.state.last_event_number() + 1, ended_at_ms: event.at_ms });
    }
    if !is_ok {
        // A part that had ended before the broken download began is not its resume.
        progress.last_part.take_if(|last| last.ended_at_ms <= event.at_ms.saturating_sub(event.elapsed_ms));
    }

    if let Some(last) = progress.last_part
        && progress.sent.ranges.cover(sent.size)
    {
        progress.is_complete = true;
        if !is_ok {
            // The node has learned of the break only after the resume. The jobs name the resume's event.
            let resume = FileEvent { status: FileStatus::Ok, ..event.clone() };
            file_event(scope, last.event, &resume, &[Detail::Resumed]);
        } else if !Detail::completes_download(&details) {
            details.push(Detail::Resumed);
        }
    }

    if files.len() == MAX_FILES {
        files.remove(files.iter().position(|file| file.is_complete).unwrap_or(0));
    }
    files.push(progress);
    scope.beside_budget(|scope| scope.put(RecentDownloads { username: event.username.clone(), files }));
    details
}

/// Removes the file's entry, and returns the sum of `sent` and the earlier parts that still count.
fn take_progress(files: &mut Vec<DownloadProgress>, event: &FileEvent, sent: &SentBytes) -> DownloadProgress {
    let link = event.protocol().link;
    let mut progress = DownloadProgress { link, sent: sent.clone(), last_part: None, is_complete: false };

    let Some(at) = files.iter().position(|other| other.link == link && other.sent.file == sent.file) else {
        return progress;
    };
    let earlier = files.remove(at);

    if sent.size > earlier.sent.size {
        // Clients follow a growing file by resuming it.
        progress.sent.ranges.add_all(&earlier.sent.ranges);
    } else if !earlier.is_complete && (sent.size, sent.modified) == (earlier.sent.size, earlier.sent.modified) {
        progress.sent.ranges.add_all(&earlier.sent.ranges);
        progress.last_part = earlier.last_part;
    }
    progress
}
