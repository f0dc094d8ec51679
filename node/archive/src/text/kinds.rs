//! Lists the kinds of events, so that a search for a misspelled one can be refused.

const KINDS: &str = "
    upload upload_failed upload_refused download download_failed download_refused
    delete delete_failed delete_refused rename rename_failed rename_refused truncate truncate_failed truncate_refused
    mkdir mkdir_failed rmdir rmdir_failed rmdir_refused
    symlink symlink_failed hardlink hardlink_failed ssh_cmd ssh_cmd_failed file_events_in_doubt file_events_lost
    session_opened session_refused session_cut session_closed
    user_created user_updated user_deleted user_imported user_import_undone
    admin_created admin_updated admin_deleted admin_logged_in group_created group_updated group_deleted
    folder_created folder_updated folder_deleted role_created role_updated role_deleted
    token_created token_updated token_deleted api_key_created api_key_updated api_key_deleted
    ip_list_entry_created ip_list_entry_updated ip_list_entry_deleted
    setup_opened setup_finished setup_cancelled
    totp_set totp_removed authority_added authority_removed certificates_revoked
    action_given_up actions_resent actions_dismissed upload_removed link_created link_refused link_revoked
    automation_created automation_updated automation_deleted
    automation_fired automation_notified automation_given_up automation_resent automation_dismissed
    automation_stuck file_found clock_set_back
    transfer_usage_set retention_requested retention_finished retention_failed
    account_scanned account_marked account_removed scan_asked scan_given_up epoch_fenced
    import_begun import_shown import_finished import_undone import_owns_users import_released_users dump_loaded
    move_begun move_paused move_resumed move_cancelled move_failed move_switched move_ended
    cluster_initialised cluster_restored cluster_recovered node_added node_removed node_up node_down join_token_made
    transfer_asked drain_asked secret_changed storage_adopted marker_restored address_released removals_allowed";

/// Returns every kind that an event can have.
pub fn kinds() -> impl Iterator<Item = &'static str> {
    KINDS.split_ascii_whitespace()
}
