//! The words for events, which the console and the command line share.

use flotilla_model::{AutomationSpec, CutReason, Outcome, RetentionRun};

/// The sentence for each kind. The caller fills in the words in braces.
const TEMPLATES: &[(&str, &str)] = &[
    ("user_created", "{actor} added {user}"),
    ("user_updated", "{actor} {changed_how} {user}"),
    ("user_deleted", "{actor} deleted the user {object}"),
    ("user_imported", "{user} was imported from {source}"),
    ("user_import_undone", "The import of {object} from {source} was undone"),
    ("totp_set", "{actor} set a secret for the one-time codes of {object}"),
    ("totp_removed", "{actor} removed the secret for the one-time codes of {object}"),
    ("setup_opened", "{actor} demanded a setup in the portal from {object}"),
    ("setup_finished", "{object} finished the setup in the portal"),
    ("setup_cancelled", "{actor} cancelled the setup of {object}"),
    ("authority_added", "{actor} added the SSH authority {object}"),
    ("authority_removed", "{actor} removed the SSH authority {object}"),
    ("certificates_revoked", "{actor} revoked certificates of {object}: {certificates}"),
    ("admin_logged_in", "{actor} logged in as an admin"),
    ("file_events_in_doubt", "{node} failed during a session of {user}. File events since {since} may be missing"),
    ("file_events_lost", "A node may have lost file events: up to {count}"),
    ("action_given_up", "The hook call for event {object} was given up"),
    ("actions_resent", "{actor} sent {calls} again"),
    ("actions_dismissed", "{actor} dismissed {calls}"),
    ("automation_fired", "The automation {object} reports: {outcome}"),
    ("automation_notified", "The automation {object} sent a mail"),
    ("automation_given_up", "The automation {object} gave up the job of event {job}: {outcome}"),
    ("automation_stuck", "The job {job} of the automation {object} is stuck"),
    ("file_found", "The file {path} of {user} was found for an automation"),
    ("clock_set_back", "The leader's clock was set back"),
    ("automation_resent", "{actor} queued the given-up jobs of {object} again"),
    ("automation_dismissed", "{actor} dismissed jobs of the automation {object}"),
    ("link_created", "{user} made the link {object} for {path}"),
    ("link_refused", "A guest could not use the link {object} of {user}"),
    ("link_revoked", "{actor} revoked the link {object} of {user}"),
    ("upload_removed", "{actor} removed the interrupted upload {name} of {user}, with {size}"),
    ("transfer_usage_set", "{actor} set the transfer counters of {user}"),
    ("retention_requested", "{actor} asked for a retention run of {user}"),
    ("retention_finished", "Retention removed {files} of {user}, with {bytes}"),
    ("retention_failed", "Retention removed {files} of {user}, and had a problem"),
    ("account_scanned", "A scan of the home {home} counted {files} with {bytes}"),
    ("account_marked", "The home {home} needs a scan"),
    ("account_removed", "The home {root} is no longer counted. Its files remain"),
    ("scan_asked", "{actor} asked for a scan of {root}"),
    ("scan_given_up", "The scan of the home {home} was given up"),
    ("epoch_fenced", "A stopped node can no longer write to the home {home}"),
    ("import_begun", "{actor} began an import from {object}"),
    ("import_shown", "The import from {object} made its new users visible: {created}"),
    ("import_finished", "The import from {object} finished: {created} added, {changed} changed"),
    ("import_undone", "The import from {object} was undone: {undone} reverted, {left} left"),
    ("import_owns_users", "{actor} made the import from {object} the owner of its users"),
    ("import_released_users", "The import from {object} no longer owns its users"),
    ("dump_loaded", "{actor} loaded a dump with {records}"),
    ("move_begun", "{actor} began to move {user} from {from} to {to}"),
    ("move_paused", "{actor} paused the move of {user}"),
    ("move_resumed", "{actor} resumed the move of {user}"),
    ("move_cancelled", "{actor} cancelled the move of {user}"),
    ("move_failed", "The move of {user} stopped at an error"),
    ("move_switched", "{user} switched to the new home {to}"),
    ("move_ended", "The move of {user} ended"),
    ("cluster_initialised", "The cluster was created"),
    ("cluster_restored", "The cluster was restored from a backup of {from}"),
    ("cluster_recovered", "The cluster was recovered from a lost quorum"),
    ("node_added", "{name} joined the cluster"),
    ("node_removed", "{name} was removed from the cluster"),
    ("node_up", "{node} came up"),
    ("node_down", "{node} went down"),
    ("join_token_made", "{actor} made a token for a new node"),
    ("transfer_asked", "{actor} asked to hand the leadership to {node}"),
    ("drain_asked", "{actor} asked {node} to drain"),
    ("secret_changed", "{actor} set the secret {object}"),
    ("storage_adopted", "The storage {object} came into use"),
    ("removals_allowed", "{actor} allowed removals after a restore"),
    ("marker_restored", "{actor} restored the marker of the storage {object}"),
    ("ip_list_entry_created", "{actor} listed the address {object}"),
    ("ip_list_entry_updated", "{actor} changed the list entry for {object}"),
    ("ip_list_entry_deleted", "{actor} removed the list entry for {object}"),
    ("address_released", "{actor} released {object}"),
];

/// Each operation with its words for a success and for a failure.
const VERBS: [(&str, &str, &str); 10] = [
    ("upload", "uploaded", "could not upload"),
    ("download", "downloaded", "could not download"),
    ("delete", "deleted", "could not delete"),
    ("rename", "renamed", "could not rename"),
    ("truncate", "changed the size of", "could not change the size of"),
    ("mkdir", "made the folder", "could not make the folder"),
    ("rmdir", "removed the folder", "could not remove the folder"),
    ("symlink", "linked", "could not link"),
    ("hardlink", "hard-linked", "could not hard-link"),
    ("ssh_cmd", "ran", "could not run"),
];

/// Returns the sentence for an event that concerns neither a file nor a session. `outcome` is its detail of that name.
pub fn template(kind: &str, outcome: &str) -> &'static str {
    if kind == "automation_fired" && outcome == Outcome::Moved.word() {
        return "The automation {object} moved {path} of {user} to {moved_to}";
    }
    if kind == "automation_fired" && outcome == Outcome::Copied.word() {
        return "The automation {object} copied {path} of {user} to {copied_to}";
    }
    if kind == "automation_notified" && outcome == Outcome::Called.word() {
        return "The automation {object} called its receiver";
    }
    match (TEMPLATES.iter().find(|(known, _)| *known == kind), kind.rsplit('_').next()) {
        (Some((_, template)), _) => template,
        (_, Some("created")) => "{actor} added the {type} {object}",
        (_, Some("updated")) => "{actor} changed the {type} {object}",
        (_, Some("deleted")) => "{actor} deleted the {type} {object}",
        _ => "{kind}: {type} {object}",
    }
}

/// Returns what the user did, for an event of a file or a session.
pub fn verb(kind: &str) -> &str {
    match (kind, VERBS.into_iter().find(|(operation, ..)| kind.starts_with(operation))) {
        (_, Some((operation, done, failed))) => {
            if kind == operation {
                done
            } else {
                failed
            }
        }
        ("session_opened", _) => "logged in",
        ("session_refused", _) => "could not log in",
        ("session_cut", _) => "lost a session",
        ("session_closed", _) => "disconnected",
        _ => kind,
    }
}

/// Returns whether a file event is an automation's move out of the user's view. The history records that as a `delete`,
/// and an automation deletes nothing else.
pub fn is_move_to_folder(kind: &str, protocol: &str) -> bool {
    kind == "delete" && protocol == AutomationSpec::PROTOCOL
}

/// Returns the verb for an event of a file, and the words that follow its path. `names_target` says that the caller goes
/// on with the event's `moved_to`.
pub fn file_words<'a>(kind: &'a str, protocol: &str, names_target: bool) -> (&'a str, &'static str) {
    if !is_move_to_folder(kind, protocol) {
        return (verb(kind), "");
    }
    ("moved", if names_target { "" } else { " to a virtual folder" })
}

/// Returns the verb for an event of a session. A job's session is no login.
pub fn session_verb<'a>(kind: &'a str, protocol: &str) -> &'a str {
    match (kind, protocol) {
        ("session_opened", RetentionRun::PROTOCOL) => "had a retention run",
        ("session_opened", AutomationSpec::PROTOCOL) => "got a session for an automation's jobs",
        _ => verb(kind),
    }
}

/// Returns the job that has caused a file event with this protocol. A client's event has none.
pub fn job(protocol: &str) -> Option<&'static str> {
    match protocol {
        RetentionRun::PROTOCOL => Some("retention"),
        AutomationSpec::PROTOCOL => Some("an automation"),
        _ => None,
    }
}

/// Returns who has acted, such as "ann" or "The token deploy".
pub fn actor(actor: &str) -> String {
    let actor = actor.strip_prefix("admin ").unwrap_or(actor);
    actor.strip_prefix("token ").map_or_else(|| actor.to_owned(), |name| format!("The token “{name}”"))
}

/// Returns the sentence for the name of a [`CutReason`], as an event gives it. Other text stays as it is.
pub fn cut_reason(reason: &str) -> &str {
    let Ok(known) = serde_json::from_value(reason.into()) else { return reason };

    match known {
        CutReason::UserDisabled => "The user was disabled.",
        CutReason::UserDeleted => "The user was deleted.",
        CutReason::UserChanged => "The user's settings changed.",
        CutReason::CredentialChanged => "The password or key changed.",
        CutReason::SessionLimitLowered => "The session limit was lowered.",
        CutReason::QuotaLowered => "The quota was lowered.",
        CutReason::Killed => "An admin ended it.",
        CutReason::EpochEnded => "Its node failed or restarted.",
        CutReason::FilesMoving => "The files are moving.",
        CutReason::AccessEnded => "Its login or link ended.",
        CutReason::OwnerNeedsSlot => "The link's owner needed the session.",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_reason_becomes_a_sentence_and_other_text_stays() {
        assert_eq!(cut_reason("Killed"), "An admin ended it.");
        assert_eq!(cut_reason("AccessEnded"), "Its login or link ended.");
        assert_eq!(cut_reason("the quota is full"), "the quota is full");
        assert_eq!(cut_reason(""), "");
    }
}
