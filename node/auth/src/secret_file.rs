//! Reads the secrets that `*_file` keys point to. Refuses files that other users can read or write.

use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use anyhow::{Context, Result, ensure};

/// Reads the secret file of the configuration key `key`. Its mode must be 0600 or stricter. A file owned by root may
/// have 0640, as is usual for Kubernetes secrets and other servers' keys.
pub fn read(key: &str, file: &Path) -> Result<String> {
    check(key, file)?;
    std::fs::read_to_string(file).with_context(|| format!("{key} = {}: cannot be read", file.display()))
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
