//! Adds up the parts of a download, and finds the one that completes it (protocol rule 23.12).
//!
//! A download fires nothing if a part is never recorded. That happens if its node dies, and sometimes with the `pget`
//! of lftp over SFTP, which does not always close its last part. On an object store a rename gives the file a new
//! inode, so its earlier parts are forgotten.

use super::file_event;
use crate::apply::Scope;
use crate::event::Detail;
use crate::{
    ByteRanges, Completion, DownloadProgress, FileEvent, FilePlace, FileStatus, LastPart, RecentDownloads, SentBytes,
};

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

    let mut files = scope.get::<RecentDownloads>(&event.username).map(|row| row.files.clone()).unwrap_or_default();
    let mut progress = take_progress(&mut files, event, sent);
    let is_resume = is_resume(&progress, sent);
    follow_change(&mut progress, sent);

    if event.status == FileStatus::Ok && Detail::completes_download(&details) {
        // The parts stay, because another client may yet resume them.
        note_completion(&mut progress, event);
    } else if !is_surplus(&progress, event) {
        details.push(Detail::FileSize(sent.size));
        progress.sent.ranges.add_all(&sent.ranges);
        count_part(scope, event, &mut details, &mut progress, is_resume);
    }

    if files.len() == MAX_FILES {
        files.remove(files.iter().position(|file| file.sent.ranges.is_empty()).unwrap_or(0));
    }
    files.push(progress);
    scope.beside_budget(|scope| scope.put(RecentDownloads { username: event.username.clone(), files }));
    details
}

/// Takes the file's entry out of the list, or makes one. A renamed file is found by its inode.
fn take_progress(files: &mut Vec<DownloadProgress>, event: &FileEvent, sent: &SentBytes) -> DownloadProgress {
    let link = event.protocol().link;
    let place = FilePlace::in_event(event, &event.path);

    if let Some(at) = files.iter().position(|file| file.link == link && file.place == place) {
        return files.remove(at);
    }

    // Hard links and copies on a store share an inode, so the other name keeps its entry.
    let known = files.iter().rfind(|file| file.link == link && file.sent.file == sent.file);
    let unread = SentBytes { ranges: ByteRanges::default(), ..*sent };
    let sent = known.map_or(unread, |file| file.sent.clone());
    DownloadProgress { link, place, sent, last_part: None, completion: None }
}

/// Returns whether a last part is a resume by itself. Clients follow a growing file from exactly its earlier size.
fn is_resume(earlier: &DownloadProgress, sent: &SentBytes) -> bool {
    let start = sent.ranges.last_start();
    let follows_growth = start == earlier.sent.size || earlier.completion.is_some_and(|last| start == last.size);
    follows_growth || sent.ranges.end() - start > MAX_LOOK_BYTES
}

/// Forgets the earlier parts of a file that has changed, unless it has only grown.
fn follow_change(progress: &mut DownloadProgress, now: &SentBytes) {
    let earlier = &progress.sent;
    if (now.size, now.modified) == (earlier.size, earlier.modified) {
        return;
    }

    let has_grown = now.file == earlier.file && now.size > earlier.size;
    let ranges = if has_grown { earlier.ranges.clone() } else { ByteRanges::default() };
    progress.sent = SentBytes { ranges, ..*now };
    progress.last_part = None;
}

/// Returns whether a part was already running when other parts completed the same content.
fn is_surplus(progress: &DownloadProgress, event: &FileEvent) -> bool {
    let content = (progress.sent.size, progress.sent.modified);
    progress.completion.is_some_and(|last| (last.size, last.modified) == content && began_at_ms(event) < last.at_ms)
}

fn began_at_ms(event: &FileEvent) -> u64 {
    event.at_ms.saturating_sub(event.elapsed_ms)
}

fn note_completion(progress: &mut DownloadProgress, event: &FileEvent) {
    let SentBytes { size, modified, .. } = progress.sent;
    progress.completion = Some(Completion { size, modified, at_ms: event.at_ms });
}

/// Decides whether the part that was just added completes its file.
fn count_part(
    scope: &mut Scope<'_>,
    event: &FileEvent,
    details: &mut Vec<Detail>,
    progress: &mut DownloadProgress,
    is_resume: bool,
) {
    let size = progress.sent.size;
    let is_ok = event.status == FileStatus::Ok;

    if !is_ok {
        // A part that had ended before the broken download began is not its resume.
        progress.last_part.take_if(|last| last.ended_at_ms <= began_at_ms(event));
    } else if details.contains(&Detail::ReachedEnd(true)) {
        progress.last_part = Some(LastPart { event: scope.state.last_event_number() + 1, ended_at_ms: event.at_ms });
        if is_resume {
            progress.sent.ranges.add(0..size);
        }
    }

    if !progress.sent.ranges.cover(size) {
        return;
    }
    let Some(last) = progress.last_part.take() else { return };
    progress.sent.ranges = ByteRanges::default();
    note_completion(progress, event);

    if is_ok {
        details.push(Detail::Resumed);
    } else {
        // The node has learned of the break only after the resume. The jobs name the resume's event.
        let resume = FileEvent { status: FileStatus::Ok, ..event.clone() };
        file_event(scope, last.event, &resume, &[Detail::Resumed, Detail::FileSize(size)]);
    }
}
