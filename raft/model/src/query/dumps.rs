//! Names the parts of the state that a dump in SFTPGo's format leaves out.

use crate::State;

const NEVER_DUMPED: [&str; 3] = [
    "logins to the portal, users' last activity and SSH clients, retention runs, and postponed or failed hook calls",
    "the cluster's settings and storages",
    "events, nodes and the users' files",
];

impl State {
    /// Describes all that a dump of this state leaves out, with one text for each kind.
    pub fn left_out_of_dump(&self) -> Vec<String> {
        // The pattern names every table, so that a new one does not compile until it is dumped or named.
        let State {
            // A dump has these, and the list entries among the bans.
            users: _,
            groups: _,
            folders: _,
            admins: _,
            roles: _,
            // These are counted.
            tokens,
            accounts,
            secrets,
            totps,
            setups,
            bindings,
            ssh_authorities,
            automations,
            links,
            sources,
            directory_users,
            directory_links,
            authorships,
            reserved_names,
            status_locks,
            closures,
            transfer_usages,
            uploads,
            moves,
            pending_actions,
            bans,
            // These belong to the sessions.
            sessions: _,
            visits: _,
            // This belongs to the links.
            dropped_files: _,
            // These belong to the automations.
            job_blocks: _,
            queue_states: _,
            automation_marks: _,
            pending_files: _,
            former_deliveries: _,
            // These belong to the import sources.
            origins: _,
            record_origins: _,
            imported_values: _,
            import_failures: _,
            imported_groups: _,
            suspensions: _,
            followed_sources: _,
            row_identities: _,
            source_columns: _,
            source_directories: _,
            deleted_rows: _,
            owning_sources: _,
            user_marks: _,
            source_mappings: _,
            given_records: _,
            checked_only: _,
            // A dump has its groups. The rest belongs to `directory_users`.
            directory_shares: _,
            // `NEVER_DUMPED` names these.
            portal_users: _,
            script_tokens: _,
            activities: _,
            recent_downloads: _,
            ssh_clients: _,
            retention_runs: _,
            action_blocks: _,
            settings: _,
            storages: _,
            history: _,
            lost_periods: _,
            nodes: _,
            // These are bookkeeping that means nothing in another cluster.
            meta: _,
            last_scans: _,
            leader_clock: _,
            storage_breaks: _,
            restoration: _,
            last_backup: _,
            answered_requests: _,
            marked_requests: _,
            answered_numbers: _,
            dead_epochs: _,
            last_batches: _,
            group_updates: _,
            indices: _,
        } = self;

        let own_secrets = self.secrets().count();
        let counted = [
            (tokens.len(), "tokens and API keys: make them anew"),
            (self.live_sessions().count(), "sessions: clients log in again"),
            (
                accounts.len(),
                "accounts with what is counted as stored: a scan counts it anew (loaddata with scan-quota=1)",
            ),
            (own_secrets, "sealed secrets, host keys among them: `flotilla backup save` keeps them"),
            (secrets.len() - own_secrets, "sealed secrets of single records, such as the credentials of their stores"),
            (totps.len(), "enrolments for one-time codes: set them up again"),
            (setups.len(), "demands that a user change its password or set up codes: open them again"),
            (bindings.len(), "bindings for sign-on: bind the users again"),
            (ssh_authorities.len(), "SSH authorities with their revocations: add them again"),
            (automations.len(), "automations with their jobs: add them again"),
            (links.len(), "links for guests: their owners make new ones"),
            (sources.len(), "import sources: their records are loaded as local ones, which follow no source"),
            (directory_users.len(), "records of what a directory last gave a user"),
            (directory_links.len(), "bindings of user names to directory entries"),
            (authorships.len(), "records of whether a tenant or an operator chose a user's home and rights"),
            (reserved_names.len(), "user names that are reserved for a role"),
            (status_locks.len(), "records that an operator, and not a tenant, has disabled a user"),
            (
                closures.rows().filter(|row| !row.by.has(crate::Party::Admin)).count(),
                "records that a tenant, an import or a directory has disabled a user: only an admin can then enable it",
            ),
            (transfer_usages.len(), "counters of transfer quotas"),
            (uploads.len(), "accounts with unfinished uploads: clients send them again"),
            (moves.len(), "moves of homes"),
            (pending_actions.len(), "hook calls that are still owed"),
            (bans.rows().filter(|ban| ban.automatic.is_some()).count(), "automatic bans"),
        ];

        let present = counted.into_iter().filter(|(count, _)| *count > 0);
        present.map(|(count, what)| format!("{count} {what}")).chain(NEVER_DUMPED.map(String::from)).collect()
    }
}
