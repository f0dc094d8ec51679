//! The protocols that clients use, and their names in stored records.
//!
//! The `protocol` of a session or a file event also says whether FTP used TLS, and names a guest's link.
//! From feature level `RECORDS_TLS` on, FTP is stored as `FTP:tls` or `FTP:plain`. A suffix keeps the records'
//! encoding.

const TLS: &str = ":tls";
const PLAIN: &str = ":plain";
const LINK: &str = ":link=";

/// Declares the enum together with its lists, so that no list can lack a variant.
macro_rules! protocols {
    ($($(#[$doc:meta])* $variant:ident),+ $(,)?) => {
        /// The protocol over which a client connects. Forms, help and descriptions derive their lists from it.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Protocol {
            $($(#[$doc])* $variant),+
        }

        impl Protocol {
            pub const COUNT: usize = [$(Protocol::$variant),+].len();
            pub const ALL: [Protocol; Protocol::COUNT] = [$(Protocol::$variant),+];
            /// The [`Self::filter_name`] of each protocol.
            pub const FILTER_NAMES: [&'static str; Protocol::COUNT] = [$(Protocol::$variant.filter_name()),+];
        }
    };
}

// Append only, because list entries store their protocols in this order.
protocols! {
    /// SFTP, SCP and SSH commands.
    Ssh,
    /// FTP and FTPS.
    Ftp,
    /// The portal.
    Http,
}

impl Protocol {
    /// Returns the protocol of a name that [`Self::name`] has given. SCP and SSH commands count as SSH.
    pub fn of_name(name: &str) -> Protocol {
        Protocol::ALL.into_iter().find(|one| one.name() == name).unwrap_or(Protocol::Ssh)
    }

    /// Returns the name that logs, events and session records show.
    pub fn name(self) -> &'static str {
        match self {
            Protocol::Ssh => "SFTP",
            Protocol::Ftp => "FTP",
            Protocol::Http => crate::HTTP,
        }
    }

    /// Returns the name in stored lists such as `denied_protocols`, as SFTPGo spells it.
    pub const fn filter_name(self) -> &'static str {
        match self {
            Protocol::Ssh => "SSH",
            Protocol::Ftp => "FTP",
            Protocol::Http => crate::HTTP,
        }
    }

    /// Returns the description of a client that has not named itself.
    pub const fn unnamed_client(self) -> &'static str {
        match self {
            Protocol::Ssh => "",
            Protocol::Ftp => "FTP",
            Protocol::Http => crate::HTTP,
        }
    }

    /// Returns whether a stored list names this protocol.
    pub fn is_in(self, list: &[String]) -> bool {
        list.iter().any(|name| name == self.filter_name())
    }

    /// Returns whether a list such as `two_factor_protocols` demands a one-time code over this protocol.
    pub fn needs_code(self, list: &[String]) -> bool {
        match self {
            Protocol::Ssh | Protocol::Ftp => self.is_in(list),
            // The portal can change the credentials of the other protocols.
            Protocol::Http => !list.is_empty(),
        }
    }
}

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
