//! Tests everyday transfers with real client programs. The scripts are in `transfers/`.

use std::time::Duration;

use flotilla_jepsen::lab::{Lab, Sshd, binary};

const SOON: Duration = Duration::from_secs(30);

/// Sources `transfers/{script}.sh`, runs the shell command `call` if it is not empty, and returns the output.
async fn play(lab: &Lab, script: &str, call: &str) -> String {
    let script = format!("HERE='{}/tests/it/transfers'; . \"$HERE/{script}.sh\"; {call}", env!("CARGO_MANIFEST_DIR"));
    lab.shell(&script).await.unwrap_or_else(|error| panic!("{error:#}"))
}

/// Restarts a node with the extra settings in `toml`. The text `LAB` in them is replaced by the test cluster's folder.
async fn configure(lab: &mut Lab, node: usize, toml: &str) {
    let folder = lab.folder().join(format!("node{node}/conf.d"));
    std::fs::create_dir_all(&folder).unwrap();
    std::fs::write(folder.join("test.toml"), toml.replace("LAB", lab.folder().to_str().unwrap())).unwrap();
    lab.stop(node).await.unwrap();
    lab.restart(node).await.unwrap();
    lab.until_ready(SOON).await.unwrap();
}

/// Interrupts uploads of real client programs, and checks that resuming through another node stores the right bytes.
/// Each client is interrupted twice per round, and `FLOTILLA_ROUNDS` sets the number of rounds.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cut_uploads_are_resumed_through_another_node_without_a_wrong_byte() {
    let mut lab = Lab::start(3).await.unwrap();
    let mut resumed = String::new();
    for round in 0..std::env::var("FLOTILLA_ROUNDS").map_or(2, |rounds| rounds.parse().unwrap()) {
        let (kills, is_back_first) = (round % 3 == 1, round % 6 == 4);
        let victim = if kills { lab.pid(2).to_string() } else { String::new() };
        play(&lab, "resume", &format!("interrupt {round} {victim}")).await;
        if is_back_first {
            lab.restart(2).await.unwrap();
        }
        resumed += &play(&lab, "resume", "finish").await;
        if kills && !is_back_first {
            lab.restart(2).await.unwrap();
        }
        lab.until_ready(SOON).await.unwrap();
        lab.shell("soon fails staged 1").await.unwrap();
    }
    lab.shell("soon counts 0 0").await.unwrap();
    for client in ["openssh", "lftp", "putty"] {
        println!("{client} has resumed {} times", resumed.matches(client).count());
        assert!(resumed.contains(client), "{client} always began anew");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_upload_frees_its_quota_and_is_not_resumed_onto_the_old_file() {
    play(&Lab::start(1).await.unwrap(), "remove_kept", "").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_preset_makes_its_folders_and_allows_what_it_says() {
    play(&Lab::start(1).await.unwrap(), "presets", "").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copies_links_scp_and_checksums_are_counted_judged_and_told() {
    let lab = Lab::start(2).await.unwrap();
    for part in ["replacing", "extensions", "by_scp", "bad_scp", "commands", "rights", "events"] {
        play(&lab, "verbs", part).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scp_stores_the_same_files_as_openssh_for_each_form_and_client() {
    play(&Lab::start(1).await.unwrap(), "scp", "").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_classic_ways_can_be_chosen() {
    let classic = "log.compat = 'sftpgo-0.9'\n[sftp]\nupload_mode = 0\nsetstat_mode = 1\numask = '007'\n\
                   create_missing_folders = true\nrename_replaces = true\ncommands = ['pwd']";
    let lab = Lab::plan(2).configure(1, classic).configure(2, "sftp.upload_mode = 1").start().await.unwrap();
    play(&lab, "classic", "").await;

    let (status, _) = lab.rest(1).unwrap().get("/api/v2/users/absent?token=sesame").await.unwrap();
    let uri = format!("http://127.0.0.1:{}/api/v2/users/absent", lab.admin_port(1));
    lab.until(SOON, "the request is logged", async || Ok(!lab.logged(1, "uri", &uri)?.is_empty())).await.unwrap();
    let line = lab.logged(1, "uri", &uri).unwrap().remove(0);
    let texts = ["sender", "level", "method", "proto", "user_agent"].map(|name| line[name].clone());
    assert_eq!(texts, ["httpd", "info", "GET", "HTTP/1.1", ""]);
    assert_eq!(line["resp_status"], status);
    assert!(line["resp_size"].is_u64() && line["elapsed_ms"].is_u64(), "{line}");
    assert!(line["remote_addr"].is_string() && line["request_id"].is_string(), "{line}");
    assert!(!lab.log(1).contains("sesame"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_program_hears_of_each_action_once_also_when_its_node_dies() {
    let hooks = tempfile::tempdir().unwrap();
    let hook = hooks.path().join("hook");
    let all = format!("[actions]\nhook = {hook:?}\nexecute_on = ['upload', 'download', 'rename', 'pre-delete']");
    let waits = "[actions]\nexecute_sync = ['upload']\ntimeout_seconds = 3";
    let lab = Lab::plan(3).configure_all(&all).configure(3, waits).start().await.unwrap();
    for part in [&format!("install {hook:?}"), "variables", "verdicts", &format!("death {}", lab.pid(2))] {
        play(&lab, "program", part).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_url_gets_signed_actions_and_may_hang_fail_or_answer_at_length() {
    let mut lab = Lab::start(1).await.unwrap();
    lab.shell("umask 077; echo sesame >secret; printf 'X-Team: files\\r\\n' >headers").await.unwrap();
    let hook = format!(
        "hook = 'http://a:b%40@127.0.0.1:{}/'\nheaders_file = 'LAB/headers'\nsecret_file = 'LAB/secret'",
        lab.sftp_port(9)
    );
    configure(&mut lab, 1, &format!("[actions]\n{hook}\nexecute_on = ['pre-upload', 'mkdir']\ntimeout_seconds = 3"))
        .await;
    play(&lab, "url", "").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn behind_a_real_sshd_the_clusters_limits_hold() {
    let mut lab = Lab::start(2).await.unwrap();
    let files = lab.files().display().to_string();
    configure(&mut lab, 2, &format!("[subsystem]\nsocket = 'LAB/socket'\nmin_uid = 0\nbase_home_dir = '{files}'"))
        .await;
    let command =
        format!("{} subsystem -c {} -j -p -v -d {files}", binary().unwrap().display(), lab.folder().display());
    let _sshd = Sshd::start(&lab, &format!("/opt/wrapper\nForceCommand {command}")).unwrap();
    play(&lab, "subsystem", "").await;
}
