//! Renders events as text.

use flotilla_model::{Event, FieldChange, FileStatus, StoredProtocol};
mod automation;
mod csv;
mod kinds;
mod login;
mod path;
mod rules;

use flotilla_model::command::{LinkEvent, Note};
use flotilla_model::event::{Detail, EventKind, MoveTransition, RunTransition};

pub use self::csv::{BYTE_ORDER_MARK, csv_rows};
pub use self::kinds::kinds;
pub use self::path::{path, path_bytes};

/// The text fields that describe an event.
pub struct EventText {
    pub kind: String,
    pub object_type: &'static str,
    pub object_name: String,
    pub changes: Vec<FieldChange>,
    pub details: Vec<(&'static str, String)>,
}

impl EventText {
    pub fn of(event: &Event) -> EventText {
        let mut text = EventText { changes: event.fact.changes().to_vec(), ..Self::of_kind(&event.fact) };
        text.details.extend(event.role().map(|role| ("role", role.to_string())));
        for detail in &event.details {
            match detail {
                Detail::Role(_) | Detail::Version(_) | Detail::FoundFor(_) | Detail::Partial => {}
                Detail::Skipped | Detail::Resumed | Detail::Sent(_) | Detail::FileSize(_) => {}
                Detail::MovedTo(target) => text.add("moved_to", &path(target)),
                Detail::DeliveredFrom(..) | Detail::DeliveredTo(..) => {}
                Detail::SentAs(own) => text.add("sent_as", &path(own)),
                Detail::Label(label) => text.add("label", label),
                Detail::Subject(subject) => text.add("subject", subject),
                Detail::Method(method) => text.add("method", method),
                Detail::Protocol(stored) => {
                    let StoredProtocol { name, tls, link } = StoredProtocol::parse(stored);
                    text.add("protocol", &name);
                    text.details.extend(tls.map(|tls| ("tls", tls.to_string())));
                    text.details.extend(link.map(|id| ("link", id.to_string())));
                }
                Detail::Handshake(handshake) => {
                    text.add("client", &handshake.software);
                    text.add("host_key", &handshake.host_key);
                    let used = handshake.algorithms().into_iter().filter(|(_, name)| !name.is_empty());
                    used.for_each(|(field, name)| text.add(field, &name));
                }
                Detail::Sha256(digest) => text.add("sha256", &hex::encode(digest)),
                Detail::Key(key) => text.add("key", key),
                Detail::KeyAdded(key) => text.add("keys_added", key),
                Detail::KeyRemoved(key) => text.add("keys_removed", key),
                Detail::Reason(reason) => text.add("reason", reason),
                Detail::Refused => text.kind = text.kind.replace("_failed", "_refused"),
                Detail::ReachedEnd(has_reached) => text.add("reached_end", has_reached),
                Detail::ResumedAt { offset, part_age_seconds } => {
                    text.add("resumed_at", offset);
                    text.add("part_age_seconds", part_age_seconds);
                }
            }
        }
        debug_assert!(
            event.file().is_some() || kinds().any(|kind| kind == text.kind),
            "searches do not know the kind {}",
            text.kind
        );
        text
    }

    /// Adds a detail. The values of a repeated name are separated by spaces.
    fn add(&mut self, name: &'static str, value: &dyn std::fmt::Display) {
        match self.details.iter_mut().find(|(known, _)| *known == name) {
            Some((_, values)) => values.push_str(&format!(" {value}")),
            None => self.details.push((name, value.to_string())),
        }
    }

    fn of_kind(fact: &EventKind) -> EventText {
        use EventKind::*;
        let event_text =
            |kind: &str, object_type, name: &dyn ToString, details: Vec<(&'static str, String)>| EventText {
                kind: kind.to_owned(),
                object_type,
                object_name: name.to_string(),
                changes: Vec::new(),
                details,
            };

        match fact {
            ClusterInitialised { cluster_id } => event_text("cluster_initialised", "cluster", cluster_id, vec![]),
            NodeAdded { node, name } => event_text("node_added", "node", node, vec![("name", name.clone())]),
            NodeRemoved { node, name } => event_text("node_removed", "node", node, vec![("name", name.clone())]),
            JoinTokenMade => event_text("join_token_made", "cluster", &"", vec![]),
            NodeUp { node, epoch } => event_text("node_up", "node", node, vec![("epoch", epoch.to_string())]),
            NodeDown { node, epoch } => event_text("node_down", "node", node, vec![("epoch", epoch.to_string())]),
            UserCreated { username, .. } => event_text("user_created", "user", username, vec![]),
            UserUpdated { username, .. } => event_text("user_updated", "user", username, vec![]),
            UserDeleted { username, .. } => event_text("user_deleted", "user", username, vec![]),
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
            RecordCreated { kind, name, .. } => {
                event_text(&format!("{}_created", kind.word()), kind.word(), name, vec![])
            }
            RecordUpdated { kind, name, .. } => {
                event_text(&format!("{}_updated", kind.word()), kind.word(), name, vec![])
            }
            RecordDeleted { kind, name, .. } => {
                event_text(&format!("{}_deleted", kind.word()), kind.word(), name, vec![])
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
            Noted(Note::RemovalsAllowed) => event_text("removals_allowed", "cluster", &"", vec![]),
            Noted(Note::AddressReleased { range }) => event_text("address_released", "address", range, vec![]),
            Import { source, moment, counts } => {
                let (kind, counts): (_, &[_]) = match moment {
                    RunTransition::Begun => ("import_begun", &[]),
                    RunTransition::OwnsUsers => ("import_owns_users", &[]),
                    RunTransition::ReleasedUsers => ("import_released_users", &[]),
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
                let mut details = vec![
                    ("username", event.username.to_string()),
                    ("status", (event.status as u8).to_string()),
                    ("target", path(&event.target)),
                    ("command", event.command.clone()),
                    ("size", event.size.to_string()),
                    ("elapsed_ms", event.elapsed_ms.to_string()),
                    ("protocol", event.protocol().name.to_owned()),
                    ("tls", event.protocol().tls.map(|tls| tls.to_string()).unwrap_or_default()),
                    ("link", event.protocol().link.map(|id| id.to_string()).unwrap_or_default()),
                    ("address", event.address.clone()),
                    ("session", event.session.to_string()),
                    ("home", event.home.to_string()),
                    ("folder", event.mount_of(&event.path).map(|mount| mount.folder.to_string()).unwrap_or_default()),
                    (
                        "target_folder",
                        event.mount_of(&event.target).map(|mount| mount.folder.to_string()).unwrap_or_default(),
                    ),
                    ("ended_at", event.at_ms.to_string()),
                ];
                details.retain(|(_, value)| !value.is_empty());
                let failed = if event.status == FileStatus::Ok { "" } else { "_failed" };
                event_text(&format!("{}{failed}", event.verb.name()), "file", &path(&event.path), details)
            }
            FileEventsInDoubt { session, username, since } => {
                let details = vec![
                    ("username", username.to_string()),
                    ("node", session.node.to_string()),
                    ("since", since.to_string()),
                ];
                event_text("file_events_in_doubt", "session", session, details)
            }
            UserImported { username, source, .. } => {
                event_text("user_imported", "user", username, vec![("source", source.to_string())])
            }
            UserImportUndone { username, source, .. } => {
                event_text("user_import_undone", "user", username, vec![("source", source.to_string())])
            }
            ActionGivenUp { action, reason } => {
                event_text("action_given_up", "action", action, vec![("reason", reason.clone())])
            }
            ActionsResent { count } => event_text("actions_resent", "cluster", &"", vec![("count", count.to_string())]),
            ActionsDismissed { count } => {
                event_text("actions_dismissed", "cluster", &"", vec![("count", count.to_string())])
            }
            Rules { username, event } => {
                let (kind, details) = rules::describe(event);
                event_text(kind, "user", username, details)
            }
            Login(event) => login::text(event),
            Automation { name, report } => {
                let (kind, details) = automation::describe(report);
                event_text(kind, "automation", name, details)
            }
            FileFound { automation, file } => {
                let name = automation.as_ref().map(ToString::to_string).unwrap_or_default();
                let details = vec![
                    ("username", file.username.to_string()),
                    ("path", path(flotilla_model::file_of(file))),
                    ("size", file.size.to_string()),
                ];
                event_text("file_found", "automation", &name, details)
            }
            ClockSetBack { by_ms } => event_text("clock_set_back", "cluster", &"", vec![("by_ms", by_ms.to_string())]),
            Link { username, id, event: LinkEvent::Refused { reason } } => event_text(
                "link_refused",
                "link",
                id,
                vec![("username", username.to_string()), ("reason", reason.clone())],
            ),
            Link { username, id, event: LinkEvent::Revoked } => {
                event_text("link_revoked", "link", id, vec![("username", username.to_string())])
            }
            Link { username, id, event: LinkEvent::Created { kind, path: place, expires, max_uses } } => {
                let details = vec![
                    ("username", username.to_string()),
                    ("link_kind", kind.clone()),
                    ("path", path(place)),
                    ("expires_at", expires.to_string()),
                    ("max_uses", max_uses.to_string()),
                ];
                event_text("link_created", "link", id, details)
            }
            UploadRemoved { username, name, size } => {
                event_text("upload_removed", "user", username, vec![("name", path(name)), ("size", size.to_string())])
            }
            Noted(Note::Restored { from }) => {
                event_text("cluster_restored", "cluster", &"", vec![("from", from.clone())])
            }
            Noted(Note::Recovered { since }) => {
                event_text("cluster_recovered", "cluster", &"", vec![("since", since.0.to_string())])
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
