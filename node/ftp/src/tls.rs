//! TLS for control and data connections. A data connection can resume only a TLS session that stems from its own
//! control connection, so resuming proves whose it is.

mod late_ticket;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use rustls::server::{ResolvesServerCert, ServerSessionMemoryCache, StoresServerSessions};
use rustls::{HandshakeKind, ServerConfig};
use tokio_rustls::TlsAcceptor;

use self::late_ticket::LateTicket;
use flotilla_net::stream::{CHUNK, Stream};

/// The capacity of a store of sessions. A handshake stores at most two entries.
const STORED_SESSIONS: usize = 8;

/// The TLS settings that all control connections start from.
pub(crate) struct Tls {
    config: ServerConfig,
}

/// The TLS settings for the data connections of one control connection.
#[derive(Clone)]
pub(crate) struct DataTls {
    config: Arc<ServerConfig>,
    /// The sessions of the control connection, and the latest ones of data connections that have resumed.
    stores: [Arc<dyn StoresServerSessions>; 2],
}

impl Tls {
    pub fn new(certificate: Arc<dyn ResolvesServerCert>) -> Self {
        let builder = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
        let builder = builder.with_safe_default_protocol_versions().expect("the provider supports TLS 1.2 and 1.3");
        Tls { config: builder.with_no_client_auth().with_cert_resolver(certificate) }
    }

    /// Runs the handshake of a control connection.
    pub async fn accept(&self, plain: Stream) -> io::Result<(Stream, DataTls)> {
        let mut control = self.config.clone();
        let stores = [(); 2].map(|()| ServerSessionMemoryCache::new(STORED_SESSIONS) as Arc<dyn StoresServerSessions>);
        control.session_storage = Arc::clone(&stores[0]);
        let stream = TlsAcceptor::from(Arc::new(control)).accept(plain).await?;
        Ok((Box::new(stream), DataTls { config: Arc::new(self.config.clone()), stores }))
    }
}

impl DataTls {
    /// Runs the handshake of a data connection. Also returns whether it has resumed a session.
    pub async fn accept(&self, plain: Stream, requires_reuse: bool) -> io::Result<(Stream, bool)> {
        let (new, has_given_ticket, is_ticket) = Default::default();
        let sessions = Arc::new(HandshakeSessions { known: self.stores.clone(), new, has_given_ticket, is_ticket });
        let plain = LateTicket::new(plain, Arc::clone(&sessions.is_ticket));
        let mut config = ServerConfig::clone(&self.config);
        config.session_storage = Arc::clone(&sessions) as _;
        // OpenSSL uses a ticket only once, so its clients need a new one for each transfer.
        config.send_tls13_tickets = usize::from(requires_reuse);
        let acceptor = TlsAcceptor::from(Arc::new(config));
        let stream = acceptor.accept_with(plain, |tls| tls.set_buffer_limit(Some(CHUNK))).await?;
        sessions.is_ticket.store(false, Ordering::Relaxed);
        let is_resumed = stream.get_ref().1.handshake_kind() == Some(HandshakeKind::Resumed);
        // A stranger's ticket must prove nothing.
        if let Some((key, value)) = sessions.new.lock().take().filter(|_| is_resumed) {
            self.stores[1].put(key, value);
        }
        Ok((Box::new(stream), is_resumed))
    }
}

/// The sessions that one handshake sees. It removes none, and keeps a new one apart.
#[derive(Debug)]
struct HandshakeSessions {
    known: [Arc<dyn StoresServerSessions>; 2],
    new: Mutex<Option<(Vec<u8>, Vec<u8>)>>,
    /// Whether the client has presented a known TLS 1.3 ticket. Only for those does rustls call `take`.
    has_given_ticket: AtomicBool,
    /// Whether the rest of the handshake is the next ticket.
    is_ticket: Arc<AtomicBool>,
}

impl StoresServerSessions for HandshakeSessions {
    fn put(&self, key: Vec<u8>, value: Vec<u8>) -> bool {
        *self.new.lock() = Some((key, value));
        self.is_ticket.store(self.has_given_ticket.load(Ordering::Relaxed), Ordering::Relaxed);
        true
    }

    fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.known.iter().find_map(|store| store.get(key))
    }

    fn take(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.get(key).inspect(|_| self.has_given_ticket.store(true, Ordering::Relaxed))
    }

    fn can_cache(&self) -> bool {
        false
    }
}
