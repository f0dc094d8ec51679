//! Encrypts a backup with the operator's key: HKDF-SHA256, then ChaCha20-Poly1305 for each frame.

use anyhow::{Result, anyhow, bail};
use aws_lc_rs::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::hkdf;
use rand::RngExt;

/// A 32-byte backup key.
pub struct BackupKey([u8; 32]);

impl BackupKey {
    pub fn new(bytes: [u8; 32]) -> BackupKey {
        BackupKey(bytes)
    }

    /// Parses 64 hexadecimal digits. The error does not quote them.
    pub fn parse(text: &str) -> Result<BackupKey> {
        let bytes = hex::FromHex::from_hex(text.trim());
        bytes
            .map(BackupKey)
            .map_err(|_| anyhow!("expected 64 hexadecimal digits, as `openssl rand -hex 32` makes them"))
    }
}

/// Returns a random salt, so that each backup is encrypted with a different key.
pub fn new_salt() -> String {
    hex::encode(rand::rng().random::<[u8; 32]>())
}

/// Encrypts or decrypts the frames of one backup file. The frames must be passed in file order.
pub struct Sealer {
    key: LessSafeKey,
    manifest: Vec<u8>,
    frame: u64,
}

impl Sealer {
    pub fn new(key: &BackupKey, salt: &str, manifest: &[u8]) -> Result<Sealer> {
        let failed = |_| anyhow!("deriving the backup's key failed");
        let pseudorandom = hkdf::Salt::new(hkdf::HKDF_SHA256, salt.as_bytes()).extract(&key.0);
        let mut bytes = [0; 32];
        let expanded = pseudorandom.expand(&[b"flotilla backup 1"], hkdf::HKDF_SHA256).map_err(failed)?;
        expanded.fill(&mut bytes).map_err(failed)?;
        let key = LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, &bytes).map_err(failed)?);
        Ok(Sealer { key, manifest: manifest.to_vec(), frame: 0 })
    }

    pub fn seal(&mut self, kind: u8, bytes: &mut Vec<u8>) -> Result<()> {
        let (nonce, aad) = self.next(kind);
        self.key.seal_in_place_append_tag(nonce, aad, bytes).map_err(|_| anyhow!("sealing failed"))
    }

    pub fn open(&mut self, kind: u8, bytes: &mut Vec<u8>) -> Result<()> {
        let (nonce, aad) = self.next(kind);
        match self.key.open_in_place(nonce, aad, bytes).map(|plain| plain.len()) {
            Ok(length) => bytes.truncate(length),
            Err(_) => bail!("it cannot be decrypted: another key was given, or it is damaged"),
        }
        Ok(())
    }

    /// Returns the nonce and associated data for the next frame of the backup. The nonce is the frame's number, which
    /// is safe because each backup file has its own key.
    fn next(&mut self, kind: u8) -> (Nonce, Aad<Vec<u8>>) {
        let mut nonce = [0; 12];
        nonce[4..].copy_from_slice(&self.frame.to_be_bytes());
        self.frame += 1;
        let mut aad = self.manifest.clone();
        aad.push(kind);
        (Nonce::assume_unique_for_key(nonce), Aad::from(aad))
    }
}
