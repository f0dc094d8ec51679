//! Streams a page's live parts as server-sent events, from the page's own address.
//!
//! The stream runs the page's handler once a second, so each update checks the login and the permissions again.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::Body;
use axum::response::sse::{Event, Sse};
use axum::response::{IntoResponse, Response};
use futures::StreamExt;
use serde_json::json;

use crate::context::Parts;
use crate::frame;
use crate::reply::Reply;
use crate::serve::Call;

const INTERVAL: Duration = Duration::from_secs(1);
const UPDATES_PER_REQUEST_ID: u64 = 60;

struct LivePage {
    call: Call,
    sent: Parts,
    updates: u64,
}

pub fn stream(call: Call) -> Response {
    let shutdown = call.visit.shutdown.clone().cancelled_owned();
    let events = futures::stream::unfold(Some(LivePage { call, sent: Parts::new(), updates: 0 }), async |page| {
        let mut page = page?;
        Some(match page.next_update().await {
            Some(update) => (update, Some(page)),
            None => (Event::default().event("ended").data("The login has ended."), None),
        })
    });
    // The header stops nginx from buffering the stream.
    ([("x-accel-buffering", "no")], Sse::new(events.map(Ok::<_, Infallible>).take_until(shutdown))).into_response()
}

impl LivePage {
    /// Returns the parts that have changed, or `None` once the login has ended. An empty update is a heartbeat.
    async fn next_update(&mut self) -> Option<Event> {
        if self.updates > 0 {
            tokio::time::sleep(INTERVAL).await;
        }
        self.updates += 1;
        if self.updates.is_multiple_of(UPDATES_PER_REQUEST_ID) {
            self.call.renew_request_id();
        }
        let (cx, Reply::Page(page)) = self.call.run(Body::empty()).await.ok()? else { return None };
        let summary = cx.service.summary(&cx.caller);
        let mut parts = cx.parts.lock().clone();
        parts.insert("layout", frame::layout(&cx, &page));
        parts.insert("navigation", frame::navigation(&cx, &summary).into_string());
        parts.insert("outage", frame::outage(&cx, &summary).into_string());
        let mut changed = parts.clone();
        changed.retain(|id, html| self.sent.get(id) != Some(html));
        self.sent = parts;
        let whole = changed
            .remove("layout")
            .map(|layout| json!({"layout": layout, "html": page.content.clone().into_string()}));
        let update = json!({"node": summary.node, "page": whole, "parts": changed});
        Some(Event::default().retry(INTERVAL).data(update.to_string()))
    }
}
