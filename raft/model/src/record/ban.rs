//! The entries of the block and safe lists, and the automatic bans that nodes share.

use serde::{Deserialize, Serialize};

use crate::change::{Fields, JsonText};
use crate::{Cidr, LogIndex, LogTime, NodeId, Refusal, State};

/// The list that an entry is on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BanMode {
    Block,
    /// The range is never banned automatically, and a wider block does not apply to it.
    Safe,
}

impl BanMode {
    pub fn word(self) -> &'static str {
        match self {
            BanMode::Block => "block",
            BanMode::Safe => "safe",
        }
    }
}

/// The caller-supplied fields of a list entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BanSpec {
    pub mode: BanMode,
    /// Some of [`BanSpec::PROTOCOLS`]. Empty means all.
    pub protocols: Vec<String>,
    pub description: String,
}

impl BanSpec {
    /// The protocols, in the order of their bits in SFTPGo's `protocols`.
    pub const PROTOCOLS: [&str; 3] = crate::Protocol::FILTER_NAMES;
    const SFTPGO_BITS: [i64; 3] = [1, 2, 8];
    /// SFTPGo's `type` of the defender's list, which holds both blocked and safe ranges.
    pub const SFTPGO_TYPE: i64 = 2;

    /// Returns whether an entry of SFTPGo's `ip_lists` is only for its rate limiters or for WebDAV. An allow list for
    /// HTTP counts too, because the portal has none.
    pub fn is_for_other_services(list_type: i64, protocols: i64) -> bool {
        list_type == 3 || protocols == 4 || list_type == 1 && matches!(protocols, 8 | 12)
    }

    /// Converts an entry of SFTPGo's `ip_lists`. An error has the field that cannot be served, and the reason.
    pub fn from_sftpgo(
        list_type: i64,
        mode: i64,
        protocols: i64,
        description: String,
    ) -> Result<BanSpec, (&'static str, &'static str)> {
        match list_type {
            Self::SFTPGO_TYPE => {}
            1 => {
                return Err((
                    "type",
                    "the allow list (1) is not served: block 0.0.0.0/0 and ::/0, and add safe ranges",
                ));
            }
            3 => return Err(("type", "the rate limiters' safe list (3) is not served: there are no rate limiters")),
            _ => return Err(("type", "it is not 2, the defender's list")),
        }
        let mode = match mode {
            1 => BanMode::Safe,
            2 => BanMode::Block,
            _ => return Err(("mode", "it is neither 1 (safe) nor 2 (block)")),
        };
        let bits = match protocols {
            0..=14 if !Self::is_for_other_services(list_type, protocols) => protocols,
            15 => 0,
            _ => return Err(("protocols", "only SSH (1), FTP (2) and HTTP (8) are served, not WebDAV (4)")),
        };
        let named = Self::PROTOCOLS.into_iter().zip(Self::SFTPGO_BITS).filter(|(_, bit)| bits & bit != 0);
        Ok(BanSpec { mode, protocols: named.map(|(name, _)| name.to_owned()).collect(), description })
    }

    /// Returns SFTPGo's `mode` and `protocols`.
    pub fn to_sftpgo(&self) -> (i64, i64) {
        let named = Self::PROTOCOLS.into_iter().zip(Self::SFTPGO_BITS).filter(|(name, _)| self.names(name));
        (if self.mode == BanMode::Safe { 1 } else { 2 }, named.map(|(_, bit)| bit).sum())
    }

    /// Returns the entry that results from adding this one to the lists. A range has one entry, so an entry on the same
    /// list keeps its other protocols. An entry on the other list is replaced, unless that would lift the block of a
    /// protocol that this one does not name.
    pub fn added_to(&self, state: &State, range: Cidr) -> Result<BanSpec, Refusal> {
        let Some(stored) = state.bans.get(&BanKey::Listed(range)).map(|row| &row.spec) else { return Ok(self.clone()) };
        let served = Self::served(state);
        let Some(other) = served.iter().find(|name| stored.covers(name) && !self.covers(name)) else {
            return Ok(self.clone());
        };
        match (stored.mode, self.mode) {
            (BanMode::Block, BanMode::Safe) => Err(Refusal::Invalid(format!(
                "protocols: {range} is blocked for {other}, and a range has only one entry: remove that entry first"
            ))),
            (BanMode::Safe, BanMode::Block) => Ok(self.clone()),
            _ => {
                let both = served.iter().filter(|name| stored.covers(name) || self.covers(name));
                let both = Some(Vec::from_iter(both.map(ToString::to_string))).filter(|all| all.len() < served.len());
                Ok(BanSpec { protocols: both.unwrap_or_default(), ..self.clone() })
            }
        }
    }

    /// Returns the protocols that all members know.
    fn served(state: &State) -> &'static [&'static str] {
        &Self::PROTOCOLS[..if state.feature_level() >= crate::level::PORTAL { 3 } else { 2 }]
    }

    pub(crate) fn covers(&self, protocol: &str) -> bool {
        self.protocols.is_empty() || self.names(protocol)
    }

    fn names(&self, protocol: &str) -> bool {
        self.protocols.iter().any(|one| one == protocol)
    }

    pub(crate) fn fields(&self) -> Fields {
        vec![
            ("mode", self.mode.word().shown()),
            ("protocols", self.protocols.shown()),
            ("description", self.description.shown()),
        ]
    }
}

/// A list entry or an automatic ban. One range can have both.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ban {
    /// The range, written with its first address.
    pub range: Cidr,
    pub spec: BanSpec,
    /// `None` for a list entry.
    pub automatic: Option<AutomaticBan>,
    /// The actor of the last change.
    pub author: String,
    pub revision: LogIndex,
    /// Unix milliseconds.
    pub created_at: u64,
    pub updated_at: u64,
}

/// The origin and the end of an automatic ban.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AutomaticBan {
    pub node: NodeId,
    pub until: LogTime,
    /// The expected end in Unix milliseconds, for display.
    pub ends_at: u64,
}

/// The key of a [`Ban`]. List entries sort first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum BanKey {
    Listed(Cidr),
    Automatic(std::net::IpAddr),
}

impl Ban {
    pub(crate) fn table_key(&self) -> BanKey {
        if self.automatic.is_some() { BanKey::Automatic(self.range.address()) } else { BanKey::Listed(self.range) }
    }

    pub(crate) fn index_end(indices: &mut crate::index::Indices, before: Option<&Ban>, after: Option<&Ban>) {
        let by_end = |ban: &Ban| Some((ban.automatic?.until, ban.table_key()));
        if let Some(key) = before.and_then(by_end) {
            indices.bans_by_end.remove(&key);
        }
        indices.bans_by_end.extend(after.and_then(by_end));
    }
}
