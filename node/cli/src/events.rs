//! `flotilla events`: searches, follows, sums up, exports and verifies the history.

mod compare;
mod filter;
mod gaps;
mod list;
mod printer;
mod reports;
mod row;
mod sentence;
mod verify;

use std::io::Write;

use clap::{Args, Subcommand};
use flotilla_api::human::date;

pub(super) use self::filter::{Filter, Times};
pub(super) use self::list::{ListArgs, list};
use super::Globals;
use super::connect::Client;
use super::failure::CliError;
use super::output::Output;

#[derive(Args, Clone, Debug)]
pub struct EventsArgs {
    #[command(subcommand)]
    command: Option<EventsCommand>,
    #[command(flatten)]
    list: Box<ListArgs>,
}

#[derive(Subcommand, Clone, Debug)]
enum EventsCommand {
    /// Shows the history of one file. It follows renames and automations' deliveries, and covers all users who see the
    /// file.
    #[command(after_help = "Example:\n  flotilla events file partner /in/invoice-0412.csv")]
    File {
        /// A user who sees or saw the file.
        user: String,
        /// A path that the file has or had, as that user sees it.
        path: String,
        /// Selects the last file at the path before this time. Default: now.
        #[arg(long, value_parser = date::parse_until)]
        until: Option<u64>,
        /// Reads the node's local state, which may be stale. Works without a quorum.
        #[arg(long)]
        stale: bool,
    },
    /// Sums up logins and transfers by user and whole day (UTC).
    #[command(after_help = "Example:\n  flotilla events totals --from 30d")]
    Totals {
        /// Only the totals of this user.
        #[arg(long)]
        user: Option<String>,
        #[command(flatten)]
        times: Times,
        /// Reads the node's local state, which may be stale. Works without a quorum.
        #[arg(long)]
        stale: bool,
    },
    /// Writes all matching events to stdout, oldest first.
    #[command(after_help = "Example:\n  flotilla events export --from 2027-01-01 --until 2027-01-31 --format csv")]
    Export {
        #[command(flatten)]
        filter: Box<Filter>,
        /// Format of the export. Only jsonl can be verified.
        #[arg(long, default_value = "jsonl", value_parser = ["jsonl", "csv"])]
        format: String,
    },
    /// Checks an export or a node's archive against its hash chain. Needs a cluster only with --compare.
    #[command(after_help = "Example:\n  flotilla events verify partner.jsonl --compare")]
    Verify(verify::VerifyArgs),
}

/// Runs the command. Results that may be too large to return are written to `out` as they arrive.
pub(super) async fn run(arguments: EventsArgs, globals: &Globals, out: &mut impl Write) -> Result<Output, CliError> {
    let (client, format) = (Client::connect(globals), globals.output);
    match arguments.command {
        None if arguments.list.follow => list::follow(&client.await?, &arguments.list, format, out).await,
        None => list(&client.await?, &arguments.list, format, out).await,
        Some(_) if *arguments.list != ListArgs::default() => {
            Err(CliError::usage("write the options after the subcommand, as in `events export --user NAME`"))
        }
        Some(EventsCommand::File { user, path, until, stale }) => {
            reports::file(&client.await?, user, path, until, stale).await
        }
        Some(EventsCommand::Totals { user, times, stale }) => reports::totals(&client.await?, user, times, stale).await,
        Some(EventsCommand::Export { filter, format }) => reports::export(&client.await?, &filter, format, out).await,
        Some(EventsCommand::Verify(arguments)) => verify::run(&arguments, globals, out).await,
    }
}
