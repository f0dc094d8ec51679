//! The `flotilla move` commands, which move a user's files to another storage.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use flotilla_api::human::value;
use flotilla_proto::admin::v1;

use super::connect::Client;
use super::failure::CliError;
use super::output::{Data, Output, to_json};
use super::progress::{self, FollowOutcome};
use super::user_fields::read_text;

#[derive(Subcommand, Clone, Debug)]
pub enum MoveCommand {
    /// Copies a user's files to an empty home, gives the user that home, and removes the old files.
    #[command(group = clap::ArgGroup::new("home").required(true))]
    #[command(after_help = "Example:\n  flotilla move start partner --home-dir /srv/vault/partner --bandwidth 20MiB")]
    Start {
        username: String,
        /// The new home, as an absolute path inside one of the storages.
        #[arg(long, group = "home")]
        home_dir: Option<String>,
        /// JSON file that describes the new home as the user's own store on S3, Azure, Swift or Tahoe-LAFS.
        #[arg(long, value_name = "FILE", group = "home")]
        filesystem_file: Option<PathBuf>,
        /// Copy speed limit, in KiB/s or with a unit: 10MiB; 0 = unlimited.
        #[arg(long, value_parser = crate::values::move_rate, default_value_t = 0)]
        bandwidth: u64,
        /// Seconds to wait for the user's sessions to end. The switch to the new home then ends those that remain.
        /// Default: 600.
        #[arg(long)]
        grace_seconds: Option<u32>,
        /// Keeps the old files.
        #[arg(long)]
        keep_files: bool,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Lists unfinished and recently ended moves.
    List,
    /// Shows a user's last move.
    Show {
        username: String,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Pauses a move. The files copied so far stay.
    Pause { username: String },
    /// Resumes a move that was paused by an admin or by an error.
    Resume {
        username: String,
        /// New speed limit, in KiB/s or with a unit: 10MiB; 0 = unlimited. Also applies to a running move.
        #[arg(long, value_parser = crate::values::move_rate)]
        bandwidth: Option<u64>,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Cancels a move. The user keeps the old home, and the copies are removed.
    Cancel {
        username: String,
        /// Removes no more files. Required after the switch to the new home.
        #[arg(long)]
        keep_files: bool,
        #[command(flatten)]
        wait: WaitArgs,
    },
}

#[derive(Args, Clone, Debug)]
pub struct WaitArgs {
    /// Waits until the move ends. Fails if it pauses.
    #[arg(long)]
    wait: bool,
    /// Timeout for --wait, in seconds. The move continues after a timeout.
    #[arg(long, default_value_t = 86_400, requires = "wait", value_parser = clap::value_parser!(u64).range(1..=2_592_000))]
    timeout: u64,
}

const COLUMNS: &[&str] =
    &["username", "to", "stage", "paused", "copied_size", "total_size", "node", "waits_for", "error"];

pub(super) async fn run(client: &Client, command: MoveCommand) -> Result<Output, CliError> {
    let (mut moves, request_id) = (client.moves(), client.request_id.clone());
    let changed = |what: String, answer: Result<tonic::Response<v1::MoveChange>, tonic::Status>| {
        let answer = answer.map_err(|status| CliError::of_change(status, &client.request_id));
        answer.map(|answer| Output::changed(&what, answer.into_inner().result))
    };
    match command {
        MoveCommand::Start { username, home_dir, filesystem_file, bandwidth, grace_seconds, keep_files, wait } => {
            let (home_dir, filesystem) = (
                home_dir.unwrap_or_default(),
                filesystem_file.as_deref().map(read_text).transpose()?.unwrap_or_default(),
            );
            let request = v1::StartMoveRequest {
                username: username.clone(),
                home_dir,
                filesystem,
                bandwidth,
                grace_seconds,
                keep_files,
                request_id,
            };
            let output = changed(format!("the move of {username} has begun"), moves.start_move(request).await)?;
            wait.follow(client, &username, output, Some("done")).await
        }
        MoveCommand::List => {
            let answer = moves.list_moves(v1::ListMovesRequest {}).await?.into_inner();
            Ok(Output::many(COLUMNS, answer.moves.iter().map(to_json).collect()))
        }
        MoveCommand::Show { username, wait } => {
            wait.follow(client, &username, Output::one(to_json(&get(client, &username).await?)), None).await
        }
        MoveCommand::Pause { username } => {
            let what = format!("the move of {username} is paused");
            changed(what, moves.pause_move(v1::PauseMoveRequest { username, request_id }).await)
        }
        MoveCommand::Resume { username, bandwidth, wait } => {
            let request = v1::ResumeMoveRequest { username: username.clone(), bandwidth, request_id };
            let output = changed(format!("the move of {username} is resumed"), moves.resume_move(request).await)?;
            wait.follow(client, &username, output, None).await
        }
        MoveCommand::Cancel { username, keep_files, wait } => {
            let request = v1::CancelMoveRequest { username: username.clone(), keep_files, request_id };
            let output = changed(format!("the move of {username} is cancelled"), moves.cancel_move(request).await)?;
            wait.follow(client, &username, output, None).await
        }
    }
}

async fn get(client: &Client, username: &str) -> Result<v1::Move, CliError> {
    let request = v1::GetMoveRequest { username: username.to_owned() };
    Ok(client.moves().get_move(request).await?.into_inner().r#move.unwrap_or_default())
}

impl WaitArgs {
    /// If `--wait` was given, shows progress until the move of the user's files ends. Fails if the move pauses, if the
    /// wait times out, or if the move's final stage is not `wanted`.
    async fn follow(
        &self,
        client: &Client,
        username: &str,
        output: Output,
        wanted: Option<&str>,
    ) -> Result<Output, CliError> {
        if !self.wait {
            return Ok(output);
        }
        let what = format!("the move of {username}");
        let stream =
            client.moves().watch_move(v1::GetMoveRequest { username: username.to_owned() }).await?.into_inner();
        let followed = progress::follow(&what, stream, Duration::from_secs(self.timeout)).await?;
        let row = get(client, username).await?;
        let why = match followed {
            FollowOutcome::TimedOut(_) => format!("is not done after {} s: it is {}", self.timeout, row.stage),
            _ if row.paused && row.error.is_empty() => "is paused".to_owned(),
            _ if row.paused => {
                format!("has paused, until `flotilla move resume` or `cancel`: {}", value::sanitize(&row.error))
            }
            _ if wanted.is_some_and(|stage| stage != row.stage) => format!("is {}", row.stage),
            _ => return Ok(output.with(Data::One(to_json(&row)))),
        };
        Err(CliError::other(format!("{what} {why}")))
    }
}
