//! Renders events as text.

use flotilla_model::FieldChange;
use flotilla_model::command::Note;
use flotilla_model::event::{EventKind, MoveTransition, RunTransition};

/// The text fields that describe an event.
pub(super) struct EventText {
    pub kind: String,
    pub object_type: &'static str,
    pub object_name: String,
    pub changes: Vec<FieldChange>,
    pub details: Vec<(&'static str, String)>,
}

impl EventText {
    pub fn of(fact: &EventKind) -> EventText {
        use EventKind::*;
        let event_text =
            |kind: &str, object_type, name: &dyn ToString, details: Vec<(&'static str, String)>| EventText {
                kind: kind.to_owned(),
                object_type,
                object_name: name.to_string(),
                changes: Vec::new(),
                details,
            };
        let changed =
            |event_text: EventText, changes: &Vec<FieldChange>| EventText { changes: changes.clone(), ..event_text };
        match fact {
            ClusterInitialised { cluster_id } => event_text("cluster_initialised", "cluster", cluster_id, vec![]),
            NodeAdded { node, name } => event_text("node_added", "node", node, vec![("name", name.clone())]),
            NodeRemoved { node, name } => event_text("node_removed", "node", node, vec![("name", name.clone())]),
            JoinTokenMade => event_text("join_token_made", "cluster", &"", vec![]),
            NodeUp { node, epoch } => event_text("node_up", "node", node, vec![("epoch", epoch.to_string())]),
            NodeDown { node, epoch } => event_text("node_down", "node", node, vec![("epoch", epoch.to_string())]),
            UserCreated { username, changes } => changed(event_text("user_created", "user", username, vec![]), changes),
            UserUpdated { username, changes } => changed(event_text("user_updated", "user", username, vec![]), changes),
            UserDeleted { username, changes } => changed(event_text("user_deleted", "user", username, vec![]), changes),
            SessionOpened { session, username, remote } => {
                let details = vec![("username", username.to_string()), ("remote_address", remote.clone())];
                event_text("session_opened", "session", session, details)
            }
            SessionRefused { username, remote, reason } => {
                let details = vec![("remote_address", remote.clone()), ("reason", reason.clone())];
                event_text("session_refused", "user", username, details)
            }
            SessionCut { session, username, reason } => {
                let details = vec![("username", username.to_string()), ("reason", format!("{reason:?}"))];
                event_text("session_cut", "session", session, details)
            }
            SessionClosed { session, username, reason, bytes_uploaded, bytes_downloaded } => {
                let details = vec![
                    ("username", username.to_string()),
                    ("reason", reason.clone()),
                    ("bytes_uploaded", bytes_uploaded.to_string()),
                    ("bytes_downloaded", bytes_downloaded.to_string()),
                ];
                event_text("session_closed", "session", session, details)
            }
            SecretChanged { name } => event_text("secret_changed", "secret", name, vec![]),
            RecordCreated { kind, name, changes } => {
                changed(event_text(&format!("{}_created", kind.word()), kind.word(), name, vec![]), changes)
            }
            RecordUpdated { kind, name, changes } => {
                changed(event_text(&format!("{}_updated", kind.word()), kind.word(), name, vec![]), changes)
            }
            RecordDeleted { kind, name, changes } => {
                changed(event_text(&format!("{}_deleted", kind.word()), kind.word(), name, vec![]), changes)
            }
            AdminLoggedIn { admin, expires_at } => {
                event_text("admin_logged_in", "admin", admin, vec![("expires_at", expires_at.to_string())])
            }
            StorageAdopted { storage, storage_id } => {
                event_text("storage_adopted", "storage", storage, vec![("storage_id", storage_id.clone())])
            }
            AccountScanned { account, bytes, files } => {
                let details = vec![("bytes", bytes.to_string()), ("files", files.to_string())];
                event_text("account_scanned", "account", account, details)
            }
            AccountMarked { account, reason } => {
                event_text("account_marked", "account", account, vec![("reason", reason.clone())])
            }
            ScanGivenUp { account, reason } => {
                event_text("scan_given_up", "account", account, vec![("reason", reason.clone())])
            }
            AccountRemoved { account, root } => {
                event_text("account_removed", "account", account, vec![("root", root.clone())])
            }
            Noted(Note::DumpLoaded { records }) => {
                event_text("dump_loaded", "cluster", &"", vec![("records", records.to_string())])
            }
            Noted(Note::LeadershipMoves { to: Some(node) }) => event_text("transfer_asked", "node", node, vec![]),
            Noted(Note::LeadershipMoves { to: None }) => event_text("transfer_asked", "cluster", &"", vec![]),
            Noted(Note::NodeDrains { node }) => event_text("drain_asked", "node", node, vec![]),
            Noted(Note::MarkerRestored { storage }) => event_text("marker_restored", "storage", storage, vec![]),
            Noted(Note::AddressReleased { range }) => event_text("address_released", "address", range, vec![]),
            Import { source, moment, counts } => {
                let (kind, counts): (_, &[_]) = match moment {
                    RunTransition::Begun => ("import_begun", &[]),
                    RunTransition::Shown => ("import_shown", &[("created", counts.created)]),
                    RunTransition::Finished => {
                        ("import_finished", &[("created", counts.created), ("changed", counts.changed)])
                    }
                    RunTransition::Undone => ("import_undone", &[("undone", counts.undone), ("left", counts.left)]),
                };
                event_text(
                    kind,
                    "import",
                    source,
                    counts.iter().map(|(what, count)| (*what, count.to_string())).collect(),
                )
            }
            Move { username, moment, from, to } => {
                let mut details = vec![("from", from.clone()), ("to", to.clone())];
                let kind = match moment {
                    MoveTransition::Begun => "move_begun",
                    MoveTransition::Paused => "move_paused",
                    MoveTransition::Resumed => "move_resumed",
                    MoveTransition::Cancelled => "move_cancelled",
                    MoveTransition::Failed(error) => {
                        details.push(("error", error.clone()));
                        "move_failed"
                    }
                    MoveTransition::Switched => "move_switched",
                    MoveTransition::Ended => "move_ended",
                };
                event_text(kind, "user", username, details)
            }
            File(event) => {
                let text = |path: &[u8]| String::from_utf8_lossy(path).into_owned();
                let mut details = vec![
                    ("username", event.username.to_string()),
                    ("status", (event.status as u8).to_string()),
                    ("target", text(&event.target)),
                    ("command", event.command.clone()),
                    ("size", event.size.to_string()),
                    ("elapsed_ms", event.elapsed_ms.to_string()),
                    ("protocol", event.protocol.clone()),
                    ("address", event.address.clone()),
                    ("session", event.session.to_string()),
                ];
                details.retain(|(_, value)| !value.is_empty());
                let failed = if event.status == flotilla_model::FileStatus::Ok { "" } else { "_failed" };
                event_text(&format!("{}{failed}", event.verb.name()), "file", &text(&event.path), details)
            }
            FileEventsLost { count } => {
                event_text("file_events_lost", "cluster", &"", vec![("count", count.to_string())])
            }
            ScanAsked { account, root, force } => {
                let details = vec![("root", root.clone()), ("force", force.to_string())];
                event_text("scan_asked", "account", account, details)
            }
            EpochFenced { account, epoch } => {
                event_text("epoch_fenced", "account", account, vec![("epoch", epoch.to_string())])
            }
        }
    }
}
