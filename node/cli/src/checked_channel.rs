//! Sends a call only to a node that knows all of it, because protobuf drops unknown fields without a word.
//!
//! A node with this program's feature level and definitions gets every call. Any other node is asked for its own
//! definitions by gRPC reflection, which all releases serve. No result is cached, because the channel may reconnect to
//! another node.

mod needs;

use std::task::{Context, Poll};

use flotilla_api::{Verb, access, interface};
use futures::FutureExt;
use futures::future::BoxFuture;
use http::{HeaderMap, Request, Response};
use http_body_util::{BodyExt, Full};
use tonic::body::Body;
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;
use tonic::{Code, Status};
use tonic_reflection::pb::v1::ServerReflectionRequest;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;
use tower::{BoxError, Service, ServiceExt};

use self::needs::Need;
use crate::connect::CALL_TIMEOUT;

/// The length of the flag and the size that precede a gRPC message.
const FRAME_HEAD_BYTES: usize = 5;

/// The channel of all admin commands.
#[derive(Clone)]
pub(super) struct CheckedChannel(pub(super) Channel);

impl Service<Request<Body>> for CheckedChannel {
    type Response = Response<Body>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Response<Body>, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        send(self.0.clone(), request).boxed()
    }
}

async fn send(channel: Channel, request: Request<Body>) -> Result<Response<Body>, BoxError> {
    // Reflection needs a token, which a login has yet to get.
    let is_login = access::verb_of_call(request.uri().path()) == Some(Verb::Login);
    if is_login || has_same_interface(channel.clone()).await? {
        return Ok(channel.oneshot(request).await?);
    }

    // Every request is one uncompressed message.
    let (head, body) = request.into_parts();
    let frame = body.collect().await?.to_bytes();
    let needs = needs::of_call(head.uri.path(), frame.get(FRAME_HEAD_BYTES..).unwrap_or_default())?;
    tokio::time::timeout(CALL_TIMEOUT, require(channel.clone(), head.headers.clone(), needs)).await??;

    Ok(channel.oneshot(Request::from_parts(head, Body::new(Full::new(frame)))).await?)
}

async fn has_same_interface(channel: Channel) -> Result<bool, BoxError> {
    let response = channel.oneshot(Request::head("/livez").body(Body::empty())?).await?;
    Ok(response.headers().get(interface::HEADER).is_some_and(|id| id == interface::ID.as_str()))
}

/// Fails unless the node's definitions meet all needs. `headers` holds the caller's credential.
async fn require(channel: Channel, headers: HeaderMap, needs: Vec<Need>) -> Result<(), Status> {
    let mut questions = Vec::new();
    for need in &needs {
        let message_request = Some(MessageRequest::FileContainingSymbol(need.symbol.clone()));
        questions.push(ServerReflectionRequest { host: String::new(), message_request });
    }

    let mut request = tonic::Request::new(futures::stream::iter(questions));
    *request.metadata_mut() = MetadataMap::from_headers(headers);
    let mut answers = ServerReflectionClient::new(channel).server_reflection_info(request).await?.into_inner();

    for need in needs {
        let answer = match answers.message().await {
            Err(status) if status.code() == Code::NotFound => None,
            answer => answer?.and_then(|answer| answer.message_response),
        };
        let Some(MessageResponse::FileDescriptorResponse(files)) = answer else { return Err(too_old(&need.symbol)) };

        let unknown = need.unknown_in(&files.file_descriptor_proto);
        if !unknown.is_empty() {
            return Err(too_old(&unknown.join(", ")));
        }
    }

    // A stream that is dropped before its end is reset, and a node limits resets.
    answers.message().await.map(drop)
}

fn too_old(unknown: &str) -> Status {
    Status::unimplemented(format!(
        "this node is too old for this command, because it does not know {unknown}: ask an upgraded one, or finish \
         the upgrade first"
    ))
}
