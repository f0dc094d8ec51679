//! The table of feature levels. Each constant is the first level at which a rule of apply holds.
//!
//! Every change to apply begins at a new level. Nodes register as `VERSION+level.N`, and a logged command raises the
//! cluster's level once all members support it. So two versions decide alike, and old entries keep their meaning.

/// The highest level that this program supports.
pub const FEATURE_LEVEL: u32 = 17;

/// The lowest level at which a node serves, which is that of the previous release. Only this crate knows the lower
/// levels, because it replays old logs.
pub const FLOOR: u32 = 16;

/// The level with which every log begins. A new cluster raises it by its next command.
pub const INITIAL_LEVEL: u32 = 1;

/// From this level on, removing a credential ends only the sessions that logged in with it. Two more changes end all of
/// a user's sessions: a new uid or gid, and a new permission path that overrides a wildcard pattern.
pub const PRECISE_CUTS: u32 = 2;
/// Administrative changes are retained beyond the event window, and the former homes of users are recorded.
pub const REMEMBERS: u32 = 2;

/// From this level on, admin requests carry a digest that detects a reused id, and their replies are retained by age as
/// well as by count.
pub const MARKS_REQUESTS: u32 = 3;
/// The history records lifted bans (`Note::AddressReleased`).
pub const NOTES_RELEASES: u32 = 3;

/// Users can be imported, with the password hashes, names and host keys of other servers.
pub const IMPORTS: u32 = 4;

/// From this level on, a manually created user that an import overwrote can be restored after any number of later
/// imports.
pub const KEEPS_TAKEN_OVER: u32 = 7;

/// From this level on, every upload that overwrites a file is recorded in the log.
pub const REPLACEMENTS: u32 = 8;
/// An import that disables a user preserves its manual edits.
pub const KEEPS_EDITS: u32 = 8;
/// The history records restored storage markers (`Note::MarkerRestored`).
pub const NOTES_MARKERS: u32 = 8;

/// From this level on, events carry details and whole values, the state records each user's last activity, and no file
/// event or hook call is dropped.
pub const FULL_HISTORY: u32 = 9;
/// Groups, virtual folders and the rules of users have effect. The log holds bans, one-time codes and SSH authorities.
pub const ACCOUNTS: u32 = 10;

/// From this level on, a group's denied login methods never unlock a member, and a denied password closes its prompt.
pub const DENIALS_ONLY_CLOSE: u32 = 11;
/// Revoking an SSH authority's own key revokes all of its certificates.
pub const REVOKES_AUTHORITIES: u32 = 11;
/// From this level on, an imported user whom an admin has edited follows its source field by field, a row that cannot
/// be imported still revokes credentials, and a source's failed round is recorded.
pub const MERGES_IMPORTS: u32 = 11;
/// A directory's user is linked to the id of its entry, and an answer cannot add another spelling of a user's name. The
/// log records which credentials a hook's last whole answer gave.
pub const DIRECTORY_LINKS: u32 = 11;
/// The history records changes of a stored file's size (`FileVerb::Truncate`).
pub const TRUNCATIONS: u32 = 11;
/// Sessions and file events over FTP record whether they use TLS (`StoredProtocol`).
pub const RECORDS_TLS: u32 = 11;
/// Apply keeps the files of roles apart for every writer, and confines a tenant within mounts and ceilings.
pub const TENANTS: u32 = 11;
/// From this level on, apply corrects a transfer quota's month and the floor of request ids if they lie in the future.
pub const CORRECTS_DATES: u32 = 11;
/// The state records the periods that a restore or a recovery has lost, and hook ids skip them.
pub const LOST_PERIODS: u32 = 11;

/// Sessions and the history record what an SSH client has negotiated, and the state lists each user's clients.
pub const SSH_CLIENTS: u32 = 12;
/// A finished move no longer keeps its user's retention from running.
pub const RETENTION_AFTER_MOVES: u32 = 12;

/// The event of a job's session has its method, which keeps it out of the totals.
pub const JOB_METHODS: u32 = 13;
/// The log holds the portal's rules, tickets and links, and events record checksums.
pub const PORTAL: u32 = 13;

/// From this level on, a reference to a user ends with that user, and no tenant takes another's name in another case.
pub const BOUND_NAMES: u32 = 14;
/// An import takes away each right that its source has taken away, or suspends the user.
pub const IMPORT_REVOCATIONS: u32 = 14;
/// The note of an upload records which file had its name (`NoteStep::WithOrigin`).
pub const NOTE_ORIGINS: u32 = 14;
/// A role may let its admins grant the portal, and a tenant cannot enable a user whom an operator has disabled.
pub const DELEGATION: u32 = 14;
/// The time of each account's last scan is stored.
pub const LAST_SCANS: u32 = 14;
/// The state lists the files that jobs wait for. Jobs keep their order, report that they are stuck, and see through
/// temporary names and folders.
pub const ORDERED_JOBS: u32 = 14;
/// The state records the jumps of the leader's clock, and a login or a link from the future does not count.
pub const CLOCK_JUMPS: u32 = 14;

/// `denied_protocols` may hold `DAV`, which ends no session.
pub const DENIED_WEBDAV: u32 = 15;
/// An import removes the safe ranges that its source has deleted.
pub const REMOVES_LIST_ENTRIES: u32 = 15;
/// A source opens only an account that it has closed, and removes only groups that it has given. A directory creates no
/// user whose row waits, and an import takes over the users that its directory has created.
pub const SEPARATE_SOURCES: u32 = 15;
/// The state records when a storage became another copy, and when a restore or a recovery lost the notes of uploads.
pub const STORAGE_BREAKS: u32 = 15;
/// An operator can dismiss a waiting job, and apply says when a resend or a dismissal has found nothing.
pub const DISMISSES_WAITING_JOBS: u32 = 15;
/// The history has the refusals and the labels of links, and the names that guests gave their files.
pub const LINK_HISTORY: u32 = 15;
/// The outcome of a copy or a move has the places of its source and its targets.
pub const DELIVERY_PLACES: u32 = 15;
/// A job logs its file before the file gets its name at the target, and one command holds the steps of several jobs.
pub const LOGGED_DELIVERIES: u32 = 15;
/// The files of a guest's archive spend their uses in one entry. A link that limits downloads remembers more of them.
pub const GUEST_ARCHIVES: u32 = 15;

/// A source can own its users, and a directory can check credentials without storing anything.
pub const SINGLE_OWNERS: u32 = 16;
/// A server's primary group replaces no imported home, and an import can hand its groups to that server.
pub const IMPORTED_HOMES: u32 = 16;
/// A reset of a directory's user clears the edits that grant.
pub const CLEARING_RESETS: u32 = 16;
/// A new role closes an account for its writer only if the former tenant had closed it.
pub const NEUTRAL_ROLES: u32 = 16;
/// The patterns of a tenant's automations have a bound on their total size.
pub const PATTERN_BYTES: u32 = 16;

/// A user or a group can have the rule `ftp_tls_reuse`.
pub const TLS_REUSE: u32 = 17;
/// A person's tokens last at most a day, and end with their admin.
pub const PERSONAL_TOKENS: u32 = 17;
/// Turning `allow_api_key_auth` off removes the admin's own API keys.
pub const ENDS_API_KEYS: u32 = 17;
/// A used join token only continues an interrupted join, and only until it expires.
pub const SPENT_JOIN_TOKENS: u32 = 17;
/// A tenant cannot add a user to a group just because the group has no settings yet.
pub const CLOSED_EMPTY_GROUPS: u32 = 17;
/// A source writes only the fields that it maps, an edit of such a field holds it, and nothing is merged.
pub const FIELD_WRITERS: u32 = 17;
