//! Logs one line for each successful command, with the same fields and `sender` values as SFTPGo.

use flotilla_auth::utc;
use flotilla_vfs::SetStat;

use crate::files::path::VPath;
use crate::session::RequestSource;
use crate::session::mount::Mount;

/// The command-specific fields of a log line. Fields that are `None` are omitted.
#[derive(Default)]
pub(crate) struct Line<'a> {
    pub path: Option<&'a VPath>,
    pub target: Option<(&'a Mount, &'a VPath)>,
    pub attributes: SetStat,
    pub ssh_command: Option<&'a str>,
}

impl Mount {
    /// Logs one line for each kind of attribute that was set.
    pub(crate) fn log_attributes(&self, path: &VPath, SetStat { size, mode, owner, times }: SetStat) {
        let none = SetStat::default();
        let kinds = [
            ("Truncate", SetStat { size, ..none }),
            ("Chmod", SetStat { mode, ..none }),
            ("Chown", SetStat { owner, ..none }),
            ("Chtimes", SetStat { times, ..none }),
        ];
        for (name, attributes) in kinds.into_iter().filter(|(_, attributes)| *attributes != none) {
            let sender = [self.config().sender_prefix, name].concat();
            self.log_command(
                &sender,
                RequestSource::current(),
                Line { path: Some(path), attributes, ..Line::default() },
            );
        }
    }

    pub(crate) fn log_command(
        &self,
        sender: &str,
        via: RequestSource,
        Line { path, target, attributes, ssh_command }: Line<'_>,
    ) {
        let time = |seconds| utc::of_seconds(seconds).strftime("%FT%T").to_string();
        tracing::info!(
            sender,
            local_addr = %self.session.connection.local(),
            remote_addr = %self.session.connection.remote(),
            username = %self.session.username,
            file_path = path.map(|path| self.file_path(path)),
            target_path = target.map(|(mount, target)| mount.file_path(target)),
            virtual_path = path.map(|path| self.client_path(path).to_log_string()),
            virtual_target_path = target.map(|(mount, target)| mount.client_path(target).to_log_string()),
            filemode = attributes.mode.map(|mode| format!("{:04o}", mode & 0o777)),
            uid = attributes.owner.map(|(uid, _)| uid),
            gid = attributes.owner.map(|(_, gid)| gid),
            access_time = attributes.times.map(|(accessed, _)| time(accessed)),
            modification_time = attributes.times.map(|(_, modified)| time(modified)),
            size = attributes.size,
            ssh_command,
            connection_id = %self.session.id,
            protocol = self.session.protocol(via),
            "command"
        );
    }
}
