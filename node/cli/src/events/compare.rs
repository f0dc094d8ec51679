//! `flotilla events verify --compare`: repeats an export's search in the cluster, and compares the events.

use flotilla_api::human::date;
use flotilla_api::service::activity::events::{EventsDigest, ExportScope};
use flotilla_proto::admin::v1;

use super::filter::CHANGES;
use crate::connect::Client;
use crate::failure::CliError;

const PAGE_EVENTS: u32 = 1_000;

/// What the cluster has for an export's filter.
#[derive(Default)]
pub(super) struct Comparison {
    /// The matching events within the export's range.
    events: EventsDigest,
    /// A part of that range that no reachable node has.
    missing: Option<v1::MissingEvents>,
    /// The first matching event after the range.
    later: Option<v1::Event>,
}

impl Comparison {
    /// Fails unless the cluster has exactly the `exported` events for this scope.
    pub async fn run(client: &Client, scope: &ExportScope, exported: &EventsDigest) -> Result<Comparison, CliError> {
        let found = Comparison::read(client, scope).await?;
        if found.events == *exported {
            return Ok(found);
        }
        let (there, here) = (found.events.count, exported.count);
        let counts = format!("it has {here} events with a proof, and the cluster has {there} for its filter and range");
        let cause = found.gap().map(|gap| format!("; {gap}")).unwrap_or_default();
        Err(CliError::other(format!("the export differs from the cluster's history: {counts}{cause}")))
    }

    async fn read(client: &Client, scope: &ExportScope) -> Result<Comparison, CliError> {
        let mut request = v1::ListEventsRequest {
            since: scope.first.saturating_sub(1),
            resume_token: if scope.filter.changes_only { CHANGES.to_owned() } else { String::new() },
            search: Some(scope.filter.search()),
            page_size: PAGE_EVENTS,
            allow_short_page: true,
            allow_missing: true,
            ..Default::default()
        };
        let mut found = Comparison::default();
        loop {
            let page = client.events().list_events(request.clone()).await?.into_inner();
            if page.last < scope.last {
                let ends = format!("it ends at event {}, and the cluster's history at {}", scope.last, page.last);
                return Err(CliError::other(format!("the export is from another history: {ends}")));
            }
            // A lost period has no numbers, so it hides no event from the comparison.
            let mut gaps = page.missing.into_iter().filter(|gap| gap.first <= gap.last);
            found.missing = found.missing.or(gaps.find(|gap| gap.first <= scope.last));
            for event in page.events {
                if event.number > scope.last {
                    return Ok(Comparison { later: Some(event), ..found });
                }
                found.events.add(&event.hash);
            }
            if !page.more {
                return Ok(found);
            }
            (request.since, request.resume_token) = (0, page.resume_token);
        }
    }

    /// Describes the events that could not be compared.
    pub fn gap(&self) -> Option<String> {
        self.missing.as_ref().map(|gap| format!("no reachable node has events {} to {}", gap.first, gap.last))
    }

    /// Describes the matching events that came after the export's range.
    pub fn later(&self) -> Option<String> {
        self.later.as_ref().map(|event| {
            let time = date::display(event.timestamp);
            format!("the export ends before event {} of {time}, which also matches its filter", event.number)
        })
    }
}
