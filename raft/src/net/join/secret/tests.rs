//! Tests the proofs over real TLS, with an honest side and a dishonest one.

use std::sync::Arc;

use async_trait::async_trait;
use tokio::net::TcpListener;

use super::*;
use crate::net::Tls;
use crate::net::join::{VERSION, refused};

const SECRET: &[u8] = b"the secret that both honest sides have";

/// Has the secret, and refuses each proven request with the request's name.
struct Member;

#[async_trait]
impl JoinHandler for Member {
    async fn join(&self, _request: JoinRequest) -> JoinResponse {
        unreachable!("no test has a token")
    }

    async fn join_secret(&self) -> Option<JoinSecret> {
        Some(JoinSecret::new(SECRET))
    }

    async fn join_with_secret(&self, request: JoinRequest, _from: SocketAddr) -> JoinResponse {
        refused(&request.name, false)
    }

    fn store_key(&self, _key: &str) -> io::Result<()> {
        unreachable!("no test has a peer")
    }

    fn keys(&self) -> String {
        unreachable!("no test has a peer")
    }
}

/// Gives the first connection to `handle`, after a handshake with the certificate of a new cluster.
async fn listen<Handled>(handle: impl FnOnce(server::TlsStream<TcpStream>) -> Handled + Send + 'static) -> SocketAddr
where
    Handled: Future<Output = ()> + Send,
{
    let authority = pki::make_ca("cluster").unwrap();
    let node = pki::make_node(&authority, "cluster", 1).unwrap();
    let tls = Tls::new("cluster", &authority.certificate_pem, &node.certificate_pem, &node.key_pem).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();

    tokio::spawn(async move {
        let (tcp, _) = listener.accept().await.unwrap();
        handle(tls.acceptor.accept(tcp).await.unwrap()).await;
    });
    address
}

async fn member() -> SocketAddr {
    listen(|mut stream| async move {
        let join_handler = JoinHandlerSlot::default();
        join_handler.get_or_init(|| Arc::new(Member));
        let _ = crate::net::join::serve(&mut stream, "cluster", &join_handler).await;
    })
    .await
}

fn request(key_pem: &str) -> JoinRequest {
    JoinRequest {
        version: VERSION,
        cluster_id: String::new(),
        secret: Vec::new(),
        public_key: pki::public_key(key_pem).unwrap(),
        name: "joiner".into(),
        peer_address: "127.0.0.1:1".into(),
        admin_address: String::new(),
        sftp_address: String::new(),
        wall_ms: 0,
        program: String::new(),
    }
}

async fn join(address: SocketAddr, secret: &[u8]) -> Result<ProvenResponse, SecretJoinError> {
    let key_pem = pki::make_key().unwrap();
    join_with_secret(address, &JoinSecret::new(secret), &key_pem, request(&key_pem)).await
}

#[tokio::test]
async fn only_the_same_secret_reaches_the_handler() {
    let proven = join(member().await, SECRET).await.unwrap();
    assert!(proven.cluster_id == "cluster" && proven.response == refused("joiner", false));

    assert!(matches!(join(member().await, b"another secret").await, Err(SecretJoinError::OtherSecret)));
}

#[tokio::test]
async fn a_relay_sees_no_secret_and_its_copy_of_the_proof_is_refused() {
    let member = member().await;
    let relay = listen(move |mut stream| async move {
        let asked: ProvenRequest = receive(&mut stream, REQUEST_MAX).await.unwrap();
        let seen = crate::net::codec::encode(&asked);
        assert!(!seen.windows(SECRET.len()).any(|part| part == SECRET));

        // The relay asks with a key of its own, so that only the proof can fail.
        let mut onward = connect(member).await.unwrap();
        let key_pem = pki::make_key().unwrap();
        let signature = pki::sign(&key_pem, &Challenges::of(onward.get_ref().1).unwrap().joiner).unwrap();
        let copy = ProvenRequest { proof: asked.proof, signature, request: request(&key_pem) };
        send(&mut stream, &exchange(&mut onward, &copy).await.unwrap()).await.unwrap();
    });

    assert!(matches!(join(relay.await, SECRET).await, Err(SecretJoinError::OtherSecret)));
}

#[tokio::test]
async fn a_server_that_returns_the_joiners_own_proof_is_not_believed() {
    let mirror = listen(|mut stream| async move {
        let asked: ProvenRequest = receive(&mut stream, REQUEST_MAX).await.unwrap();
        let answer = Answer::Proven { proof: asked.proof, cluster_id: "other".into(), response: refused("", false) };
        send(&mut stream, &answer).await.unwrap();
    });

    assert!(matches!(join(mirror.await, SECRET).await, Err(SecretJoinError::Impostor)));
}

#[tokio::test]
async fn the_secret_does_not_let_a_machine_ask_with_anothers_key() {
    let own_key = pki::make_key().unwrap();
    let of_another = request(&pki::make_key().unwrap());

    let answer = join_with_secret(member().await, &JoinSecret::new(SECRET), &own_key, of_another).await;

    assert!(matches!(answer, Err(SecretJoinError::OtherSecret)));
}

#[tokio::test]
async fn a_node_is_found_and_silence_is_no_answer() {
    assert!(matches!(find_node(member().await).await, Presence::Running));

    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    assert!(matches!(find_node(closed.local_addr().unwrap()).await, Presence::Absent));

    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    tokio::time::pause();
    assert!(matches!(find_node(silent.local_addr().unwrap()).await, Presence::Unknown(_)));
}
