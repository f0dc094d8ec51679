//! `flotilla decrypt`: decrypts a stored file without a node, for hooks and disaster recovery.

use std::fs::File;
use std::io::{Read, stdin, stdout};
use std::path::PathBuf;

use anyhow::{Context, Result, anyhow};
use flotilla_vfs::VfsError;

#[derive(clap::Args)]
pub struct DecryptArgs {
    /// The stored file; - is stdin.
    file: PathBuf,
    /// File that holds the storage's passphrase.
    #[arg(long, value_name = "FILE")]
    passphrase_file: PathBuf,
}

pub fn run(DecryptArgs { file, passphrase_file }: &DecryptArgs) -> Result<()> {
    let passphrase =
        crate::stores::passphrase_in(passphrase_file).map_err(|why| anyhow!("--passphrase-file: {why}"))?;
    let stored: Box<dyn Read> = match file.to_str() {
        Some("-") => Box::new(stdin().lock()),
        _ => Box::new(File::open(file).with_context(|| file.display().to_string())?),
    };
    passphrase.decrypt(stored, stdout().lock()).map_err(|error| match error {
        VfsError::Invalid(why) => anyhow!("{}: {why}", file.display()),
        other => anyhow!("{}: {other}", file.display()),
    })
}
