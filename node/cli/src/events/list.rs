//! Lists or follows the events that match a filter.

use std::io::Write;
use std::num::NonZeroUsize;

use clap::Args;
use flotilla_proto::admin::v1;

use super::printer::{Printer, write};
use super::{Filter, gaps, old_node_error, row};
use crate::connect::Client;
use crate::failure::CliError;
use crate::output::{Format, Output};
use crate::user::consistency;

const PAGE_EVENTS: usize = 1_000;
const TAIL_EVENTS: usize = 100;

#[derive(Args, Clone, Debug, Default, PartialEq)]
pub struct ListArgs {
    #[command(flatten)]
    pub filter: Filter,
    /// Prints new events until interrupted, one per line (as JSON with -o json).
    #[arg(long, short)]
    pub follow: bool,
    /// Begins with the newest event. This is the default if only --name, --name-part, --link, --group, --kind,
    /// --status, --address or --limit are given.
    #[arg(long, conflicts_with = "follow")]
    pub newest_first: bool,
    /// Stops after this many events. Default: all that match, but the last 100 without a filter or with --changes.
    #[arg(long)]
    pub limit: Option<NonZeroUsize>,
    /// Reads the node's local state, which may be stale. Works without a quorum.
    #[arg(long, conflicts_with = "follow")]
    pub stale: bool,
    /// Adds the changes of the groups that --user was a member of at the time.
    #[arg(long, requires = "user", conflicts_with = "follow")]
    pub with_groups: bool,
    /// Like `with_groups`, but an older node may answer without them.
    #[arg(skip)]
    pub prefers_groups: bool,
}

impl ListArgs {
    fn is_newest_first(&self) -> bool {
        let plain = ListArgs { stale: self.stale, ..ListArgs::default() };
        let has_only_new_options = *self != plain && self.filter.on_old_node() == Filter::default();
        self.newest_first || has_only_new_options && !self.follow
    }

    fn needs_new_node(&self) -> bool {
        self.is_newest_first() || self.filter.on_old_node() != self.filter
    }

    /// Returns whether only the last [`TAIL_EVENTS`] are listed.
    fn is_tail(&self) -> bool {
        let filter = &self.filter;
        let is_unfiltered = filter.resume_token().is_empty() && filter.search().is_none();
        self.limit.is_none() && filter.since.is_none() && (filter.changes || is_unfiltered)
    }
}

pub(crate) async fn list(
    client: &Client,
    arguments: &ListArgs,
    format: Format,
    out: &mut impl Write,
) -> Result<Output, CliError> {
    arguments.filter.times.warn_if_empty();
    let mut pages = Pages::open(client, arguments).await?;
    let mut printer = Printer::new(format, out);
    if arguments.is_tail() && !arguments.newest_first {
        printer.add(pages.tail().await?)?;
    }
    while let Some(events) = pages.next().await? {
        if !printer.add(events)? {
            break;
        }
    }
    let mut output = printer.finish()?;
    if pages.found == pages.limit && pages.has_more && arguments.filter != Filter::default() {
        let end = if pages.request.newest_first { "newest" } else { "oldest" };
        output.notes.push(format!(
            "these are the {end} {} events, and more may match: see --limit and --newest-first",
            pages.found
        ));
    }
    if let Some(search) = pages.request.search.filter(|search| !pages.is_old_node && is_about_files(search)) {
        output.notes.extend(gaps::doubts(client, &search, arguments.stale).await?);
    }
    gaps::report(output, pages.found == 0, &pages.missing)
        .map_err(|error| error.with_advice("a later --from searches only what is known"))
}

fn is_about_files(search: &v1::EventSearch) -> bool {
    let is_transfer = |kind: &String| kind.starts_with("upload") || kind.starts_with("download");
    !search.name.is_empty()
        || !search.name_part.is_empty()
        || !search.path.is_empty()
        || search.kinds.iter().any(is_transfer)
}

/// Prints events as they arrive, until the stream ends or stdout is closed (`| head`).
pub(super) async fn follow(
    client: &Client,
    arguments: &ListArgs,
    format: Format,
    out: &mut impl Write,
) -> Result<Output, CliError> {
    arguments.filter.times.warn_if_empty();
    let (filter, node) = (&arguments.filter, probe(client, arguments).await?);
    let since = filter.since.or(filter.changes.then_some(node.last));
    let request = v1::WatchEventsRequest {
        since,
        resume_token: filter.resume_token(),
        search: filter.search(),
        after_index: None,
    };
    let mut events = client.events().watch_events(request).await?.into_inner();
    for _ in 0..arguments.limit.map_or(usize::MAX, NonZeroUsize::get) {
        let Some(event) = events.message().await? else { break };
        let line = match format {
            Format::Table => row::line(&event),
            Format::Json | Format::Yaml => row::to_json(&event).to_string(),
        };
        if !write(out, line + "\n")? {
            break;
        }
    }
    Ok(Output::from_notes(Vec::new()))
}

/// The facts about a node that a search needs.
struct Probe {
    is_old: bool,
    knows_groups: bool,
    last: u64,
    compacted_through: u64,
}

/// Asks for the events before the first. Only a node that ignores the newer fields returns one. Fails if such a node
/// would ignore any of the arguments.
async fn probe(client: &Client, arguments: &ListArgs) -> Result<Probe, CliError> {
    let request = v1::ListEventsRequest {
        page_size: 1,
        newest_first: true,
        before: 1,
        consistency: consistency(arguments.stale),
        ..Default::default()
    };
    let page = client.events().list_events(request).await?.into_inner();
    let is_old = !page.events.is_empty();
    if is_old && arguments.needs_new_node() || !page.knows_parts && arguments.filter.needs_parts() {
        return Err(old_node_error());
    }
    Ok(Probe { is_old, knows_groups: page.knows_parts, last: page.last, compacted_through: page.compacted_through })
}

/// Fails if the node would ignore a part of an export's filter.
pub(super) async fn require_known(client: &Client, filter: &Filter) -> Result<(), CliError> {
    if filter.needs_parts() {
        probe(client, &ListArgs { filter: filter.clone(), ..ListArgs::default() }).await?;
    }
    Ok(())
}

/// The pages of one search.
struct Pages<'a> {
    client: &'a Client,
    request: v1::ListEventsRequest,
    is_old_node: bool,
    limit: usize,
    found: usize,
    has_more: bool,
    missing: Vec<v1::MissingEvents>,
}

impl<'a> Pages<'a> {
    async fn open(client: &'a Client, arguments: &ListArgs) -> Result<Self, CliError> {
        let (filter, node) = (&arguments.filter, probe(client, arguments).await?);
        let mut limit = arguments.limit.map_or(usize::MAX, NonZeroUsize::get);
        let mut request = v1::ListEventsRequest {
            since: filter.since.unwrap_or_default(),
            resume_token: filter.resume_token(),
            search: filter.search(),
            newest_first: arguments.is_newest_first(),
            allow_short_page: true,
            with_groups: arguments.with_groups || arguments.prefers_groups && node.knows_groups,
            allow_missing: !filter.is_resumed(),
            consistency: consistency(arguments.stale),
            ..Default::default()
        };
        // An older node can read only forwards.
        if arguments.is_tail() && !node.is_old {
            (request.newest_first, limit) = (true, TAIL_EVENTS);
        } else if arguments.is_tail() && !filter.changes {
            request.since = node.compacted_through.max(node.last.saturating_sub(TAIL_EVENTS as u64));
        }
        Ok(Pages { client, request, is_old_node: node.is_old, limit, found: 0, has_more: true, missing: Vec::new() })
    }

    async fn next(&mut self) -> Result<Option<Vec<v1::Event>>, CliError> {
        let size = self.limit.saturating_sub(self.found).min(PAGE_EVENTS);
        if size == 0 || !self.has_more {
            return Ok(None);
        }
        self.request.page_size = size as u32;
        let page = self.client.events().list_events(self.request.clone()).await?.into_inner();
        if self.request.newest_first {
            self.request.before = page.next_before;
        } else {
            (self.request.since, self.request.resume_token) = (0, page.resume_token);
        }
        self.has_more = page.more || self.is_old_node && page.events.len() == size;
        self.found += page.events.len();
        self.missing.extend(page.missing);
        self.missing.dedup();
        Ok(Some(page.events))
    }

    /// Reads all pages, and returns the last [`TAIL_EVENTS`] events, oldest first.
    async fn tail(&mut self) -> Result<Vec<v1::Event>, CliError> {
        let mut tail = Vec::new();
        while let Some(events) = self.next().await? {
            tail.extend(events);
            tail.sort_by_key(|event| event.number);
            tail.drain(..tail.len().saturating_sub(TAIL_EVENTS));
        }
        Ok(tail)
    }
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches;

    use super::*;

    #[test]
    fn an_older_node_is_refused_only_for_what_it_would_ignore() {
        let is_refused = |words: &str| {
            let command = ListArgs::augment_args(clap::Command::new("events").no_binary_name(true));
            let matches = command.try_get_matches_from(words.split_whitespace()).unwrap();
            ListArgs::from_arg_matches(&matches).unwrap().needs_new_node()
        };
        for words in ["", "-f", "--changes", "--since 0", "--user a --path /in --from 2h --limit 1"] {
            assert!(!is_refused(words), "{words}");
        }
        for words in ["--name a", "--kind upload -f", "--status ok", "--address ::1", "--newest-first"] {
            assert!(is_refused(&format!("--user a {words}")), "{words}");
        }
    }
}
