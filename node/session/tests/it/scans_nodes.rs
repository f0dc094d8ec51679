//! Tests usage scans of a folder that several nodes use, with real files. The usage on disk never exceeds the recorded
//! usage, and equals it when the folder is idle.

mod growth;
mod late;
mod overtaken;
mod replace;
mod resume;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use flotilla_cluster::Cluster;
use flotilla_model::command::{AccountCommand, CreateUser};
use flotilla_model::{Account, Amount, Command};
use flotilla_session::*;
use flotilla_vfs::{LocalOptions, LocalStorage, Storage};
use tokio::time::Instant;

use crate::fleet::{Dice, Fleet};
use crate::house::WRITE;
use crate::support::{PASSWORD, eventually, name, spec};
use crate::troubled::{Troubled, Troubles};

const QUOTA: u64 = 400_000;
const NAMES: u64 = 8;

/// Starts an upload and leaves it open.
async fn begin(session: &Session, path: &str, content: &[u8]) -> Arc<dyn OpenFile> {
    let file = session.open(path.as_bytes(), WRITE, SetStat::default()).await.unwrap();
    file.write(0, content.to_vec().into()).await.unwrap();
    file
}

struct Town {
    fleet: Arc<Fleet>,
    cores: Vec<Arc<Core>>,
    folder: tempfile::TempDir,
}

impl Town {
    async fn build(seed: u64, nodes: u64) -> Town {
        Town::troubled(seed, nodes, &Arc::default()).await
    }

    /// Builds the fixture with a storage that injects faults.
    async fn troubled(seed: u64, nodes: u64, troubles: &Arc<Troubles>) -> Town {
        Town::with(seed, nodes, CoreConfig::default(), |storage| Troubled::<dyn Storage>::new(storage, troubles)).await
    }

    /// Builds two nodes on which an upload becomes resumable without delay.
    async fn of_today() -> Town {
        let upload_mode = flotilla_model::UploadMode::Resumable;
        let config = CoreConfig { keep_after: Duration::ZERO, upload_mode, ..CoreConfig::default() };
        Town::with(1, 2, config, |plain| plain).await
    }

    async fn with(
        seed: u64,
        nodes: u64,
        config: CoreConfig,
        wrap: impl Fn(Arc<dyn Storage>) -> Arc<dyn Storage>,
    ) -> Town {
        let folder = tempfile::tempdir().unwrap();
        let fleet = Fleet::bare(seed, nodes);
        let mut cores = Vec::new();
        for node in &fleet.nodes {
            let storage = LocalStorage::open("files", folder.path(), LocalOptions::default()).await.unwrap();
            cores.push(Core::new(config.clone(), Arc::clone(node) as Arc<dyn Cluster>, vec![wrap(storage)]));
        }
        let spec = flotilla_model::UserSpec { quota_size: QUOTA, ..spec("demo") };
        fleet.admin(Command::CreateUser(CreateUser { username: name("demo"), spec })).unwrap();
        // The fleet's barrier answers at once.
        let knows = |node: &Arc<crate::fleet::FleetNode>| node.state().user(&name("demo")).is_some();
        eventually("every node knows the user", || fleet.nodes.iter().all(knows)).await;
        // A node that loses the race for the marker checks again later.
        let is_usable = |core: &Arc<Core>| core.storages().iter().all(|storage| storage.refused.is_none());
        eventually("every node has its storage", || cores.iter().all(is_usable)).await;
        Town { fleet, cores, folder }
    }

    async fn session(&self, node: usize) -> AdmittedSession {
        self.session_of("demo", node).await
    }

    async fn session_of(&self, user: &str, node: usize) -> AdmittedSession {
        static PORT: AtomicU64 = AtomicU64::new(20_000);
        let port = PORT.fetch_add(1, Ordering::SeqCst) as u16;
        let connection = self.cores[node].connection(([127, 0, 0, 1], port).into(), ([127, 0, 0, 1], 2022).into());
        let deadline = Instant::now() + Duration::from_secs(30);
        let password = Credential::Password(PASSWORD.into());
        match self.cores[node].authenticate(&connection, user, password, deadline).await {
            AuthOutcome::Accepted(admitted) => admitted,
            AuthOutcome::Rejected => panic!("rejected"),
            AuthOutcome::More | AuthOutcome::NoGuess | AuthOutcome::Declined | AuthOutcome::KeyAcceptable => {
                panic!("no key was offered")
            }
            AuthOutcome::AcceptedButRefused(text) | AuthOutcome::Unavailable(text) => panic!("{text}"),
        }
    }

    fn account(&self) -> Arc<Account> {
        self.fleet.account("demo")
    }

    fn update(&self, patch: flotilla_model::UserPatch) {
        let update = flotilla_model::command::UpdateUser { username: name("demo"), expected_revision: None, patch };
        self.fleet.admin(Command::UpdateUser(update)).unwrap();
    }

    fn on_disk(&self, name: &str) -> Option<Vec<u8>> {
        std::fs::read(self.folder.path().join("demo").join(name)).ok()
    }

    /// Asserts that the recorded usage and the usage on disk both reach this amount without a scan.
    async fn assert_counts(&self, bytes: usize, files: i64) {
        let wanted = Amount::new(bytes as i64, files);
        eventually("it is counted", || (self.account().used, self.stored()) == (wanted, wanted)).await;
        assert_eq!((self.account().marked, self.account().scan_committed), (false, 0));
    }

    fn want_scan(&self) {
        let want = AccountCommand::WantScan { account: self.account().id, force: false };
        self.fleet.admin(Command::Account(want)).unwrap();
    }

    /// Returns the account's usage on disk, including staging. Nothing may be added meanwhile.
    fn stored(&self) -> Amount {
        let staging = self.folder.path().join(".flotilla").join(self.account().id.to_string());
        let mut found = Amount::ZERO;
        add_files(&self.folder.path().join("demo"), &mut found);
        add_files(&staging, &mut found);
        found
    }

    /// Asserts that used and reserved quota together are at least the usage on disk. All operations must have returned.
    fn assert_nothing_is_uncounted(&self, round: u64) {
        let row = self.account();
        let stored = self.stored();
        assert!(stored.fits(row.taken()), "round {round}: {stored:?} stored, {:?} counted: {row:#?}", row.taken());
    }

    /// Repeats usage scans until the account is no longer flagged as inexact. Then asserts that the recorded usage
    /// equals the usage on disk. Sessions may be open, but must be idle.
    async fn assert_scanned_to_the_byte(&self) {
        let deadline = Instant::now() + Duration::from_secs(120);
        loop {
            self.want_scan();
            let asked = self.fleet.state().applied_index();
            while self.account().scan_committed <= asked {
                assert!(Instant::now() < deadline, "not scanned: {:#?}", self.account());
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            if !self.account().marked {
                break;
            }
        }
        let row = self.account();
        assert_eq!(row.used, self.stored(), "{row:#?}");
    }
}

fn add_files(folder: &Path, found: &mut Amount) {
    let Ok(entries) = std::fs::read_dir(folder) else { return };
    for entry in entries.flatten() {
        match entry.metadata() {
            Ok(about) if about.is_dir() => add_files(&entry.path(), found),
            Ok(about) => *found += Amount::new(about.len() as i64, 1),
            Err(_) => {}
        }
    }
}

/// Runs `steps` random file operations, and returns how many succeeded. All clients use the same few names, so most
/// operations conflict.
async fn work(session: Arc<Session>, dice: Arc<Dice>, steps: u64) -> u64 {
    let mut done = 0;
    for _ in 0..steps {
        let name = |dice: &Dice| format!("/{}/f{}", ["a", "b"][dice.roll(2) as usize], dice.roll(NAMES));
        let (path, other) = (name(&dice), name(&dice));
        let size = dice.roll(6_000);
        let ok = match dice.roll(13) {
            0..=4 => put(&session, &path, size).await.is_ok(),
            5..=6 => session.remove(path.as_bytes()).await.is_ok(),
            7 => session.rename(path.as_bytes(), other.as_bytes()).await.is_ok(),
            8 => session.posix_rename(path.as_bytes(), other.as_bytes()).await.is_ok(),
            9 => {
                let wanted = SetStat { size: Some(size), ..SetStat::default() };
                session.set_stat(path.as_bytes(), wanted).await.is_ok()
            }
            10 => append(&session, &path, size).await.is_ok(),
            _ => write_in_place(&session, &path, size).await.is_ok(),
        };
        done += u64::from(ok);
        dice.pause(2_000).await;
    }
    done
}

async fn put(session: &Session, path: &str, size: u64) -> Result<(), FileError> {
    let upload = OpenFlags { write: true, create: true, truncate: true, ..OpenFlags::default() };
    let file = session.open(path.as_bytes(), upload, SetStat::default()).await?;
    let written = file.write(0, vec![b'x'; size as usize].into()).await;
    written.and(file.close().await)
}

async fn write_in_place(session: &Session, path: &str, offset: u64) -> Result<(), FileError> {
    let file =
        session.open(path.as_bytes(), OpenFlags { write: true, ..OpenFlags::default() }, SetStat::default()).await?;
    let mut written = Ok(());
    for at in 0..3 {
        written = written.and(file.write(offset + at * 500, vec![b'y'; 500].into()).await);
        tokio::task::yield_now().await;
    }
    written.and(file.close().await)
}

async fn append(session: &Session, path: &str, size: u64) -> Result<(), FileError> {
    let flags = OpenFlags { write: true, append: true, ..OpenFlags::default() };
    let file = session.open(path.as_bytes(), flags, SetStat::default()).await?;
    let written = file.write(0, vec![b'a'; size as usize / 8].into()).await;
    written.and(file.close().await)
}

async fn until(condition: impl Fn() -> bool) {
    while !condition() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn make_folders(session: &Session) {
    for folder in [b"/a", b"/b"] {
        session.make_dir(folder, SetStat::default()).await.unwrap();
    }
}

const IN_PLACE: OpenFlags = OpenFlags { create: false, truncate: false, ..WRITE };

/// Ends the sessions, and waits until the recorded usage equals the usage on disk. It requests no scan, so the nodes
/// must correct any excess by themselves.
async fn assert_counted_right_at_rest(town: &Town, sessions: [AdmittedSession; 2]) {
    for session in sessions {
        let over = Arc::clone(session.session());
        drop(session);
        over.closed().await;
    }
    eventually("what is stored is what is counted", || town.account().used == town.stored()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_file_grows_by_after_another_node_removed_it_is_not_charged_for_good() {
    for (published, closes) in [(false, true), (false, false), (true, true), (true, false)] {
        let town = Town::build(47, 2).await;
        let sessions = [town.session(0).await, town.session(1).await];
        let [one, two] = sessions.each_ref().map(|session| Arc::clone(session.session()));
        let upload = OpenFlags { create: true, truncate: true, ..IN_PLACE };
        let first = one.open(b"/f", upload, SetStat::default()).await.unwrap();
        first.write(0, vec![b'x'; 100].into()).await.unwrap();
        if !published {
            first.close().await.unwrap();
        }
        let file = one.open(b"/f", IN_PLACE, SetStat::default()).await.unwrap();
        if published {
            first.close().await.unwrap();
        }
        two.remove(b"/f").await.unwrap();
        file.write(100, vec![b'x'; 300].into()).await.unwrap();
        if closes {
            file.close().await.unwrap();
        }
        drop((one, two));
        assert_counted_right_at_rest(&town, sessions).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_file_that_another_node_made_longer_is_known_to_become_shorter() {
    let town = Town::build(53, 2).await;
    let sessions = [town.session(0).await, town.session(1).await];
    let [one, two] = sessions.each_ref().map(|session| Arc::clone(session.session()));
    put(&one, "/f", 100).await.unwrap();
    let file = one.open(b"/f", IN_PLACE, SetStat::default()).await.unwrap();
    write_in_place(&two, "/f", 0).await.unwrap();
    file.set_stat(SetStat { size: Some(200), ..SetStat::default() }).await.unwrap();
    file.close().await.unwrap();
    drop((one, two));
    assert_counted_right_at_rest(&town, sessions).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn under_everything_that_clients_do_on_three_nodes_nothing_is_counted_too_little() {
    let town = Town::build(41, 3).await;
    let mut sessions = Vec::new();
    for node in 0..3 {
        sessions.push(town.session(node).await);
    }
    make_folders(sessions[0].session()).await;
    let mut done = 0;
    for round in 0..12 {
        let dice = |at: usize| Dice::new(1_000 * round + at as u64);
        let clients = sessions.iter().enumerate().map(|(at, one)| work(Arc::clone(one.session()), dice(at), 25));
        let clients: Vec<_> = clients.map(tokio::spawn).collect();
        town.want_scan();
        for client in clients {
            done += client.await.unwrap();
        }
        town.assert_nothing_is_uncounted(round);
    }
    assert!(done > 400, "{done} operations succeeded");
    let commands = town.fleet.commands.lock().unwrap().clone();
    assert!(commands.get("scan_report") > Some(&0), "no scan ran while the account was in use: {commands:?}");
    town.assert_scanned_to_the_byte().await;
    for session in sessions {
        let over = Arc::clone(session.session());
        drop(session);
        over.closed().await;
    }
    assert_eq!(town.account().used, town.stored());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_that_lose_their_leases_under_a_scan_leave_nothing_uncounted() {
    let town = Town::build(43, 3).await;
    let mut sessions = Vec::new();
    for node in 0..3 {
        sessions.push(town.session(node).await);
    }
    make_folders(sessions[0].session()).await;
    let mut under_a_scan = 0;
    // The scheduler decides whether an expiry hits a running scan, so repeat up to a bound.
    for round in 0..30 {
        if round >= 6 && under_a_scan >= 2 {
            break;
        }
        let dice = |at: usize| Dice::new(7_000 * round + at as u64);
        let clients = sessions.iter().enumerate().map(|(at, one)| work(Arc::clone(one.session()), dice(at), 20));
        let clients: Vec<_> = clients.map(tokio::spawn).collect();
        town.want_scan();
        let asked = town.fleet.state().applied_index();
        // Expire a node during a scan, if one can begin. Leftovers of the last round may still block it.
        let begun = || town.account().scan.is_some() || town.account().scan_committed > asked;
        let _ = tokio::time::timeout(Duration::from_secs(3), until(begun)).await;
        let lost = &town.fleet.nodes[round as usize % 3];
        let before = town.account().scan.as_ref().map(|scan| scan.begun);
        town.fleet.expire(lost);
        let after = town.account();
        let over = before.is_some_and(|begun| after.scan_committed >= begun);
        under_a_scan += u32::from(before.is_some() && !over);
        for client in clients {
            client.await.unwrap();
        }
        town.assert_nothing_is_uncounted(round);
        let at = round as usize % 3;
        let dead = sessions.remove(at);
        let over = Arc::clone(dead.session());
        drop(dead);
        over.closed().await;
        town.fleet.register(lost, 1);
        sessions.insert(at, town.session(at).await);
    }
    assert!(under_a_scan >= 2, "{under_a_scan} leases ended under a scan");
    town.assert_scanned_to_the_byte().await;
}
