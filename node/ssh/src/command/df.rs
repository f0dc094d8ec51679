//! `df -kP`. The reported space takes the quota into account.

use std::io;

use flotilla_session::{Files, Session};

use super::{Command, path_error};

pub(super) async fn run(command: &Command, session: &Session) -> io::Result<Vec<u8>> {
    command.check_options(b"kP")?;
    let path = command.paths.first().map_or(&b"/"[..], Vec::as_slice);
    let space = session.space(path).await.map_err(|failure| path_error(path, &failure))?.space;
    let (total, free) = (space.total_bytes / 1024, space.available_bytes / 1024);
    let used = space.total_bytes.saturating_sub(space.free_bytes) / 1024;
    let percent = (used * 100).div_ceil((used + free).max(1));
    let head = "Filesystem 1024-blocks Used Available Capacity Mounted on";
    Ok(format!("{head}\nflotilla {total} {used} {free} {percent}% /\n").into_bytes())
}
