//! The built-in commands that clients can run over SSH. They work on the session's files, without a shell or process.

mod df;
mod scp;
mod sum;

use std::io;
use std::sync::Arc;

use flotilla_session::{FileError, RequestSource, Session};
use tokio::io::{AsyncWriteExt, BufReader, DuplexStream};
use tokio_util::sync::CancellationToken;

const MAX_LINE: usize = 16 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Program {
    Scp,
    Md5sum,
    Sha1sum,
    Sha224sum,
    Sha256sum,
    Sha384sum,
    Sha512sum,
    Cd,
    Pwd,
    Df,
    True,
    Exit,
    Echo,
    Uname,
}

impl Program {
    pub const ALL: [Program; 14] = {
        use Program::*;
        [Scp, Md5sum, Sha1sum, Sha224sum, Sha256sum, Sha384sum, Sha512sum, Cd, Pwd, Df, True, Exit, Echo, Uname]
    };

    fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

pub(crate) struct Command {
    program: Program,
    /// The option letters on the command line, such as `rp` for `-r -p`.
    options: Vec<u8>,
    /// The other arguments.
    paths: Vec<Vec<u8>>,
}

/// The command's side of its SSH channel.
pub(crate) struct Streams {
    pub input: BufReader<DuplexStream>,
    pub output: DuplexStream,
    /// Cancelled when the client closes the channel.
    pub gone: CancellationToken,
}

impl Command {
    /// Parses a command line with shell quoting. Returns `None` unless it is a valid call of an `allowed` program.
    pub fn parse(line: &[u8], allowed: &[Program]) -> Option<Command> {
        let mut words = shlex::bytes::split(Some(line).filter(|line| line.len() <= MAX_LINE)?)?.into_iter().peekable();
        let name = words.next()?;
        let program = *allowed.iter().find(|program| program.name().as_bytes() == file_name(&name))?;
        if matches!(program, Program::True | Program::Exit | Program::Echo | Program::Uname) {
            return Command::probe(program, line, words.collect());
        }
        let mut options = Vec::new();
        while let Some(word) = words.next_if(|word| word.len() > 1 && word[0] == b'-').filter(|word| word != b"--") {
            options.extend(&word[1..]);
        }
        let at_home =
            |word: Vec<u8>| if word == b"~" || word.starts_with(b"~/") { [b"/", &word[1..]].concat() } else { word };
        let paths: Vec<Vec<u8>> = words.map(at_home).collect();
        // `cd DIR && more` must not seem to have worked.
        let is_more = matches!((program, paths.len()), (Program::Cd, 2..) | (Program::Pwd, 1..));
        (!is_more).then_some(Command { program, options, paths })
    }

    /// Parses a command with which scripts test their login. Only a shell could run its other forms.
    fn probe(program: Program, line: &[u8], words: Vec<Vec<u8>>) -> Option<Command> {
        let is_known = match (program, &Vec::from_iter(words.iter().map(Vec::as_slice))[..]) {
            (_, []) | (Program::Exit, [b"0"]) | (Program::Uname, [b"-s"]) => true,
            (Program::Echo, [first, ..]) => !first.starts_with(b"-"),
            _ => false,
        };
        let needs_shell = line.trim_ascii().iter().any(|byte| b"|&;<>()$`*?[~\n".contains(byte));
        (is_known && !needs_shell).then_some(Command { program, options: Vec::new(), paths: words })
    }

    /// Runs the command. An error holds the text for standard error, which is empty if the client already has the
    /// message.
    pub async fn run(self, session: Arc<Session>, mut streams: Streams) -> Result<(), String> {
        let name = self.program.name();
        let printed = match self.program {
            Program::Scp => return RequestSource::Scp.scope(scp::run(&self, &session, streams)).await,
            Program::Cd | Program::True | Program::Exit => Ok(Vec::new()),
            Program::Echo => Ok([self.paths.join(&b' '), b"\n".into()].concat()),
            Program::Uname => Ok(b"Linux\n".into()),
            Program::Pwd => Ok([session.start_folder().absolute(), b"\n".into()].concat()),
            Program::Df => df::run(&self, &session).await,
            _ => sum::run(&self, &session, &mut streams).await,
        };
        let takes_paths = !matches!(self.program, Program::Exit | Program::Echo | Program::Uname);
        let path = self.paths.first().filter(|_| takes_paths).and_then(|path| session.parse(path).ok());
        session.report_ssh_command(&name, path.as_ref(), printed.is_ok()).await;
        let written = async { streams.output.write_all(&printed?).await };
        written.await.map_err(|error| format!("{name}: {error}\n"))
    }

    fn check_options(&self, known: &[u8]) -> io::Result<()> {
        match self.options.iter().find(|letter| !known.contains(letter)) {
            Some(letter) => Err(io::Error::other(format!("option -{} is not supported", letter.escape_ascii()))),
            None => Ok(()),
        }
    }
}

/// Returns whether a command line starts OpenSSH's SFTP server. Its options restrict it, so none is taken.
pub(crate) fn is_sftp_server(line: &[u8]) -> bool {
    let line = line.trim_ascii();
    !line.iter().any(u8::is_ascii_whitespace) && matches!(file_name(line), b"sftp-server" | b"internal-sftp")
}

/// Returns a program's name. Clients may give its absolute path on a usual server.
fn file_name(program: &[u8]) -> &[u8] {
    program.rsplit(|byte| *byte == b'/').next().filter(|_| program.starts_with(b"/")).unwrap_or(program)
}

/// Formats a failure as one line. It is capitalized like the system's messages, because scripts match "No such file".
fn path_error(path: &[u8], failure: &FileError) -> io::Error {
    let mut text = failure.to_string();
    text.get_mut(..1).into_iter().for_each(str::make_ascii_uppercase);
    io::Error::other(format!("{}: {text}", String::from_utf8_lossy(path)).replace(char::is_control, "?"))
}
