//! Sends a folder's entries as JSON, in the storage's order. The array has SFTPGo's fields too.

use axum::body::Body;
use axum::response::IntoResponse;
use flotilla_auth::utc;
use flotilla_session::{DirEntry, FileKind, Session, StatView, VPath};
use http::header;
use serde_json::json;

use crate::call::Call;
use crate::failure::{Failure, Outcome};
use crate::{conditions, path};

pub(crate) const BATCH: usize = 1_000;

pub(crate) async fn json(
    call: &Call,
    session: &Session,
    folder: &VPath,
    is_shown: impl Fn(&DirEntry) -> bool + Send + Sync + 'static,
) -> Outcome {
    let entries = session.open_dir_as(&folder.absolute(), StatView::Stored).await?;
    conditions::check_read(&call.head.headers, None)?;

    let parts = futures::stream::try_unfold(Some((entries, "[", is_shown)), move |state| async move {
        let Some((mut entries, mut before, is_shown)) = state else { return Ok::<_, Failure>(None) };
        let (batch, mut text) = (entries.next(BATCH).await?, String::new());
        if batch.is_empty() {
            return Ok(Some((if before == "[" { "[]\n" } else { "\n]\n" }.into(), None)));
        }
        for entry in batch.iter().filter(|entry| is_shown(entry)) {
            text.extend([std::mem::replace(&mut before, ","), "\n", &describe(entry)]);
        }
        Ok(Some((text, Some((entries, before, is_shown)))))
    });
    Ok(([(header::CONTENT_TYPE, "application/json")], Body::from_stream(parts)).into_response())
}

fn describe(DirEntry { name, stat }: &DirEntry) -> String {
    // SFTPGo's `mode` has the type bits of the Go language.
    let (kind, bit) = match stat.kind {
        FileKind::File => ("file", 0),
        FileKind::Directory => ("folder", 1_u32 << 31),
        FileKind::Symlink => ("symlink", 1 << 27),
        FileKind::Other => ("other", 1 << 19),
    };
    let size = if stat.kind == FileKind::File { stat.size } else { 0 };
    let (text, href, mode) = (String::from_utf8_lossy(name), path::encode(name), stat.mode & 0o777 | bit);
    let time = rfc3339(stat.mtime.0);
    json!({ "name": text, "href": href, "type": kind, "size": size, "mode": mode, "last_modified": time }).to_string()
}

pub(crate) fn rfc3339(seconds: i64) -> String {
    utc::rfc3339(utc::of_seconds(seconds))
}
