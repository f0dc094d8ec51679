//! The work of the commands that open this machine's configuration or data folder. The program supplies it.

use std::path::{Path, PathBuf};

use anyhow::Result;
use flotilla_model::State;
use futures::future::BoxFuture;

pub struct Machine {
    /// Returns the data folder of the installed node.
    pub data_folder: fn() -> Option<PathBuf>,
    /// Turns the stopped node of a configuration file into a cluster of one. A node with a join secret needs `true`.
    pub recover: fn(&Path, bool) -> Result<Recovery>,
    /// Creates a cluster from a backup, and returns notes for the operator.
    pub restore: fn(&RestoreArgs) -> Result<Vec<String>>,
    /// Tries a restore of a saved state in memory, with the file of its cluster key. Returns the number of secrets.
    pub try_restore: fn(&State, &Path) -> Result<usize>,
    /// Checks each `sign_on` section of a configuration file against its provider.
    pub check_sign_on: fn(&Path) -> BoxFuture<'_, Result<Vec<SignOnSite>>>,
}

pub struct SignOnSite {
    pub section: &'static str,
    pub issuer: String,
    pub redirect_uri: String,
    pub fault: Option<String>,
}

pub struct Recovery {
    /// The last log index that the node has kept.
    pub index: u64,
    pub dropped_nodes: Vec<String>,
    /// The command that starts the node.
    pub how_to_start: String,
}

#[derive(clap::Args, Clone, Debug)]
pub struct RestoreArgs {
    /// The backup file.
    pub file: PathBuf,
    /// File with the key that encrypted the backup.
    #[arg(long)]
    pub key_file: Option<PathBuf>,
    /// File with the cluster key of the saved cluster. It decrypts the SSH host keys and the users' store settings.
    /// The new cluster keeps this key. Without it, a new cluster key and new host keys are generated.
    #[arg(long)]
    pub old_cluster_key_file: Option<PathBuf>,
    /// Restores even if a storage is empty although the backup counts files in it.
    #[arg(long)]
    pub force: bool,
    /// The node's configuration file. `conf.d/*.toml` in its folder and FLOTILLA_SECTION__KEY variables override it.
    #[arg(long)]
    pub config: PathBuf,
    /// Overrides a key in all other sources, as in `log.level=debug`. Can be repeated.
    #[arg(long = "set", value_name = "SECTION.KEY=VALUE")]
    pub set: Vec<String>,
}
