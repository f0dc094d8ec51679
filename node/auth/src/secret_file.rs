//! Reads the secrets that `*_file` keys point to. Refuses files that other users can read or write.

use std::io::Read;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use anyhow::{Context, Result, ensure};

use crate::text;

const MAX_BYTES: u64 = 1 << 20;

/// Reads the secret file of the configuration key `key`. Its mode must be 0600 or stricter. A file owned by root may
/// have 0640, as is usual for Kubernetes secrets and other servers' keys.
pub fn read(key: &str, file: &Path) -> Result<String> {
    decode(key, file, &bytes(key, file)?)
}

/// Like [`read`], but a NUL is kept. Stored files may be encrypted with exactly these bytes.
pub fn read_passphrase(key: &str, file: &Path) -> Result<String> {
    match String::from_utf8(bytes(key, file)?) {
        Ok(text) => Ok(text.trim_start_matches('\u{feff}').to_owned()),
        Err(error) => decode(key, file, error.as_bytes()),
    }
}

/// Like [`read`], for a secret that need not be text.
pub fn bytes(key: &str, file: &Path) -> Result<Vec<u8>> {
    check(key, file)?;
    let mut bytes = Vec::new();
    let read = std::fs::File::open(file).and_then(|file| file.take(MAX_BYTES + 1).read_to_end(&mut bytes));
    let length = read.with_context(|| format!("{key} = {}: cannot be read", file.display()))?;
    ensure!(length as u64 <= MAX_BYTES, "{key} = {}: it is longer than 1 MiB", file.display());
    Ok(bytes)
}

fn decode(key: &str, file: &Path, bytes: &[u8]) -> Result<String> {
    Ok(text::decode(bytes).with_context(|| format!("{key} = {}", file.display()))?.into_owned())
}

/// Checks that the secret file is a regular file that other users cannot access, without reading it. `key` is the
/// configuration key to name in errors.
pub fn check(key: &str, file: &Path) -> Result<()> {
    let found = std::fs::metadata(file).with_context(|| format!("{key} = {}: cannot be read", file.display()))?;
    ensure!(found.is_file(), "{key} = {}: not a file", file.display());
    let mode = found.permissions().mode() & 0o777;
    let roots = found.uid() == 0 && !rustix::process::geteuid().is_root();
    let open_to = if roots { mode & 0o037 } else { mode & 0o077 };
    let max = if roots { "0640" } else { "0600" };
    ensure!(
        open_to == 0,
        "{key} = {}: mode {mode:04o} exposes the secret to other users: chmod {max} {}",
        file.display(),
        file.display()
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn every_encoding_gives_the_clean_text_and_a_passphrase_keeps_its_bytes() {
        let wide = Vec::from_iter("pw ä".encode_utf16().flat_map(u16::to_le_bytes));
        let both = |bytes: &[u8]| {
            let mut file = tempfile::NamedTempFile::new().unwrap();
            file.write_all(bytes).unwrap();
            [read, read_passphrase]
                .map(|read| read("key", file.path()).unwrap_or_else(|error| error.root_cause().to_string()))
        };
        for bytes in ["pw ä".into(), "\u{feff}pw ä".into(), [&[0xff, 0xfe][..], &wide].concat()] {
            assert_eq!(both(&bytes), ["pw ä"; 2]);
        }
        assert_eq!(both(b"p\0w\0"), ["line 1 is not UTF-8: save it as UTF-8", "p\0w\0"]);
    }
}
