//! Reads the cluster's history, so that a test can assert the order of events instead of their times.

use flotilla_jepsen::rest::Rest;
use serde::Deserialize;
use serde_json::Value;

/// An event as `GET /api/v2/events` shows it.
#[derive(Debug, Deserialize)]
pub struct Event {
    pub number: u64,
    pub log_index: u64,
    pub kind: String,
    pub object_name: String,
    pub details: Value,
}

impl Event {
    pub fn is_of_node(&self, kind: &str, node: impl ToString) -> bool {
        self.kind == kind && self.object_name == node.to_string()
    }

    pub fn is_of_user(&self, kind: &str, username: &str) -> bool {
        self.kind == kind && self.details["username"] == username
    }
}

/// Returns the events after the number `since`, in the log's order.
pub async fn events(rest: &Rest, since: u64) -> Vec<Event> {
    let (status, page) = rest.get(&format!("/api/v2/events?since={since}&limit=1000")).await.unwrap();
    assert_eq!(status, 200, "{page}");
    let events = Vec::<Event>::deserialize(&page["events"]).unwrap();
    assert_eq!(page["last"], events.last().map_or(since, |event| event.number), "the events fill more than a page");
    events
}

/// Returns the number of the newest event.
pub async fn last_number(rest: &Rest) -> u64 {
    events(rest, 0).await.last().map_or(0, |event| event.number)
}

/// Returns whether the cluster has recorded the end of `node`'s lease (a `node_down` event) after event number `since`.
pub async fn went_down(rest: &Rest, since: u64, node: impl ToString + Copy) -> bool {
    events(rest, since).await.iter().any(|event| event.is_of_node("node_down", node))
}
