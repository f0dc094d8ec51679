//! Switches from root to the owner of the data folder while a command works in that folder. Otherwise the command would
//! create files owned by root, which the service cannot read.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use anyhow::Result;

use crate::config::service_user;

/// Runs `work`. If the process is root, `work` runs as the owner of `data`, or of the nearest existing parent if `data`
/// does not exist yet.
pub fn run<T: Send>(data: &Path, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    service_user::run_as_owner(nearest(data), work)?
}

/// Returns the metadata of the folder as whose owner [`run`] works.
pub fn of(data: &Path) -> std::io::Result<std::fs::Metadata> {
    nearest(&std::path::absolute(data)?).metadata()
}

/// Hands a private file that root has made to the owner of `data`, so that the service can read it.
pub fn give(data: &Path, file: &Path) -> std::io::Result<()> {
    if !rustix::process::geteuid().is_root() {
        return Ok(());
    }

    let service = of(data)?;
    std::os::unix::fs::chown(file, Some(service.uid()), Some(service.gid()))
}

/// Warns if root serves another user's data folder. That user cannot open the homes and files that the node then makes.
pub fn warn_if_root(data: &Path) {
    let Ok(folder) = data.metadata() else { return };

    if rustix::process::geteuid().is_root() && folder.uid() != 0 {
        tracing::warn!(
            sender = "node",
            data = %data.display(),
            owner = folder.uid(),
            "root runs this node, so the data folder's owner cannot open what it makes: run it as that user"
        );
    }
}

fn nearest(data: &Path) -> &Path {
    data.ancestors().find(|folder| folder.exists()).unwrap_or(data)
}

/// Runs a future to completion on a new runtime. If the process is root, the runtime's threads run as the owner of
/// `data`, as in [`run`].
pub fn block_on<T: Send>(data: &Path, work: impl Future<Output = Result<T>> + Send) -> Result<T> {
    std::thread::scope(|threads| {
        let acting = threads.spawn(|| run(data, || crate::runtime()?.block_on(work)));
        acting.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{MetadataExt, chown};

    use super::*;

    #[test]
    fn what_root_makes_in_a_service_users_folder_is_that_users() {
        if !rustix::process::geteuid().is_root() {
            eprintln!("skipped: only root can give a folder away");
            return;
        }
        let folder = tempfile::tempdir().expect("a folder");
        chown(folder.path(), Some(4242), Some(4243)).expect("root gives it away");
        let data = folder.path().join("data/below");
        let made = |name: &str| std::fs::create_dir_all(&data).and_then(|()| std::fs::write(data.join(name), "x"));
        run(&data, || Ok(made("one")?)).expect("made");
        block_on(&data, async {
            tokio::task::yield_now().await;
            Ok(made("two")?)
        })
        .expect("made");
        for name in ["one", "two"] {
            let found = std::fs::metadata(data.join(name)).expect(name);
            assert_eq!((found.uid(), found.gid()), (4242, 4243), "{name}");
        }
        assert!(rustix::process::geteuid().is_root(), "this thread is as it was");
    }
}
