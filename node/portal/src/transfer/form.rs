//! Reads the files of a form as they arrive. Call it only after the login.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt};
use http::StatusCode;

use crate::call::Call;
use crate::failure::{Failure, Outcome, require};
use crate::path;

/// The most bytes that may arrive without any content of a file. The parser holds them in memory.
const MAX_UNREAD_BYTES: usize = 2 << 20;

pub(crate) struct Files {
    parts: multer::Multipart<'static>,
    unread: Arc<AtomicUsize>,
    count: usize,
}

impl Files {
    pub fn of(call: &Call) -> Outcome<Files> {
        Files::new(call.header("content-type"), call.body().into_data_stream().map_err(Failure::invalid))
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
        Ok(Files { parts: multer::Multipart::new(body, boundary), unread, count: 0 })
    }

    /// Returns the text of the next field, which must have this name.
    pub async fn text(&mut self, name: &str) -> Outcome<String> {
        match self.parts.next_field().await.map_err(unreadable)? {
            Some(field) if field.name() == Some(name) => field.text().await.map_err(unreadable),
            _ => Ok(String::new()),
        }
    }

    /// Returns the name and the content of the next file.
    pub async fn next(&mut self) -> Outcome<Option<(Vec<u8>, impl Stream<Item = Outcome<Bytes>> + use<>)>> {
        while let Some(field) = self.parts.next_field().await.map_err(unreadable)? {
            // Old browsers send the whole path. An input without a choice gives an empty name.
            let name = field.file_name().and_then(|name| name.rsplit(['/', '\\']).next()).unwrap_or_default();
            if !name.is_empty() {
                let (name, unread) = (path::name(name.as_bytes())?.to_vec(), Arc::clone(&self.unread));
                self.count += 1;
                return Ok(Some((
                    name,
                    field.map_err(unreadable).inspect(move |_| unread.store(0, Ordering::Relaxed)),
                )));
            }
        }
        Ok(None)
    }

    /// Returns the number of files so far. Fails if there is none.
    pub fn count(&self) -> Outcome<usize> {
        require(self.count > 0, "the form has no file").map(|()| self.count)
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
            while let Some((_, content)) = files.next().await? {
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
            let head = "--edge\r\nContent-Disposition: form-data; name=\"filenames\"; filename=\"a\"\r\n\r\n";
            let form = String::from_iter(contents.iter().map(|content| format!("{head}{content}\r\n"))) + "--edge--";
            let sent = Vec::from_iter(contents.into_iter().map(String::into_bytes));
            prop_assert_eq!(read(form.clone().into(), step), (sent.clone(), true));
            let (received, is_whole) = read(form[..form.len().saturating_sub(lost + 1)].into(), step);
            prop_assert!(sent.starts_with(&received) && !is_whole);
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
