//! The SSH algorithms that a node can offer, and the lists that an operator makes of them.

use self::Tier::{Current, Extra, Older, Weak};

/// The reason why an RSA host key is generated or imported only on request.
pub const RSA_RISK: &str = "an RSA host key may leak to an attacker who times very many connections: the library's constant-time hardening is not finished (RUSTSEC-2023-0071)";

/// The algorithms that the lists start from. `default` adds those that only older clients need, last in order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Algorithms {
    #[default]
    Default,
    Strict,
}

#[derive(Clone, Copy, PartialEq)]
enum Tier {
    /// Always offered. ssh-audit warns of none of the key exchanges, ciphers and MACs.
    Current,
    /// Offered by default, for clients such as JSch 0.1, libssh2 before 1.11, and those in FIPS mode.
    Older,
    /// Offered on request, because it costs much processor time before a login.
    Extra,
    /// Offered on request, with a warning that gives this reason.
    Weak(&'static str),
}

const SHA1: Tier = Weak("SHA-1 has known collisions");
const CBC: Tier = Weak("CBC mode lets an attacker on the path recover bits of the plain text");

const KEY_EXCHANGES: &[(&str, Tier)] = &[
    ("mlkem768x25519-sha256", Current),
    ("curve25519-sha256", Current),
    ("curve25519-sha256@libssh.org", Current),
    ("ecdh-sha2-nistp256", Older),
    ("ecdh-sha2-nistp384", Older),
    ("ecdh-sha2-nistp521", Older),
    ("diffie-hellman-group16-sha512", Older),
    ("diffie-hellman-group14-sha256", Older),
    ("diffie-hellman-group-exchange-sha256", Older),
    ("diffie-hellman-group18-sha512", Extra),
    ("diffie-hellman-group14-sha1", SHA1),
    ("diffie-hellman-group-exchange-sha1", SHA1),
    ("diffie-hellman-group1-sha1", Weak("its group of 1024 bits can be broken")),
];
const CIPHERS: &[(&str, Tier)] = &[
    ("aes128-gcm@openssh.com", Current),
    ("aes256-gcm@openssh.com", Current),
    ("chacha20-poly1305@openssh.com", Current),
    ("aes128-ctr", Current),
    ("aes256-ctr", Current),
    ("aes192-ctr", Current),
    ("aes128-cbc", CBC),
    ("aes192-cbc", CBC),
    ("aes256-cbc", CBC),
    ("3des-cbc", Weak("its blocks of 64 bits repeat in a long transfer")),
];
const MACS: &[(&str, Tier)] = &[
    ("hmac-sha2-512-etm@openssh.com", Current),
    ("hmac-sha2-256-etm@openssh.com", Current),
    ("hmac-sha2-256", Older),
    ("hmac-sha2-512", Older),
    ("hmac-sha1-etm@openssh.com", SHA1),
    ("hmac-sha1", SHA1),
];
/// Host keys and users' keys share this list.
const SIGNATURES: &[(&str, Tier)] = &[
    ("ssh-ed25519", Current),
    ("ecdsa-sha2-nistp256", Current),
    ("ecdsa-sha2-nistp384", Current),
    ("ecdsa-sha2-nistp521", Current),
    ("sk-ssh-ed25519@openssh.com", Current),
    ("sk-ecdsa-sha2-nistp256@openssh.com", Current),
    ("rsa-sha2-512", Current),
    ("rsa-sha2-256", Current),
    ("ssh-rsa", SHA1),
];

/// A list that an operator can change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AlgorithmList {
    KeyExchanges,
    Ciphers,
    Macs,
    Signatures,
}

/// Why a list cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ListError {
    #[error("{0:?} is not available")]
    Unknown(String),
    #[error("no algorithm is left")]
    Empty,
}

impl AlgorithmList {
    pub const ALL: [AlgorithmList; 4] = [Self::KeyExchanges, Self::Ciphers, Self::Macs, Self::Signatures];

    fn table(self) -> &'static [(&'static str, Tier)] {
        [KEY_EXCHANGES, CIPHERS, MACS, SIGNATURES][self as usize]
    }

    /// Returns the list's key in the configuration.
    pub fn key(self) -> &'static str {
        ["sftp.kex_algorithms", "sftp.ciphers", "sftp.macs", "sftp.signature_algorithms"][self as usize]
    }

    pub fn available(self) -> impl Iterator<Item = &'static str> {
        self.table().iter().map(|(name, _)| *name)
    }

    /// Returns why an algorithm is weak, if it is.
    pub fn weakness(self, name: &str) -> Option<&'static str> {
        self.table().iter().find_map(|(known, tier)| match tier {
            Weak(why) if *known == name => Some(*why),
            _ => None,
        })
    }

    /// Returns the names that `entries` select. Plain entries replace those of `base`. An entry that begins with `+`
    /// adds its names, and one with `-` removes them. Commas separate names, as in `sshd_config`.
    pub fn select(self, base: Algorithms, entries: &[String]) -> Result<Vec<&'static str>, ListError> {
        let (mut plain, mut added, mut removed) = (Vec::new(), Vec::new(), Vec::new());
        for entry in entries {
            let mut names = &mut plain;
            for word in entry.split([',', ' ']).filter(|word| !word.is_empty()) {
                match word.as_bytes()[0] {
                    b'+' => names = &mut added,
                    b'-' => names = &mut removed,
                    _ => {}
                }
                let name = word.trim_start_matches(['+', '-']);
                let known = self.available().find(|known| known.eq_ignore_ascii_case(name));
                names.push(known.ok_or_else(|| ListError::Unknown(name.to_owned()))?);
            }
        }
        if plain.is_empty() {
            let is_offered = |tier| tier == Current || tier == Older && base == Algorithms::Default;
            plain.extend(self.table().iter().filter(|(_, tier)| is_offered(*tier)).map(|(name, _)| *name));
        }
        let mut selected = Vec::new();
        for name in plain.into_iter().chain(added) {
            if !selected.contains(&name) && !removed.contains(&name) {
                selected.push(name);
            }
        }
        if selected.is_empty() { Err(ListError::Empty) } else { Ok(selected) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn macs(base: Algorithms, entries: &[&str]) -> Result<String, ListError> {
        let entries = Vec::from_iter(entries.iter().map(|entry| (*entry).to_owned()));
        AlgorithmList::Macs
            .select(base, &entries)
            .map(|names| names.join(" ").replace("hmac-", "").replace("@openssh.com", ""))
    }

    #[test]
    fn entries_replace_add_and_remove() {
        use Algorithms::{Default, Strict};
        assert_eq!(macs(Strict, &["+hmac-sha1"]).unwrap(), "sha2-512-etm sha2-256-etm sha1");
        assert_eq!(macs(Default, &["-hmac-sha2-256, hmac-sha2-512"]), macs(Strict, &[]));
        assert_eq!(macs(Default, &["+hmac-sha1", "HMAC-SHA2-512,hmac-sha1"]).unwrap(), "sha2-512 sha1");
        assert_eq!(macs(Default, &["hmac-sha1", "-hmac-sha1"]), Err(ListError::Empty));
        assert_eq!(macs(Default, &["none"]), Err(ListError::Unknown("none".into())));
    }
}
