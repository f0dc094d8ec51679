//! The built-in checksum commands, from `md5sum` to `sha512sum`. They use the output format of GNU coreutils.

use std::io;

use flotilla_session::{FileError, Session};
use flotilla_sftp::checksum::{self, Checksum};
use tokio::io::AsyncReadExt;

use super::{Command, Streams, path_error};

pub(super) async fn run(command: &Command, session: &Session, streams: &mut Streams) -> io::Result<Vec<u8>> {
    command.check_options(b"bt")?;
    let sum = Checksum::named(command.program.name().trim_end_matches("sum").as_bytes()).expect("a checksum's program");
    if command.paths.is_empty() {
        return Ok(line(&of_input(sum, session, streams).await?, b"-"));
    }
    let mut lines = Vec::new();
    for path in &command.paths {
        let found = of_file(sum.clone(), session, path, streams).await;
        lines.extend(line(&found.map_err(|failure| path_error(path, &failure))?, path));
    }
    Ok(lines)
}

async fn of_file(sum: Checksum, session: &Session, path: &[u8], streams: &Streams) -> Result<Vec<u8>, FileError> {
    let file = checksum::open(session, path).await?;
    let found = streams.gone.run_until_cancelled(sum.of(&*file, 0..u64::MAX)).await;
    file.close().await?;
    found.unwrap_or_else(|| Err(FileError::SessionOver("the client has left".into())))
}

/// Computes the checksum of standard input. Fails unless the user may download from every folder.
///
/// rclone runs this command to test for checksum support. If the test succeeds, rclone verifies each upload by its
/// checksum, which needs the download permission. For a user without that permission, rclone would then treat uploads
/// as failed.
async fn of_input(mut sum: Checksum, session: &Session, streams: &mut Streams) -> io::Result<Vec<u8>> {
    if !session.downloads_everywhere() {
        return Err(path_error(b"-", &FileError::NotAllowed("download")));
    }
    let mut buffer = vec![0; 32 << 10];
    loop {
        match streams.input.read(&mut buffer).await? {
            0 => return Ok(sum.finish()),
            length => sum.update(&buffer[..length]),
        }
    }
}

/// Formats one output line. It begins with a backslash if the name needs escapes.
fn line(sum: &[u8], name: &[u8]) -> Vec<u8> {
    let escape = |byte: &u8| if b"\\\n\r".contains(byte) { byte.escape_ascii().collect() } else { vec![*byte] };
    let escaped: Vec<u8> = name.iter().flat_map(escape).collect();
    let head = if escaped == name { "" } else { "\\" };
    [format!("{head}{}  ", hex::encode(sum)).as_bytes(), &escaped, b"\n"].concat()
}
