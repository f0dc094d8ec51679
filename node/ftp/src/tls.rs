//! TLS for control and data connections. A data connection can resume only the TLS session of its own control
//! connection, so resuming proves whose it is.

use std::io;
use std::sync::Arc;

use rustls::server::{ResolvesServerCert, ServerSessionMemoryCache, StoresServerSessions};
use rustls::{HandshakeKind, ServerConfig};
use tokio_rustls::TlsAcceptor;

use crate::stream::{CHUNK, Stream};

/// The capacity of a control connection's session store. Its handshake stores at most two entries.
const STORED_SESSIONS: usize = 4;

/// The TLS settings that all control connections start from.
pub(crate) struct Tls(ServerConfig);

/// The TLS settings for the data connections of one control connection.
#[derive(Clone)]
pub(crate) struct DataTls(TlsAcceptor);

impl Tls {
    pub fn new(certificate: Arc<dyn ResolvesServerCert>) -> Self {
        let builder = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
        let builder = builder.with_safe_default_protocol_versions().expect("the provider supports TLS 1.2 and 1.3");
        Tls(builder.with_no_client_auth().with_cert_resolver(certificate))
    }

    /// Runs the handshake of a control connection.
    pub async fn accept(&self, plain: Stream) -> io::Result<(Stream, DataTls)> {
        let (mut control, mut data) = (self.0.clone(), self.0.clone());
        control.session_storage = ServerSessionMemoryCache::new(STORED_SESSIONS);
        data.session_storage = Arc::new(ReadOnlySessions(Arc::clone(&control.session_storage)));
        // An uploader never reads a ticket. Its close would become a reset, which drops the end of the file.
        data.send_tls13_tickets = 0;
        let stream = TlsAcceptor::from(Arc::new(control)).accept(plain).await?;
        Ok((Box::new(stream), DataTls(Arc::new(data).into())))
    }
}

impl DataTls {
    /// Runs the handshake of a data connection. Also returns whether it has resumed the control connection's session.
    pub async fn accept(&self, plain: Stream) -> io::Result<(Stream, bool)> {
        let stream = self.0.accept_with(plain, |tls| tls.set_buffer_limit(Some(CHUNK))).await?;
        let is_resumed = stream.get_ref().1.handshake_kind() == Some(HandshakeKind::Resumed);
        Ok((Box::new(stream), is_resumed))
    }
}

/// A view of a session store that neither adds nor removes entries.
#[derive(Debug)]
struct ReadOnlySessions(Arc<dyn StoresServerSessions>);

impl StoresServerSessions for ReadOnlySessions {
    fn put(&self, _: Vec<u8>, _: Vec<u8>) -> bool {
        false
    }

    fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.0.get(key)
    }

    fn take(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.0.get(key)
    }

    fn can_cache(&self) -> bool {
        false
    }
}
