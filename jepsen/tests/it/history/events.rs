//! Tests what the events of real clients say, and that their hook calls arrive.

use std::cell::Cell;
use std::time::Duration;

use flotilla_jepsen::client::{Sftp, SshClient};
use flotilla_jepsen::lab::Lab;
use flotilla_jepsen::launch::port;
use flotilla_jepsen::net::Plane;
use futures::future::join_all;
use russh_sftp::protocol::{FileAttributes, OpenFlags};
use serde_json::Value;

use super::column;

const SOON: Duration = Duration::from_secs(30);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_tell_keys_names_downloads_refusals_and_the_life_of_a_file() {
    let lab = Lab::start(1).await.unwrap();
    keys_and_names(&lab).await;
    life_of_a_file(&lab).await;
    refusals(&lab).await;
    flood(&lab).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hook_calls_outlast_an_outage_and_a_refused_one_can_be_sent_again() {
    let plan = Lab::plan_configured(1, |_, offset| {
        let port = port(offset, Plane::Clients, 9);
        format!("[actions]\nhook = 'http://127.0.0.1:{port}/'\nexecute_on = ['upload']\ntimeout_seconds = 2")
    });
    play(&plan.unwrap().start().await.unwrap(), "hooks").await;
}

async fn keys_and_names(lab: &Lab) {
    let fingerprint = play(lab, "eighth_key").await;
    let history = rows(lab, "user history sender --all").await;
    for detail in ["/details/keys_added", "/details/key"] {
        assert_eq!(column(&history, detail).into_iter().find(|key| !key.is_empty()), Some(fingerprint.trim()));
    }
    let uploads = rows(lab, "events --user sender --kind upload").await;
    assert_eq!(column(&uploads, "/object_name"), [r"/caf\xe8", r"/caf\xe9"]);
    assert_eq!(column(&rows(lab, r"events --name 'caf\xe9'").await, "/object_name"), [r"/caf\xe9"]);
}

async fn life_of_a_file(lab: &Lab) {
    play(lab, "exchange").await;
    let key = lab.folder().join("demo.key");
    let client = SshClient::login_with_key(lab.sftp_port(1), "reader", &key).await;
    let session = client.unwrap().unwrap().sftp().await.unwrap();
    let handle = session.raw.open("/invoice", OpenFlags::READ, FileAttributes::empty()).await.unwrap().handle;
    session.raw.read(&handle, 0, 10).await.unwrap();
    session.raw.close(handle).await.unwrap();
    session.raw.remove("/invoice").await.unwrap();
    session.leave().await;
    for file in ["sender /draft", "reader /invoice"] {
        let life = rows(lab, &format!("events file {file}")).await;
        assert_eq!(column(&life, "/kind"), ["upload", "rename", "download", "download", "delete"], "{file}");
        assert_eq!(column(&life, "/details/username"), ["sender", "sender", "reader", "reader", "reader"]);
        assert_eq!(column(&life, "/details/reached_end"), ["", "", "true", "false", ""]);
    }
}

async fn refusals(lab: &Lab) {
    play(lab, "refusals").await;
    let refused = rows(lab, "events --user demo --status refused").await;
    assert_eq!(column(&refused, "/object_name"), ["/too-large", "/out/not-allowed", "/one-too-many"]);
    assert_eq!(column(&refused, "/kind"), ["upload_refused"; 3]);
    for (reason, word) in column(&refused, "/details/reason").iter().zip(["quota", "denied", "quota"]) {
        assert!(reason.to_lowercase().contains(word), "{reason}");
    }
}

/// Refuses one user's opens, beyond the number at which they are slowed, until another user has finished a transfer.
async fn flood(lab: &Lab) {
    lab.user("flooder", 0, 0, 0).await.unwrap();
    let session = Sftp::login(lab.sftp_port(1), "flooder").await.unwrap().unwrap();
    let (refused, is_over) = (Cell::new(0), Cell::new(false));
    let flooding = join_all((0..32).map(async |_| {
        while !is_over.get() {
            session.download("/absent").await.unwrap_err();
            refused.set(refused.get() + 1);
        }
    }));
    tokio::join!(flooding, async {
        lab.until(SOON, "the flood is under way", async || Ok(refused.get() > 1_200)).await.unwrap();
        lab.shell("sftp sender@n1 'put large' 'get large back'; cmp large back").await.unwrap();
        is_over.set(true);
    });
    session.download("/no\0path").await.unwrap_err();
    session.leave().await;
    let events = rows(lab, "events --user flooder --status refused").await;
    assert_eq!(column(&events, "/kind").len(), refused.get() + 1, "broken promise P6");
}

/// Runs a function of `clients.sh`, and returns its output.
async fn play(lab: &Lab, function: &str) -> String {
    let script = format!("HERE='{}/tests/it/history'; . \"$HERE/clients.sh\"; {function}", env!("CARGO_MANIFEST_DIR"));
    lab.shell(&script).await.unwrap_or_else(|error| panic!("{error:#}"))
}

/// Returns a command's rows once all sessions are closed. A session is closed only after its events.
async fn rows(lab: &Lab, command: &str) -> Value {
    lab.sessions_left(0).await.unwrap();
    serde_json::from_str(&lab.shell(&format!("flotilla {command} -o json")).await.unwrap()).unwrap()
}
