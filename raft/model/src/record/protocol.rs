//! The `protocol` of a session or a file event, which also says whether FTP used TLS, and names a guest's link.
//!
//! From feature level `RECORDS_TLS` on, FTP is stored as `FTP:tls` or `FTP:plain`. A suffix keeps the records'
//! encoding.

const TLS: &str = ":tls";
const PLAIN: &str = ":plain";
const LINK: &str = ":link=";

/// The parts of a stored `protocol`. Its `Display` gives the stored text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredProtocol<'a> {
    /// The name that users see, such as `SFTP` or `FTP`.
    pub name: &'a str,
    /// Whether FTP used TLS. It is `None` for other protocols, and in older records.
    pub tls: Option<bool>,
    pub link: Option<crate::LinkId>,
}

impl<'a> StoredProtocol<'a> {
    pub fn parse(stored: &'a str) -> Self {
        let (rest, link) = stored.split_once(LINK).map_or((stored, None), |(rest, id)| (rest, id.parse().ok()));
        match (rest.strip_suffix(TLS), rest.strip_suffix(PLAIN)) {
            (Some(name), _) => StoredProtocol { name, tls: Some(true), link },
            (_, Some(name)) => StoredProtocol { name, tls: Some(false), link },
            _ => StoredProtocol { name: rest, tls: None, link },
        }
    }

    /// Returns whether the session is one of retention or of an automation. Such a session is no login.
    pub fn is_job(self) -> bool {
        [crate::AutomationSpec::PROTOCOL, crate::RetentionRun::PROTOCOL].contains(&self.name)
    }
}

impl std::fmt::Display for StoredProtocol<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}{}", self.name, self.tls.map_or("", |tls| if tls { TLS } else { PLAIN }))?;
        self.link.map_or(Ok(()), |id| write!(f, "{LINK}{id}"))
    }
}
