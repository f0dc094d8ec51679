//! The `flotilla` program: one binary for nodes, the demonstration and administration.

mod addresses;
mod admin_tls;
mod allocator;
mod authority;
mod bootstrap;
mod config;
mod decrypt;
mod descriptors;
mod dev;
mod directory;
mod gauges;
mod health;
mod hook;
mod identity;
mod init;
mod join_secret;
mod join_token;
mod listener_tls;
mod machine;
mod manual;
mod notifier;
mod notify;
mod owner;
mod peer_storages;
mod pem_files;
mod probe;
mod readiness;
mod reload;
mod renewed_certificates;
mod restore;
mod secrets;
mod serve;
mod sign_on;
mod stores;
mod subsystem;
mod telemetry;
mod translate;
mod upkeep;
mod watchdog;

use std::process::ExitCode;
use std::time::Duration;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

/// How long the runtime's shutdown waits for blocking tasks.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// SFTP that survives its servers.
#[derive(Parser)]
#[command(name = "flotilla", version, arg_required_else_help = true)]
struct Arguments {
    #[command(flatten)]
    globals: flotilla_cli::Globals,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Runs a cluster on loopback with a demo user, to try things out.
    Dev(dev::DevArgs),
    /// Creates a cluster with this machine as its first node: data folder, CA, keys and first admin token.
    Init(init::InitArgs),
    /// Adds this machine to a cluster, with a token from `flotilla cluster token` or with the join secret.
    Join(init::JoinArgs),
    /// Runs a node.
    Serve(serve::ServeArgs),
    /// Serves SFTP on standard input and output through the local node, for `Subsystem sftp` in sshd_config.
    #[command(visible_alias = "startsubsys")]
    Subsystem(subsystem::command::SubsystemArgs),
    /// Checks, shows or describes a node's configuration.
    #[command(subcommand)]
    Config(config::command::ConfigCommand),
    /// Checks a deployment as a partner meets it: uploads a file through each address, and reads it through all.
    ///
    /// It needs a user's key, and no admin token. It exits with 0 if all steps pass, with 1 if one fails, and with 2 if
    /// it cannot begin.
    Probe(flotilla_probe::ProbeArgs),
    /// Prints the content of a file from an encrypted storage. It needs no cluster.
    Decrypt(decrypt::DecryptArgs),
    /// Prints a shell's completions.
    Completions { shell: clap_complete::Shell },
    /// Prints the OpenAPI document of the REST interface; a node serves it at /api/v2/openapi.json.
    Openapi,
    /// Writes man pages into a folder.
    Man {
        folder: std::path::PathBuf,
        /// Writes all commands as one Markdown page instead.
        #[arg(long)]
        markdown: bool,
    },
    #[command(flatten)]
    Admin(flotilla_cli::AdminCommand),
}

fn main() -> ExitCode {
    if std::env::args_os().len() == 1 {
        // Ignore a broken pipe.
        let _ = std::io::Write::write_all(&mut std::io::stdout(), manual::FIRST_SCREEN.as_bytes());
        return ExitCode::SUCCESS;
    }
    let matches = manual::with_grouped_help(Arguments::command()).get_matches();
    let arguments = Arguments::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    #[cfg(feature = "planted-bugs")]
    if let Ok(name) = std::env::var("FLOTILLA_PLANTED_BUG")
        && !flotilla_model::planted::plant(&name)
    {
        eprintln!("FLOTILLA_PLANTED_BUG={name}: one of {:?}", flotilla_model::planted::NAMES);
        return ExitCode::from(2);
    }
    // `flotilla_vfs` has its own switch, since it does not know the planted bugs by name.
    #[cfg(feature = "planted-bugs")]
    if flotilla_model::planted::is("credit-before-sync") {
        flotilla_vfs::CREDITS_BEFORE_SYNC.store(true, std::sync::atomic::Ordering::Relaxed);
    }
    match arguments.command {
        Command::Dev(dev) => outcome(runtime().and_then(|runtime| runtime.block_on(dev::run(dev)))),
        Command::Init(arguments) => outcome(init::init(arguments)),
        Command::Join(join) => outcome(runtime().and_then(|runtime| runtime.block_on(init::join(join)))),
        Command::Serve(serve) => {
            let started = allocator::start_purge_thread().map_err(Into::into).and_then(|()| runtime());
            outcome(started.and_then(|runtime| serve::log_exit(run_and_shut_down(runtime, serve::run(serve)))))
        }
        Command::Subsystem(arguments) => outcome(subsystem::command::run(&arguments)),
        Command::Config(command) => match config::command::run(command) {
            Ok(output) => output.print(arguments.globals.output),
            Err(error) => outcome(Err(error)),
        },
        Command::Probe(probe) => probe::run(probe, &arguments.globals),
        Command::Decrypt(arguments) => outcome(decrypt::run(&arguments)),
        Command::Completions { shell } => {
            manual::completions(Arguments::command(), shell);
            ExitCode::SUCCESS
        }
        Command::Openapi => {
            let text = format!("{:#}\n", flotilla_api::openapi());
            // Ignore a broken pipe.
            let _ = std::io::Write::write_all(&mut std::io::stdout(), text.as_bytes());
            ExitCode::SUCCESS
        }
        Command::Man { folder, markdown: true } => outcome(manual::reference::write(Arguments::command(), &folder)),
        Command::Man { folder, markdown: false } => {
            outcome(manual::pages(Arguments::command(), &folder).map(|pages| eprintln!("{pages} pages")))
        }
        Command::Admin(command) => match runtime() {
            Ok(runtime) => flotilla_cli::run(&runtime, command, arguments.globals, &machine::MACHINE),
            Err(error) => outcome(Err(error)),
        },
    }
}

fn runtime() -> anyhow::Result<tokio::runtime::Runtime> {
    Ok(tokio::runtime::Builder::new_multi_thread().enable_all().thread_name("flotilla").build()?)
}

/// Runs the future, then shuts the runtime down with a timeout, so that a hung storage call cannot block the exit.
fn run_and_shut_down<T>(runtime: tokio::runtime::Runtime, run: impl Future<Output = T>) -> T {
    let ended = runtime.block_on(run);
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    ended
}

fn outcome(result: anyhow::Result<()>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("flotilla: {error:#}");
            ExitCode::FAILURE
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_call_that_hangs_does_not_keep_the_process() {
        let (holds, hangs) = std::sync::mpsc::channel::<()>();
        let run = async {
            tokio::task::spawn_blocking(move || hangs.recv());
            7
        };
        assert_eq!(super::run_and_shut_down(super::runtime().expect("a runtime"), run), 7);
        drop(holds);
    }
}
