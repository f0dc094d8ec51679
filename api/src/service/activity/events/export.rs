//! Streams an export, up to the last event at its start.

use std::sync::Arc;

use flotilla_archive::Search;
use flotilla_model::LogIndex;
use futures::Stream;
use sha2::{Digest, Sha256};
use tokio_util::sync::CancellationToken;

use super::gaps::GapPolicy;
use super::render::{Line, Marker};
use super::view::Viewer;
use super::{EventCursor, EventSearch, ExportFilter, ExportFormat, ExportScope, MissingEvents};
use crate::access::Verb;
use crate::error::{ApiError, Code};
use crate::service::{Caller, Service};

const PAGE_EVENTS: usize = 1_000;
const MAX_CHUNK_BYTES: usize = 1 << 20;

/// The next bytes of an export, with the gaps and the number of events found since the last chunk.
#[derive(Default)]
pub(crate) struct ExportChunk {
    pub data: Vec<u8>,
    pub missing: Vec<MissingEvents>,
    pub events: u64,
}

impl Service {
    /// Starts an export. It fails, without its last line, at `shutdown` or when the caller's access changes.
    pub(crate) async fn export_events(
        self: Arc<Self>,
        caller: Caller,
        from: EventCursor,
        search: EventSearch,
        format: ExportFormat,
        shutdown: CancellationToken,
    ) -> Result<(LogIndex, impl Stream<Item = Result<ExportChunk, ApiError>> + Send + use<>), ApiError> {
        let mut filter = caller.event_filter(search.clone(), from.changes_only)?;
        let state = self.state(false).await?;
        self.select_links(&caller, &state, &search.link, &mut filter).await?;
        let after = self.start_of(&state, &from, GapPolicy::Report).await?;
        let (first, last) = (after + 1, state.last_event_number());
        let export = Export {
            service: self,
            caller,
            format,
            shutdown,
            scope: ExportScope { first, last, filter: ExportFilter::of(search, &filter) },
            lines: Sha256::new(),
            search: Some(Search { filter, limit: PAGE_EVENTS, ..Search::of(first..=last) }),
            unsent: ExportChunk { data: format.header(), ..ExportChunk::default() },
            events: 0,
            missing_through: 0,
        };
        Ok((state.applied_index(), futures::stream::try_unfold(export, Export::next)))
    }
}

struct Export {
    service: Arc<Service>,
    caller: Caller,
    format: ExportFormat,
    shutdown: CancellationToken,
    scope: ExportScope,
    /// The hash of the lines so far.
    lines: Sha256,
    /// The search for the remaining events, or `None` after the last line.
    search: Option<Search>,
    unsent: ExportChunk,
    events: u64,
    /// The end of the last gap that has its line.
    missing_through: u64,
}

impl Export {
    async fn next(mut self) -> Result<Option<(ExportChunk, Export)>, ApiError> {
        if self.unsent.data.is_empty() {
            let Some(search) = self.search.take() else { return Ok(None) };
            self.read(search).await?;
        }
        let data = self.unsent.data.split_off(self.unsent.data.len().min(MAX_CHUNK_BYTES));
        let chunk = std::mem::replace(&mut self.unsent, ExportChunk { data, ..ExportChunk::default() });
        Ok(Some((chunk, self)))
    }

    /// Renders the next page.
    async fn read(&mut self, search: Search) -> Result<(), ApiError> {
        if self.shutdown.is_cancelled() {
            return Err(ApiError::new(Code::Unavailable, "the export is incomplete: the node is stopping"));
        }
        if self.service.reauthorize(&self.caller, Verb::ReadEvents)?.role != self.caller.role {
            return Err(ApiError::new(Code::Forbidden, "the export is incomplete: the admin's role has changed"));
        }
        let state = self.service.local_state();
        let page = self.service.read_events(&state, &search, GapPolicy::Report).await?;
        let (mut missing, events) = (MissingEvents::of(page.missing), page.events.len() as u64);
        missing.retain(|gap| gap.last > self.missing_through);
        self.missing_through = missing.last().map_or(self.missing_through, |gap| gap.last);
        missing.extend(MissingEvents::lost_periods(&state, &search.filter, &search.numbers, &page.rest));
        self.events += events;

        let viewer = Viewer::new(&state, &search.filter, self.format == ExportFormat::JsonLines);
        let mut lines =
            Vec::from_iter(missing.iter().map(|gap| (gap.first, Line::Marker(Marker::EventsMissing(*gap)))));
        lines.extend(page.events.iter().map(|event| (event.number, Line::Event(Box::new(viewer.show(event))))));
        lines.sort_by_key(|(number, _)| *number);
        let mut data = self.format.render(lines.into_iter().map(|(_, line)| line));
        self.lines.update(&data);
        if page.rest.is_empty() {
            data.extend(self.last_line());
        } else {
            self.search = Some(Search { numbers: page.rest, ..search });
        }
        self.unsent = ExportChunk { data, missing, events };
        Ok(())
    }

    fn last_line(&self) -> Vec<u8> {
        let digest = (self.format == ExportFormat::JsonLines).then(|| self.scope.digest(self.lines.clone()));
        let end = Marker::ExportEnd { events: self.events, scope: Box::new(self.scope.clone()), digest };
        self.format.render(std::iter::once(Line::Marker(end)))
    }
}
