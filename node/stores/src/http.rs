//! One HTTP exchange, bounded in time and size. No redirection is followed, and no error names a path.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use flotilla_vfs::{Buffer, VfsError, VfsResult};
use futures::future::BoxFuture;
use http::{Request, Response, Uri};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full};
use hyper::body::{Body as _, Incoming};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::{HttpConnector, dns::Name};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use tokio::time::timeout;

const CONNECT: Duration = Duration::from_secs(5);
const SILENCE: Duration = Duration::from_secs(60);
/// Shorter than servers keep a connection: a request on one that was just closed has an unknown outcome.
const IDLE: Duration = Duration::from_secs(4);
/// Of an answer that holds no range of a file. Tahoe-LAFS lists a folder in one.
pub const LONGEST_ANSWER: usize = 64 << 20;

pub type Body = UnsyncBoxBody<Bytes, io::Error>;

#[derive(Clone)]
pub struct Http {
    client: Client<HttpsConnector<HttpConnector<Resolver>>, Body>,
    resolver: Resolver,
}

/// Judges addresses after a name is resolved.
#[derive(Clone)]
struct Resolver(Arc<dyn Fn(IpAddr) -> bool + Send + Sync>);

impl Resolver {
    fn judge(&self, address: IpAddr) -> io::Result<()> {
        let refused = || io::Error::other(format!("{address} is not in stores.allowed_addresses"));
        self.0(address.to_canonical()).then_some(()).ok_or_else(refused)
    }
}

impl tower::Service<Name> for Resolver {
    type Response = std::vec::IntoIter<SocketAddr>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, name: Name) -> Self::Future {
        let resolver = self.clone();
        Box::pin(async move {
            let found = tokio::net::lookup_host((name.as_str(), 0)).await?;
            let (allowed, others): (Vec<_>, Vec<_>) = found.partition(|one| resolver.judge(one.ip()).is_ok());
            others.iter().filter(|_| allowed.is_empty()).try_for_each(|one| resolver.judge(one.ip()))?;
            Ok(allowed.into_iter())
        })
    }
}

impl Http {
    /// It trusts the system's CA certificates.
    pub fn new(may_reach: impl Fn(IpAddr) -> bool + Send + Sync + 'static) -> io::Result<Self> {
        let resolver = Resolver(Arc::new(may_reach));
        let mut tcp = HttpConnector::new_with_resolver(resolver.clone());
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(CONNECT));
        tcp.set_tcp_user_timeout(Some(SILENCE / 2));
        let tls = HttpsConnectorBuilder::new()
            .with_provider_and_native_roots(rustls::crypto::aws_lc_rs::default_provider())?;
        let mut client = Client::builder(TokioExecutor::new());
        client.pool_timer(TokioTimer::new()).pool_idle_timeout(IDLE).pool_max_idle_per_host(64);
        Ok(Http { client: client.build(tls.https_or_http().enable_http1().wrap_connector(tcp)), resolver })
    }

    /// `StorageRefused`: nothing was sent.
    pub(crate) async fn send(&self, request: Request<Bytes>, longest: usize) -> VfsResult<Response<Bytes>> {
        // A second for each 64 KiB.
        let patience = SILENCE + Duration::from_secs(request.body().len() as u64 >> 16);
        collect(timeout(patience, self.begin(request.map(whole))).await.map_err(broken)??, longest).await
    }

    /// The caller bounds the wait.
    pub(crate) async fn begin(&self, request: Request<Body>) -> VfsResult<Response<Incoming>> {
        let unreached = |why| VfsError::StorageRefused(format!("the store cannot be reached: {why}"));
        // The connector resolves only names.
        if let Ok(address) = request.uri().host().unwrap_or_default().trim_matches(['[', ']']).parse() {
            self.resolver.judge(address).map_err(|error| unreached(cause(&error)))?;
        }
        let answer = self.client.request(request).await;
        answer.map_err(|error| if error.is_connect() { unreached(cause(&error)) } else { broken(error) })
    }
}

pub fn whole(data: Bytes) -> Body {
    Full::new(data).map_err(|never| match never {}).boxed_unsync()
}

pub async fn collect(answer: Response<Incoming>, longest: usize) -> VfsResult<Response<Bytes>> {
    let (head, mut body) = answer.into_parts();
    let mut data = Buffer::with_capacity(longest.min(body.size_hint().lower() as usize));
    let all = async {
        while let Some(frame) = timeout(SILENCE, body.frame()).await.map_err(broken)? {
            data.extend_from_slice(&frame.map_err(broken)?.into_data().unwrap_or_default());
            if data.len() > longest {
                return Err(unsure("the store's answer is too long"));
            }
        }
        Ok(())
    };
    timeout(15 * SILENCE, all).await.map_err(broken)??;
    Ok(Response::from_parts(head, Bytes::from_owner(data)))
}

/// A configured URL, without a `/` at its end.
pub fn base_url(key: &str, text: &str) -> Result<String, String> {
    let is_plain = |url: Uri| matches!(url.scheme_str(), Some("http" | "https")) && !text.contains(['@', '?', '#']);
    let text = text.trim().trim_end_matches('/');
    text.parse().is_ok_and(is_plain).then(|| text.to_owned()).ok_or(format!("{key}: give a URL like https://host:port"))
}

pub fn unsure(text: impl ToString) -> VfsError {
    io::Error::other(text.to_string()).into()
}

pub fn broken(error: impl std::error::Error) -> VfsError {
    unsure(format!("no whole answer from the store: {}", cause(&error)))
}

fn cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), cause)
}
