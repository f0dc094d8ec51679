//! Handles OPEN. [`flotilla_drafts::decide`] selects what it does.
//!
//! Truncate without write is refused, because POSIX leaves it undefined.

use std::sync::Arc;

use flotilla_model::{FileVerb, Permission};

use super::{make_dir, open_read, open_write};
use crate::files::path::VPath;
use crate::files::{FileError, OpenFile, OpenFlags, SetStat};
use crate::session::Session;
use crate::session::mount::Mount;
use crate::{Direction, RequestSource};

pub(super) async fn run(
    session: &Session,
    path: &[u8],
    flags: OpenFlags,
    attributes: SetStat,
) -> Result<Arc<dyn OpenFile>, FileError> {
    let resolved = if changes(flags) { session.resolve_target(path).await } else { session.resolve_source(path).await };
    let (mount, path, opened) = match resolved {
        Ok((mount, path)) => {
            let opened = open_with_hooks(&mount, &path, flags, attributes).await;
            (mount, Ok(path), opened)
        }
        Err(error) => (
            session.home(),
            Err(session.parse(path).map_or_else(|_| path.to_vec(), |path| path.absolute())),
            Err(error),
        ),
    };
    if let Err(error) = &opened {
        mount.report_refusal(if changes(flags) { FileVerb::Upload } else { FileVerb::Download }, path, error).await;
    }
    opened
}

fn changes(flags: OpenFlags) -> bool {
    flags.write || flags.append || flags.create
}

async fn open_with_hooks(
    mount: &Mount,
    path: &VPath,
    flags: OpenFlags,
    attributes: SetStat,
) -> Result<Arc<dyn OpenFile>, FileError> {
    if changes(flags) {
        mount.session.check_transfer_quota(Direction::Upload).await?;
        mount.call_pre_hook(FileVerb::Upload, path, &[Permission::Upload, Permission::Overwrite], flags).await?;
    }
    if flags.read || !(flags.write || flags.append) {
        if !changes(flags) && RequestSource::current() != RequestSource::Command {
            mount.session.check_transfer_quota(Direction::Download).await?;
        }
        mount.call_pre_hook(FileVerb::Download, path, &[Permission::Download], flags).await?;
    }
    match open(mount, path.clone(), flags, attributes).await {
        Err(FileError::NotFound) if flags.create && mount.config().create_missing_folders => {
            make_dir::with_parents(mount, path.parent()).await?;
            open(mount, path.clone(), flags, attributes).await
        }
        opened => opened,
    }
}

async fn open(
    mount: &Mount,
    path: VPath,
    flags: OpenFlags,
    attributes: SetStat,
) -> Result<Arc<dyn OpenFile>, FileError> {
    let work = mount.begin().await?;
    if flags.write || flags.append {
        if flags.truncate && !flags.exclusive {
            mount.keep_before_upload(&work, &path).await?;
        }
        let opened =
            open_write::run(mount, &work, path.clone(), OpenFlags { write: true, ..flags }, attributes).await?;

        // An error means that the session is over, which abandons the handle.
        mount.begin_rewrite(&path).await?;
        return Ok(opened);
    }
    if flags.truncate {
        return Err(FileError::Invalid("truncate needs write".into()));
    }
    if flags.create {
        return open_read::run_or_make(mount, &work, path, flags, attributes).await;
    }
    open_read::run(mount, &work, path).await
}
