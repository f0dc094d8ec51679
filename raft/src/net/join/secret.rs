//! A join with the operator's secret, in place of a token (protocol rule 26.1).
//!
//! Each side sends an HMAC of a value that only the two ends of this TLS connection share (RFC 8446, section 7.5). So
//! the secret never travels, and a proof is useless on any other connection.

#[cfg(test)]
mod tests;

use std::io::{self, ErrorKind};
use std::net::SocketAddr;

use aws_lc_rs::hmac;
use rustls::{AlertDescription, ConnectionCommon};
use serde::{Deserialize, Serialize};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::{client, server};

use super::{
    ANSWER_MAX, CONNECT_TIMEOUT, JoinHandler, JoinHandlerSlot, JoinRequest, JoinResponse, REQUEST_MAX, REQUEST_TIMEOUT,
    RESPONSE_TIMEOUT, in_time,
};
use crate::net::hello::{receive, send};
use crate::net::tls::{JoinTrust, join_connector};
use crate::pki;

/// The labels differ, so that a server cannot send the joining machine's proof back as its own.
const JOINER_LABEL: &[u8] = b"EXPORTER-flotilla-joiner";
const MEMBER_LABEL: &[u8] = b"EXPORTER-flotilla-member";

/// The secret that the members share with the machines that may join.
pub struct JoinSecret(hmac::Key);

impl JoinSecret {
    pub fn new(bytes: &[u8]) -> JoinSecret {
        JoinSecret(hmac::Key::new(hmac::HMAC_SHA256, bytes))
    }

    /// Returns a value that identifies the secret. It is no proof, because each challenge has 32 bytes.
    pub fn digest(&self) -> Vec<u8> {
        self.prove(b"flotilla-join-secret-digest")
    }

    fn prove(&self, challenge: &[u8]) -> Vec<u8> {
        hmac::sign(&self.0, challenge).as_ref().to_vec()
    }

    fn is_proven(&self, challenge: &[u8], proof: &[u8]) -> bool {
        hmac::verify(&self.0, challenge, proof).is_ok()
    }
}

/// The values that each side of one connection must answer.
struct Challenges {
    joiner: [u8; 32],
    member: [u8; 32],
}

impl Challenges {
    fn of<Side>(connection: &ConnectionCommon<Side>) -> io::Result<Challenges> {
        let export = |label| connection.export_keying_material([0; 32], label, None).map_err(io::Error::other);
        Ok(Challenges { joiner: export(JOINER_LABEL)?, member: export(MEMBER_LABEL)? })
    }
}

#[derive(Serialize, Deserialize)]
struct ProvenRequest {
    proof: Vec<u8>,
    /// The challenge, signed with the key in `request`. Without it, whoever has the secret could continue another
    /// machine's join, and get the cluster key without a trace in the history.
    signature: Vec<u8>,
    request: JoinRequest,
}

/// The member's answer. Only the last one has a proof, so the others carry no text that a stranger could choose.
#[derive(Serialize, Deserialize)]
enum Answer {
    Starting,
    NoSecret,
    WrongProof,
    Proven { proof: Vec<u8>, cluster_id: String, response: JoinResponse },
}

/// The response of a node that has proven the secret.
pub struct ProvenResponse {
    pub cluster_id: String,
    pub response: JoinResponse,
}

/// The reason why no member has answered with a proof.
#[derive(Debug, thiserror::Error)]
pub enum SecretJoinError {
    #[error("no node answers: {0}")]
    Unanswered(#[from] io::Error),
    #[error("that node's version knows no join secret: upgrade it, or use a token")]
    OldVersion,
    #[error("that node is starting")]
    Starting,
    #[error(
        "that node has no usable join.secret_file: run `flotilla config check` there, and restart it if [join] is new"
    )]
    NoSecret,
    #[error("that node has another join secret, or a proxy between the nodes ends TLS")]
    OtherSecret,
    #[error("that server has not proven the join secret, so its answer is ignored")]
    Impostor,
}

/// Reads one request and answers it. A stranger gets no proof, with which it could guess the secret offline.
pub(super) async fn serve(
    stream: &mut server::TlsStream<TcpStream>,
    cluster_id: &str,
    join_handler: &JoinHandlerSlot,
) -> io::Result<()> {
    let challenges = Challenges::of(stream.get_ref().1)?;
    let from = stream.get_ref().0.peer_addr()?;
    let asked = timeout(REQUEST_TIMEOUT, receive(stream, REQUEST_MAX)).await??;

    let answer = match join_handler.get() {
        Some(join_handler) => decide(&**join_handler, asked, &challenges, cluster_id, from).await,
        None => Answer::Starting,
    };
    timeout(REQUEST_TIMEOUT, send(stream, &answer)).await??;
    stream.shutdown().await
}

async fn decide(
    join_handler: &dyn JoinHandler,
    asked: ProvenRequest,
    challenges: &Challenges,
    cluster_id: &str,
    from: SocketAddr,
) -> Answer {
    let Ok(Some(secret)) = timeout(REQUEST_TIMEOUT, join_handler.join_secret()).await else {
        return Answer::NoSecret;
    };

    let has_secret = secret.is_proven(&challenges.joiner, &asked.proof);
    let has_key = pki::verify(&asked.request.public_key, &challenges.joiner, &asked.signature);
    if !has_secret || !has_key {
        return Answer::WrongProof;
    }

    let response = in_time(join_handler.join_with_secret(asked.request, from)).await;
    Answer::Proven { proof: secret.prove(&challenges.member), cluster_id: cluster_id.to_owned(), response }
}

/// Asks the node at `address` for admission. `key_pem` is the private key that belongs to the request's public key.
pub async fn join_with_secret(
    address: SocketAddr,
    secret: &JoinSecret,
    key_pem: &str,
    request: JoinRequest,
) -> Result<ProvenResponse, SecretJoinError> {
    let mut stream = match connect(address).await {
        Ok(stream) => stream,
        Err(error) if is_old_version(&error) => return Err(SecretJoinError::OldVersion),
        Err(error) => return Err(error.into()),
    };

    let challenges = Challenges::of(stream.get_ref().1)?;
    let signature = pki::sign(key_pem, &challenges.joiner).map_err(io::Error::other)?;
    let asked = ProvenRequest { proof: secret.prove(&challenges.joiner), signature, request };

    match exchange(&mut stream, &asked).await? {
        Answer::Starting => Err(SecretJoinError::Starting),
        Answer::NoSecret => Err(SecretJoinError::NoSecret),
        Answer::WrongProof => Err(SecretJoinError::OtherSecret),
        Answer::Proven { proof, .. } if !secret.is_proven(&challenges.member, &proof) => Err(SecretJoinError::Impostor),
        Answer::Proven { cluster_id, response, .. } => Ok(ProvenResponse { cluster_id, response }),
    }
}

/// What a connection to a peer address has shown. Only `Absent` allows the creation of a cluster.
pub enum Presence {
    Running,
    Absent,
    /// The attempt has timed out or found no route, as in a partition.
    Unknown(io::Error),
}

/// Looks for a node of any cluster and any version. It needs no secret.
pub async fn find_node(address: SocketAddr) -> Presence {
    let error = match connect(address).await {
        Ok(_) => return Presence::Running,
        Err(error) if is_old_version(&error) => return Presence::Running,
        Err(error) => error,
    };

    match error.kind() {
        ErrorKind::ConnectionRefused => Presence::Absent,
        // The proxy of a service mesh accepts every connection, and closes it if nothing listens.
        ErrorKind::ConnectionReset | ErrorKind::UnexpectedEof => Presence::Absent,
        _ => Presence::Unknown(error),
    }
}

async fn connect(address: SocketAddr) -> io::Result<client::TlsStream<TcpStream>> {
    let (connector, name) = join_connector(JoinTrust::Secret).map_err(io::Error::other)?;
    let tcp = timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await??;
    timeout(CONNECT_TIMEOUT, connector.connect(name, tcp)).await?
}

async fn exchange(stream: &mut client::TlsStream<TcpStream>, asked: &ProvenRequest) -> io::Result<Answer> {
    timeout(REQUEST_TIMEOUT, send(stream, asked)).await??;
    timeout(RESPONSE_TIMEOUT + REQUEST_TIMEOUT, receive(stream, ANSWER_MAX)).await?
}

fn is_old_version(error: &io::Error) -> bool {
    let tls = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
    tls == Some(&rustls::Error::AlertReceived(AlertDescription::NoApplicationProtocol))
}
