//! Gives the command line its access to this machine's configuration and data folder.

use std::path::{Path, PathBuf};

use anyhow::Result;
use flotilla_cli::{Machine, Recovery};

use crate::config::{ConfigArgs, DEFAULT_CONFIG_PATH};

pub const MACHINE: Machine = Machine {
    data_folder,
    recover,
    restore: crate::restore::run,
    try_restore: crate::restore::try_in_memory,
    check_sign_on: |config| Box::pin(crate::sign_on::check(config)),
};

fn data_folder() -> Option<PathBuf> {
    ConfigArgs::of(Path::new(DEFAULT_CONFIG_PATH)).load().ok().map(|loaded| loaded.config.node.data)
}

fn recover(config: &Path, keeps_join_secret: bool) -> Result<Recovery> {
    let has_join_secret = ConfigArgs::of(config).load()?.config.join.is_some_and(|join| join.secret_file.is_some());
    anyhow::ensure!(
        keeps_join_secret || !has_join_secret,
        "the lost nodes know the join secret, and could join again: if others may have their disks, change it first. \
         Then repeat with --keep-join-secret"
    );

    let report = crate::serve::consensus::recover(config)?;
    let dropped_nodes = report.dropped.iter().map(ToString::to_string).collect();
    Ok(Recovery { index: report.index, dropped_nodes, how_to_start: crate::init::how_to_start(config) })
}
