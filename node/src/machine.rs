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

fn recover(config: &Path) -> Result<Recovery> {
    let report = crate::serve::consensus::recover(config)?;
    let dropped_nodes = report.dropped.iter().map(ToString::to_string).collect();
    Ok(Recovery { index: report.index, dropped_nodes, how_to_start: crate::init::how_to_start(config) })
}
