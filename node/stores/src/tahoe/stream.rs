//! Streams an upload's parts as one PUT, because a gateway accepts only whole files.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use flotilla_vfs::{GuardRef, VfsError, VfsResult};
use http::Request;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::call::{StoreResponse, unless_stopped};
use crate::http::{Http, collect, incomplete_response, unknown_outcome};

/// The timeout for the response to an upload. It is long because the gateway starts to encode and distribute the file
/// only after the last byte.
const FINISH_TIMEOUT: Duration = Duration::from_secs(6 * 3_600);
/// The longest silence towards the gateway, which ends a request after 60 silent seconds.
const MAX_SILENCE: Duration = Duration::from_secs(5);
/// The bytes of each part that are held back to bridge the wait for the next one. They last for 15 days.
const HELD_BYTES: usize = 256 << 10;

/// A streaming PUT. Dropping it aborts the request, and the gateway stores nothing.
pub struct Stream {
    /// The channel that feeds the request body. Sending `None` ends the body.
    parts: mpsc::Sender<Option<Bytes>>,
    answer: JoinSet<VfsResult<StoreResponse>>,
}

impl Stream {
    pub fn open(http: &Http, mut request: Request<Bytes>) -> Self {
        let (parts, coming) = mpsc::channel(1);
        let frames = futures::stream::try_unfold(Feed::new(coming), async |mut feed| {
            Ok(feed.next().await?.map(|data| (Frame::data(data), feed)))
        });
        request.headers_mut().remove("content-length");
        let (http, request, mut response) =
            (http.clone(), request.map(|_| StreamBody::new(frames).boxed_unsync()), JoinSet::new());
        response.spawn(async move { Ok(collect(http.begin(request).await?, 1 << 20).await?.into()) });
        Stream { parts, answer: response }
    }

    pub async fn send(&self, data: impl Into<Option<Bytes>>, guard: &GuardRef) -> VfsResult<()> {
        guard.check()?;
        let sent = unless_stopped(|| guard.check(), self.parts.send(data.into())).await?;
        sent.map_err(|_| ended())
    }

    pub fn check(&self) -> VfsResult<()> {
        if self.parts.is_closed() { Err(ended()) } else { Ok(()) }
    }

    pub async fn finish(mut self, guard: &GuardRef) -> VfsResult<StoreResponse> {
        self.send(None, guard).await?;
        let response =
            unless_stopped(|| guard.check(), tokio::time::timeout(FINISH_TIMEOUT, self.answer.join_next())).await;
        response
            .map_err(incomplete_response)?
            .map_err(incomplete_response)?
            .expect("it has one task")
            .map_err(incomplete_response)?
    }
}

fn ended() -> VfsError {
    unknown_outcome("the gateway has ended the upload")
}

/// The body of the PUT. While the client is slow, it sends the end of the last part byte by byte.
struct Feed {
    coming: mpsc::Receiver<Option<Bytes>>,
    ready: VecDeque<Bytes>,
    held: Bytes,
    has_ended: bool,
}

impl Feed {
    fn new(coming: mpsc::Receiver<Option<Bytes>>) -> Self {
        Feed { coming, ready: VecDeque::new(), held: Bytes::new(), has_ended: false }
    }

    async fn next(&mut self) -> io::Result<Option<Bytes>> {
        while self.ready.is_empty() && !self.has_ended {
            match tokio::time::timeout(MAX_SILENCE, self.coming.recv()).await {
                Ok(Some(part)) => self.add(part),
                Ok(None) => return Err(io::Error::other("the upload was given up")),
                Err(_) => self.ready.push_back(self.held.split_to(self.held.len().min(1))),
            }
            self.ready.retain(|data| !data.is_empty());
        }
        Ok(self.ready.pop_front())
    }

    fn add(&mut self, part: Option<Bytes>) {
        self.has_ended = part.is_none();
        let mut part = part.unwrap_or_default();

        // A slice would keep the whole part in memory.
        let end = Bytes::copy_from_slice(&part.split_off(part.len().saturating_sub(HELD_BYTES)));
        self.ready.extend([std::mem::replace(&mut self.held, end), part]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn bytes_keep_flowing_in_order_while_the_client_pauses() {
        let content = Bytes::from_iter((0..3 * HELD_BYTES + 7).map(|at| (at % 251) as u8));
        let (parts, coming) = mpsc::channel(1);
        let client = async {
            for part in content.chunks(HELD_BYTES * 3 / 2) {
                tokio::time::sleep(Duration::from_secs(3_600)).await;
                parts.send(Some(content.slice_ref(part))).await.unwrap();
            }
            parts.send(None).await.unwrap();
        };
        let gateway = async {
            let mut feed = Feed::new(coming);
            let mut received = feed.next().await.unwrap().unwrap().to_vec();
            while let Some(data) = tokio::time::timeout(2 * MAX_SILENCE, feed.next()).await.unwrap().unwrap() {
                received.extend(data);
            }
            received
        };

        assert!(tokio::join!(client, gateway).1 == content);
    }
}
