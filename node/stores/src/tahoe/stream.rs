//! Streams an upload's parts as one PUT, because a gateway accepts only whole files.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use flotilla_vfs::{GuardRef, VfsResult};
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

/// A streaming PUT. Dropping it aborts the request, and the gateway stores nothing.
pub struct Stream {
    /// The channel that feeds the request body. Sending `None` ends the body.
    parts: mpsc::Sender<Option<Bytes>>,
    answer: JoinSet<VfsResult<StoreResponse>>,
}

impl Stream {
    pub fn open(http: &Http, mut request: Request<Bytes>) -> Self {
        let (parts, mut coming) = mpsc::channel::<Option<Bytes>>(1);
        let frames = futures::stream::poll_fn(move |context| {
            coming.poll_recv(context).map(|next| match next {
                Some(part) => part.map(|data| Ok(Frame::data(data))),
                None => Some(Err(io::Error::other("the upload was given up"))),
            })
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
        sent.map_err(|_| unknown_outcome("the gateway has ended the upload"))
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
