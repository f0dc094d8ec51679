//! `Join`: the one call that is served without a client certificate. One frame each way, on a connection of its own.

mod secret;

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use flotilla_model::NodeId;
use serde::{Deserialize, Serialize};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::server::TlsStream;

pub use self::secret::{JoinSecret, Presence, ProvenResponse, SecretJoinError, find_node, join_with_secret};
use super::hello::{receive, send};
use super::tls::{self, JoinTrust};
use crate::roster::{Roster, Voucher};

/// The version of the join protocol.
pub const VERSION: u32 = 1;
const REQUEST_MAX: usize = 8 << 10;
const ANSWER_MAX: usize = 256 << 10;
/// The timeout for transmitting a request to join the cluster. `RESPONSE_TIMEOUT` is longer, because the response may
/// have to wait for an election and a commit.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A machine's request to become a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinRequest {
    pub version: u32,
    /// The cluster that the join token names. It is empty without a token.
    pub cluster_id: String,
    /// The join token's secret, which is then the request's only credential. It is empty without a token.
    pub secret: Vec<u8>,
    /// The public key that the joining machine has generated, as DER SubjectPublicKeyInfo.
    pub public_key: Vec<u8>,
    pub name: String,
    /// The `host:port` at which other nodes can reach the joining machine.
    pub peer_address: String,
    pub admin_address: String,
    pub sftp_address: String,
    /// The joining machine's wall clock time, in ms since 1970.
    pub wall_ms: u64,
    /// The program's version, as `VERSION+level.N`.
    pub program: String,
}

/// The identity, secrets and membership that a new node receives.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Welcome {
    pub node: NodeId,
    pub certificate_pem: String,
    pub ca_pem: String,
    /// The contents of the cluster key file.
    pub cluster_key: String,
    pub roster: Roster,
    /// Proof of membership, for members that do not know the node yet.
    pub voucher: Voucher,
    /// Notes for the operator, such as why the node stays a learner.
    pub notes: Vec<String>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum JoinResponse {
    Welcome(Box<Welcome>),
    /// The machine was not admitted to the cluster. `why` gives the reason and the remedy. `again` is set if the
    /// request may succeed later, or through another node.
    Refused {
        why: String,
        again: bool,
    },
}

/// Handles the requests that need the cluster's secrets. The node installs it once it has loaded them.
#[async_trait]
pub trait JoinHandler: Send + Sync + 'static {
    async fn join(&self, request: JoinRequest) -> JoinResponse;
    /// Reads this node's join secret anew. Returns `None` if it has no usable one.
    async fn join_secret(&self) -> Option<JoinSecret>;
    /// Answers a machine that has proven both the join secret and the key in its request.
    async fn join_with_secret(&self, request: JoinRequest, from: SocketAddr) -> JoinResponse;
    /// Stores a cluster key that another member has generated.
    fn store_key(&self, key: &str) -> std::io::Result<()>;
    /// Returns all of this node's cluster keys, one per line.
    fn keys(&self) -> String;
}

/// A shared cell for the handler of requests to join the cluster. The cell is empty while the node starts.
pub type JoinHandlerSlot = Arc<OnceLock<Arc<dyn JoinHandler>>>;

/// Reads one join request and responds to it.
pub async fn serve(
    stream: &mut TlsStream<TcpStream>,
    cluster_id: &str,
    join_handler: &JoinHandlerSlot,
) -> io::Result<()> {
    if stream.get_ref().1.alpn_protocol() == Some(tls::SECRET_PROTOCOL) {
        return secret::serve(stream, cluster_id, join_handler).await;
    }

    let request = timeout(REQUEST_TIMEOUT, receive(stream, REQUEST_MAX)).await??;
    let answer = match join_handler.get() {
        None => refused("this node is starting: try again in a moment", true),
        Some(join_handler) => in_time(join_handler.join(request)).await,
    };
    timeout(REQUEST_TIMEOUT, send(stream, &answer)).await??;
    stream.shutdown().await
}

async fn in_time(response: impl Future<Output = JoinResponse>) -> JoinResponse {
    let answered = timeout(RESPONSE_TIMEOUT, response).await;
    answered.unwrap_or_else(|_| refused("no quorum answered in time: try again", true))
}

fn refused(why: &str, again: bool) -> JoinResponse {
    JoinResponse::Refused { why: why.to_owned(), again }
}

/// The reason why a join request got no response from the cluster.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    #[error("{address}: cannot be reached: {why}")]
    Unreachable { address: String, why: String },
    #[error(
        "{address}: this is not the cluster of this token (its CA has another fingerprint): \
         check the address, or make a token on that cluster"
    )]
    OtherCluster { address: String },
    #[error("{address}: {why}")]
    Broken { address: String, why: String },
}

/// Sends a join request to `address`. The server's CA must have the given fingerprint.
pub async fn join(address: &str, ca_fingerprint: [u8; 32], request: &JoinRequest) -> Result<JoinResponse, JoinError> {
    let unreachable = |why: String| JoinError::Unreachable { address: address.to_owned(), why };
    let broken = |why: String| JoinError::Broken { address: address.to_owned(), why };
    let (connector, name) =
        tls::join_connector(JoinTrust::Ca(ca_fingerprint)).map_err(|error| broken(error.to_string()))?;
    let tcp = timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await;
    let tcp = tcp.map_err(|_| unreachable("no answer within 5 s".to_owned()))?;
    let tcp = tcp.map_err(|error| unreachable(error.to_string()))?;
    let connected = timeout(CONNECT_TIMEOUT, connector.connect(name, tcp)).await;
    let connected = connected.map_err(|_| unreachable("no TLS handshake within 5 s".to_owned()))?;
    let mut stream = connected.map_err(|error| {
        let unknown = rustls::Error::InvalidCertificate(rustls::CertificateError::UnknownIssuer);
        let tls = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
        if tls == Some(&unknown) {
            JoinError::OtherCluster { address: address.to_owned() }
        } else {
            broken(error.to_string())
        }
    })?;
    let asking = async {
        send(&mut stream, request).await?;
        receive(&mut stream, ANSWER_MAX).await
    };
    let answer = timeout(RESPONSE_TIMEOUT + REQUEST_TIMEOUT, asking).await;
    answer.map_err(|_| broken("no answer in time".to_owned()))?.map_err(|error| broken(error.to_string()))
}
