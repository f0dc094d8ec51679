//! A small tmpfs for tests of full disks.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// A tmpfs; unmounted when dropped.
pub struct Mount {
    path: PathBuf,
}

impl Mount {
    /// Creates `path` and mounts `mib` MiB there. Without the right to mount, the test fails instead of being skipped.
    pub fn at(path: &Path, mib: u32) -> Result<Mount> {
        std::fs::create_dir_all(path)?;
        let size = format!("size={mib}m");
        let done = Command::new("mount").args(["-t", "tmpfs", "-o", &size, "tmpfs"]).arg(path).output()?;
        let text = String::from_utf8_lossy(&done.stderr);
        ensure!(done.status.success(), "mounting a tmpfs needs root (run the tests as root): {text}");
        Ok(Mount { path: path.to_owned() })
    }

    /// Fills the file system until the returned guard is dropped.
    pub fn fill(&self) -> Result<FillGuard> {
        let path = self.path.join("filling");
        let mut file = std::fs::File::create(&path).with_context(|| path.display().to_string())?;
        for size in [1 << 20, 4096, 1] {
            while std::io::Write::write_all(&mut file, &vec![0; size]).is_ok() {}
        }
        Ok(FillGuard { path })
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        let done = Command::new("umount").arg("--lazy").arg(&self.path).status();
        if !done.is_ok_and(|status| status.success()) {
            eprintln!("umount {} failed", self.path.display());
        }
    }
}

/// A file that takes all free space. Removed when dropped.
pub struct FillGuard {
    path: PathBuf,
}

impl Drop for FillGuard {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.path);
    }
}
