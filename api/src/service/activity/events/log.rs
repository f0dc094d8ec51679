//! Writes each administrative change to every node's `tracing` output. This gives operators an audit trail in their
//! collected logs, outside the cluster.

use flotilla_archive::text::EventText;
use flotilla_model::{Event, EventsError, FieldChange};

use super::BATCH;
use crate::clock::wall_ms;
use crate::service::Service;
use crate::service::callers::identity::split_actor;

impl Service {
    /// Logs each administrative change that this node applies, until the future is dropped. Changes older than this
    /// call are skipped, because they are replayed after a restart and were already logged.
    pub(crate) async fn log_changes(&self) {
        let started = wall_ms();
        let mut applied = self.cluster.administered();
        let mut seen = self.local_state().last_event_number();
        loop {
            applied.borrow_and_update();
            let state = self.local_state();
            let changes = state.changes_after(seen).map(|changes| Vec::from_iter(changes.take(BATCH)));
            match changes {
                Ok(changes) => {
                    changes.iter().filter(|event| event.wall.0 >= started).for_each(|event| log_change(event));
                    if changes.len() == BATCH {
                        seen = changes.last().map_or(seen, |event| event.number);
                        tokio::task::yield_now().await;
                        continue;
                    }
                    seen = state.last_event_number();
                }
                // This happens only after a snapshot that skips more changes than are retained.
                Err(EventsError::Compacted { through } | EventsError::ChangesCompacted { through }) => {
                    tracing::warn!(
                        sender = "change",
                        through,
                        "changes up to this event are told by other nodes alone"
                    );
                    seen = through;
                    continue;
                }
                Err(EventsError::Ahead { last, .. }) => seen = last,
            }
            if applied.changed().await.is_err() {
                return;
            }
        }
    }
}

/// Logs an administrative change with its author, the author's address, the affected record, and the old and new
/// values. Secrets in `event` are already redacted.
fn log_change(event: &Event) {
    let (actor, source) = split_actor(&event.actor);
    let EventText { kind, object_type, object_name, changes, details } = EventText::of(event);
    let details = details.iter().map(|(name, text)| format!("{name}: {text}"));
    let changes: Vec<String> = changes.iter().map(before_and_after).chain(details).collect();
    let changes = changes.join("; ");
    tracing::info!(
        sender = "change",
        number = event.number,
        kind,
        object_type,
        object_name,
        actor,
        source,
        changes,
        "changed"
    );
}

fn before_and_after(change: &FieldChange) -> String {
    let or_none = |text: &str| if text.is_empty() { "(none)".to_owned() } else { text.to_owned() };
    format!("{}: {} -> {}", change.field, or_none(&change.before), or_none(&change.after))
}
