//! Turns a saved state into the initial state of a new cluster, with a new identity and no sessions or leases.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::command::{Note, PutNode};
use crate::index::Indices;
use crate::table::Table;
use crate::*;

/// The least number of log indices that are left for the entries that the saved cluster has made since the backup.
const SKIPPED_INDICES: u64 = 1 << 32;

impl State {
    /// Returns the initial state of a new cluster that is restored from this one.
    ///
    /// Nodes with their leases and stored replies, sessions, tickets, links, moves and storage registrations are
    /// dropped. Reserved quota counts as used. Every account needs a scan, because files may have changed since the
    /// save. An account with a limit accepts no upload until then. Pending hook calls count as given up, because the saved
    /// cluster may have made them since. The time since the last saved event becomes a [`LostPeriod`].
    ///
    /// `secrets` holds the re-encrypted secrets by name. All others are dropped.
    ///
    /// `first` is the new cluster's first node, and is added in an entry of its own. Fails if `first` is invalid.
    ///
    /// That entry's index lies far ahead, so that no epoch equals one of the saved cluster, which may still run. It
    /// follows the clock, so that two restores of one backup differ too.
    ///
    /// The cluster removes nothing until an operator allows it. It expects files in the storages that
    /// [`Self::expect_files_in`] names.
    pub fn restored(
        &self,
        cluster_id: &str,
        secrets: &BTreeMap<String, Vec<u8>>,
        first: PutNode,
        wall: WallTime,
    ) -> Result<State, Refusal> {
        let mut state = self.lasting_tables();
        let index = state.meta.applied_index;
        let settings = state.settings.as_deref().cloned();
        let settings = settings.map(|row| Settings {
            cluster_id: cluster_id.to_owned(),
            revision: index,
            last_node: NodeId(0),
            join_tokens: Vec::new(),
            ..row
        });
        state.settings = settings.map(Arc::new);
        state.stop_automations();
        let first_index = index + SKIPPED_INDICES + wall.0;
        table::restore(&mut state, Restoration { first_index, stops_removals: true, filled_storages: Vec::new() });
        state.bans = self.bans.rewritten(|row| row.automatic.is_none().then(|| row.clone()));
        state.indices.bans_by_end.clear();
        state.indices.folder_links.clear();
        let has_full_history = self.feature_level() >= level::FULL_HISTORY;
        if has_full_history {
            state.action_blocks = self.action_blocks.rewritten(|row| (row.set == ActionSet::GivenUp).then_some(*row));
            for action in self.pending_actions().map(|row| row.number).chain(self.actions_in(ActionSet::Backlog, 0)) {
                let block = state.block_with(ActionSet::GivenUp, action);
                table::restore(&mut state, block);
            }
        }
        state.accounts = self.accounts.rewritten(|row| Some(closed(row, index, wall)));
        state.secrets = self.secrets.rewritten(|row| {
            let lasts = row.name == row.sealed_as() || crate::SavedSecret::original(&row.name).is_some();
            let sealed = secrets.get(&row.name).filter(|_| lasts)?.clone();
            Some(SealedSecret { sealed, revision: index, ..row.clone() })
        });
        state.indices = Indices { sessions_by_age: Default::default(), slots: Default::default(), ..state.indices };
        // The only member runs this program, so the level can rise at once.
        let raise = Command::RaiseFeatureLevel(level::FEATURE_LEVEL);
        let note = self.settings.iter().map(|saved| Command::Note(Note::Restored { from: saved.cluster_id.clone() }));
        let envelope = |command| Envelope { id: CommandId::Unnumbered, actor: "restore".to_owned(), command };
        let commands = [raise].into_iter().chain(note).chain([Command::PutNode(first)]).map(envelope).collect();
        let applied = state.apply(first_index, &Entry { time: state.meta.time, wall, commands });
        applied.replies.into_iter().collect::<Result<Vec<_>, _>>()?;
        Ok(state)
    }

    /// Names the storages that no node may adopt while they are empty. Call it only on the result of
    /// [`Self::restored`], before that is saved.
    pub fn expect_files_in(&mut self, storages: &[StorageName]) {
        let expect = |row: &Restoration| Some(Restoration { filled_storages: storages.to_vec(), ..row.clone() });
        self.restoration = self.restoration.rewritten(expect);
    }

    /// Returns a copy without the tables that end with the cluster. It names every table, so that a new one does not
    /// compile without a decision.
    fn lasting_tables(&self) -> State {
        State {
            // A restore drops these.
            nodes: Table::default(),
            sessions: Table::default(),
            visits: Table::default(),
            uploads: Table::default(),
            pending_actions: Table::default(),
            moves: Table::default(),
            retention_runs: Table::default(),
            last_batches: Table::default(),
            recent_downloads: Table::default(),
            portal_users: Table::default(),
            script_tokens: Table::default(),
            links: Table::default(),
            dropped_files: Table::default(),
            storages: Table::default(),
            dead_epochs: Table::default(),
            answered_numbers: Table::default(),
            restoration: Table::default(),
            last_backup: Table::default(),

            // `restored` goes on to change these.
            meta: self.meta.clone(),
            settings: self.settings.clone(),
            accounts: self.accounts.clone(),
            secrets: self.secrets.clone(),
            bans: self.bans.clone(),
            action_blocks: self.action_blocks.clone(),
            automations: self.automations.clone(),
            job_blocks: self.job_blocks.clone(),
            queue_states: self.queue_states.clone(),
            pending_files: self.pending_files.clone(),
            lost_periods: self.lost_periods.clone(),
            history: self.history.clone(),
            indices: self.indices.clone(),

            // These stay as they were saved.
            users: self.users.clone(),
            tokens: self.tokens.clone(),
            answered_requests: self.answered_requests.clone(),
            marked_requests: self.marked_requests.clone(),
            admins: self.admins.clone(),
            groups: self.groups.clone(),
            folders: self.folders.clone(),
            roles: self.roles.clone(),
            reserved_names: self.reserved_names.clone(),
            former_deliveries: self.former_deliveries.clone(),
            status_locks: self.status_locks.clone(),
            sources: self.sources.clone(),
            origins: self.origins.clone(),
            imported_values: self.imported_values.clone(),
            import_failures: self.import_failures.clone(),
            imported_groups: self.imported_groups.clone(),
            suspensions: self.suspensions.clone(),
            followed_sources: self.followed_sources.clone(),
            row_identities: self.row_identities.clone(),
            source_columns: self.source_columns.clone(),
            activities: self.activities.clone(),
            last_scans: self.last_scans.clone(),
            group_updates: self.group_updates.clone(),
            directory_users: self.directory_users.clone(),
            directory_links: self.directory_links.clone(),
            directory_shares: self.directory_shares.clone(),
            source_directories: self.source_directories.clone(),
            deleted_rows: self.deleted_rows.clone(),
            owning_sources: self.owning_sources.clone(),
            user_marks: self.user_marks.clone(),
            source_mappings: self.source_mappings.clone(),
            given_records: self.given_records.clone(),
            checked_only: self.checked_only.clone(),
            closures: self.closures.clone(),
            totps: self.totps.clone(),
            setups: self.setups.clone(),
            bindings: self.bindings.clone(),
            ssh_authorities: self.ssh_authorities.clone(),
            transfer_usages: self.transfer_usages.clone(),
            record_origins: self.record_origins.clone(),
            authorships: self.authorships.clone(),
            ssh_clients: self.ssh_clients.clone(),
            storage_breaks: self.storage_breaks.clone(),
            leader_clock: self.leader_clock.clone(),
            automation_marks: self.automation_marks.clone(),
        }
    }
}

/// Returns a copy of the account for a restored cluster. Reserved quota counts as used, waiting requests are dropped,
/// and a scan is required.
fn closed(row: &Account, index: LogIndex, wall: WallTime) -> Account {
    Account {
        used: row.taken(),
        marked: true,
        marked_wall: wall,
        forced: false,
        asked: false,
        uncertain: true,
        holders: BTreeMap::new(),
        waiters: BTreeMap::new(),
        recall: 0,
        credited: Arc::default(),
        activity: index,
        scan: None,
        scan_tries: 0,
        scan_given_up: None,
        revision: index,
        ..row.clone()
    }
}
