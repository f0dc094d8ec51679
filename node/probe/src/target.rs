//! Parses `USER@HOST:PORT`.

use std::fmt;
use std::net::Ipv6Addr;
use std::str::FromStr;

pub const SSH_PORT: u16 = 22;

#[derive(Clone, Debug, PartialEq)]
pub struct Target {
    pub user: String,
    /// A name in lower case, or an address without brackets.
    pub host: String,
    pub port: u16,
}

impl FromStr for Target {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Target, &'static str> {
        const FORM: &str = "write USER@HOST:PORT, with an IPv6 address in brackets";

        // A user's name may be a mail address.
        let (user, address) = text.rsplit_once('@').ok_or(FORM)?;
        let (host, port) = match address.rsplit_once(':') {
            Some((host, port)) if !address.ends_with(']') => (host, port.parse().map_err(|_| FORM)?),
            _ => (address, SSH_PORT),
        };
        let host = match host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            Some(inner) if inner.parse::<Ipv6Addr>().is_ok() => inner,
            _ if host.contains([':', '[', ']', '/']) => return Err(FORM),
            _ => host,
        };

        if user.is_empty() || user.contains(['/', ':']) || host.is_empty() || port == 0 {
            return Err(FORM);
        }
        Ok(Target { user: user.to_owned(), host: host.to_ascii_lowercase(), port })
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Target { user, host, port } = self;
        if host.contains(':') { write!(f, "{user}@[{host}]:{port}") } else { write!(f, "{user}@{host}:{port}") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_spellings_are_read_and_others_refused() {
        for (typed, meant) in [
            ("a@Host", "a@host:22"),
            ("a@example.com@10.0.0.1:2022", "a@example.com@10.0.0.1:2022"),
            ("a@[::1]", "a@[::1]:22"),
            ("a@[::1]:2022", "a@[::1]:2022"),
        ] {
            assert_eq!(typed.parse::<Target>().unwrap().to_string(), meant);
        }
        for typed in ["host:22", "@host", "a@", "a@::1", "a@host:", "a@host:0", "a@host:/in", "sftp://a@host"] {
            assert!(typed.parse::<Target>().is_err(), "{typed}");
        }
    }

    proptest::proptest! {
        #[test]
        fn a_target_is_printed_as_it_can_be_read(typed in r"[a@]{0,3}@[\[\]:aB1.é]{0,8}") {
            if let Ok(target) = typed.parse::<Target>() {
                assert_eq!(target.to_string().parse(), Ok(target));
            }
        }
    }
}
