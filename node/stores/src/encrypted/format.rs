//! The encrypted file format of `docs/encryption.md`: a header, then each block with its authentication tag.

use std::io::{self, Read, Write};
use std::sync::Arc;

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::{hkdf, hmac};
use base64::prelude::*;
use flotilla_vfs::{VfsError, VfsResult};

pub const BLOCK: u64 = 64 << 10;
pub const HEADER: usize = 40;
const TAG: u64 = 16;
const SEALED_BLOCK: u64 = BLOCK + TAG;
const MAGIC: &[u8] = flotilla_vfs::sample::ENCRYPTED_MAGIC;
/// The minimum passphrase length. HKDF does not slow down guessing, so the passphrase itself must be strong.
const MIN_PASSPHRASE_LEN: usize = 16;

const NOT_ENCRYPTED: VfsError = VfsError::Invalid("the stored file is not encrypted");
pub const DAMAGED: VfsError = VfsError::Undecryptable("the stored file is damaged, or has another passphrase");

/// Returns the stored size for a plaintext size. An empty file is stored empty.
pub fn stored_size(content: u64) -> u64 {
    if content == 0 { 0 } else { content.saturating_add(HEADER as u64 + content.div_ceil(BLOCK) * TAG) }
}

pub fn content_size(stored: u64) -> u64 {
    let blocks = stored.saturating_sub(HEADER as u64);
    blocks / SEALED_BLOCK * BLOCK + (blocks % SEALED_BLOCK).saturating_sub(TAG)
}

/// Returns a block's offset in the stored file.
pub fn start_of(number: u64) -> u64 {
    HEADER as u64 + number * SEALED_BLOCK
}

/// The secret from which each file's key is derived.
#[derive(Clone)]
pub struct Passphrase(Arc<[u8]>);

impl Passphrase {
    pub fn new(text: &str) -> Result<Self, String> {
        if text.len() < MIN_PASSPHRASE_LEN {
            return Err(format!(
                "give at least {MIN_PASSPHRASE_LEN} characters, such as those of `openssl rand -base64 32`"
            ));
        }
        Ok(Passphrase(text.as_bytes().into()))
    }

    /// Returns an HMAC of the storage id, keyed by the passphrase. Nodes compare it to check that they have the same
    /// passphrase.
    pub(super) fn proof(&self, storage_id: &str) -> String {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &self.0);
        BASE64_URL_SAFE_NO_PAD.encode(&hmac::sign(&key, storage_id.as_bytes()).as_ref()[..16])
    }

    /// Decrypts a stored file into `content`. After an error, the output is only a prefix of the plaintext.
    pub fn decrypt(&self, mut stored: impl Read, mut content: impl Write) -> VfsResult<()> {
        let mut next = |length| -> io::Result<Vec<u8>> {
            let mut bytes = Vec::new();
            stored.by_ref().take(length).read_to_end(&mut bytes).map(|_| bytes)
        };
        let header = next(HEADER as u64)?;
        if header.is_empty() {
            return Ok(());
        }
        let (key, mut sealed) = (FileKey::of(self, &header)?, next(SEALED_BLOCK)?);
        for number in 0.. {
            let following = next(SEALED_BLOCK)?;
            content.write_all(key.open(number, following.is_empty(), &mut sealed)?)?;
            if following.is_empty() {
                break;
            }
            sealed = following;
        }
        Ok(content.flush()?)
    }
}

/// The encryption key of one version of a file. Block numbers serve as nonces and must not repeat under one key, so
/// each change of a file takes a new key.
pub struct FileKey {
    pub header: [u8; HEADER],
    cipher: LessSafeKey,
}

impl FileKey {
    pub fn new(passphrase: &Passphrase) -> Self {
        FileKey::of(passphrase, &[MAGIC, &rand::random::<[u8; 32]>()].concat()).expect("the header is whole")
    }

    pub fn of(passphrase: &Passphrase, header: &[u8]) -> VfsResult<Self> {
        let salt = header.strip_prefix(MAGIC).ok_or(NOT_ENCRYPTED)?;
        let secret = hkdf::Salt::new(hkdf::HKDF_SHA256, salt).extract(&passphrase.0);
        let key = UnboundKey::from(secret.expand(&[MAGIC], &AES_256_GCM).expect("HKDF gives a key's length"));
        Ok(FileKey { header: header.try_into().map_err(|_| DAMAGED)?, cipher: LessSafeKey::new(key) })
    }

    /// Encrypts a block and appends it to `out`, with its tag.
    pub fn seal(&self, number: u64, is_last: bool, block: &[u8], out: &mut Vec<u8>) {
        let at = out.len();
        out.extend_from_slice(block);
        let tag = self.cipher.seal_in_place_separate_tag(nonce(number, is_last), Aad::empty(), &mut out[at..]);
        out.extend_from_slice(tag.expect("a block is far below the cipher's limit").as_ref());
    }

    fn open<'a>(&self, number: u64, is_last: bool, sealed: &'a mut [u8]) -> VfsResult<&'a [u8]> {
        Ok(self.cipher.open_in_place(nonce(number, is_last), Aad::empty(), sealed).map_err(|_| DAMAGED)?)
    }

    /// Decrypts consecutive blocks, starting at block `first`. `size` is the file's plaintext size.
    pub fn open_all(&self, first: u64, size: u64, sealed: &mut [u8]) -> VfsResult<Vec<u8>> {
        let mut content = Vec::with_capacity(sealed.len());
        for (number, sealed) in (first..).zip(sealed.chunks_mut(SEALED_BLOCK as usize)) {
            content.extend_from_slice(self.open(number, is_last(number, size), sealed)?);
        }
        Ok(content)
    }
}

pub fn is_last(number: u64, size: u64) -> bool {
    (number + 1) * BLOCK >= size
}

/// Returns a block's nonce. It binds the block to its position and makes truncation detectable.
fn nonce(number: u64, is_last: bool) -> Nonce {
    let mut nonce = [0; 12];
    nonce[3..11].copy_from_slice(&number.to_be_bytes());
    nonce[11] = is_last.into();
    Nonce::assume_unique_for_key(nonce)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_size_of_the_content_follows_from_the_stored_one() {
        let sizes = [0, 1, BLOCK, BLOCK + 1, 1 << 40];
        assert_eq!(sizes.map(stored_size), [0, 57, 65_592, 65_609, (1 << 40) + (1 << 28) + 40]);
        assert_eq!(sizes.map(stored_size).map(content_size), sizes);
    }
}
