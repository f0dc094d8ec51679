//! `flotilla serve`: starts one node, runs it until it is asked to stop, and drains it.

pub mod consensus;
mod drain;
mod front_ends;
mod ftp;
mod host_keys;
mod portal;
mod sealer;
mod services;
mod signals;
mod start;

use anyhow::{Result, bail};
use flotilla_raft::RaftNode;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use self::front_ends::FrontEnds;
use self::services::NodeServices;
use self::signals::{StartInterrupted, StopSignals};
use crate::config::ConfigArgs;
use crate::config::LoadedConfig;

#[derive(clap::Args)]
pub struct ServeArgs {
    #[command(flatten)]
    config: ConfigArgs,
    /// End when the parent process ends (used by `flotilla dev`).
    #[arg(long, hide = true)]
    with_parent: bool,
}

/// A node that accepts clients, with the tasks that its shutdown must stop.
struct RunningNode {
    raft: RaftNode,
    services: NodeServices,
    front_ends: FrontEnds,
    api: JoinHandle<std::io::Result<()>>,
    stop_api: CancellationToken,
    /// The task that reports readiness to systemd.
    status_updates: JoinHandle<()>,
    /// The tasks that run until the last session has ended.
    background: Vec<JoinHandle<()>>,
    /// The jobs run as long as Raft does, so that they can hand their work over.
    jobs: JoinHandle<()>,
}

pub async fn run(arguments: ServeArgs) -> Result<()> {
    if arguments.with_parent {
        rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::TERM))?;
    }
    // From here on SIGHUP requests a reload and does not end the process.
    let hangup = signal(SignalKind::hangup())?;
    let mut stop = StopSignals::new()?;
    let LoadedConfig { config, layers } = arguments.config.load()?;
    let mut node = RunningNode::start(&config, arguments.config, hangup, &mut stop).await?;
    for doubt in crate::config::misread_values(&config, &layers) {
        tracing::warn!(sender = "config", warning = %doubt, "a setting may not mean what it seems to");
    }
    let signals = node.run(&mut stop).await?;
    node.drain(&config, &mut stop, signals).await
}

impl RunningNode {
    /// Waits until a stop signal or an administrator requests a graceful shutdown. Returns the number of signals
    /// received, which is 0 or 1.
    async fn run(&mut self, stop: &mut StopSignals) -> Result<u32> {
        let mut failure = self.services.handle.failure();
        let mut drain_requested = self.services.handle.drain_requested();
        tokio::select! {
            () = stop.recv() => Ok(1),
            _ = drain_requested.wait_for(|requested| *requested) => Ok(0),
            error = self.front_ends.failure() => Err(error),
            ended = &mut self.api => bail!("the admin listener ended: {ended:?}"),
            Ok(reason) = failure.wait_for(Option::is_some) => {
                bail!("consensus has stopped: {}", reason.as_deref().unwrap_or("for an unknown reason"));
            }
        }
    }
}

/// Logs why the node exited. Call this after the Tokio runtime has stopped, so that the reason is the last line in the
/// log.
pub fn log_exit(outcome: Result<()>) -> Result<()> {
    match outcome {
        // A requested stop is not a failure.
        Err(error) if error.is::<StartInterrupted>() => {
            tracing::info!(sender = "node", "{error}");
            Ok(())
        }
        Err(error) => {
            tracing::error!(sender = "node", error = format!("{error:#}"), "ended");
            Err(error)
        }
        Ok(()) => Ok(()),
    }
}
