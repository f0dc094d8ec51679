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

/// Replaces the default ports of `flotilla dev` by those of `lab`.
fn with_ports_of(lab: &Lab, text: &str) -> String {
    const PORTS: [u16; 12] = [2022, 2023, 2024, 8080, 8180, 8280, 8082, 8182, 8282, 8083, 8183, 8283];

    let mut replaced = String::new();
    for piece in text.split_inclusive(|letter: char| !letter.is_ascii_digit()) {
        let digits = piece.trim_end_matches(|letter: char| !letter.is_ascii_digit());
        let is_port = [":", "-P ", "-p ", "port "].iter().any(|before| replaced.ends_with(before));

        match digits.parse::<u16>() {
            Ok(port) if is_port && PORTS.contains(&port) => {
                replaced += &piece.replace(digits, &(port + lab.port_offset()).to_string());
            }
            _ => replaced += piece,
        }
    }
    replaced
}

/// Joins runs of spaces, because a table's columns are as wide as its ports and paths.
fn without_padding(text: &str) -> String {
    let words = Vec::from_iter(text.trim().split(' ').filter(|word| !word.is_empty()));
    words.join(" ")
}

/// Runs a script in a folder that is set up as if a user had just run `make dev`. Returns its stdout and stderr
/// combined.
async fn shell(lab: &Lab, script: &str) -> String {
    let folder = tempfile::tempdir().unwrap();
    symlink(lab.folder(), folder.path().join("dev-data")).unwrap();
    symlink(in_repository("proto"), folder.path().join("proto")).unwrap();
    let script = with_ports_of(lab, &format!("exec 2>&1; . dev-data/env\n{script}"));
    run("the example", Command::new("bash").args(["-c", &script]).current_dir(&folder)).await.unwrap().replace('\r', "")
}

/// Returns whether `text` matches `pattern`, in which `…` stands for any text.
fn matches(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('…') else { return pattern == text };
    let (middle, end) = rest.rsplit_once('…').unwrap_or(("", rest));
    let Some(mut text) = text.strip_prefix(start) else { return false };

    for part in middle.split('…') {
        let Some((_, after)) = text.split_once(part) else { return false };
        text = after;
    }
    text.ends_with(end)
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_readme_shows_a_limit_that_holds_when_a_node_dies() {
    let lab = Lab::start_with(3, &["--portal"]).await.unwrap();
    check_transcript_on(&lab, "README.md", 6).await;

    // The example has killed node 1, so another node must answer the reader's next commands.
    assert!(shell(&lab, "flotilla cluster status").await.contains("node2"));
    assert!(shell(&lab, "flotilla user update demo --max-sessions 2").await.contains("user demo is updated"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_quick_start_prints_what_the_manual_shows() {
    check_transcript_on_three_nodes("docs/quick-start.md", 12).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_commands_for_the_portal_print_what_the_manual_shows() {
    check_transcript_on_three_nodes("docs/portal.md", 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_commands_for_automations_print_what_the_manual_shows() {
    check_transcript_on_three_nodes("docs/automations.md", 4).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_commands_for_tenants_print_what_the_manual_shows() {
    check_transcript_on_three_nodes("docs/tenants.md", 4).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_commands_for_an_import_print_what_the_manual_shows() {
    if lacks_python() {
        return;
    }

    check_transcript_on_three_nodes("docs/import.md", 4).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_login_is_explained_as_the_manual_shows() {
    check_transcript_on_three_nodes("docs/troubleshooting.md", 2).await;
}

async fn check_transcript_on_three_nodes(page: &str, least_steps: usize) {
    let lab = Lab::start_with(3, &["--portal"]).await.unwrap();
    check_transcript_on(&lab, page, least_steps).await;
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
        let pattern = without_padding(&with_ports_of(lab, expected));
        assert!(matches(&pattern, &without_padding(printed)), "$ {command}\n{printed}\nThe manual shows:\n{expected}");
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
