//! Checks the conditions of a request (RFC 9110, section 13). One that cannot be checked is refused, never dropped.

use flotilla_auth::utc::parse_http_date;
use flotilla_session::FileStat;
use http::{HeaderMap, StatusCode};

use crate::failure::{Failure, Outcome};
use crate::transfer::download::{etag, last_modified};

/// Returns all lines of a header as one list, or `None` if it is absent.
pub(crate) fn list(headers: &HeaderMap, name: &str) -> Option<String> {
    let lines = Vec::from_iter(headers.get_all(name).iter().map(|line| String::from_utf8_lossy(line.as_bytes())));
    (!lines.is_empty()).then(|| lines.join(", "))
}

/// Returns whether the answer may be 304.
pub(crate) fn asks_for_changes(headers: &HeaderMap) -> bool {
    headers.contains_key("if-none-match") || headers.contains_key("if-modified-since")
}

/// Checks a request that only reads. `file` is `None` for a listing or an archive, which has no version.
pub(crate) fn check_read(headers: &HeaderMap, file: Option<&FileStat>) -> Outcome<()> {
    let changed = || Failure::new(StatusCode::PRECONDITION_FAILED, "the file has changed");
    let tag = file.map(etag);
    let is_tag = |given: &str| given == "*" || Some(given) == tag.as_deref();

    if let Some(wanted) = list(headers, "if-match") {
        if !wanted.split(',').any(|one| is_tag(one.trim())) {
            return Err(changed());
        }
    } else if let Some(date) = list(headers, "if-unmodified-since") {
        let unreadable = || Failure::invalid("If-Unmodified-Since needs a date like Sun, 06 Nov 1994 08:49:37 GMT");
        let time = parse_http_date(&date).ok_or_else(unreadable)?;
        let file = file.ok_or_else(|| not_served("only a file can have If-Unmodified-Since"))?;
        if !is_unchanged_since(file, time) {
            return Err(changed());
        }
    }

    let is_known = match list(headers, "if-none-match") {
        Some(known) => known.split(',').any(|one| is_tag(one.trim().trim_start_matches("W/"))),
        None => {
            let time = list(headers, "if-modified-since").and_then(|date| parse_http_date(&date));
            file.zip(time).is_some_and(|(file, time)| is_unchanged_since(file, time))
        }
    };
    if is_known { Err(not_modified(file)) } else { Ok(()) }
}

/// Returns whether `Range` applies. A date cannot prove that the client's part is of this file, so only a tag counts.
pub(crate) fn allows_range(headers: &HeaderMap, file: &FileStat) -> bool {
    match list(headers, "if-range") {
        Some(given) => given == etag(file),
        None => headers.contains_key("if-match") || !headers.contains_key("if-unmodified-since"),
    }
}

/// Refuses a change that depends on what is stored. Only an upload or a new folder can check `If-None-Match` and write
/// in one step.
pub(crate) fn check_change(headers: &HeaderMap, creates: bool) -> Outcome<()> {
    if ["if-match", "if-range", "if-unmodified-since"].iter().any(|name| headers.contains_key(*name)) {
        return Err(not_served(
            "a change cannot have If-Match, If-Range or If-Unmodified-Since, so nothing was changed",
        ));
    }
    if headers.contains_key("if") || !creates && headers.contains_key("if-none-match") {
        return Err(not_served("this change cannot have If or If-None-Match, so nothing was changed"));
    }
    Ok(())
}

/// Returns whether a request may only create its name.
pub(crate) fn is_exclusive(headers: &HeaderMap) -> Outcome<bool> {
    match list(headers, "if-none-match").as_deref() {
        None => Ok(false),
        Some("*") => Ok(true),
        Some(_) => Err(Failure::invalid("If-None-Match can only be *")),
    }
}

/// Clients can give a new file an old time. So a date holds only if it is the file's own, or follows its last change
/// of any kind.
fn is_unchanged_since(file: &FileStat, time: i64) -> bool {
    time == file.mtime.0 || time >= file.mtime.0.max(file.ctime.0)
}

fn not_served(why: &str) -> Failure {
    Failure::new(StatusCode::NOT_IMPLEMENTED, why)
}

fn not_modified(file: Option<&FileStat>) -> Failure {
    let answer = Failure::new(StatusCode::NOT_MODIFIED, "");
    match file {
        Some(file) => answer.with_header("etag", etag(file)).with_header("last-modified", last_modified(file)),
        None => answer,
    }
}
