//! Reads the files of a form as they arrive. Call it only after the login.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt};
use http::StatusCode;

use super::digests::Digests;
use crate::call::Call;
use crate::failure::{Failure, Outcome, require};
use crate::path;

/// The most bytes that may arrive without any content of a file. The parser holds them in memory.
const MAX_UNREAD_BYTES: usize = 2 << 20;
const MAX_FILES: usize = 10_000;
const NAMELESS: &str = "each part of the form must be one file, with a name in UTF-8 that does not end in a backslash";

pub(crate) struct Files {
    parts: multer::Multipart<'static>,
    unread: Arc<AtomicUsize>,
    names: HashSet<Vec<u8>>,
}

/// One file of a form.
pub(crate) struct File<C> {
    pub name: Vec<u8>,
    pub digests: Digests,
    pub content: C,
}

impl Files {
    pub fn of(call: &Call) -> Outcome<Files> {
        Files::new(call.header("content-type"), call.content())
    }

    fn new(content_type: &str, body: impl Stream<Item = Outcome<Bytes>> + Send + 'static) -> Outcome<Files> {
        let (boundary, unread) =
            (multer::parse_boundary(content_type).map_err(unreadable)?, Arc::<AtomicUsize>::default());
        let counter = Arc::clone(&unread);
        let body = body.and_then(move |chunk| {
            let is_bounded = counter.fetch_add(chunk.len(), Ordering::Relaxed) <= MAX_UNREAD_BYTES;
            async move {
                // The parser reads on until its input waits.
                tokio::task::yield_now().await;
                let too_large = || Failure::new(StatusCode::PAYLOAD_TOO_LARGE, "the form has too much besides files");
                is_bounded.then_some(chunk).ok_or_else(too_large)
            }
        });
        // The parser misses its first boundary if it gets the end of the input in the same step.
        let body = body.chain(futures::stream::once(tokio::task::yield_now()).filter_map(async |()| None));
        Ok(Files { parts: multer::Multipart::new(body, boundary), unread, names: HashSet::new() })
    }

    /// Returns the text of the next field, which must have this name.
    pub async fn text(&mut self, name: &str) -> Outcome<String> {
        match self.parts.next_field().await.map_err(unreadable)? {
            Some(field) if field.name() == Some(name) => field.text().await.map_err(unreadable),
            _ => Ok(String::new()),
        }
    }

    /// Returns the next file. No part is skipped, unless it is an input without a choice.
    pub async fn next(&mut self) -> Outcome<Option<File<impl Stream<Item = Outcome<Bytes>> + use<>>>> {
        while let Some(mut field) = self.parts.next_field().await.map_err(unreadable)? {
            match field.file_name() {
                None => return Err(Failure::invalid(NAMELESS)),
                Some("") => require(field.chunk().await.map_err(unreadable)?.is_none_or(|it| it.is_empty()), NAMELESS)?,
                Some(name) => {
                    let (name, unread) = (self.take_name(name)?, Arc::clone(&self.unread));
                    let digests = Digests::of(field.headers(), true)?;
                    let content = field.map_err(unreadable).inspect(move |_| unread.store(0, Ordering::Relaxed));
                    return Ok(Some(File { name, digests, content }));
                }
            }
        }
        Ok(None)
    }

    /// Refuses a name that may not be the file's own, or under which it would replace another file of the form.
    fn take_name(&mut self, name: &str) -> Outcome<Vec<u8>> {
        // Clients write quotes and line ends like this, but leave a percent sign as it is.
        let is_ambiguous = ["%22", "%0D", "%0A"].iter().any(|escape| name.contains(escape));
        require(!is_ambiguous, "a form cannot carry a name with a quote or a line end: upload that file with PUT")?;
        require(self.names.len() < MAX_FILES, &format!("a form may have at most {MAX_FILES} files"))?;
        let name = path::name(name.as_bytes())?;
        require(self.names.insert(name.to_vec()), "the form has two files of the same name").map(|()| name.to_vec())
    }

    /// Returns the number of files so far. Fails if there is none.
    pub fn count(&self) -> Outcome<usize> {
        require(!self.names.is_empty(), "the form has no file").map(|()| self.names.len())
    }
}

fn unreadable(error: multer::Error) -> Failure {
    Failure::invalid(format_args!("the form cannot be read: {error}"))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Returns the contents of the files that have arrived whole, and whether the form has too.
    fn read(form: Vec<u8>, step: usize) -> (Vec<Vec<u8>>, bool) {
        let chunks = Vec::from_iter(form.chunks(step).map(|chunk| Ok(Bytes::copy_from_slice(chunk))));
        let mut files = Files::new("multipart/form-data; boundary=edge", futures::stream::iter(chunks)).unwrap();
        let mut whole = Vec::new();
        let all = async {
            while let Some(File { content, .. }) = files.next().await? {
                whole.push(content.try_collect::<Vec<_>>().await?.concat());
            }
            Outcome::Ok(())
        };
        let is_whole = tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(all).is_ok();
        (whole, is_whole)
    }

    proptest! {
        #[test]
        fn a_form_that_is_cut_anywhere_gives_no_part_of_a_file(
            contents in prop::collection::vec("(\r\n|--|edg|[a-z]){0,20}", 1..4), step in 1..60_usize,
                lost in 0..200_usize,
        ) {
            prop_assume!(contents.iter().all(|content| !content.contains("--edge")));
            let head = "--edge\r\nContent-Disposition: form-data; name=\"filenames\"; filename=";
            let part = |(name, content)| format!("{head}\"{name}\"\r\n\r\n{content}\r\n");
            let form = String::from_iter(contents.iter().enumerate().map(part)) + "--edge--";
            let sent = Vec::from_iter(contents.into_iter().map(String::into_bytes));
            prop_assert_eq!(read(form.clone().into(), step), (sent.clone(), true));
            let (received, is_whole) = read(form[..form.len().saturating_sub(lost + 1)].into(), step);
            prop_assert!(sent.starts_with(&received) && !is_whole);
        }
    }

    #[test]
    fn no_file_is_skipped_or_replaced_for_its_name() {
        let part = |name: &[u8], content: &[u8]| {
            [b"--edge\r\nContent-Disposition: form-data; name=f; ", name, b"\r\n\r\n", content, b"\r\n"].concat()
        };
        let after_a = |second| read([part(b"filename=a", b"1"), second, b"--edge--".into()].concat(), 100);
        assert_eq!(after_a(part(b"filename=\"\"", b"")), (vec![b"1".into()], true));
        assert_eq!(after_a(part(b"filename=\"b\\a\"", b"2")), (vec![b"1".into(), b"2".into()], true));
        let unreadable = [&b""[..], b"filename=\"\"", b"filename=\"\xe4\"", b"filename*=utf-8''b", b"FILENAME=b"];
        for name in [&unreadable[..], &[b"filename=a", b"filename=\"b/a\"", b"filename=b%22"]].concat() {
            assert_eq!(after_a(part(name, b"2")), (vec![b"1".into()], false), "{}", name.escape_ascii());
        }
    }

    #[test]
    fn a_long_preamble_is_refused() {
        let file = b"\r\n--edge\r\nContent-Disposition: form-data; name=\"f\"; filename=\"a\"\r\n\r\nx\r\n--edge--";
        for (length, is_taken) in [(100, true), (2 * MAX_UNREAD_BYTES, false)] {
            assert_eq!(read([&vec![b'x'; length][..], file].concat(), 256 << 10).1, is_taken);
        }
    }
}
