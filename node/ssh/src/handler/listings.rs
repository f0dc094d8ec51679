//! Detects the clients that take a listing in large replies, which saves them round trips.
//!
//! An unknown client may fail at such a reply. Ganymed SSH-2 does beyond 34,000 bytes.

/// The identification prefixes, after `SSH-2.0-`, of the clients that were tried. sshfs and lftp run OpenSSH.
const TRIED_CLIENTS: [&str; 9] =
    ["AsyncSSH_", "JSCH", "OpenSSH_", "PuTTY_", "Ruby/Net::SSH", "libssh2_1.1", "paramiko_", "phpseclib_", "rclone/"];

pub(super) fn may_be_large(client: &[u8]) -> bool {
    let name = client.strip_prefix(b"SSH-2.0-").unwrap_or_default();
    TRIED_CLIENTS.iter().any(|known| name.starts_with(known.as_bytes()))
}
