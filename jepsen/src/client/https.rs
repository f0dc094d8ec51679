//! A client for the portal's file API. Unlike a library's, it can pipeline requests, cut a body and stall a response.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, WriteHalf};
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::task::JoinSet;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::CertificateDer;

use super::tap::{Tap, Valve};
use crate::certificate::SERVER_NAME;

const MAX_UNANSWERED: usize = 128;
const CLOSED: &str = "the connection is closed";

/// The way to one node's portal.
#[derive(Clone)]
pub struct Endpoint {
    pub address: SocketAddr,
    pub certificate: CertificateDer<'static>,
}

/// One socket, whose requests all carry the same credential. Dropping it closes the socket.
pub struct Https {
    pub valve: Valve,
    pub credential: String,
    writer: Mutex<WriteHalf<TlsStream<Tap>>>,
    /// For each request, whether its response has a body, and who waits for it.
    unanswered: mpsc::Sender<(bool, oneshot::Sender<Response>)>,
    _reader: JoinSet<Result<()>>,
}

pub struct Response {
    pub status: u16,
    head: String,
    pub body: Vec<u8>,
}

/// A request. `length` may promise more than `body` has.
#[derive(Clone, Copy, Default)]
pub struct Request<'a> {
    pub method: &'a str,
    /// The path below `/files`, or else one that begins with `/api/`.
    pub path: &'a str,
    /// Further headers, each with its line end.
    pub headers: &'a str,
    pub length: usize,
    pub body: &'a [u8],
}

impl Https {
    pub async fn connect(endpoint: Endpoint, credential: String) -> Result<Https> {
        let (tap, valve) = Tap::connect(endpoint.address).await?;
        let tls = super::ftps::connector(endpoint.certificate)?.connect(SERVER_NAME.try_into()?, tap).await?;
        let ((input, writer), (unanswered, requests)) = (tokio::io::split(tls), mpsc::channel(MAX_UNANSWERED));
        let mut reader = JoinSet::new();
        reader.spawn(deliver(BufReader::new(input), requests));
        Ok(Https { valve, credential, writer: Mutex::new(writer), unanswered, _reader: reader })
    }

    /// Sends a request without waiting for the responses to earlier ones.
    pub async fn send(
        &self,
        Request { method, path, headers, length, body }: Request<'_>,
    ) -> Result<oneshot::Receiver<Response>> {
        let ((sender, response), mut writer) = (oneshot::channel(), self.writer.lock().await);
        self.unanswered.send((method != "HEAD", sender)).await.ok().context(CLOSED)?;
        let base = if path.starts_with("/api/") { "" } else { "/files" };
        let own = format!("host: portal\r\nauthorization: {}\r\ncontent-length: {length}", self.credential);
        writer
            .write_all(&[format!("{method} {base}{path} HTTP/1.1\r\n{own}\r\n{headers}\r\n").as_bytes(), body].concat())
            .await?;
        writer.flush().await?;
        Ok(response)
    }

    pub async fn call(&self, request: Request<'_>) -> Result<Response> {
        self.send(request).await?.await.context(CLOSED)
    }

    pub fn is_closed(&self) -> bool {
        self.unanswered.is_closed()
    }
}

impl Response {
    pub fn header(&self, name: &str) -> &str {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": ")).unwrap_or_default()
    }

    pub fn error(&self) -> String {
        format!("{} {}", self.status, self.header("flotilla-error"))
    }
}

/// Passes each response to its request, until the connection ends. No request of this client gets chunks.
async fn deliver(
    mut input: impl AsyncBufRead + Unpin,
    mut requests: mpsc::Receiver<(bool, oneshot::Sender<Response>)>,
) -> Result<()> {
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            ensure!(input.read_line(&mut head).await? > 0, CLOSED);
        }
        let (has_body, waiting) = requests.try_recv()?;
        let mut response = Response { status: head.get(9..12).unwrap_or_default().parse()?, head, body: Vec::new() };
        response.body.resize(response.header("content-length").parse().ok().filter(|_| has_body).unwrap_or(0), 0);
        input.read_exact(&mut response.body).await?;
        let _ = waiting.send(response);
    }
}
