//! Sends a file, or one range of it. A browser saves it, and never shows it (protocol rule 24.5).

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use flotilla_model::{Permission, SecretDigest};
use flotilla_net::stream::CHUNK;
use flotilla_session::login::portal::digest_of;
use flotilla_session::{FileKind, FileStat, Files, OpenFile, OpenFlags, Session, SetStat, StatView, VPath};
use flotilla_vfs::VfsError;
use http::{HeaderMap, StatusCode};

use super::headers;
use crate::call::Call;
use crate::failure::{Failure, Outcome};
use crate::sessions::Turn;
use crate::{conditions, path};

/// An open file of which nothing is sent yet.
pub(crate) struct Download {
    pub stat: FileStat,
    file: Arc<dyn OpenFile>,
    pub path: VPath,
    part: Option<Range<u64>>,
    is_sent: Arc<AtomicBool>,
}

/// Returns a text that changes whenever the file is replaced or changed.
pub(crate) fn version(stat: &FileStat) -> String {
    hex::encode(version_digest(stat))
}

pub(crate) fn version_digest(stat: &FileStat) -> SecretDigest {
    let FileStat { inode, size, mtime, ctime, .. } = stat;
    let facts = format!("{} {} {size} {}.{} {}.{}", inode.inode, inode.birth_ns, mtime.0, mtime.1, ctime.0, ctime.1);
    digest_of(facts.as_bytes())
}

pub(crate) fn etag(stat: &FileStat) -> String {
    format!("\"{}\"", version(stat))
}

pub(crate) fn last_modified(stat: &FileStat) -> String {
    flotilla_auth::utc::http_date(stat.mtime.0)
}

/// Returns the headers of a file of which `length` bytes follow.
fn headers_of(path: &VPath, stat: &FileStat, length: u64) -> [(&'static str, String); 7] {
    [
        ("content-type", "application/octet-stream".into()),
        ("content-disposition", path::attachment(path.name())),
        ("content-security-policy", "sandbox; default-src 'none'".into()),
        ("content-length", length.to_string()),
        ("accept-ranges", "bytes".into()),
        ("etag", etag(stat)),
        ("last-modified", last_modified(stat)),
    ]
}

/// Returns a file's attributes to a user who may list or download it.
pub(crate) async fn stat(session: &Session, path: &VPath) -> Outcome<FileStat> {
    Ok(session.stat_for_download(&path.absolute(), StatView::NoSize).await?.stat)
}

/// Answers HEAD.
pub(crate) async fn describe(call: &Call, session: &Session, path: &VPath) -> Outcome {
    let stat = session.stat(&path.absolute()).await?;
    if stat.kind == FileKind::Directory {
        return Err(VfsError::IsDirectory.into());
    }
    conditions::check_read(&call.head.headers, Some(&stat))?;
    Ok((headers_of(path, &stat, stat.size), Body::empty()).into_response())
}

pub(crate) async fn open(call: &Call, turn: &Turn, path: &VPath) -> Outcome<Download> {
    let headers = &call.head.headers;
    refuse_if_unchanged(headers, turn.session(), path).await?;

    turn.take_slot().await?;
    let flags = OpenFlags { read: true, ..OpenFlags::default() };
    let file = turn.session().open(&path.absolute(), flags, SetStat::default()).await?;
    let is_sent = close_after_response(turn, Arc::clone(&file));

    let stat = file.stat().await?;
    if let Err(failure) = conditions::check_read(headers, Some(&stat)) {
        file.note_interruption("the file is not the one that the client means");
        return Err(failure);
    }

    let part = headers::range(call.header("range"), stat.size).filter(|_| conditions::allows_range(headers, &stat));
    if part.as_ref().is_some_and(Range::is_empty) {
        file.note_interruption("the range begins beyond the end of the file");
        let failure = Failure::new(StatusCode::RANGE_NOT_SATISFIABLE, "the range begins beyond the end of the file");
        return Err(failure.with_header("content-range", format_args!("bytes */{}", stat.size)));
    }
    Ok(Download { stat, file, path: path.clone(), part, is_sent })
}

/// Answers 304 before the file is opened, so that no hook, event or automation takes the request for a download.
async fn refuse_if_unchanged(headers: &HeaderMap, session: &Session, path: &VPath) -> Outcome<()> {
    if !conditions::asks_for_changes(headers)
        || session.check_use(&path.absolute(), Permission::Download).await.is_err()
    {
        return Ok(());
    }

    // Opening the file reports all other failures.
    let Ok(found) = stat(session, path).await else { return Ok(()) };
    match conditions::check_read(headers, Some(&found)) {
        Err(answer) if answer.status == StatusCode::NOT_MODIFIED && found.kind == FileKind::File => Err(answer),
        _ => Ok(()),
    }
}

/// Leaves a file to the turn. It counts as downloaded if the returned flag is set, and the peer has acknowledged the
/// last byte.
fn close_after_response(turn: &Turn, file: Arc<dyn OpenFile>) -> Arc<AtomicBool> {
    let is_sent = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&is_sent);

    turn.after_response(async move |is_delivered| {
        if is_delivered && flag.load(Ordering::Acquire) {
            let _ = file.close().await;
        } else {
            file.note_interruption("the client has not received the whole response");
            file.abandon().await;
        }
    });
    is_sent
}

/// Runs `remedy` after the response, unless the flag is set and the peer has acknowledged the last byte.
pub(super) fn unless_sent(turn: &Turn, is_sent: &Arc<AtomicBool>, remedy: impl Future<Output = ()> + Send + 'static) {
    let is_sent = Arc::clone(is_sent);

    turn.after_response(async move |is_delivered| {
        if !is_delivered || !is_sent.load(Ordering::Acquire) {
            remedy.await;
        }
    });
}

impl Download {
    /// Runs `remedy` after the response, unless all of it was sent.
    pub fn if_broken(&self, turn: &Turn, remedy: impl Future<Output = ()> + Send + 'static) {
        unless_sent(turn, &self.is_sent, remedy);
    }

    /// Gives the history the reason why nothing is sent.
    pub fn note_refusal(&self, failure: &Failure) {
        self.file.note_interruption(&failure.text);
    }

    pub fn send(self) -> Response {
        let size = self.stat.size;
        let range = self.part.clone().unwrap_or(0..size);
        let headers = headers_of(&self.path, &self.stat, range.end - range.start);

        let describe = |part: &Range<u64>| [("content-range", format!("bytes {}-{}/{size}", part.start, part.end - 1))];
        let named = self.part.as_ref().map(describe);
        let status = if named.is_some() { StatusCode::PARTIAL_CONTENT } else { StatusCode::OK };

        self.is_sent.store(range.is_empty(), Ordering::Release);
        let chunks = futures::stream::try_unfold((self, range), async |(download, mut range)| {
            if range.is_empty() {
                return Outcome::Ok(None);
            }

            let chunk = download.read_unchanged(&range).await;
            let chunk = chunk.inspect_err(|failure| download.file.note_interruption(&failure.text))?;
            range.start += chunk.len() as u64;
            download.is_sent.store(range.is_empty(), Ordering::Release);
            Ok(Some((chunk, (download, range))))
        });
        (status, named, headers, Body::from_stream(chunks)).into_response()
    }

    /// Like [`read`], but withholds the last part of a file that was rewritten since it was opened. A log may grow.
    async fn read_unchanged(&self, range: &Range<u64>) -> Outcome<Bytes> {
        let chunk = read(&*self.file, range).await?;

        if range.start + chunk.len() as u64 == range.end {
            let now = self.file.stat().await?;
            if now.mtime != self.stat.mtime && now.size <= self.stat.size {
                return Err(changed_meanwhile());
            }
        }
        Ok(chunk)
    }
}

pub(super) fn changed_meanwhile() -> Failure {
    Failure::new(StatusCode::CONFLICT, "the file has changed during the transfer")
}

/// Reads the next part of `range`.
pub(super) async fn read(file: &dyn OpenFile, range: &Range<u64>) -> Outcome<Bytes> {
    // A fast client must not keep other tasks from this thread.
    tokio::task::yield_now().await;
    let (wanted, mut cached) = ((range.end - range.start).min(CHUNK as u64) as usize, Vec::new());
    let chunk = match file.read_now(range.start, wanted, &mut cached).transpose()? {
        Some(length) => {
            file.note_read(range.start, length);
            cached.into()
        }
        None => file.read(range.start, wanted).await?,
    };
    let shorter = || Failure::new(StatusCode::CONFLICT, "the file has become shorter during the transfer");
    Some(chunk).filter(|chunk| !chunk.is_empty()).ok_or_else(shorter)
}
