//! Runs a test program without root's rights, with its temporary folder on a simulated share.
//! `FLOTILLA_OTHER_MOUNT` names a second client's mount of that folder.

use std::ffi::OsString;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use clap::Parser;
use flotilla_jepsen::disk::Disk;
use flotilla_jepsen::disk::share::{Client, Protocol, ShareMount};

const NOBODY: u32 = 65_534;

#[derive(Parser)]
struct Options {
    /// The program runs once on each kind of share.
    #[arg(long, value_delimiter = ',', default_value = "nfs,smb")]
    protocols: Vec<Protocol>,
    program: PathBuf,
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

fn main() -> Result<()> {
    let options = Options::parse();
    let folder = tempfile::Builder::new().permissions(Permissions::from_mode(0o755)).tempdir()?;

    // Another user may be unable to reach the build's folder.
    let program = folder.path().join("program");
    std::fs::copy(&options.program, &program).context("copying the program")?;

    for protocol in options.protocols {
        let disk = Arc::new(Disk::new());
        let client = Client { admits_all_users: true, ..Client::like(protocol) };
        let mount = |name: &str| ShareMount::at(&folder.path().join(format!("{protocol:?}-{name}")), &disk, client);
        let own = mount("own").context("mounting FUSE needs root")?;
        let other = mount("other")?;
        std::os::unix::fs::chown(own.path(), Some(NOBODY), Some(NOBODY))?;

        let mut command = Command::new(&program);
        command.args(&options.arguments).current_dir(folder.path()).uid(NOBODY).gid(NOBODY);
        command.env("TMPDIR", own.path()).env("FLOTILLA_OTHER_MOUNT", other.path());
        ensure!(command.status()?.success(), "the program failed on {protocol:?}");
    }
    Ok(())
}
