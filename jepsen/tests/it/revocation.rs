//! Scripted tests of promise P3: a revocation ends all affected sessions on every node before it replies.

use std::time::{Duration, SystemTime};

use flotilla_jepsen::client::{Connections, Sftp, SshClient, SshLoginError, Upload, Valve};
use flotilla_jepsen::lab::Lab;
use futures::future::join_all;
use russh_sftp::protocol::{FileAttributes, OpenFlags};
use tokio::sync::watch;

use crate::order;

const MIB: u64 = 1 << 20;
const SOON: Duration = Duration::from_secs(10);

/// A user's connections to one node: one that stopped reading in a download, one in an upload, one idle, one without
/// a channel.
struct Crowd {
    stalled: Sftp,
    uploading: Sftp,
    idle: Sftp,
    bare: SshClient,
}

impl Crowd {
    async fn gather(lab: &Lab, node: usize, user: &str) -> Crowd {
        let port = lab.sftp_port(node);
        let login = async || Sftp::login(port, user).await.unwrap().expect("login");
        let crowd = Crowd {
            stalled: login().await,
            uploading: login().await,
            idle: login().await,
            bare: SshClient::login(port, user).await.unwrap().expect("login"),
        };
        crowd.stop_reading().await;
        crowd.upload_for_ever(node).await;
        crowd
    }

    /// Requests 16 MiB on the `stalled` connection without reading the replies, and waits until the socket buffers are
    /// full.
    async fn stop_reading(&self) {
        let raw = &self.stalled.raw;
        let handle = raw.open("/big", OpenFlags::READ, FileAttributes::empty()).await.unwrap().handle;
        self.stalled.valve.close();
        for at in 0..128u64 {
            let (raw, handle) = (raw.clone(), handle.clone());
            tokio::spawn(async move { raw.read(handle, at << 17, 1 << 17).await });
        }
        self.stalled.valve.stalled(Duration::from_secs(30)).await.unwrap();
    }

    /// Starts an endless upload in the background, and returns once its first writes are acknowledged.
    async fn upload_for_ever(&self, node: usize) {
        let raw = self.uploading.raw.clone();
        let handle = self.uploading.create(&format!("/endless{node}")).await.unwrap();
        let (acknowledged, mut seen) = watch::channel(0);
        tokio::spawn(async move {
            for at in 0u64.. {
                if raw.write(&handle, at * 32768, vec![7; 32768]).await.is_err() {
                    break;
                }
                acknowledged.send_replace(at);
            }
        });
        tokio::time::timeout(SOON, seen.wait_for(|at| *at >= 4)).await.unwrap().unwrap();
    }

    fn valves(&self) -> [&Valve; 4] {
        [&self.stalled.valve, &self.uploading.valve, &self.idle.valve, &self.bare.valve]
    }

    /// Returns, for each of this user's connections, whether it is closed and how many bytes it has received. Call this
    /// as soon as the admin command that revokes the user's access has returned.
    fn at_the_answer(&self, now: &Connections) -> [AtAnswer; 4] {
        self.valves().map(|valve| AtAnswer { closed: now.closed(valve), arrived: valve.arrived().unwrap() })
    }

    /// Asserts that revoking the user's access reset every connection, and that no byte arrived later. `answered` holds
    /// the socket states from the moment when the revoking command returned.
    async fn is_cut(&self, answered: [AtAnswer; 4], what: &str) {
        for (at, which) in answered.iter().zip(WHICH) {
            assert!(at.closed, "broken promise P3: {what}: the {which} connection was still there at the answer");
        }
        self.stalled.valve.open();
        for ((valve, at), which) in self.valves().into_iter().zip(answered).zip(WHICH) {
            let reset = valve.reset(SOON).await.unwrap();
            assert!(reset, "broken promise P3: {what}: the {which} connection ended in order instead of being reset");
            let arrived = valve.arrived().unwrap();
            assert_eq!(
                arrived, at.arrived,
                "broken promise P3: {what}: bytes came to the {which} client after the answer"
            );
        }
    }
}

const WHICH: [&str; 4] = ["stalled", "uploading", "idle", "bare"];

/// The state of a client's socket at the moment when the command that revokes access returned.
#[derive(Clone, Copy)]
struct AtAnswer {
    closed: bool,
    arrived: u64,
}

/// Creates a user with four connections to each node, and runs the command `verb` through node 2. Asserts that all
/// connections were reset before the command returned.
async fn cuts_everything(lab: &Lab, user: &str, verb: &[&str]) {
    lab.user(user, 0, 0, 0).await.unwrap();
    lab.seed(user, "big", 16 * MIB).unwrap();
    let mut crowds = Vec::new();
    for node in 1..=3 {
        crowds.push(Crowd::gather(lab, node, user).await);
    }
    let what = format!("{verb:?}");
    let (ok, text) = lab.cli(2, verb).await.unwrap();
    // Capture this before any await, because the connections must be closed by the time of the reply.
    let now = Connections::now().unwrap();
    let answered: Vec<[AtAnswer; 4]> = crowds.iter().map(|crowd| crowd.at_the_answer(&now)).collect();
    assert!(ok, "{what}: {text}");
    assert!(!text.contains("has not confirmed"), "{what}: {text}\n{}", lab.log_tails());
    for (n, crowd) in crowds.iter().enumerate() {
        assert!(answered[n][0].arrived < 16 * MIB, "{what}: the reader of node {} was not stalled", n + 1);
        crowd.is_cut(answered[n], &what).await;
    }
    assert_eq!(
        lab.stored(user).unwrap(),
        (16 * MIB, 1),
        "broken promise P5: {what}: an upload that never closed became visible"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_revokes_has_cut_stalled_running_and_idle_sessions_on_every_node_by_its_answer() {
    let lab = Lab::start(3).await.unwrap();
    cuts_everything(&lab, "disabled", &["user", "update", "disabled", "--disable"]).await;
    assert!(
        matches!(Sftp::login(lab.sftp_port(1), "disabled").await.unwrap(), Err(SshLoginError::Denied)),
        "broken promise P3"
    );

    cuts_everything(&lab, "removed", &["user", "remove", "removed"]).await;
    assert!(
        matches!(Sftp::login(lab.sftp_port(3), "removed").await.unwrap(), Err(SshLoginError::Denied)),
        "broken promise P3"
    );

    cuts_everything(&lab, "narrowed", &["user", "update", "narrowed", "--permission", "/=list,download"]).await;
    let again = Sftp::login(lab.sftp_port(1), "narrowed").await.unwrap().expect("may still log in");
    assert_eq!(again.download("/big").await.unwrap().len() as u64, 16 * MIB);
    assert!(
        matches!(again.upload("/new", 1000, 1000).await, Upload::Refused(text) if text.contains("PermissionDenied")),
        "broken promise P3"
    );
    // Adding a permission ends no session, and applies to the next request.
    let (ok, text) = lab.cli(3, &["user", "update", "narrowed", "--permission", "/=*"]).await.unwrap();
    assert!(ok, "{text}");
    lab.until(SOON, "the session may write", async || {
        Ok(matches!(again.upload("/new", 1000, 1000).await, Upload::Stored))
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_kick_and_a_lowered_limit_end_just_the_sessions_concerned() {
    let lab = Lab::start(3).await.unwrap();
    lab.user("kicked", 0, 0, 0).await.unwrap();
    lab.seed("kicked", "big", 16 * MIB).unwrap();
    let victims = Crowd::gather(&lab, 1, "kicked").await;
    let (_, list) = lab.rest(3).unwrap().get("/api/v2/connections").await.unwrap();
    let rows = list.as_array().expect("a list");
    assert_eq!(rows.len(), 4, "{list}");
    let ids = victims.valves().map(|valve| {
        let own = valve.local_address().to_string();
        let row = rows.iter().find(|row| row["remote_address"] == own.as_str());
        row.unwrap_or_else(|| panic!("{own}: {list}"))["connection_id"].as_str().expect("an id").to_owned()
    });
    let other = Sftp::login(lab.sftp_port(2), "kicked").await.unwrap().expect("login");
    let mut answered = Vec::new();
    for (n, id) in ids.iter().enumerate() {
        let (ok, text) = lab.cli(3, &["session", "kill", id]).await.unwrap();
        let at = victims.at_the_answer(&Connections::now().unwrap());
        assert!(ok && !text.contains("has not confirmed"), "{text}");
        let closed = at.map(|at| at.closed);
        assert_eq!(
            closed,
            [0, 1, 2, 3].map(|which| which <= n),
            "broken promise P3: after the kill of the {} one",
            WHICH[n]
        );
        answered.push(at[n]);
    }
    assert!(answered[0].arrived < 16 * MIB, "the reader was not stalled");
    victims.is_cut(answered.try_into().ok().expect("one for each"), "session kill").await;
    assert!(matches!(other.upload("/f", 100_000, 32768).await, Upload::Stored));

    lab.user("fewer", 3, 0, 0).await.unwrap();
    let mut sessions = Vec::new();
    for node in [2, 3, 1] {
        sessions.push(Sftp::login(lab.sftp_port(node), "fewer").await.unwrap().expect("login"));
    }
    let (ok, text) = lab.cli(1, &["user", "update", "fewer", "--max-sessions", "1"]).await.unwrap();
    let now = Connections::now().unwrap();
    assert!(ok && !text.contains("has not confirmed"), "{text}");
    let closed: Vec<bool> = sessions.iter().map(|session| now.closed(&session.valve)).collect();
    assert_eq!(closed, [false, true, true], "broken promise P3: at the answer");
    for newer in &sessions[1..] {
        assert!(newer.valve.reset(SOON).await.unwrap());
    }
    assert!(matches!(sessions[0].upload("/f", 100_000, 32768).await, Upload::Stored), "the oldest goes on");
    assert!(
        Sftp::login(lab.sftp_port(2), "fewer").await.unwrap().is_err(),
        "broken promise P1: a second one is let in"
    );
}

/// The names of the test cases. Each is a different admin change that must end a user's session.
const WAYS: [&str; 9] = ["fewer", "status", "password", "key", "kick", "quota", "rights", "owner", "gone"];

/// A test case with a session on a node that will be frozen, and two admin commands. Both commands must report that
/// this node has not confirmed the revocation.
struct Case {
    way: &'static str,
    commands: [String; 2],
    cut: SshClient,
    _older: Vec<SshClient>,
}

impl Case {
    async fn prepare(lab: &Lab, way: &'static str, round: usize, through: usize, frozen: usize) -> Case {
        let user = format!("{way}{round}");
        lab.user(&user, 0, 0, 0).await.unwrap();
        let cli = async |words: &[&str]| {
            let (ok, text) = lab.cli(through, words).await.unwrap();
            assert!(ok, "{text}");
            text
        };
        let login = async |node| SshClient::login(lab.sftp_port(node), &user).await.unwrap().expect("login");
        let twice = |line: String| [line.clone(), line];
        if way == "key" {
            let (key, keys) = (lab.folder().join("demo.key"), lab.folder().join("keys"));
            let public = russh::keys::load_secret_key(&key, None).unwrap().public_key().clone();
            std::fs::write(&keys, public.to_openssh().unwrap()).unwrap();
            cli(&["user", "key", "add", &user, keys.to_str().unwrap()]).await;
            let cut = SshClient::login_with_key(lab.sftp_port(frozen), &user, &key).await.unwrap().expect("login");
            // A key can be removed only once, so another change of the user follows.
            let remove = format!("user key remove {user} {}", public.fingerprint(Default::default()));
            return Case {
                way,
                commands: [remove, format!("user update {user} --description left")],
                cut,
                _older: vec![],
            };
        }
        // A lowered limit ends the newest session.
        let _older = if way == "fewer" { vec![login(through).await, login(through).await] } else { vec![] };
        let cut = login(frozen).await;
        let commands = twice(match way {
            "fewer" => format!("user update {user} --max-sessions 2"),
            "status" => format!("user update {user} --disable"),
            "quota" => format!("user update {user} --quota-size 1MiB"),
            "rights" => format!("user update {user} --permission /=list"),
            "owner" => format!("user update {user} --uid 1234"),
            "password" => {
                let password = lab.folder().join("other.password");
                std::fs::write(&password, "another password").unwrap();
                format!("user passwd {user} --password-file {}", password.display())
            }
            "kick" => {
                let (_, list) = lab.rest(through).unwrap().get("/api/v2/connections").await.unwrap();
                let row = list.as_array().expect("a list").iter().find(|row| row["username"] == *user);
                format!("session kill {}", row.expect("a session")["connection_id"].as_str().expect("an id"))
            }
            "gone" => {
                let ms = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap().as_millis();
                format!("user remove {user} --request-id {:08x}-{:04x}-7000-8000-000000000001", ms >> 16, ms & 0xffff)
            }
            _ => unreachable!("{way}"),
        });
        Case { way, commands, cut, _older }
    }

    /// Runs this test case's two admin commands on node `through`. Asserts that each reports that node `frozen` has not
    /// confirmed the revocation.
    ///
    /// Returns `false` if the frozen node's lease expired first, which makes the test case inconclusive.
    async fn is_named(&self, lab: &Lab, through: usize, frozen: usize, since: u64) -> bool {
        for (turn, line) in self.commands.iter().enumerate() {
            let (ok, text) = lab.cli(through, &Vec::from_iter(line.split(' '))).await.unwrap();
            if !ok || !text.contains(&format!("node {frozen} has not confirmed")) {
                let is_over = order::went_down(&lab.rest(through).unwrap(), since, frozen).await;
                assert!(is_over || !ok, "broken promise P3: {line}, turn {turn}, names no node: {text}");
                assert!(is_over, "{line}, turn {turn}: {text}");
                return false;
            }
        }
        true
    }
}

/// Revokes sessions on a frozen node, where they may last until its lease expires. Until then, even a repeated command
/// must report that the node has not confirmed the revocation.
///
/// On a slow machine, cases that do not finish before the lease expires are retried.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopped_node_is_named_by_each_answer_until_its_lease_is_over() {
    let lab = Lab::start(3).await.unwrap();
    let mut left = WAYS.to_vec();
    for round in 0..5 {
        lab.until_ready(3 * SOON).await.unwrap();
        let through = lab.leader().await.unwrap();
        let (rest, frozen) = (lab.rest(through).unwrap(), through % 3 + 1);
        let mut cases = Vec::new();
        for way in left {
            cases.push(Case::prepare(&lab, way, round, through, frozen).await);
        }
        let since = order::last_number(&rest).await;
        lab.freeze(frozen).await.unwrap();
        let named = join_all(cases.iter().map(|case| case.is_named(&lab, through, frozen, since))).await;
        left = cases.iter().zip(named).filter(|(_, is_named)| !is_named).map(|(case, _)| case.way).collect();

        lab.until(3 * SOON, "the lease is over", async || Ok(order::went_down(&rest, since, frozen).await))
            .await
            .unwrap();
        let (ok, text) = lab.cli(through, &["user", "update", "fewer0", "--max-sessions", "2"]).await.unwrap();
        assert!(ok && !text.contains("has not confirmed"), "nothing is left to confirm: {text}");
        lab.thaw(frozen).unwrap();
        for case in &cases {
            assert!(case.cut.valve.reset(SOON).await.unwrap(), "broken promise P3: {} ended in order", case.way);
        }
        if left.is_empty() {
            return;
        }
    }
    panic!("the lease always ended before these were answered: {left:?}");
}
