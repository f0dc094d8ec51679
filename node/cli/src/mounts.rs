//! The verbs `mount` and `unmount` of users and groups, which change one entry of the list of mounts.

use clap::Subcommand;
use flotilla_api::human::rules::parse_mount;
use flotilla_model::Mount;
use flotilla_proto::admin::v1;
use flotilla_proto::convert;

use super::failure::CliError;

#[derive(Subcommand, Clone, Debug)]
pub enum MountCommand {
    /// Mounts a virtual folder. It replaces a mount at the same path.
    Mount {
        name: String,
        /// The virtual folder or one of its subfolders, and the path to mount it at: inbox=/in, or docs/public=/docs:ro
        /// for reading only.
        #[arg(value_parser = parse_mount, value_name = "FOLDER=PATH")]
        mount: Mount,
    },
    /// Removes a mount and ends the sessions that have it. The files stay.
    Unmount {
        name: String,
        /// The path at which the folder is mounted.
        path: String,
    },
}

impl MountCommand {
    pub(super) fn name(&self) -> &str {
        let (MountCommand::Mount { name, .. } | MountCommand::Unmount { name, .. }) = self;
        name
    }

    pub(super) fn apply(self, mounts: &mut Vec<v1::Mount>) -> Result<(), CliError> {
        let mut remove = |path: &str| {
            let at = mounts.iter().position(|mount| mount.virtual_path == path.trim_end_matches('/'))?;
            Some(mounts.remove(at))
        };
        match self {
            MountCommand::Mount { mount, .. } => {
                remove(&mount.virtual_path);
                mounts.push(convert::mount(mount));
            }
            MountCommand::Unmount { name, path } => {
                remove(&path)
                    .ok_or_else(|| CliError::not_found(format!("{name} has no mount of its own at {path}")))?;
            }
        }
        Ok(())
    }
}

/// Removes the folders' quotas from mounts that were read. Sending them back could undo a concurrent change.
pub(super) fn forget_quotas(mounts: &mut [v1::Mount]) {
    for mount in mounts {
        (mount.quota_size, mount.quota_files) = (mount.quota_size.min(0), mount.quota_files.min(0));
    }
}
