//! Runs the manual's examples as they are printed, with only their ports changed.

use std::fs::Permissions;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::Duration;

use flotilla_jepsen::client::openssh_sftp;
use flotilla_jepsen::lab::Lab;
use tokio::process::Command;

use crate::sftpgo_client::{lacks_python, python, run};

fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

/// Joins a page's code blocks of one language.
fn code(page: &str, language: &str) -> String {
    let text = std::fs::read_to_string(in_repository(page)).unwrap();
    text.split("```").skip(1).step_by(2).filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect()
}

/// Runs a script in a folder that is set up as if a user had just run `make dev`. Returns its stdout and stderr
/// combined.
async fn shell(lab: &Lab, script: &str) -> String {
    let folder = tempfile::tempdir().unwrap();
    symlink(lab.folder(), folder.path().join("dev-data")).unwrap();
    symlink(in_repository("proto"), folder.path().join("proto")).unwrap();
    let script = format!("exec 2>&1; . dev-data/env\n{script}")
        .replace("-P 2022", &format!("-P {}", lab.sftp_port(1)))
        .replace("-p 2022", &format!("-p {}", lab.sftp_port(1)))
        .replace(":2022", &format!(":{}", lab.sftp_port(1)))
        .replace(":8080", &format!(":{}", lab.admin_port(1)));
    run("the example", Command::new("bash").args(["-c", &script]).current_dir(&folder)).await.unwrap().replace('\r', "")
}

/// Returns whether `text` matches `pattern`, in which `…` stands for any text.
fn matches(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('…') else { return pattern == text };
    let Some(text) = text.strip_prefix(start) else { return false };
    (0..=text.len()).filter_map(|at| text.get(at..)).any(|tail| matches(rest, tail))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_commands_for_users_print_what_the_manual_shows() {
    check_transcript("docs/users.md", 21).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_commands_for_rules_print_what_the_manual_shows() {
    check_transcript("docs/rules.md", 4).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_commands_for_groups_print_what_the_manual_shows() {
    check_transcript("docs/groups.md", 13).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_commands_for_folders_print_what_the_manual_shows() {
    check_transcript("docs/folders.md", 24).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_commands_for_logins_print_what_the_manual_shows() {
    check_transcript("docs/logins.md", 23).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_commands_for_directories_print_what_the_manual_shows() {
    let mut lab = Lab::start(1).await.unwrap();
    shell(&lab, &code("docs/directories.md", "sh")).await;
    lab.stop(1).await.unwrap();
    lab.restart(1).await.unwrap();
    lab.until_ready(Duration::from_secs(30)).await.unwrap();
    check_transcript_on(&lab, "docs/directories.md", 13).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_probe_prints_what_the_manual_shows() {
    check_transcript("docs/install.md", 4).await;
}

async fn check_transcript(page: &str, least_steps: usize) {
    let lab = Lab::start(1).await.unwrap();
    check_transcript_on(&lab, page, least_steps).await;
}

async fn check_transcript_on(lab: &Lab, page: &str, least_steps: usize) {
    let transcript = format!("\n{}", code(page, "console"));
    let steps: Vec<_> =
        transcript.split("\n$ ").skip(1).map(|step| step.split_once('\n').unwrap_or((step, ""))).collect();
    assert!(steps.len() >= least_steps, "{steps:?}");
    let commands: Vec<_> = steps.iter().map(|(command, _)| *command).collect();
    let output = shell(lab, &commands.join("\nprintf '\\0'\n")).await;
    assert_eq!(output.split('\0').count(), steps.len(), "{output}");
    for ((command, expected), printed) in steps.into_iter().zip(output.split('\0')) {
        assert!(matches(expected.trim(), printed.trim()), "$ {command}\n{printed}\nThe manual shows:\n{expected}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_grpc_program_creates_a_user_with_a_quota() {
    if lacks_python() {
        return;
    }

    let activate = python("grpcio-tools", "grpc_tools").await.unwrap().with_file_name("activate");
    let lab = Lab::start(1).await.unwrap();
    let (generate, program) = (code("docs/api.md", "sh"), code("docs/api.md", "python"));
    let output = shell(&lab, &format!(". {activate:?}\n{generate}python - <<'END'\n{program}END")).await;
    assert!(output.lines().any(|line| line == "10737418240"), "{output}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_hook_script_refuses_a_file_without_the_header_under_any_name() {
    let folder = tempfile::tempdir().unwrap();
    let hook = folder.path().join("hook");
    std::fs::write(&hook, code("docs/actions.md", "sh")).unwrap();
    std::fs::set_permissions(&hook, Permissions::from_mode(0o755)).unwrap();
    let config = |_, _| format!("[actions]\nexecute_on = ['upload']\nexecute_sync = ['upload']\nhook = {hook:?}\n");
    let lab = Lab::plan_configured(1, config).unwrap().start().await.unwrap();
    let key = lab.folder().join("demo.key");
    for (name, content, accepted) in [("a.csv", "item,count\n", true), ("b.csv", "x\n", false), ("c.tmp", "x\n", false)]
    {
        let file = folder.path().join(name);
        std::fs::write(&file, content).unwrap();
        let (ok, _, errors) = openssh_sftp(lab.sftp_port(1), "demo", &key, &format!("put {file:?}\n")).await.unwrap();
        let stored = lab.folder().join("files/demo").join(name).exists();
        assert_eq!((ok, stored), (accepted, accepted), "{name}: {errors}");
    }
}
