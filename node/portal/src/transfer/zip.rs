//! Streams several files as one ZIP archive (protocol rule 24.13).
//!
//! An archive opens only with its last bytes, which follow the last whole file. So a failure never looks like success,
//! and no file counts as downloaded before then.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use flate2::Compression;
use flate2::write::DeflateEncoder;
use flotilla_model::{Direction, Permission};
use flotilla_session::{FileKind, Files, OpenFile, OpenFlags, SentFile, Session, SetStat, VPath};
use futures::StreamExt;
use http::StatusCode;
use parking_lot::Mutex;
use rawzip::path::EntryPath;
use rawzip::time::UtcDateTime;
use rawzip::{CompressionMethod, DataDescriptorOutput, ZipArchiveWriter};
use tokio::sync::mpsc;
use tracing::Instrument;

use super::download;
use super::zip_names::entry_names;
use crate::call::Call;
use crate::failure::{Failure, Outcome};
use crate::path;
use crate::sessions::Turn;
use crate::tree::{Entry, Tree};

/// The size from which the output is handed to the socket.
const PIECE_BYTES: usize = 32 << 10;
const REPORTS_AT_ONCE: usize = 16;
/// The times that the format can hold: 1980 to 2099.
const TIMES: (i64, i64) = (315_532_800, 4_102_444_799);
const NOT_WHOLE: &str = "the archive that held the file was not sent whole";

enum Piece {
    Bytes(Bytes),
    End,
}

/// The bytes that the archive has written, and that are not sent yet.
#[derive(Clone, Default)]
struct Pending(Arc<Mutex<Vec<u8>>>);

struct Writer {
    session: Arc<Session>,
    pending: Pending,
    pieces: mpsc::Sender<Piece>,
    sent: Vec<Box<dyn SentFile>>,
}

/// An archive that has passed its checks, and of which nothing is sent yet.
pub(crate) struct Archive {
    /// The folder to which the names in the archive are relative.
    base: VPath,
    pub tree: Tree,
    is_sent: Arc<AtomicBool>,
}

pub(crate) async fn send(call: &Call, turn: &Arc<Turn>, base: &VPath, tree: Tree) -> Outcome {
    Ok(Archive::prepare(turn, base, tree).await?.send(call, turn))
}

impl Archive {
    pub async fn prepare(turn: &Turn, base: &VPath, tree: Tree) -> Outcome<Archive> {
        turn.take_slot().await?;

        let mut bytes = 0_u64;
        for entry in &tree.entries {
            let checked = check(turn.session(), entry).await;
            bytes = bytes.saturating_add(checked.map_err(|failure| tree.failure_at(&entry.path, failure))?);
        }
        turn.session().check_transfer_bytes(Direction::Download, bytes.max(1)).await?;

        Ok(Archive { base: base.clone(), tree, is_sent: Arc::default() })
    }

    /// Runs `remedy` after the response, unless all of it was sent.
    pub fn if_broken(&self, turn: &Turn, remedy: impl Future<Output = ()> + Send + 'static) {
        download::unless_sent(turn, &self.is_sent, remedy);
    }

    pub fn send(self, call: &Call, turn: &Arc<Turn>) -> Response {
        let stem = if self.base == self.tree.top { b"files" } else { self.base.name() };
        let headers = [
            ("content-type", "application/zip".to_owned()),
            ("content-disposition", path::attachment(&[stem, b".zip"].concat())),
        ];
        if call.method() == "HEAD" {
            // A stream keeps the length unknown.
            return (headers, Body::from_stream(futures::stream::empty::<Outcome<Bytes>>())).into_response();
        }

        let (pieces, received) = mpsc::channel(1);
        let body = body(received, Arc::clone(&self.is_sent));
        call.portal.shutdown.tasks.spawn(write_all(Arc::clone(turn), self, pieces).in_current_span());
        (headers, body).into_response()
    }
}

/// Refuses beforehand what would break the archive, so that the client learns why. Returns the entry's size.
async fn check(session: &Session, entry: &Entry) -> Outcome<u64> {
    if entry.kind == FileKind::Directory {
        return Ok(0);
    }

    let absolute = entry.path.absolute();
    session.check_use(&absolute, Permission::Download).await?;
    if entry.kind == FileKind::File {
        return Ok(entry.size);
    }

    let target = session.stat(&absolute).await?;
    if target.kind != FileKind::File {
        return Err(Failure::new(StatusCode::CONFLICT, "an archive cannot hold this, because it leads to no file"));
    }
    session.check_use(&session.real_path(&absolute).await?, Permission::Download).await?;
    Ok(target.size)
}

/// rawzip drops all before a colon, unless the name is verbatim. It marks no verbatim name as UTF-8.
fn entry_path(name: &str) -> EntryPath<'_> {
    if name.contains(':') { EntryPath::verbatim(name.as_bytes()) } else { EntryPath::conformant(name) }
}

/// Returns the response's body. It fails unless the writer has reached its end, and that resets the socket.
fn body(received: mpsc::Receiver<Piece>, is_sent: Arc<AtomicBool>) -> Body {
    let pieces =
        futures::stream::try_unfold((received, is_sent), async |(mut received, is_sent)| match received.recv().await {
            Some(Piece::Bytes(bytes)) => Ok(Some((bytes, (received, is_sent)))),
            Some(Piece::End) => {
                is_sent.store(true, Ordering::Release);
                Ok(None)
            }
            None => Err(Failure::new(StatusCode::INTERNAL_SERVER_ERROR, "the archive is not whole")),
        });
    Body::from_stream(pieces)
}

async fn write_all(turn: Arc<Turn>, archive: Archive, pieces: mpsc::Sender<Piece>) {
    let Archive { base, tree, is_sent } = archive;
    let session = Arc::clone(turn.session());
    let mut writer = Writer { session, pending: Pending::default(), pieces, sent: Vec::new() };

    if let Err(failure) = writer.write_tree(&base, tree).await {
        tracing::info!(sender = "portal", reason = %failure, "an archive is broken off");
    }

    let sent = writer.sent;
    turn.after_response(async move |is_delivered| {
        let is_whole = is_delivered && is_sent.load(Ordering::Acquire);
        let failure = (!is_whole).then_some(NOT_WHOLE);

        let reports = sent.into_iter().map(|file| async move { file.report(failure).await });
        futures::stream::iter(Vec::from_iter(reports)).buffered(REPORTS_AT_ONCE).count().await;
    });
}

impl Writer {
    async fn write_tree(&mut self, base: &VPath, tree: Tree) -> Outcome<()> {
        let mut archive = ZipArchiveWriter::new(self.pending.clone());
        let start = if base.is_root() { 0 } else { base.as_bytes().len() + 1 };
        let names = entry_names(&Vec::from_iter(tree.entries.iter().map(|entry| &entry.path.as_bytes()[start..])));

        for (entry, name) in tree.entries.into_iter().zip(names) {
            if entry.kind == FileKind::Directory {
                let name = format!("{name}/");
                let folder =
                    archive.new_dir(entry_path(&name)).last_modified(time(entry.modified)).unix_permissions(0o040_755);
                folder.create().map_err(unwritable)?;
            } else {
                let written = self.write_file(&mut archive, &entry.path, &name).await;
                written.map_err(|failure| Failure::at(&entry.path, failure))?;
            }
        }

        archive.finish().map_err(unwritable)?;
        self.send_pending(1).await?;
        self.send(Piece::End).await
    }

    async fn write_file(&mut self, archive: &mut ZipArchiveWriter<Pending>, path: &VPath, name: &str) -> Outcome<()> {
        let flags = OpenFlags { read: true, ..OpenFlags::default() };
        let file = self.session.open(&path.absolute(), flags, SetStat::default()).await?;

        let mut copied = self.copy(archive, &*file, name).await;
        if copied.is_ok() {
            match file.close_unreported().await {
                Some(sent) => self.sent.push(sent),
                None => copied = Err(Failure::new(StatusCode::CONFLICT, "the file is being uploaded")),
            }
        }

        if let Err(failure) = &copied {
            file.note_interruption(&failure.text);
            file.abandon().await;
        }
        copied
    }

    async fn copy(&self, archive: &mut ZipArchiveWriter<Pending>, file: &dyn OpenFile, name: &str) -> Outcome<()> {
        let stat = file.stat().await?;
        let header = archive.new_file(entry_path(name)).last_modified(time(stat.mtime.0)).unix_permissions(0o100_644);

        // Java's streaming reader takes an entry of unknown size only in this format. Compressing would slow the node.
        let (entry, _) = header.compression_method(CompressionMethod::DEFLATE).start().map_err(unwritable)?;

        // Pieces end only within a file. Such a reader would take an end between two entries for the archive's end.
        self.send_pending(if self.sent.is_empty() { 1 } else { PIECE_BYTES }).await?;
        let mut content = DeflateEncoder::new(entry, Compression::none());
        let mut checksum = crc32fast::Hasher::new();

        let mut rest = 0..stat.size;
        while !rest.is_empty() {
            let chunk = download::read(file, &rest).await?;
            rest.start += chunk.len() as u64;

            checksum.update(&chunk);
            content.write_all(&chunk).map_err(unwritable)?;
            self.send_pending(PIECE_BYTES).await?;
        }

        let after = file.stat().await?;
        if (after.size, after.mtime) != (stat.size, stat.mtime) {
            return Err(download::changed_meanwhile());
        }

        let entry = content.finish().map_err(unwritable)?;
        entry.finish(DataDescriptorOutput::new(checksum.finalize(), stat.size)).map_err(unwritable)?;
        Ok(())
    }

    async fn send_pending(&self, least: usize) -> Outcome<()> {
        if self.pending.0.lock().len() < least {
            return Ok(());
        }

        let bytes = std::mem::take(&mut *self.pending.0.lock());
        self.send(Piece::Bytes(bytes.into())).await
    }

    async fn send(&self, piece: Piece) -> Outcome<()> {
        self.pieces.send(piece).await.map_err(|_| Failure::invalid("the client has left"))
    }
}

impl Write for Pending {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn time(seconds: i64) -> UtcDateTime {
    UtcDateTime::from_unix(seconds.clamp(TIMES.0, TIMES.1))
}

fn unwritable(error: impl ToString) -> Failure {
    Failure::new(StatusCode::INTERNAL_SERVER_ERROR, error)
}
