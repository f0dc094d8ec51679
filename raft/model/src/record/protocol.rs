//! The `protocol` of a session or a file event, which also says whether FTP used TLS.
//!
//! From feature level `RECORDS_TLS` on, FTP is stored as `FTP:tls` or `FTP:plain`. A suffix keeps the records'
//! encoding.

const TLS: &str = ":tls";
const PLAIN: &str = ":plain";

/// The parts of a stored `protocol`. Its `Display` gives the stored text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredProtocol<'a> {
    /// The name that users see, such as `SFTP` or `FTP`.
    pub name: &'a str,
    /// Whether FTP used TLS. It is `None` for other protocols, and in older records.
    pub tls: Option<bool>,
}

impl<'a> StoredProtocol<'a> {
    pub fn parse(stored: &'a str) -> Self {
        match (stored.strip_suffix(TLS), stored.strip_suffix(PLAIN)) {
            (Some(name), _) => StoredProtocol { name, tls: Some(true) },
            (_, Some(name)) => StoredProtocol { name, tls: Some(false) },
            _ => StoredProtocol { name: stored, tls: None },
        }
    }
}

impl std::fmt::Display for StoredProtocol<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}{}", self.name, self.tls.map_or("", |tls| if tls { TLS } else { PLAIN }))
    }
}
