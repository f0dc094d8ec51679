//! Detects the order of the two paths in a client's SYMLINK request.
//!
//! The SFTP draft puts the link first. OpenSSH's server and most clients put the target first. Some clients do so only
//! if the server identifies as OpenSSH, which ours does not. Each listed client's order comes from its source code or
//! from observation.

/// The identification prefixes, after `SSH-2.0-`, of clients that send the link first. libssh2 is a different library
/// from libssh, and uses OpenSSH's order.
const LINK_FIRST_CLIENTS: [&str; 6] = ["AsyncSSH_", "WinSCP_", "libssh-", "libssh_", "phpseclib_", "ssh2js"];

pub(super) fn come_first(client: &[u8]) -> bool {
    let name = client.strip_prefix(b"SSH-2.0-").unwrap_or_default();
    LINK_FIRST_CLIENTS.iter().any(|known| name.starts_with(known.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_that_judge_by_the_server_s_name_give_the_link_first() {
        let first =
            ["SSH-2.0-AsyncSSH_2.24.1", "SSH-2.0-libssh_0.10.6", "SSH-2.0-ssh2js1.17.0", "SSH-2.0-phpseclib_3.0 (gmp)"];
        assert!(first.iter().all(|client| come_first(client.as_bytes())));
        let second =
            ["SSH-2.0-OpenSSH_9.2p1 Debian-2", "SSH-2.0-libssh2_1.10.0", "SSH-2.0-paramiko_5.1.0", "SSH-2.0-Go", ""];
        assert!(!second.iter().any(|client| come_first(client.as_bytes())));
    }
}
