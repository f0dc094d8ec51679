//! The gRPC service `Events`, which searches, streams and exports the cluster's event history.

use std::sync::Arc;

use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::events_server::Events;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use prost::Message;
use tonic::{Request, Response, Status};

use super::GrpcAdapter;
use super::reply::{answer, caller, is_stale, page_size};
use crate::human::change::ChangeView;
use crate::service::activity::events::{
    DayTotal, EventCursor, EventSearch, EventView, ExportFormat, MissingEvents, PageOptions, Position, page_too_large,
};

/// The size of the largest message that gRPC clients accept by default.
const MAX_CLIENT_BYTES: usize = 4 << 20;
/// The length of the longest value that counts as short.
const SHORT_VALUE_BYTES: usize = 515;
const TOTALS_PER_MESSAGE: usize = 1_000;

#[flotilla_macros::async_impl]
impl Events for GrpcAdapter {
    async fn list_events(
        &self,
        request: Request<v1::ListEventsRequest>,
    ) -> Result<Response<v1::ListEventsResponse>, Status> {
        let (caller, asked) = (caller(&request)?, request.into_inner());
        let from = EventCursor::of(&asked.resume_token, Some(asked.since), asked.after_index, Position::Beginning)?;
        let v1::ListEventsRequest {
            newest_first,
            before,
            allow_short_page,
            allow_missing,
            with_proof,
            with_groups,
            ..
        } = asked;
        let (limit, stale) = (page_size(asked.page_size)?, is_stale(asked.consistency)?);
        let options = PageOptions {
            limit,
            newest_first,
            before,
            allow_short_page,
            allow_missing,
            with_proof,
            with_groups,
            stale,
        };
        let (log_index, page) = self.service.events(&caller, from, asked.search.unwrap_or_default(), options).await?;
        let message = v1::ListEventsResponse {
            events: page.events.into_iter().map(event).collect(),
            resume_token: page.resume_token,
            compacted_through: page.compacted_through,
            last: page.last,
            log_index,
            missing: missing(page.missing),
            more: page.more,
            next_before: page.next_before,
            knows_parts: true,
        };
        if is_too_large(&message) {
            return Err(page_too_large().into());
        }
        Ok(answer(log_index, message))
    }

    type WatchEventsStream = BoxStream<'static, Result<v1::Event, Status>>;

    async fn watch_events(
        &self,
        request: Request<v1::WatchEventsRequest>,
    ) -> Result<Response<Self::WatchEventsStream>, Status> {
        let caller = caller(&request)?;
        let v1::WatchEventsRequest { since, resume_token, search, after_index } = request.into_inner();
        let from = EventCursor::of(&resume_token, since, after_index, Position::Now)?;
        let events = Arc::clone(&self.service).watch_events(caller, from, search.unwrap_or_default()).await?;
        Ok(Response::new(events.map_ok(event).err_into().take_until(self.shutdown.clone().cancelled_owned()).boxed()))
    }

    async fn get_file_life(
        &self,
        request: Request<v1::GetFileLifeRequest>,
    ) -> Result<Response<v1::GetFileLifeResponse>, Status> {
        let caller = caller(&request)?;
        let v1::GetFileLifeRequest { username, path, until_time, consistency } = request.into_inner();
        let search = EventSearch { username, path, until_time, ..Default::default() };
        let (index, life) = self.service.file_life(&caller, search, is_stale(consistency)?).await?;
        let events = life.events.into_iter().map(event).collect();
        Ok(answer(index, v1::GetFileLifeResponse { events, missing: missing(life.missing), truncated: life.truncated }))
    }

    type ListTotalsStream = BoxStream<'static, Result<v1::ListTotalsResponse, Status>>;

    async fn list_totals(
        &self,
        request: Request<v1::ListTotalsRequest>,
    ) -> Result<Response<Self::ListTotalsStream>, Status> {
        let caller = caller(&request)?;
        let v1::ListTotalsRequest { username, from_time, until_time, consistency } = request.into_inner();
        let search = EventSearch { username, from_time, until_time, ..Default::default() };
        let (index, found) = self.service.totals(&caller, search, is_stale(consistency)?).await?;
        let mut totals = found.totals.into_iter().map(total);
        let first = totals.by_ref().take(TOTALS_PER_MESSAGE).collect();
        let first = v1::ListTotalsResponse { totals: first, missing: missing(found.missing) };
        let rest = stream::iter(totals).chunks(TOTALS_PER_MESSAGE);
        let rest = rest.map(|totals| v1::ListTotalsResponse { totals, missing: Vec::new() });
        Ok(answer(index, stream::iter([first]).chain(rest).map(Ok).boxed()))
    }

    async fn get_past_user(
        &self,
        request: Request<v1::GetPastUserRequest>,
    ) -> Result<Response<v1::GetPastUserResponse>, Status> {
        let (caller, asked) = (caller(&request)?, request.into_inner());
        let (index, fields) =
            self.service.past_user(&caller, &asked.username, asked.time, is_stale(asked.consistency)?).await?;
        Ok(answer(index, v1::GetPastUserResponse { fields: fields.into_iter().collect() }))
    }

    type ExportEventsStream = BoxStream<'static, Result<v1::ExportEventsResponse, Status>>;

    async fn export_events(
        &self,
        request: Request<v1::ExportEventsRequest>,
    ) -> Result<Response<Self::ExportEventsStream>, Status> {
        let (caller, asked) = (caller(&request)?, request.into_inner());
        let from = EventCursor::of(&asked.resume_token, Some(asked.since), None, Position::Beginning)?;
        let (search, format) = (asked.search.unwrap_or_default(), ExportFormat::parse(&asked.format)?);
        let (index, chunks) =
            Arc::clone(&self.service).export_events(caller, from, search, format, self.shutdown.clone()).await?;
        let messages = chunks.map_ok(|chunk| v1::ExportEventsResponse {
            data: chunk.data,
            missing: missing(chunk.missing),
            events: chunk.events,
        });
        Ok(answer(index, messages.err_into().boxed()))
    }
}

/// Returns whether a page must be refused for its size. A client's own error could pass for `EVENTS_COMPACTED`.
///
/// A page without long values or proofs is left to the client's limit.
fn is_too_large(page: &v1::ListEventsResponse) -> bool {
    let is_long = |change: &v1::FieldChange| change.before.len().max(change.after.len()) > SHORT_VALUE_BYTES;
    page.events.iter().any(|event| !event.proof.is_empty() || event.changes.iter().any(is_long))
        && page.encoded_len() > MAX_CLIENT_BYTES
}

fn event(event: EventView) -> v1::Event {
    let change = |ChangeView { field, before, after }| v1::FieldChange { field, before, after };
    v1::Event {
        number: event.number,
        log_index: event.log_index,
        timestamp: event.timestamp,
        kind: event.kind,
        actor: event.actor,
        source: event.source,
        object_type: event.object_type.to_owned(),
        object_name: event.object_name,
        changes: event.changes.into_iter().map(change).collect(),
        details: event.details.into_iter().map(|(name, text)| (name.to_owned(), text)).collect(),
        hash: event.hash.to_vec(),
        resume_token: event.resume_token,
        proof: event.proof,
    }
}

fn missing(gaps: Vec<MissingEvents>) -> Vec<v1::MissingEvents> {
    let shown =
        |MissingEvents { first, last, from_time, until_time }| v1::MissingEvents { first, last, from_time, until_time };
    gaps.into_iter().map(shown).collect()
}

fn total(total: DayTotal) -> v1::DayTotal {
    let DayTotal { day, username, logins, uploads, bytes_uploaded, downloads, bytes_downloaded, failures } = total;
    v1::DayTotal { day, username, logins, uploads, bytes_uploaded, downloads, bytes_downloaded, failures }
}
