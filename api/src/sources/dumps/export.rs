//! Writes a dump as a stream, so that it never has to fit in memory.

use std::sync::Arc;

use flotilla_auth::stored::is_known_to_sftpgo;
use flotilla_model::{AdminSpec, FolderSpec, GroupSpec, Record, RoleSpec, State, User, Username};
use futures::StreamExt;
use schemars::JsonSchema;
use serde::Serialize;

use super::directory_groups::{self, DirectoryGroups};
use super::{Dumps, VERSION};
use crate::access::Verb;
use crate::error::{ApiError, Code};
use crate::json::ip_lists::IpListEntry;
use crate::json::shape::JsonRecord;
use crate::json::user::{Nothing, UserShown};
use crate::service::request::download::Download;
use crate::service::{Caller, Service};

/// The number of users per chunk of a streamed dump.
const USERS_PER_CHUNK: usize = 256;

/// All records, with the hashes of users' and admins' passwords.
// Only used for its schema. The dump itself is streamed in chunks.
#[allow(dead_code)]
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Dump")]
pub(crate) struct DumpShown {
    users: Vec<WithHash<UserShown>>,
    #[serde(flatten)]
    rest: Rest,
}

/// All sections of a dump except `users`.
#[derive(Serialize, JsonSchema)]
struct Rest {
    groups: Vec<<GroupSpec as JsonRecord>::Shown>,
    folders: Vec<<FolderSpec as JsonRecord>::Shown>,
    admins: Vec<WithHash<<AdminSpec as JsonRecord>::Shown>>,
    roles: Vec<<RoleSpec as JsonRecord>::Shown>,
    /// Always empty, because API keys are not exported. `left_out` lists all omitted data.
    api_keys: [Nothing; 0],
    shares: [Nothing; 0],
    event_actions: [Nothing; 0],
    event_rules: [Nothing; 0],
    ip_lists: Vec<IpListEntry>,
    configs: Nothing,
    version: u64,
    /// The cluster data that the dump omits.
    left_out: Vec<String>,
    /// Users whose password hash has a format that SFTPGo cannot verify. To move to SFTPGo, each must first log in to
    /// Flotilla, which rehashes the password, or get a new password. Omitted if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    hash_unknown_to_sftpgo: Vec<String>,
    /// The groups that LDAP or Tahoe gave to each user, and can therefore remove. Omitted if there are none.
    #[serde(skip_serializing_if = "DirectoryGroups::is_empty")]
    directory_groups: DirectoryGroups,
}

/// A record with its password's hash.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "{T}WithHash")]
struct WithHash<T> {
    #[serde(flatten)]
    record: T,
    /// The password hash. Empty if there is no password.
    password: String,
}

impl Dumps<'_> {
    /// Returns a dump of the sections in `scopes`, which are separated by commas. Empty means all.
    pub async fn dump(&self, caller: &Caller, scopes: &str) -> Result<Download, ApiError> {
        caller.authorize(Verb::Dump)?;
        let state = self.service.state(false).await?;
        let (service, log_index) = (Arc::clone(self.service), state.applied_index());

        // The dump itself says what it omits, so that a later reader knows that it is incomplete.
        let mut left_out = state.left_out_of_dump();
        let mut wanted = |section: &str| {
            let is_wanted = scopes.is_empty() || scopes.split(',').any(|asked| asked == section);
            if !is_wanted {
                left_out.push(format!("the section {section}, which `scopes` does not name"));
            }
            is_wanted
        };
        let has_users = wanted("users");
        let has_lists = wanted("ip_lists");

        let rest = Rest {
            groups: dump_records::<GroupSpec>(wanted("groups"), self.service, caller, &state),
            folders: dump_records::<FolderSpec>(wanted("folders"), self.service, caller, &state),
            admins: admins(wanted("admins"), self.service, caller, &state),
            roles: dump_records::<RoleSpec>(wanted("roles"), self.service, caller, &state),
            api_keys: [],
            shares: [],
            event_actions: [],
            event_rules: [],
            ip_lists: state.list_entries(None).filter(|_| has_lists).map(IpListEntry::of).collect(),
            configs: Nothing {},
            version: VERSION,
            left_out,
            hash_unknown_to_sftpgo: if has_users { unknown_to_sftpgo(Arc::clone(&state)).await? } else { Vec::new() },
            directory_groups: if has_users {
                groups_of_directories(Arc::clone(&state)).await?
            } else {
                DirectoryGroups::new()
            },
        };
        let rest = text(&rest)?;
        // The body is `{"users":[`, the users, `],`, and `rest` without its opening brace.
        let tail = format!("],{}", &rest[1..]);
        let users = futures::stream::unfold((has_users, None, true), move |(more, after, first)| {
            let piece = more.then(|| users(&service, &state, after.as_ref(), first));
            std::future::ready(piece.map(|(text, last)| (text, (last.is_some(), last, false))))
        });
        let pieces = futures::stream::once(std::future::ready("{\"users\":[".to_owned()))
            .chain(users)
            .chain(futures::stream::once(std::future::ready(tail)));
        Ok(Download { log_index, chunks: pieces.map(|text| Ok(text.into_bytes())).boxed() })
    }
}

fn text(body: &impl Serialize) -> Result<String, ApiError> {
    serde_json::to_string(body).map_err(|error| ApiError::new(Code::Internal, error.to_string()))
}

/// Lists the users whose hash SFTPGo cannot verify. It scans all users, so it runs on a blocking thread.
async fn unknown_to_sftpgo(state: Arc<State>) -> Result<Vec<String>, ApiError> {
    let is_unknown = |user: &&Arc<User>| user.password_hash.as_deref().is_some_and(|hash| !is_known_to_sftpgo(hash));
    let names = move || state.users_after(None).filter(is_unknown).map(|user| user.username.to_string()).collect();
    tokio::task::spawn_blocking(names).await.map_err(|error| ApiError::new(Code::Internal, error.to_string()))
}

async fn groups_of_directories(state: Arc<State>) -> Result<DirectoryGroups, ApiError> {
    let section = move || directory_groups::shown(&state);
    tokio::task::spawn_blocking(section).await.map_err(|error| ApiError::new(Code::Internal, error.to_string()))
}

/// Encodes the next chunk of a dump's users as JSON array items, starting after the username `after`. If more users may
/// follow, also returns the chunk's last username.
fn users(service: &Service, state: &State, after: Option<&Username>, first: bool) -> (String, Option<Username>) {
    let rows: Vec<&Arc<User>> = state.users_after(after).take(USERS_PER_CHUNK).collect();
    let mut text = String::new();
    for (at, row) in rows.iter().enumerate() {
        if !(first && at == 0) {
            text.push(',');
        }
        let body = WithHash {
            record: UserShown::for_dump(service, state, row),
            password: row.password_hash.clone().unwrap_or_default(),
        };
        text.push_str(&serde_json::to_string(&body).expect("strings, numbers and maps of strings are JSON"));
    }
    let last = rows.last().filter(|_| rows.len() == USERS_PER_CHUNK).map(|row| row.username.clone());
    (text, last)
}

fn dump_records<S: JsonRecord>(wanted: bool, service: &Service, caller: &Caller, state: &State) -> Vec<S::Shown> {
    let rows = state.records_after::<S>(None).filter(|_| wanted);
    rows.map(|row| S::show(service, caller, state, row)).collect()
}

fn admins(
    wanted: bool,
    service: &Service,
    caller: &Caller,
    state: &State,
) -> Vec<WithHash<<AdminSpec as JsonRecord>::Shown>> {
    let rows = state.records_after::<AdminSpec>(None).filter(|_| wanted);
    let shown = |row: &Arc<Record<AdminSpec>>| WithHash {
        record: AdminSpec::show(service, caller, state, row),
        password: row.spec.password_hash.clone().unwrap_or_default(),
    };
    rows.map(shown).collect()
}
