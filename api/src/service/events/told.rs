//! Renders events as text.

use flotilla_model::FieldChange;
use flotilla_model::command::Note;
use flotilla_model::event::{EventKind, MoveTransition, RunTransition};

/// The text fields that describe an event.
pub(super) struct Told {
    pub kind: String,
    pub object_type: &'static str,
    pub object_name: String,
    pub changes: Vec<FieldChange>,
    pub details: Vec<(&'static str, String)>,
}

impl Told {
    pub fn of(fact: &EventKind) -> Told {
        use EventKind::*;
        let told = |kind: &str, object_type, name: &dyn ToString, details: Vec<(&'static str, String)>| Told {
            kind: kind.to_owned(),
            object_type,
            object_name: name.to_string(),
            changes: Vec::new(),
            details,
        };
        let changed = |told: Told, changes: &Vec<FieldChange>| Told { changes: changes.clone(), ..told };
        match fact {
            ClusterInitialised { cluster_id } => told("cluster_initialised", "cluster", cluster_id, vec![]),
            NodeAdded { node, name } => told("node_added", "node", node, vec![("name", name.clone())]),
            NodeRemoved { node, name } => told("node_removed", "node", node, vec![("name", name.clone())]),
            JoinTokenMade => told("join_token_made", "cluster", &"", vec![]),
            NodeUp { node, epoch } => told("node_up", "node", node, vec![("epoch", epoch.to_string())]),
            NodeDown { node, epoch } => told("node_down", "node", node, vec![("epoch", epoch.to_string())]),
            UserCreated { username, changes } => changed(told("user_created", "user", username, vec![]), changes),
            UserUpdated { username, changes } => changed(told("user_updated", "user", username, vec![]), changes),
            UserDeleted { username, changes } => changed(told("user_deleted", "user", username, vec![]), changes),
            SessionOpened { session, username, remote } => {
                let details = vec![("username", username.to_string()), ("remote_address", remote.clone())];
                told("session_opened", "session", session, details)
            }
            SessionRefused { username, remote, reason } => {
                let details = vec![("remote_address", remote.clone()), ("reason", reason.clone())];
                told("session_refused", "user", username, details)
            }
            SessionCut { session, username, reason } => {
                let details = vec![("username", username.to_string()), ("reason", format!("{reason:?}"))];
                told("session_cut", "session", session, details)
            }
            SessionClosed { session, username, reason, bytes_uploaded, bytes_downloaded } => {
                let details = vec![
                    ("username", username.to_string()),
                    ("reason", reason.clone()),
                    ("bytes_uploaded", bytes_uploaded.to_string()),
                    ("bytes_downloaded", bytes_downloaded.to_string()),
                ];
                told("session_closed", "session", session, details)
            }
            SecretChanged { name } => told("secret_changed", "secret", name, vec![]),
            RecordCreated { kind, name, changes } => {
                changed(told(&format!("{}_created", kind.word()), kind.word(), name, vec![]), changes)
            }
            RecordUpdated { kind, name, changes } => {
                changed(told(&format!("{}_updated", kind.word()), kind.word(), name, vec![]), changes)
            }
            RecordDeleted { kind, name, changes } => {
                changed(told(&format!("{}_deleted", kind.word()), kind.word(), name, vec![]), changes)
            }
            AdminLoggedIn { admin, expires_at } => {
                told("admin_logged_in", "admin", admin, vec![("expires_at", expires_at.to_string())])
            }
            StorageAdopted { storage, storage_id } => {
                told("storage_adopted", "storage", storage, vec![("storage_id", storage_id.clone())])
            }
            AccountScanned { account, bytes, files } => {
                let details = vec![("bytes", bytes.to_string()), ("files", files.to_string())];
                told("account_scanned", "account", account, details)
            }
            AccountMarked { account, reason } => {
                told("account_marked", "account", account, vec![("reason", reason.clone())])
            }
            ScanGivenUp { account, reason } => {
                told("scan_given_up", "account", account, vec![("reason", reason.clone())])
            }
            AccountRemoved { account, root } => {
                told("account_removed", "account", account, vec![("root", root.clone())])
            }
            Noted(Note::DumpLoaded { records }) => {
                told("dump_loaded", "cluster", &"", vec![("records", records.to_string())])
            }
            Noted(Note::LeadershipMoves { to: Some(node) }) => told("transfer_asked", "node", node, vec![]),
            Noted(Note::LeadershipMoves { to: None }) => told("transfer_asked", "cluster", &"", vec![]),
            Noted(Note::NodeDrains { node }) => told("drain_asked", "node", node, vec![]),
            Noted(Note::MarkerRestored { storage }) => told("marker_restored", "storage", storage, vec![]),
            Noted(Note::AddressReleased { range }) => told("address_released", "address", range, vec![]),
            Import { source, moment, counts } => {
                let (kind, counts): (_, &[_]) = match moment {
                    RunTransition::Begun => ("import_begun", &[]),
                    RunTransition::Shown => ("import_shown", &[("created", counts.created)]),
                    RunTransition::Finished => {
                        ("import_finished", &[("created", counts.created), ("changed", counts.changed)])
                    }
                    RunTransition::Undone => ("import_undone", &[("undone", counts.undone), ("left", counts.left)]),
                };
                told(kind, "import", source, counts.iter().map(|(what, count)| (*what, count.to_string())).collect())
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
                told(kind, "user", username, details)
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
                told(&format!("{}{failed}", event.verb.name()), "file", &text(&event.path), details)
            }
            FileEventsLost { count } => told("file_events_lost", "cluster", &"", vec![("count", count.to_string())]),
            ScanAsked { account, root, force } => {
                let details = vec![("root", root.clone()), ("force", force.to_string())];
                told("scan_asked", "account", account, details)
            }
            EpochFenced { account, epoch } => {
                told("epoch_fenced", "account", account, vec![("epoch", epoch.to_string())])
            }
        }
    }
}
