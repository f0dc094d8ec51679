//! Stores the body of one request as a file, whole or not at all (protocol rule 24.6).

use std::pin::pin;
use std::time::Duration;

use axum::Json;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use flotilla_model::{Permission, SecretDigest};
use flotilla_session::login::portal::digest_of;
use flotilla_session::{Continuation, FileError, Files, OpenFile, OpenFlags, Session, SetStat, VPath, WholeUpload};
use flotilla_vfs::VfsError;
use futures::{Stream, StreamExt};
use http::{HeaderValue, StatusCode};
use serde_json::json;
use sha2::{Digest, Sha256};

use super::digests::{self, Digests};
use super::headers;
use crate::call::Call;
use crate::conditions;
use crate::failure::{Failure, Outcome, require};
use crate::guest::Use;
use crate::sessions::Turn;

/// The silence after which an upload with a tag ends. Its client has then probably lost the connection, and waits to
/// resume it.
const TAGGED_STALL: Duration = Duration::from_secs(30);
/// Tells a guest what its visit has sent under a name before: `stored`, `unconfirmed` or `other`.
pub(crate) const SENT_HEADER: &str = "upload-sent";

pub(crate) struct Upload {
    pub path: VPath,
    pub is_exclusive: bool,
    /// The client's name for the content, or nothing.
    tag: Vec<u8>,
    offset: u64,
    /// Whether the client has named the offset.
    has_range: bool,
    pub total: Option<u64>,
    digests: Digests,
    /// The time of the last change, in seconds.
    modified: Option<i64>,
}

/// The proof of a stored file.
pub(crate) struct Stored {
    pub size: u64,
    pub sha256: [u8; 32],
    /// Whether an earlier request of the guest has stored it.
    pub is_repeat: bool,
}

impl Stored {
    fn answer(&self, path: &VPath) -> Response {
        let name = String::from_utf8_lossy(path.name());
        let sha256 = hex::encode(self.sha256);
        let proof = json!({ "message": "stored", "name": name, "size": self.size, "sha256": sha256 });

        let mut response = (StatusCode::CREATED, Json(proof)).into_response();
        if self.is_repeat {
            response.headers_mut().insert(SENT_HEADER, HeaderValue::from_static("stored"));
        }
        response
    }
}

impl Upload {
    /// Describes an upload of which nothing is known beforehand.
    fn new(path: VPath) -> Upload {
        Upload {
            path,
            is_exclusive: false,
            tag: Vec::new(),
            offset: 0,
            has_range: false,
            total: None,
            digests: Digests::default(),
            modified: None,
        }
    }

    /// Describes one file of a form, with the digests of its part. A header that restricts it is either honoured or
    /// refused.
    pub fn in_form(call: &Call, path: VPath, digests: Digests) -> Outcome<Upload> {
        let headers = &call.head.headers;
        let is_plain = !headers.contains_key("content-range") && !digests::has_any(headers);
        require(is_plain, "a form cannot have a range or a digest, but each of its parts can have a digest")?;

        let whole = Upload::of(call, &path)?;
        Ok(Upload { is_exclusive: whole.is_exclusive, digests, ..Upload::new(path) })
    }

    /// Reads a HEAD that asks about an upload.
    pub fn planned(call: &Call, path: &VPath) -> Outcome<Upload> {
        let total = headers::number(call.header("upload-length"));
        require(total.is_some(), "Upload-Tag needs Upload-Length, the size of the whole file")?;
        let digests = Digests::of(&call.head.headers, true)?;
        Ok(Upload { tag: tag_of(call), total, digests, ..Upload::new(path.clone()) })
    }

    /// Reads the head of an upload. A header that restricts it is either honoured or refused.
    pub fn of(call: &Call, path: &VPath) -> Outcome<Upload> {
        let length = headers::number(call.header("content-length"));
        if length.is_none() && call.header("transfer-encoding").is_empty() {
            return Err(Failure::new(StatusCode::LENGTH_REQUIRED, "an upload needs Content-Length, or chunks"));
        }
        let is_plain = matches!(call.header("content-encoding"), "" | "identity")
            && ["", "chunked"].contains(&&*call.header("transfer-encoding").to_ascii_lowercase());
        require(is_plain, "an upload cannot be compressed on its way")?;
        let (offset, total) = match call.header("content-range") {
            "" => (0, length),
            range => {
                let range =
                    headers::content_range(range).filter(|(first, all)| length.is_none_or(|it| it == all - first));
                let why = "Content-Range must be bytes FIRST-LAST/TOTAL, fit the body, and reach the end of the file";
                range.map(|(first, total)| (first, Some(total))).ok_or_else(|| Failure::invalid(why))?
            }
        };

        let total = total.or(headers::number(call.header("upload-length")));
        check_extent(call, offset, total)?;

        let tag = tag_of(call);
        let digests = Digests::of(&call.head.headers, offset == 0)?;
        // Without either, the rest of another file of that size would be joined to the kept part.
        let why = "a resumed upload needs the Upload-Tag of its first request, or a Repr-Digest with sha-256";
        require(offset == 0 || !tag.is_empty() || digests.of_file().is_some(), why)?;

        Ok(Upload {
            path: path.clone(),
            is_exclusive: conditions::is_exclusive(&call.head.headers)?,
            tag,
            offset,
            has_range: !call.header("content-range").is_empty(),
            total,
            digests,
            modified: call.header("x-sftpgo-mtime").parse().ok().map(|ms: i64| ms / 1_000),
        })
    }

    pub fn announced_sha256(&self) -> Option<&[u8]> {
        self.digests.of_file()
    }

    /// Returns what a later request must repeat to continue this upload.
    pub fn identity(&self) -> SecretDigest {
        digest_of(&[format!("{:?} ", self.total).as_bytes(), &self.tag].concat())
    }

    /// Answers whether the upload can begin, and where.
    pub async fn plan(&self, call: &Call, session: &Session) -> Outcome {
        let path = self.path.absolute();
        let mut plan = session.plan_upload(&path, self.total.unwrap_or(0), self.identity()).await;

        // The page makes a missing folder next. Its refusal is recorded here, where the file's name is known.
        let folder = self.path.parent().absolute();
        if plan.is_ok()
            && call.is_from_browser()
            && matches!(session.is_folder(&folder).await, Err(FileError::NotFound))
        {
            plan = session.check_use(&folder, Permission::CreateDirs).await.and(plan);
        }

        // The page sends no PUT after a refusal. It only waits if its own earlier request still holds the file.
        if let Err(error) = &plan
            && call.is_from_browser()
            && !matches!(error, FileError::UploadTaken | FileError::Storage(VfsError::BeingWritten))
        {
            session.report_refused_upload(&path, error).await;
        }

        let plan = plan?;
        let headers = [("upload-offset", plan.offset.to_string()), ("upload-replaces", plan.replaces.to_string())];
        Ok((StatusCode::NO_CONTENT, headers).into_response())
    }

    pub async fn store_body(self, call: &Call, turn: &Turn, guest: Option<Use<'_>>) -> Outcome {
        let path = self.path.clone();
        Ok(self.store(turn, guest, call.content()).await?.answer(&path))
    }

    /// Answers a guest who announces the file that it has stored at `path`. The body is read but not stored, because
    /// the digest may be that of an older version. `limit` is the link's, in bytes.
    pub async fn check_repeat(&mut self, call: &Call, turn: &Turn, path: &VPath, limit: u64) -> Outcome {
        if self.offset > 0 {
            let text = "no part is kept, because the file is stored";
            return Err(Failure::new(StatusCode::CONFLICT, text).with_header("upload-offset", 0));
        }
        turn.take_slot().await?;

        let mut digests = std::mem::take(&mut self.digests);
        let mut content = pin!(call.content());
        let mut hasher = Sha256::new();
        let mut size = 0;
        while let Some(chunk) = next_chunk(&mut content, TAGGED_STALL).await? {
            size += chunk.len() as u64;
            require(size <= limit, digests::MISMATCH)?;
            hasher.update(&chunk);
            digests.update(&chunk);
        }

        let sha256: [u8; 32] = hasher.finalize().into();
        require(digests.hold(&sha256), digests::MISMATCH)?;
        Ok(Stored { size, sha256, is_repeat: true }.answer(path))
    }

    /// Opens the file before it reads `content`, and publishes it only after the last byte.
    pub async fn store(
        mut self,
        turn: &Turn,
        guest: Option<Use<'_>>,
        content: impl Stream<Item = Outcome<Bytes>>,
    ) -> Outcome<Stored> {
        turn.take_slot().await?;
        let (session, truncate) = (turn.session(), self.offset == 0);
        // Browsers repeat a broken request by themselves. That must not discard what the first one has sent.
        if truncate && self.has_range && !self.tag.is_empty() && self.kept(session).await? > 0 {
            return Err(self.explain(session, FileError::CannotResume).await);
        }
        let whole = Some(WholeUpload { tag: self.identity(), is_exclusive: self.is_exclusive });
        let continues = (!truncate).then_some(Continuation::Upload(self.offset));
        let flags = OpenFlags { write: true, create: true, truncate, continues, whole, ..OpenFlags::default() };
        let file = match session
            .open(&self.path.absolute(), flags, SetStat { size: self.total, ..SetStat::default() })
            .await
        {
            Ok(file) => file,
            Err(error) => return Err(self.explain(session, error).await),
        };

        let digests = std::mem::take(&mut self.digests);
        let outcome = match self.receive(&*file, guest.as_ref(), digests, content).await {
            Ok(stored) if stored.is_repeat => {
                file.reject("the guest has sent this file before, so it is not stored again").await;
                Ok(stored)
            }
            Ok(stored) => return self.publish(session, &*file, guest.as_ref(), stored).await,
            Err(Unfinished::Interrupted(failure)) => {
                file.note_interruption(&failure.text);
                file.abandon().await;
                Err(failure)
            }
            Err(Unfinished::Wrong(why)) => {
                file.reject(why).await;
                Err(Failure::invalid(why))
            }
        };

        if let Some(guest) = &guest {
            guest.give_back(false).await;
        }
        outcome
    }

    async fn publish(
        &self,
        session: &Session,
        file: &dyn OpenFile,
        guest: Option<&Use<'_>>,
        stored: Stored,
    ) -> Outcome<Stored> {
        let Err(error) = file.close().await else {
            if let Some(guest) = guest {
                guest.settle(&self.path, &stored.sha256, true).await;
            }
            return Ok(stored);
        };

        // After any other failure, the file may stand.
        let is_refused = matches!(error, FileError::RefusedByHook | FileError::QuotaExceeded(_) | FileError::Exists);
        if is_refused && let Some(guest) = guest {
            guest.settle(&self.path, &stored.sha256, false).await;
            guest.give_back(true).await;
        }
        Err(self.explain(session, error).await)
    }

    async fn receive(
        &self,
        file: &dyn OpenFile,
        guest: Option<&Use<'_>>,
        mut digests: Digests,
        content: impl Stream<Item = Outcome<Bytes>>,
    ) -> Result<Stored, Unfinished> {
        if let Some(guest) = guest {
            guest.begin().await?;
        }
        let (mut content, mut size) = (pin!(content), self.offset);
        let stall = if self.tag.is_empty() { Duration::MAX } else { TAGGED_STALL };
        while let Some(chunk) = next_chunk(&mut content, stall).await? {
            let end = size + chunk.len() as u64;
            if self.total.is_some_and(|total| end > total) {
                return Err(Unfinished::Wrong("the body is longer than announced"));
            }
            if end > size {
                digests.update(&chunk);
                file.write(size, chunk).await.map_err(Failure::from)?;
            }
            size = end;
        }
        require(self.total.is_none_or(|total| size == total), "the body is incomplete")?;
        let sha256 =
            file.checksum().ok_or(Unfinished::Wrong("the earlier bytes have changed: upload the whole file"))?;
        if !digests.hold(&sha256) {
            return Err(Unfinished::Wrong(digests::MISMATCH));
        }
        if let Some(time) = self.modified {
            // SFTPGo stores the file even if the user may not set times.
            let _ = file.set_stat(SetStat { times: Some((time, time)), ..SetStat::default() }).await;
        }
        let is_repeat = match guest {
            Some(guest) => !guest.claim(&self.path, &sha256).await?,
            None => false,
        };
        Ok(Stored { size, sha256, is_repeat })
    }

    /// Returns the bytes that are kept for this upload. Fails while another request writes it.
    async fn kept(&self, session: &Session) -> Outcome<u64> {
        Ok(session.plan_upload(&self.path.absolute(), 0, self.identity()).await?.offset)
    }

    /// Converts an error. A refused resume gets the offset that would be right.
    async fn explain(&self, session: &Session, error: FileError) -> Failure {
        match error {
            FileError::Exists | FileError::Storage(VfsError::Exists) if self.is_exclusive => {
                Failure::new(StatusCode::PRECONDITION_FAILED, "a file of this name exists")
            }
            FileError::CannotResume | FileError::UploadTaken | FileError::Storage(VfsError::BeingWritten) => {
                let offset = self.kept(session).await.unwrap_or(0);
                let text = format!("the upload cannot go on at byte {}: {offset} bytes are kept for it", self.offset);
                Failure::new(StatusCode::CONFLICT, text).with_header("upload-offset", offset)
            }
            other => other.into(),
        }
    }
}

async fn next_chunk(
    content: &mut (impl Stream<Item = Outcome<Bytes>> + Unpin),
    stall: Duration,
) -> Outcome<Option<Bytes>> {
    let stalled = |_| Failure::new(StatusCode::REQUEST_TIMEOUT, "no data has come for too long");
    tokio::time::timeout(stall, content.next()).await.map_err(stalled)?.transpose()
}

/// Refuses the other ways in which clients announce a part. That part would be stored as the whole file.
fn check_extent(call: &Call, offset: u64, total: Option<u64>) -> Outcome<()> {
    let why = |name| format!("{name} does not fit this upload: a resume needs Content-Range: bytes FIRST-LAST/TOTAL");

    for (name, wanted) in [("Upload-Offset", Some(offset)), ("Upload-Length", total)] {
        let given = call.header(name);
        require(given.is_empty() || wanted.is_some() && headers::number(given) == wanted, &why(name))?;
    }

    let range = call.header("range");
    let size = total.unwrap_or(u64::MAX);
    require(range.is_empty() || headers::range(range, size) == Some(offset..size), &why("Range"))?;

    for (name, if_whole) in [("Upload-Complete", "?1"), ("Upload-Incomplete", "?0"), ("X-Update-Range", "")] {
        require(["", if_whole].contains(&call.header(name)), &why(name))?;
    }
    Ok(())
}

/// Returns the bytes of `Upload-Tag`, which need not be ASCII.
fn tag_of(call: &Call) -> Vec<u8> {
    let lines = call.head.headers.get_all("upload-tag").iter().map(HeaderValue::as_bytes);
    Vec::from_iter(lines).join(&b", "[..])
}

enum Unfinished {
    /// What has arrived is right, and is kept for a resume.
    Interrupted(Failure),
    Wrong(&'static str),
}

impl From<Failure> for Unfinished {
    fn from(failure: Failure) -> Unfinished {
        Unfinished::Interrupted(failure)
    }
}
