//! Lists or follows the events that match a filter.

use std::io::Write;
use std::num::NonZeroUsize;

use clap::Args;
use flotilla_proto::admin::v1;

use super::printer::{Printer, write};
use super::{Filter, gaps, row};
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
}

impl ListArgs {
    fn is_newest_first(&self) -> bool {
        let plain = ListArgs { stale: self.stale, ..ListArgs::default() };
        let is_search = *self != plain && !self.filter.reads_forwards();
        self.newest_first || is_search && !self.follow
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
    let mut pages = Pages::new(client, arguments);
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
    if let Some(search) = pages.request.search.filter(is_about_files) {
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
    let filter = &arguments.filter;
    let since = match filter.since {
        None if filter.changes => Some(last_event(client).await?),
        since => since,
    };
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

/// Returns the number of the newest event, by asking for the events before the first.
async fn last_event(client: &Client) -> Result<u64, CliError> {
    let request = v1::ListEventsRequest { page_size: 1, newest_first: true, before: 1, ..Default::default() };
    Ok(client.events().list_events(request).await?.into_inner().last)
}

/// The pages of one search.
struct Pages<'a> {
    client: &'a Client,
    request: v1::ListEventsRequest,
    limit: usize,
    found: usize,
    has_more: bool,
    missing: Vec<v1::MissingEvents>,
}

impl<'a> Pages<'a> {
    fn new(client: &'a Client, arguments: &ListArgs) -> Self {
        let filter = &arguments.filter;
        let mut limit = arguments.limit.map_or(usize::MAX, NonZeroUsize::get);
        let mut request = v1::ListEventsRequest {
            since: filter.since.unwrap_or_default(),
            resume_token: filter.resume_token(),
            search: filter.search(),
            newest_first: arguments.is_newest_first(),
            allow_short_page: true,
            with_groups: arguments.with_groups,
            allow_missing: !filter.is_resumed(),
            consistency: consistency(arguments.stale),
            ..Default::default()
        };
        if arguments.is_tail() {
            request.newest_first = true;
            limit = TAIL_EVENTS;
        }
        Pages { client, request, limit, found: 0, has_more: true, missing: Vec::new() }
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
        self.has_more = page.more;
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
