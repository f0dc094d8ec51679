//! Versions 1 and 2 of the PROXY protocol (HAProxy's `doc/proxy-protocol.txt`), which carries a proxied client's
//! address.

use std::net::SocketAddr;

use proxy_header::{ParseConfig, Protocol};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

const V1_SIGNATURE: &[u8] = b"PROXY ";
const V2_SIGNATURE: &[u8] = b"\r\n\r\n\0\r\nQUIT\n";
/// The maximum size of a v2 header with its TLVs. Balancers send a few hundred bytes.
const MAX_HEADER: usize = 4096;
/// The size of one read. The client's identification string may follow the header in the same segment.
const CHUNK: usize = 512;

/// A parsed PROXY header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProxyHeader {
    /// The client's address, and the address that it connected to.
    Proxied { source: SocketAddr, destination: SocketAddr },
    /// The header gives no client address, so the socket's own addresses apply. Either the proxy connected on its own
    /// behalf, or the address family is unknown.
    Local,
}

/// The reason why no valid header was read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProxyError {
    #[error("not a PROXY header")]
    NotAHeader,
    #[error("PROXY header is damaged")]
    Damaged,
    #[error("PROXY header is longer than {MAX_HEADER} bytes")]
    TooLong,
    /// The peer closed without sending anything, as a balancer's port check does.
    #[error("connection ended without a word")]
    Silent,
    #[error("connection ended within the PROXY header")]
    Ended,
    #[error("connection failed within the PROXY header: {0}")]
    Failed(String),
}

/// Returns whether `bytes` begin with a PROXY signature.
pub fn is_header(bytes: &[u8]) -> bool {
    bytes.starts_with(V1_SIGNATURE) || bytes.starts_with(V2_SIGNATURE)
}

/// Parses a header, and returns it with its length. Returns `None` if more bytes are needed.
pub fn parse(bytes: &[u8]) -> Result<Option<(ProxyHeader, usize)>, ProxyError> {
    // The library looks only at the first byte, so it would take an HTTP request such as POST for a damaged header.
    if !is_header(bytes) && !V1_SIGNATURE.starts_with(bytes) && !V2_SIGNATURE.starts_with(bytes) {
        return Err(ProxyError::NotAHeader);
    }

    let config = ParseConfig { include_tlvs: false, ..ParseConfig::default() };
    let (header, length) = match proxy_header::ProxyHeader::parse(&bytes[..bytes.len().min(MAX_HEADER)], config) {
        Ok(parsed) => parsed,
        // The library would wait for the missing fields of a header that has ended.
        Err(_) if has_ended(bytes) => return Err(ProxyError::Damaged),
        Err(proxy_header::Error::BufferTooShort) if bytes.len() < MAX_HEADER => return Ok(None),
        Err(proxy_header::Error::BufferTooShort) => return Err(ProxyError::TooLong),
        Err(_) => return Err(ProxyError::Damaged),
    };

    let header = match header.proxied_address() {
        Some(client) if client.protocol == Protocol::Stream => {
            ProxyHeader::Proxied { source: client.source, destination: client.destination }
        }
        _ => ProxyHeader::Local,
    };
    Ok(Some((header, length)))
}

/// Returns whether `bytes` hold the end of a v1 line, or all the bytes that a v2 header announces.
fn has_ended(bytes: &[u8]) -> bool {
    match bytes.strip_prefix(V2_SIGNATURE) {
        Some([_command, _family, high, low, body @ ..]) => body.len() >= u16::from_be_bytes([*high, *low]).into(),
        Some(_) => false,
        None => bytes.starts_with(V1_SIGNATURE) && bytes.contains(&b'\n'),
    }
}

/// Reads the header from a new connection, and returns it with the bytes read after it. The caller sets the timeout.
pub async fn read(tcp: &mut TcpStream) -> Result<(ProxyHeader, Vec<u8>), ProxyError> {
    let mut bytes = Vec::with_capacity(CHUNK);
    let (header, used) = read_into(tcp, &mut bytes).await?;
    Ok((header, bytes.split_off(used)))
}

/// Discards a header if the connection begins with one, and returns the other bytes that were read.
///
/// Only a listener that ignores its clients' addresses may do this, because a client could have written the header.
pub async fn skip(tcp: &mut TcpStream) -> Result<Vec<u8>, ProxyError> {
    let mut bytes = Vec::with_capacity(CHUNK);
    match read_into(tcp, &mut bytes).await {
        Ok((_, used)) => Ok(bytes.split_off(used)),
        Err(ProxyError::NotAHeader) => Ok(bytes),
        Err(error) => Err(error),
    }
}

async fn read_into(tcp: &mut TcpStream, bytes: &mut Vec<u8>) -> Result<(ProxyHeader, usize), ProxyError> {
    loop {
        if let Some(parsed) = parse(bytes)? {
            return Ok(parsed);
        }
        let mut part = tcp.take(CHUNK as u64);
        match part.read_buf(bytes).await {
            Ok(0) if bytes.is_empty() => return Err(ProxyError::Silent),
            Ok(0) => return Err(ProxyError::Ended),
            Ok(_) => {}
            Err(error) => return Err(ProxyError::Failed(error.to_string())),
        }
    }
}

#[cfg(test)]
mod tests;
