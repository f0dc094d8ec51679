//! Passes the negotiated algorithms to the connection, so that its session records them.

use flotilla_model::{Handshake, KeyFingerprint};
use russh::compression::Compression;
use russh::keys::PublicKeyBase64;
use russh::{Names, cipher};

use super::Handler;
use crate::host_keys::presented;

impl Handler {
    pub(super) fn note_handshake(&mut self, names: &Names) {
        let Some(host_key) = presented(&self.russh.keys, &names.key) else { return };
        let software = self.peer.connection.client();
        let software = software.strip_prefix("SSH-2.0-").unwrap_or(software).replace(char::is_control, "?");
        let mac = |cipher, mac: &str| if has_own_mac(cipher) { String::new() } else { mac.to_owned() };
        let macs =
            [mac(names.client_cipher, names.client_mac.as_ref()), mac(names.server_cipher, names.server_mac.as_ref())];
        self.peer.connection.login.note_handshake(Handshake {
            software: software[..software.floor_char_boundary(Handshake::MAX_TEXT)].to_owned(),
            kex: names.kex.as_ref().to_owned(),
            host_key_algorithm: names.key.to_string(),
            host_key: KeyFingerprint::of_blob(&host_key.public_key_bytes()),
            cipher: both(names.client_cipher.as_ref(), names.server_cipher.as_ref()),
            mac: both(&macs[0], &macs[1]),
            compression: both(compression(&names.client_compression), compression(&names.server_compression)),
            signature: String::new(),
        });
        self.host_key_algorithm = Some(names.key.clone());
    }
}

/// russh negotiates a MAC for these ciphers too, and does not use it.
fn has_own_mac(name: cipher::Name) -> bool {
    [cipher::AES_128_GCM, cipher::AES_256_GCM, cipher::CHACHA20_POLY1305].contains(&name)
}

fn compression(method: &Compression) -> &'static str {
    if matches!(method, Compression::None) { "" } else { "zlib@openssh.com" }
}

/// Joins the names of the two directions.
fn both(up: &str, down: &str) -> String {
    if up == down { up.to_owned() } else { format!("{up},{down}").trim_matches(',').to_owned() }
}
