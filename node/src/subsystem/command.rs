//! The `flotilla subsystem` command. sshd starts it for a session, and it relays SFTP between its standard streams and
//! the local node.

use std::fs::File;
use std::io::{self, BufRead, BufReader, IsTerminal, Read, Write};
use std::net::{Shutdown, SocketAddr};
use std::os::fd::AsFd;
use std::os::unix::net::{UnixDatagram, UnixStream};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use flotilla_auth::text;

use super::Hello;
use crate::config::SubsystemSection;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// How long to wait for the client's first byte when the requested SSH command does not show whether the client speaks
/// SFTP.
const INIT_TIMEOUT: Duration = Duration::from_secs(2);
/// The names in a folder from which SFTPGo takes its configuration.
const SFTPGO_FILES: [&str; 9] = [
    "sftpgo.json",
    "sftpgo.yaml",
    "sftpgo.yml",
    "sftpgo.toml",
    "sftpgo.hcl",
    "sftpgo.ini",
    "sftpgo.properties",
    "sftpgo.env",
    "env.d",
];

#[derive(clap::Args)]
pub struct SubsystemArgs {
    /// The folder of the flotilla.toml that sets `subsystem.socket`. If the user cannot read it, the default socket is
    /// used.
    #[arg(short, long, default_value = "/etc/flotilla")]
    config_dir: PathBuf,
    /// Another name for that flotilla.toml, within the folder or as an absolute path.
    #[arg(long, value_name = "FILE")]
    config_file: Option<PathBuf>,
    /// Has no effect, because logs are always in UTC. SFTPGo's command has this option.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    log_utc_time: Option<bool>,
    /// Also logs to the journal, because sshd discards a subsystem's standard error.
    #[arg(short = 'j', long)]
    log_to_journald: bool,
    /// Uses the home in the user's Flotilla record. Without this option, a user is refused if that home differs from
    /// the system's.
    #[arg(short, long)]
    preserve_home: bool,
    /// Uses DIR/USERNAME instead of the system home. DIR must equal the node's `subsystem.base_home_dir`.
    #[arg(short = 'd', long, value_name = "DIR")]
    base_home_dir: Option<PathBuf>,
    /// Also logs the start and the end of each session.
    #[arg(short = 'v', long)]
    log_verbose: bool,
}

pub fn run(arguments: &SubsystemArgs) -> Result<()> {
    let journal = |error: &anyhow::Error| arguments.journal(3, &format!("{error:#}"));
    if !client_wants_sftp() {
        return Err(anyhow!("this service allows SFTP only")).inspect_err(journal);
    }
    // The journal comes first, because sshd may end this process once the client has its answer.
    let logged_in = log_in(arguments).inspect_err(journal);
    let (socket, answers) = logged_in.inspect_err(|error| super::refusal::tell(format!("{error:#}")))?;
    relay(arguments, socket, answers).inspect_err(journal)
}

/// Returns whether the client requested SFTP. Under `ForceCommand`, sshd also starts this program for shells and other
/// commands.
///
/// For SFTP, `SSH_ORIGINAL_COMMAND` holds the program in sshd's `Subsystem` line, which may be a wrapper script. If the
/// program's name is unknown, the client's first byte decides: an SFTP client starts by sending a packet length, while
/// other clients wait for output.
fn client_wants_sftp() -> bool {
    let Some(command) = std::env::var_os("SSH_ORIGINAL_COMMAND") else { return !io::stdin().is_terminal() };
    match command.to_string_lossy().split_whitespace().next().and_then(|program| program.rsplit('/').next()) {
        Some("flotilla" | "internal-sftp" | "sftp-server") => true,
        Some("scp") => false,
        _ => {
            let (sender, is_packet) = std::sync::mpsc::channel();
            std::thread::spawn(move || sender.send(matches!(io::stdin().lock().fill_buf(), Ok([0, ..]))));
            is_packet.recv_timeout(INIT_TIMEOUT).unwrap_or(false)
        }
    }
}

/// Asks the node for a session. Returns the socket, and a reader for the node's side of it.
fn log_in(arguments: &SubsystemArgs) -> Result<(UnixStream, BufReader<UnixStream>)> {
    let path = arguments.socket()?.unwrap_or_else(|| SubsystemSection::default().socket);
    let connected = UnixStream::connect(&path);
    let mut socket = connected.with_context(|| format!("no node with a [subsystem] section at {}", path.display()))?;
    let base_home_dir = arguments.base_home_dir.clone();
    let hello = Hello { remote: client(), preserve_home: arguments.preserve_home, base_home_dir };
    socket.write_all(format!("{}\n", serde_json::to_string(&hello)?).as_bytes())?;
    let (mut answers, mut refusal) = (BufReader::new(socket.try_clone()?), String::new());
    socket.set_read_timeout(Some(ANSWER_TIMEOUT))?;
    answers.read_line(&mut refusal).context("the node does not answer")?;
    ensure!(refusal == "\n", "the node has refused: {}", refusal.trim_end());
    socket.set_read_timeout(None)?;
    Ok((socket, answers))
}

fn relay(arguments: &SubsystemArgs, socket: UnixStream, answers: impl Read) -> Result<()> {
    arguments.verbose("the session begins");
    std::thread::spawn(move || {
        let _ = copy_stream(io::stdin(), &socket);
        socket.shutdown(Shutdown::Write)
    });
    // Bypass `Stdout`, which is line-buffered.
    copy_stream(answers, File::from(io::stdout().as_fd().try_clone_to_owned()?))?;
    arguments.verbose("the session has ended");
    Ok(())
}

/// Copies until EOF. Avoids `io::copy`, whose `splice` keeps a pipe locked while it waits for the socket.
fn copy_stream(mut from: impl Read, mut to: impl Write) -> io::Result<()> {
    let mut buffer = vec![0; 256 << 10];
    loop {
        match from.read(&mut buffer)? {
            0 => return Ok(()),
            length => to.write_all(&buffer[..length])?,
        }
    }
}

fn client() -> Option<SocketAddr> {
    let connection = std::env::var("SSH_CONNECTION").ok()?;
    let mut words = connection.split(' ');
    Some(SocketAddr::new(words.next()?.parse().ok()?, words.next()?.parse().ok()?))
}

impl SubsystemArgs {
    /// Fails if `-c` names SFTPGo's folder. Its files hold restrictions that the node does not know.
    fn refuse_sftpgo_files(&self) -> Result<()> {
        let has = |name: &str| self.config_dir.join(name).exists();
        match SFTPGO_FILES.into_iter().find(|name| has(name)) {
            Some(name) if !has("flotilla.toml") => bail!(
                "{} is SFTPGo's, and Flotilla does not read it: import its users, then use -c /etc/flotilla",
                self.config_dir.join(name).display()
            ),
            _ => Ok(()),
        }
    }

    /// Returns the socket that the configuration names.
    fn socket(&self) -> Result<Option<PathBuf>> {
        let socket_in = |table: toml::Table| Some(table.get("subsystem")?.get("socket")?.as_str()?.into());

        let Some(name) = &self.config_file else {
            self.refuse_sftpgo_files()?;
            let text = text::read_small(&self.config_dir.join("flotilla.toml")).unwrap_or_default();
            return Ok(text.parse().ok().and_then(socket_in));
        };

        // A named file may be SFTPGo's under any name, so it must show that it is a node's.
        let file = self.config_dir.join(name);
        let text = text::read_small(&file).with_context(|| format!("--config-file {}", file.display()))?;
        let table: toml::Table = text.parse().unwrap_or_default();
        ensure!(
            table.contains_key("subsystem") || table.contains_key("node"),
            "{} is not Flotilla's configuration. `flotilla init --from` translates SFTPGo's",
            file.display()
        );
        Ok(socket_in(table))
    }

    fn verbose(&self, text: &str) {
        if self.log_verbose {
            let _ = writeln!(io::stderr(), "flotilla: {text}");
            self.journal(6, text);
        }
    }

    fn journal(&self, priority: u8, text: &str) {
        if self.log_to_journald {
            let entry =
                format!("PRIORITY={priority}\nSYSLOG_IDENTIFIER=flotilla\nMESSAGE={}\n", text.replace('\n', " "));
            let _ = UnixDatagram::unbound()
                .and_then(|socket| socket.send_to(entry.as_bytes(), "/run/systemd/journal/socket"));
        }
    }
}
