//! The quota workload (W4). Clients on all nodes try to upload more than the quota allows, overwrite each other's
//! files, and change files in place.
//!
//! Meanwhile, a background task measures the real usage directly on the storage.

pub mod folder;
mod resumed;
mod scans;
mod shared;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::json;

use self::folder::{at, login};
use super::World;
use super::sampler::Account;
use super::session::{Protocol, Session};
use super::ssh::{self, ChangeOutcome};
use crate::check::quota::{IdleUsage, Quota};
use crate::content::{content, recognise};

const MIB: u64 = 1 << 20;
/// A workload's users and their quotas. The first one also resumes uploads.
pub type Users = &'static [(&'static str, Quota)];
pub const USERS: Users = &[
    ("w4-bytes", Quota { bytes: 4 * MIB, files: 0 }),
    ("w4-files", Quota { bytes: 0, files: 5 }),
    (shared::USER, Quota { bytes: 4 * MIB, files: 0 }),
];
const CLIENTS: u64 = 3;
/// The maximum number of files that a client keeps for its own exclusive use.
const MAX_PRIVATE_FILES: usize = 2;
/// The folder for files that only one client uses. Other operations rarely sync this folder, so a power cut can reveal
/// that the server did not sync a removal.
const PRIVATE_FOLDER: &str = "/apart";
/// The number of names that a user's clients share.
const NAMES: u64 = 8;
const STEP: Duration = Duration::from_secs(20);
const LOGIN: Duration = Duration::from_secs(10);
/// The base size of a probe upload, which locates a user's folder for temporary files.
///
/// The test harness leaves the upload open, and searches the storage for a file of that size. All users are probed
/// concurrently, so each user's index is added to make the size unique.
const PROBE: usize = 54_321;
fn probe_size(user: &str) -> Option<usize> {
    Some(PROBE + USERS.iter().chain(folder::USERS).position(|(name, _)| *name == user)?)
}

/// An upper bound on the size of a probe upload. The test harness starts such an upload, and searches the storage for
/// it to find a user's folder for temporary files.
pub const MAX_PROBE_BYTES: u64 = (PROBE + USERS.len() + folder::USERS.len()) as u64;
/// How long clients run without faults at the very end, to provoke quota errors that can be checked.
const CALM: Duration = Duration::from_secs(5);
/// How long the reported usage may take to match the storage after the last session. This allows for sessions to close,
/// nodes to report their usage, a lease to expire, and a quota scan.
const AT_REST: Duration = Duration::from_secs(60);

pub async fn prepare(world: &World) -> Result<()> {
    for &(user, quota) in USERS {
        let mut fields = json!({"quota_size": quota.bytes, "quota_files": quota.files});
        if user == USERS[0].0 {
            fields["filters"] = json!({"upload_mode": "resumable"});
        }
        world.make(user, fields).await?;
        record_quota(world, user, quota);
    }
    Ok(())
}

fn record_quota(world: &World, user: &str, quota: Quota) {
    world.recorder.observe("W4.quota", json!({"user": user, "bytes": quota.bytes, "files": quota.files}));
}

pub async fn run(world: Arc<World>, users: Users) {
    let clients = users.iter().flat_map(|&(user, _)| (0..CLIENTS).map(move |client| (user, client)));
    let mut tasks: Vec<_> = clients
        .map(|(user, client)| {
            let world = Arc::clone(&world);
            tokio::spawn(async move {
                match user {
                    shared::USER => shared::one_client(&world, 4_100 + client).await,
                    _ => one_client(&world, user, 4_000 + client, || world.stopping()).await,
                }
            })
        })
        .collect();
    for &(user, _) in users {
        let world = Arc::clone(&world);
        tasks.push(tokio::spawn(async move {
            tokio::join!(sample(&world, user), scans::scan(&world, user));
        }));
    }
    tokio::join!(futures::future::join_all(tasks), resumed::one_client(&world, users[0].0));
}

/// A client, which reconnects to a random node when its session is lost.
struct Client<'a> {
    world: &'a World,
    user: &'static str,
    process: u64,
    random: StdRng,
    node: usize,
    protocol: Protocol,
    session: Option<Session>,
    /// The name with which the client logs in. It stays the same, because only its own user can resume an upload.
    name: &'static str,
    /// The id of the current session in the history.
    login: u64,
    next_content: u64,
    /// The files that only this client uses. Each has its original name and its possible current names, of which there
    /// are several after an unanswered rename.
    own: Vec<(String, Vec<String>)>,
    /// The original and final names of the file from `own` that this client removed most recently.
    gone: Option<(String, String)>,
}

impl<'a> Client<'a> {
    fn new(world: &'a World, user: &'static str, number: u64) -> Client<'a> {
        let process = world.recorder.process();
        let random = world.random(number);
        let next_content = process << 20;
        Client {
            world,
            user,
            process,
            random,
            node: 1,
            protocol: Protocol::Sftp,
            session: None,
            name: login(user, number),
            login: process,
            next_content,
            own: vec![],
            gone: None,
        }
    }

    fn asked(&self, path: &str) -> serde_json::Value {
        json!({"user": self.user, "path": path, "node": self.node, "session": self.login, "protocol": self.protocol})
    }

    async fn session(&mut self) -> Option<Session> {
        if let Some(session) = self.session.take() {
            return Some(session);
        }
        self.node = self.world.any_node(&mut self.random);
        self.login = self.world.recorder.process();
        let route = self.world.route(self.node, self.login);
        self.protocol = route.protocol;
        Session::login(self.world, route, self.name, LOGIN).await.ok()
    }

    async fn put(&mut self, session: &Session, path: &str, size: usize, cut_after: Option<usize>) -> ChangeOutcome {
        self.next_content += 1;
        let id = self.next_content;
        let mut asked = self.asked(path);
        (asked["content"], asked["size"]) = (json!(id), json!(size));
        let open = self.world.recorder.invoke(self.process, "W4.put", asked);
        let ended = session.upload(path, &content(id, size), cut_after, STEP).await;
        ended.close(open);
        ended
    }

    async fn remove(&mut self, session: &Session, path: &str) -> ChangeOutcome {
        let open = self.world.recorder.invoke(self.process, "W4.remove", self.asked(path));
        let ended = session.remove(path, STEP).await;
        ended.close(open);
        ended
    }

    /// Creates, renames or removes a file that only this client uses. Even after a rename, the history identifies the
    /// file by its first name, which is unique.
    async fn move_own(&mut self, session: &Session) -> ChangeOutcome {
        if self.own.is_empty() || (self.own.len() < MAX_PRIVATE_FILES && self.random.random_ratio(1, 3)) {
            self.next_content += 1;
            let path = at(self.user, &format!("{PRIVATE_FOLDER}/own-{}", self.next_content));
            // The folder may already exist.
            let _ = tokio::time::timeout(STEP, session.make_folder(&at(self.user, PRIVATE_FOLDER))).await;
            self.own.push((path.clone(), vec![path.clone()]));
            let size = self.random.random_range(100..60_000);
            return self.put(session, &path, size, None).await;
        }
        let (path, mut names) = self.own.swap_remove(self.random.random_range(0..self.own.len()));
        if self.random.random_bool(0.5) {
            self.next_content += 1;
            let to = at(self.user, &format!("{PRIVATE_FOLDER}/moved-{}", self.next_content));
            let mut asked = self.asked(&path);
            asked["to"] = json!(to);
            let open = self.world.recorder.invoke(self.process, "W4.move", asked);
            let mut ended = ChangeOutcome::Failed(String::new());
            for from in names.iter().rev() {
                ended = session.rename(from, &to, STEP).await;
                if !matches!(ended, ChangeOutcome::Failed(_)) {
                    break;
                }
            }
            ended.close(open);
            match ended {
                ChangeOutcome::Done => names = vec![to],
                ChangeOutcome::Failed(_) => {}
                _ => names.push(to),
            }
            self.own.push((path, names));
            return ended;
        }
        let open = self.world.recorder.invoke(self.process, "W4.remove", self.asked(&path));
        let mut ended = ChangeOutcome::Failed(String::new());
        for name in names.iter().rev() {
            ended = session.remove(name, STEP).await;
            if ended == ChangeOutcome::Done {
                self.gone = Some((path.clone(), name.clone()));
            }
            if !matches!(ended, ChangeOutcome::Failed(_)) {
                break;
            }
        }
        ended.close(open);
        if matches!(ended, ChangeOutcome::Unknown(_)) {
            self.own.push((path, names));
        }
        ended
    }

    /// Reads a file, and returns whether the read succeeded.
    async fn read(&mut self, session: &Session, path: &str) -> bool {
        self.read_at(session, path, path).await
    }

    /// Reads the file `name`, which the history calls `path`.
    async fn read_at(&mut self, session: &Session, path: &str, name: &str) -> bool {
        let open = self.world.recorder.invoke(self.process, "W4.read", self.asked(path));
        match session.read(name, STEP).await {
            Ok(seen) => {
                open.ok(json!({"saw": recognise(seen.as_deref())}));
                true
            }
            Err(text) => {
                let is_answered = text.contains(ssh::BEING_REPLACED);
                open.fail(text);
                is_answered
            }
        }
    }
}

async fn one_client(world: &World, user: &'static str, number: u64, over: impl Fn() -> bool) {
    let mut client = Client::new(world, user, number);
    while !over() {
        let Some(session) = client.session().await else {
            tokio::time::sleep(Duration::from_millis(200)).await;
            continue;
        };
        let path = at(user, &format!("/n{}", client.random.random_range(0..NAMES)));
        // The user with a file limit uploads many small files.
        let max = if user == "w4-files" { 2_000 } else { 1_200_000 };
        let size = client.random.random_range(200..max);
        let goes_on = match client.random.random_range(0..100) {
            0..50 => !matches!(client.put(&session, &path, size, None).await, ChangeOutcome::Unknown(_)),
            // Abort no uploads in calm phases, because that could explain a refusal.
            50..58 if !world.is_calm() && !world.stopping() => {
                client.put(&session, &path, size, Some(1)).await;
                false
            }
            72..84 => !matches!(client.move_own(&session).await, ChangeOutcome::Unknown(_)),
            50..84 => !matches!(client.remove(&session, &path).await, ChangeOutcome::Unknown(_)),
            84..96 => match client.gone.clone().filter(|_| client.random.random_bool(0.5)) {
                Some((path, name)) => client.read_at(&session, &path, &name).await,
                None => client.read(&session, &path).await,
            },
            _ => {
                session.leave().await;
                continue;
            }
        };
        // Keep a working session. Drop a lost or aborted one without disconnecting.
        client.session = goes_on.then_some(session).filter(|session| !session.is_closed());
    }
    if let Some(session) = client.session {
        session.leave().await;
    }
}

/// Samples the user's storage until the run stops.
async fn sample(world: &World, user: &'static str) {
    let account = loop {
        if world.stopping() {
            return;
        }
        if let Some(account) = find_account(world, user).await {
            break Arc::new(account);
        }
        world.pause(Duration::from_millis(300)).await;
    };
    let mut random = world.random(4_900);
    while !world.stopping() {
        if random.random_ratio(1, 8) {
            compare(world, user, &account, world.any_node(&mut random)).await;
        }
        let (account, recorder) = (Arc::clone(&account), world.recorder.clone());
        let sampled = tokio::task::spawn_blocking(move || account.sample(|| recorder.now_ns())).await;
        if let Ok(sample) = sampled {
            world.recorder.observe("W4.sample", json!({"user": user, "sample": sample}));
        }
        world.pause(Duration::from_millis(100)).await;
    }
}

/// Records the usage that the cluster reports, and the files that were on the storage both before and after that query.
/// The used plus reserved quota must cover those files.
async fn compare(world: &World, user: &'static str, account: &Arc<Account>, node: usize) {
    let own = Arc::clone(account);
    let Ok(first) = tokio::task::spawn_blocking(move || own.walk()).await else { return };
    let Ok(said) = world.fleet.command(node, &["quota", "show", user, "--output", "json"]).await else { return };
    let (own, at_ns) = (Arc::clone(account), world.recorder.now_ns());
    let Ok(sample) = tokio::task::spawn_blocking(move || own.since(&first, at_ns)).await else { return };
    let said: serde_json::Value = serde_json::from_str(&said).unwrap_or_default();
    world.recorder.observe("W4.counted", json!({"user": user, "sample": sample, "said": said}));
}

/// Finds the folder that holds the user's unfinished uploads, by starting an upload of a unique size and searching the
/// storage for it. The upload is never closed.
async fn find_account(world: &World, user: &'static str) -> Option<Account> {
    for node in world.fleet.places() {
        if let Some(account) = find_account_at(world, user, world.fleet.sftp(node)).await {
            return Some(account);
        }
    }
    None
}

async fn find_account_at(world: &World, user: &'static str, node: SocketAddr) -> Option<Account> {
    use russh_sftp::protocol::{FileAttributes, OpenFlags};
    let session = ssh::login(node, login(user, 0), LOGIN).await.ok()?;
    let flags = OpenFlags::WRITE | OpenFlags::CREATE | OpenFlags::TRUNCATE;
    let handle = session.raw.open(at(user, "/probe"), flags, FileAttributes::empty()).await.ok()?.handle;
    let size = probe_size(user)?;
    session.raw.write(&handle, 0, vec![1; size]).await.ok()?;
    let account = Account::find(&world.fleet.files(), world.fleet.files().join(user), size as u64);
    let account = account.map(|found| Account { staged_grow: user != shared::USER, ..found });
    // A slow probe would be retained for resuming, and then evicted for the final upload that must be refused.
    ssh::remove(&session, &at(user, "/probe"), STEP).await;
    session.leave().await;
    account
}

/// Returns the user's quota usage as `(bytes, files)`, according to the first node that replies.
async fn used(world: &World, user: &str) -> Result<(u64, u64)> {
    let path = format!("/api/v2/users/{user}");
    for node in world.fleet.places() {
        if let Ok(answer) = world.fleet.admin(node).get(&path, Duration::from_secs(3)).await {
            let number = |name: &str| answer.body[name].as_u64();
            if let (Some(bytes), Some(files)) = (number("used_quota_size"), number("used_quota_files")) {
                return Ok((bytes, files));
            }
            bail!("{path}: {}", answer.body);
        }
    }
    bail!("no node answers {path} after the recovery")
}

/// Returns whether a scan of the user's account is pending or running, from the first node that replies.
async fn waits_for_scan(world: &World, user: &str) -> Result<bool> {
    for node in world.fleet.places() {
        if let Ok(answer) = world.fleet.admin(node).get("/api/v2/quotas/users/scans", Duration::from_secs(3)).await {
            let rows = answer.body.as_array().with_context(|| format!("scans: {}", answer.body))?;
            return Ok(rows.iter().any(|row| row["username"] == user));
        }
    }
    bail!("no node answers about scans after the recovery")
}

/// Runs the final checks for each user: records the reported and the real usage, reads the files through every node,
/// and fills the quota.
pub async fn settle(world: &World, users: Users) -> Result<()> {
    let all = futures::future::join_all(users.iter().map(|&(user, quota)| settle_one(world, user, quota))).await;
    all.into_iter().collect()
}

async fn settle_one(world: &World, user: &'static str, quota: Quota) -> Result<()> {
    for name in folder::logins(user) {
        resumed::remove_kept(world, user, name).await?;
    }
    let account = tokio::time::timeout(AT_REST, async {
        loop {
            if let Some(account) = find_account(world, user).await {
                return account;
            }
            // If the quota is full, the probe fits only after a file is removed.
            let _ = make_room(world, user).await;
            tokio::time::sleep(Duration::from_millis(300)).await;
        }
    });
    let account = account.await.with_context(|| format!("{user}: no upload is staged after the recovery"))?;
    // The checker reports any mismatch. Quota held by stopped nodes returns by a scan, which needs an idle account.
    let agree = async || Ok(used(world, user).await? == account.stored() && !waits_for_scan(world, user).await?);
    let _ = super::eventually(AT_REST, "ledger and storage agree", agree).await;
    let (used_bytes, used_files) = used(world, user).await?;
    let (stored_bytes, stored_files) = account.stored();
    read_all(world, user).await?;
    let filled = Some(fill(world, user, quota, (used_bytes, used_files)).await?);
    let at_ns = world.recorder.now_ns();
    let rest = IdleUsage { at_ns, stored_bytes, stored_files, used_bytes, used_files, filled };
    world.recorder.observe("W4.rest", json!({"user": user, "rest": rest}));
    refuse_in_calm(world, user).await
}

/// Deletes the user's files and uploads again without faults, to detect uploads that are refused although they fit.
///
/// It runs after recovery, when no dead node holds reserved quota. So only the clients' own uploads can fill the quota.
async fn refuse_in_calm(world: &World, user: &'static str) -> Result<()> {
    let mut client = Client::new(world, user, 0);
    let session = Session::Sftp(super::login_after_recovery(world, 1, login(user, 0)).await?);
    for path in paths(world, user) {
        let removed = client.remove(&session, &path).await;
        ensure!(!matches!(removed, ChangeOutcome::Unknown(_)), "removing {path} after the recovery: {removed:?}");
    }
    session.leave().await;
    let credited = async || Ok(used(world, user).await? == (0, 0));
    super::eventually(AT_REST, "what was removed is credited", credited).await?;
    world.recorder.observe("W4.calm", json!({"user": user}));
    let end = tokio::time::Instant::now() + CALM;
    let over = || tokio::time::Instant::now() > end;
    futures::future::join_all((0..CLIENTS).map(|client| one_client(world, user, 4_500 + client, over))).await;
    Ok(())
}

/// Returns the paths of all the user's files.
fn paths(world: &World, user: &str) -> Vec<String> {
    let files_in = |folder: &str| {
        let entries = std::fs::read_dir(world.fleet.files().join(format!("{user}{folder}"))).into_iter().flatten();
        let files = entries.flatten().filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_file()));
        files.map(|file| format!("{folder}/{}", file.file_name().to_string_lossy())).collect::<Vec<_>>()
    };
    ["", PRIVATE_FOLDER].map(|folder| files_in(&at(user, folder))).concat()
}

async fn make_room(world: &World, user: &'static str) -> Result<()> {
    let mut client = Client::new(world, user, 0);
    let session = Session::Sftp(super::login_after_recovery(world, 1, login(user, 0)).await?);
    for path in paths(world, user) {
        if client.remove(&session, &path).await == ChangeOutcome::Done {
            break;
        }
    }
    session.leave().await;
    Ok(())
}

async fn read_all(world: &World, user: &'static str) -> Result<()> {
    for node in world.fleet.places() {
        let mut client = Client::new(world, user, 0);
        client.node = node;
        let session = Session::Sftp(super::login_after_recovery(world, node, login(user, node as u64)).await?);
        for name in 0..NAMES {
            ensure!(
                client.read(&session, &at(user, &format!("/n{name}"))).await,
                "/n{name} on node {node} after the recovery"
            );
        }
        session.leave().await;
    }
    Ok(())
}

/// Fills the quota exactly, then uploads one more file. Returns whether only that last upload was refused.
async fn fill(world: &World, user: &'static str, quota: Quota, used: (u64, u64)) -> Result<bool> {
    let mut client = Client::new(world, user, 0);
    let session = Session::Sftp(super::login_after_recovery(world, 1, login(user, 0)).await?);
    let mut stored = true;
    if quota.bytes != 0 {
        let left = quota.bytes.saturating_sub(used.0) as usize;
        stored &= client.put(&session, &at(user, "/fill"), left, None).await == ChangeOutcome::Done;
    } else {
        for number in used.1..quota.files {
            stored &=
                client.put(&session, &at(user, &format!("/fill{number}")), 100, None).await == ChangeOutcome::Done;
        }
    }
    let over = client.put(&session, &at(user, "/over"), 1, None).await;
    session.leave().await;
    Ok(stored && matches!(over, ChangeOutcome::Failed(_)))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{MAX_PROBE_BYTES, USERS, probe_size};

    #[test]
    fn no_two_users_are_found_by_the_same_size() {
        let sizes: BTreeSet<u64> = USERS.iter().map(|(user, _)| probe_size(user).expect("a size") as u64).collect();
        assert_eq!(sizes.len(), USERS.len());
        assert!(sizes.iter().all(|size| *size <= MAX_PROBE_BYTES));
        assert_eq!(probe_size("someone else"), None);
    }
}
