//! Tests the archives under a burst, a join, damage, a full disk and a kill.

use std::collections::BTreeSet;
use std::os::unix::fs::FileExt;
use std::path::Path;

use flotilla_jepsen::check::archive::is_complete;
use flotilla_jepsen::client::{Sftp, Upload, openssh_sftp_by_password};
use flotilla_jepsen::fleet::Fleet;
use flotilla_jepsen::lab::{Mount, password_of};
use futures::stream::{self, StreamExt};
use russh_sftp::protocol::FileAttributes;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::column;

const USER: &str = "partner";
/// The number of events in the replicated state. Older ones are only in the archives.
const WINDOW: usize = 10_000;
const SNAPSHOT_ENTRIES: usize = 40;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_burst_is_recorded_whole_and_new_damaged_and_deleted_archives_get_it_from_a_peer() {
    let entries = SNAPSHOT_ENTRIES.to_string();
    let settings = [
        ("FLOTILLA_RAFT__SNAPSHOT_ENTRIES", entries.as_str()),
        ("FLOTILLA_RAFT__KEEP_ENTRIES", "1"),
        ("FLOTILLA_SFTP__DURABILITY", "none"),
    ];
    let mut fleet = Fleet::cluster_in(1, 2, &settings).await.unwrap();
    fleet.user(1, USER).await.unwrap();
    put(&fleet, ["oldest".to_owned()]).await;
    burst(&fleet).await;
    finds_oldest(&fleet, 1).await;

    // These entries cause a snapshot whose window lacks the oldest events.
    for number in 0..SNAPSHOT_ENTRIES {
        let folder = json!({"name": format!("folder{number}")});
        assert_eq!(fleet.rest(1).unwrap().post("/api/v2/folders", &folder).await.unwrap().0, 201);
    }
    let head = head(&fleet).await;
    fleet.join(2, &fleet.token(1).await.unwrap()).await.unwrap().ok().unwrap();
    fleet.serve(2).await.unwrap();
    fleet.until_ready(2).await.unwrap();
    finds_oldest(&fleet, 2).await;
    until_verified(&fleet, 2, &head).await;
    assert!(fleet.log_contains(2, "snapshot_installed"));

    flip(&fleet.data(2).join("history/events-v1-000000000000.sqlite"), b"oldest");
    finds_oldest(&fleet, 2).await;
    until_metric(&fleet, 2, "flotilla_history_damaged_total", true).await;
    finds_oldest(&fleet, 2).await;
    until_verified(&fleet, 2, &head).await;

    std::fs::rename(fleet.data(1).join("history"), fleet.folder().join("deleted")).unwrap();
    finds_oldest(&fleet, 1).await;
    until_verified(&fleet, 1, &head).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_archive_catches_up_and_a_kill_loses_no_event_of_a_strict_node() {
    let mut fleet = Fleet::new(1).await.unwrap();
    fleet.set("FLOTILLA_HISTORY__STRICT", "true");
    fleet.init(1).await.unwrap().ok().unwrap();
    let disk = Mount::at(&fleet.data(1).join("history"), 8).unwrap();
    fleet.serve(1).await.unwrap();
    fleet.until_ready(1).await.unwrap();

    let filling = disk.fill().unwrap();
    fleet.user(1, USER).await.unwrap();
    until_metric(&fleet, 1, "flotilla_history_failing", true).await;
    put(&fleet, ["oldest".to_owned()]).await;
    finds_oldest(&fleet, 1).await;
    until_found(&fleet, "--kind session_closed", 1).await;
    let while_full = head(&fleet).await;
    drop(filling);
    until_metric(&fleet, 1, "flotilla_history_failing", false).await;
    until_verified(&fleet, 1, &while_full).await;

    let acknowledged = upload_until_killed(&fleet).await;
    fleet.ended(1).await.unwrap();
    fleet.serve(1).await.unwrap();
    fleet.until_ready(1).await.unwrap();
    let uploads = search(&fleet, 1, "--kind upload --status ok --name cut-*").await;
    let paths = column(&uploads, "/object_name");
    for path in acknowledged {
        assert_eq!(paths.iter().filter(|found| **found == path).count(), 1, "broken promise P6: events of {path}");
    }
    let in_doubt = until_found(&fleet, "--kind file_events_in_doubt", 1).await;
    assert_eq!(column(&in_doubt, "/object_name"), column(&uploads, "/details/session")[..1]);
    assert_eq!(column(&in_doubt, "/details/username"), [USER]);
    let unsure = fleet.admin(1, &["events", "--name", "never-seen"]).await.unwrap();
    assert!(unsure.stderr.contains("file events may be missing"), "{unsure:?}");
    until_verified(&fleet, 1, &head(&fleet).await).await;
}

/// Lets two clients overflow the window as fast as they can, and checks that each operation has one event.
async fn burst(fleet: &Fleet) {
    const FILES: usize = 200;
    let session = Sftp::login(fleet.sftp_port(1), USER).await.unwrap().unwrap();
    let folders = stream::iter(0..WINDOW).for_each_concurrent(32, async |number| {
        session.raw.mkdir(format!("/folder{number}"), FileAttributes::empty()).await.unwrap();
    });
    tokio::join!(folders, put(fleet, (0..FILES).map(|number| format!("file{number}"))));
    session.leave().await;
    until_found(fleet, "--kind session_closed", 3).await;
    let events = search(fleet, 1, "--kind mkdir --kind upload").await;
    let paths = column(&events, "/object_name");
    assert_eq!([paths.len(), BTreeSet::from_iter(&paths).len()], [1 + WINDOW + FILES; 2], "broken promise P6");
}

/// Kills the node right after an answer, while other uploads run. Returns the acknowledged paths.
async fn upload_until_killed(fleet: &Fleet) -> Vec<String> {
    let session = Sftp::login(fleet.sftp_port(1), USER).await.unwrap().unwrap();
    let uploads = stream::iter(0..).map(async |number: u32| {
        let path = format!("/cut-{number}");
        assert!(matches!(session.upload(&path, 100, 100).await, Upload::Stored));
        path
    });
    let acknowledged = uploads.buffer_unordered(4).take(40).collect().await;
    fleet.signal(1, Signal::KILL).unwrap();
    acknowledged
}

/// Uploads an empty file under each name with OpenSSH.
async fn put(fleet: &Fleet, names: impl IntoIterator<Item = String>) {
    let source = tempfile::NamedTempFile::new().unwrap();
    let batch = String::from_iter(names.into_iter().map(|name| format!("@put {} {name}\n", source.path().display())));
    let (is_ok, _, errors) =
        openssh_sftp_by_password(fleet.sftp_port(1), USER, &password_of(USER), &batch).await.unwrap();
    assert!(is_ok, "{errors}");
}

/// Flips one bit of `text` in a file. Unused parts of the file may hold copies, which are changed too.
fn flip(path: &Path, text: &[u8]) {
    let (bytes, file) = (std::fs::read(path).unwrap(), std::fs::File::options().write(true).open(path).unwrap());
    for (at, _) in (0..).zip(bytes.windows(text.len())).filter(|(_, found)| *found == text) {
        file.write_all_at(&[text[0] ^ 1], at).unwrap();
    }
}

async fn search(fleet: &Fleet, machine: usize, filter: &str) -> Value {
    let arguments = Vec::from_iter(["events", "-o", "json"].into_iter().chain(filter.split(' ')));
    serde_json::from_str(&fleet.admin(machine, &arguments).await.unwrap().ok().unwrap()).unwrap()
}

async fn finds_oldest(fleet: &Fleet, machine: usize) {
    for filter in ["--name oldest", "--path /oldest"] {
        let found = search(fleet, machine, filter).await;
        assert_eq!(column(&found, "/object_name"), ["/oldest"], "broken promise P6: {filter} on machine {machine}");
    }
}

async fn until_found(fleet: &Fleet, filter: &str, count: usize) -> Value {
    fleet.until(filter, async || Ok(search(fleet, 1, filter).await.get(count - 1).is_some())).await.unwrap();
    search(fleet, 1, filter).await
}

async fn until_metric(fleet: &Fleet, machine: usize, name: &str, is_raised: bool) {
    let rest = fleet.rest(machine).unwrap();
    fleet.until(name, async || Ok((rest.metric(name, "").await? > 0.0) == is_raised)).await.unwrap();
}

/// Returns the newest event's number and hash.
async fn head(fleet: &Fleet) -> (u64, String) {
    let rest = fleet.rest(1).unwrap();
    let last = rest.get("/api/v2/events?limit=1").await.unwrap().1["last"].as_u64().unwrap();
    let (_, page) = rest.get(&format!("/api/v2/events?since={}", last - 1)).await.unwrap();
    (last, column(&page["events"], "/hash")[0].to_owned())
}

/// Waits until a machine's own files hold the whole chain that leads to an event.
async fn until_verified(fleet: &Fleet, machine: usize, (last, hash): &(u64, String)) {
    let (data, head) = (fleet.data(machine), format!("{last}:{hash}"));
    let arguments = ["events", "verify", data.to_str().unwrap(), "--head", &head, "-o", "json"];
    let is_whole = async || {
        let output = fleet.run(&arguments).await?;
        Ok(output.code == 0 && is_complete(&serde_json::from_str(&output.stdout)?, *last))
    };
    if let Err(error) = fleet.until("the archive is whole", is_whole).await {
        panic!("{error:#}\n{:?}", fleet.run(&arguments).await);
    }
}
