//! Detects a wrong or missing encryption passphrase by reading a few files of a root folder (protocol rule 14.4).

use crate::{DirEntry, FileKind, GuardRef, NoGuard, OpenHow, Root, VfsError, VfsResult};

/// The first bytes of an encrypted file.
pub const ENCRYPTED_MAGIC: &[u8] = b"FLOTENC1";
pub const CIPHERTEXT: VfsError = VfsError::Undecryptable("the stored file is encrypted, and no passphrase is set");
/// On a slow store, a look into this many folders can outlast a login's 8 s. Logins work once the look has ended.
const MAX_FOLDERS: usize = 16;
const MAX_ENTRIES: usize = 100;
const MAX_FILES: usize = 4;

/// Reads the start of a few files, and returns whether any was readable. Fails with [`VfsError::Undecryptable`] if no
/// file was readable and at least one failed to decrypt.
pub async fn check_passphrase(root: &dyn Root) -> VfsResult<bool> {
    let mut outcome = Ok(false);
    for path in some_files(root).await? {
        match read_start(root, &path).await {
            Ok(()) => return Ok(true),
            Err(error @ VfsError::Undecryptable(_)) => outcome = Err(error),
            Err(error @ (VfsError::Io(_) | VfsError::StorageRefused(_))) => return Err(error),
            // It is archived, gone, or another program's plain file.
            Err(_) => {}
        }
    }
    outcome
}

/// Returns up to [`MAX_FILES`] non-empty files from the first folder that has any.
async fn some_files(root: &dyn Root) -> VfsResult<Vec<Vec<u8>>> {
    let (guard, mut folders, mut files) = (&NoGuard::shared(), vec![Vec::new()], Vec::new());
    for _ in 0..MAX_FOLDERS {
        let Some(folder) = folders.pop().filter(|_| files.is_empty()) else { break };
        let entries = match first_entries(root, &folder, guard).await {
            Err(error @ (VfsError::Io(_) | VfsError::StorageRefused(_))) => return Err(error),
            listed => listed.unwrap_or_default(),
        };
        for entry in entries {
            let path = if folder.is_empty() { entry.name } else { [&folder[..], b"/", &entry.name].concat() };
            match entry.stat.kind {
                FileKind::Directory => folders.push(path),
                FileKind::File if entry.stat.size > 0 && files.len() < MAX_FILES => files.push(path),
                _ => {}
            }
        }
    }
    Ok(files)
}

async fn first_entries(root: &dyn Root, folder: &[u8], guard: &GuardRef) -> VfsResult<Vec<DirEntry>> {
    let mut listing = root.open_dir(folder, guard).await?;
    let mut entries = Vec::new();

    while entries.len() < MAX_ENTRIES {
        let batch = listing.next(MAX_ENTRIES - entries.len(), guard).await?;
        if batch.is_empty() {
            break;
        }
        entries.extend(batch);
    }
    Ok(entries)
}

async fn read_start(root: &dyn Root, path: &[u8]) -> VfsResult<()> {
    let (guard, how) = (&NoGuard::shared(), OpenHow { read: true, ..OpenHow::default() });
    root.open(path, how, guard).await?.read(0, ENCRYPTED_MAGIC.len(), guard).await.map(drop)
}
