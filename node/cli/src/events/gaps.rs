//! Tells the operator which ranges of events an answer lacks.

use flotilla_api::human::date;
use flotilla_proto::admin::v1;

use crate::connect::Client;
use crate::failure::CliError;
use crate::output::Output;
use crate::user::consistency;

const IN_DOUBT: &str = "file_events_in_doubt";

/// Adds a note on each missing range. Fails if the result is empty, because "nothing happened" is then not known.
pub(super) fn report(mut output: Output, is_empty: bool, missing: &[v1::MissingEvents]) -> Result<Output, CliError> {
    let notes = Vec::from_iter(missing.iter().map(describe));
    if is_empty && !notes.is_empty() {
        return Err(CliError::other(format!("nothing was found, but {}", notes.join("; "))));
    }
    output.notes.extend(notes);
    Ok(output)
}

/// Returns notes on the sessions whose last file events a node may have lost, for a search that would not show them.
pub(super) async fn doubts(client: &Client, search: &v1::EventSearch, stale: bool) -> Result<Vec<String>, CliError> {
    let (username, from_time) = (search.username.clone(), search.from_time);
    let doubts = v1::EventSearch { username, from_time, kinds: vec![IN_DOUBT.into()], ..Default::default() };
    let request = v1::ListEventsRequest {
        search: Some(doubts),
        allow_missing: true,
        page_size: 1_000,
        consistency: consistency(stale),
        ..Default::default()
    };
    let mut events = client.events().list_events(request).await?.into_inner().events;
    let since = |event: &v1::Event| event.details.get("since").and_then(|time| time.parse().ok()).unwrap_or(0);
    events.retain(|event| search.until_time == 0 || since(event) < search.until_time);
    let note = |event: &v1::Event| {
        format!(
            "file events may be missing, because a node failed during a session from {} to {}: `flotilla events --kind \
             {IN_DOUBT}` lists all such sessions",
            date::display(since(event)),
            date::display(event.timestamp)
        )
    };
    let lag = stale.then(|| "the newest events may be missing, because this read is stale".to_owned());
    Ok(events.last().map(note).into_iter().chain(lag).collect())
}

fn describe(gap: &v1::MissingEvents) -> String {
    let times = match gap.from_time {
        0 => format!("up to {}", date::display(gap.until_time)),
        from => format!("{} to {}", date::display(from), date::display(gap.until_time)),
    };
    if gap.last < gap.first {
        return format!("the events of a period ({times}) were lost in a restore or recovery");
    }
    format!("events {} to {} ({times}) are missing: no reachable node has them", gap.first, gap.last)
}
