//! Reads the certificates and keys of the listeners, as editors and `cat` leave them.

use std::path::Path;

use anyhow::{Context, Result};
use flotilla_auth::text;

use flotilla_auth::secret_file;

/// Reads the chain and the private key that a section such as `ftp.tls` names.
pub fn read_pair(section: &str, certificate_file: &Path, key_file: &Path) -> Result<(String, String)> {
    let (chain, key) = (read(&format!("{section}.certificate_file"), certificate_file)?, format!("{section}.key_file"));
    secret_file::check(&key, key_file)?;
    Ok((chain, read(&key, key_file)?))
}

/// Reads the PEM file of the configuration key `key`. Drops byte-order marks and indentation, and separates blocks that
/// were joined without a line break.
pub fn read(key: &str, file: &Path) -> Result<String> {
    let failed = |why| format!("{key} = {}: {why}", file.display());
    let bytes = std::fs::read(file).with_context(|| failed("cannot be read"))?;
    let pem = text::decode(&bytes).with_context(|| failed("not PEM"))?;
    let pem = pem.replace('\u{feff}', "").replace("----------BEGIN", "-----\n-----BEGIN");
    Ok(Vec::from_iter(text::lines(&pem).map(str::trim)).join("\n"))
}
