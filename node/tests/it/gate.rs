//! Tests of the CI gate's retry scripts: `.ci/attempt`, `.ci/twice` and `.ci/flaky`.

use std::process::Command;

use crate::tidy::root;

#[derive(Debug, PartialEq)]
struct Outcome {
    passes: bool,
    runs: usize,
    is_listed_as_flaky: bool,
}

/// Runs a fake test through the retry script `.ci/twice`. The fake test prints `message` and fails on its first
/// `failures` runs, and passes afterwards.
fn run_twice(failures: usize, message: &str) -> Outcome {
    let folder = tempfile::tempdir().unwrap();
    let script = |name: &str| {
        let mut command = Command::new(root().join(".ci").join(name));
        command.current_dir(folder.path()).env("FLOTILLA_TEST_REPORTS", folder.path().join("reports"));
        command
    };
    let test = format!(r#"echo >>runs; [ "$(wc -l <runs)" -gt {failures} ] || {{ echo "$0" >&2; exit 1; }}"#);
    let ran = script("twice").args(["a/test", "bash", "-c", &test, message]).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&ran.stderr).contains(message), failures > 0, "{ran:?}");
    let list = String::from_utf8(script("flaky").output().unwrap().stdout).unwrap();
    Outcome {
        passes: ran.status.success(),
        runs: std::fs::read_to_string(folder.path().join("runs")).unwrap().lines().count(),
        is_listed_as_flaky: list.contains("FLAKY a-test") && list.contains(message.lines().last().unwrap()),
    }
}

const TIMEOUT: &str = "thread 'a' (7) panicked at jepsen/src/lab.rs:1:2:\nwaited 60s in vain";

#[test]
fn a_test_that_passes_runs_once() {
    assert_eq!(run_twice(0, TIMEOUT), Outcome { passes: true, runs: 1, is_listed_as_flaky: false });
}

#[test]
fn a_test_that_passes_on_its_second_run_is_listed_with_its_first_failure() {
    for message in [TIMEOUT, "thread 'a' (7) panicked at node/ssh/tests/it/cuts.rs:1:2:\nnever", "FAILED: a boot"] {
        assert_eq!(run_twice(1, message), Outcome { passes: true, runs: 2, is_listed_as_flaky: true }, "{message}");
    }
}

#[test]
fn a_test_gets_no_third_run() {
    assert_eq!(run_twice(2, TIMEOUT), Outcome { passes: false, runs: 2, is_listed_as_flaky: false });
}

#[test]
fn a_broken_promise_or_a_panic_of_the_product_gets_no_second_run() {
    for message in [
        "thread 'a' (7) panicked at jepsen/tests/it/slots.rs:1:2:\nbroken promise P1: one slot",
        "thread 'tokio-rt-worker' (7) panicked at raft/model/src/apply.rs:1:2:\nrows",
        "thread 'raft' (7) panicked at /registry/openraft/src/tests/log.rs:1:2:\nindex",
        r#"{"level":"error","sender":"panic","message":"panicked at node/src/serve.rs:1:2:\nno"}"#,
    ] {
        assert_eq!(run_twice(1, message), Outcome { passes: false, runs: 1, is_listed_as_flaky: false }, "{message}");
    }
}

#[test]
fn a_skipped_check_is_listed_and_fails_only_the_gate() {
    let report = tempfile::NamedTempFile::new().unwrap();
    let run = |output: &str, no_skips: &str| {
        let xml = format!("<testcase name=\"a::b\" classname=\"vfs\">\n  <system-err>{output}\n</system-err>");
        std::fs::write(report.path(), xml).unwrap();

        let mut script = Command::new(root().join(".ci/skipped"));
        let ran = script.arg(report.path()).env("FLOTILLA_NO_SKIPS", no_skips).output().unwrap();
        (ran.status.success(), String::from_utf8(ran.stdout).unwrap().contains("SKIPPED vfs a::b: it needs root"))
    };

    assert_eq!(run("skipped: it needs root", ""), (true, true));
    assert_eq!(run("running 1 test\nskipped: it needs root", "1"), (false, true));
    assert_eq!(run("rows skipped: 2", "1"), (true, false));
}

#[test]
fn the_skipped_checks_are_selected_for_a_run_as_root() {
    let report = tempfile::NamedTempFile::new().unwrap();
    let case = |name, output| format!("<testcase name=\"{name}\" classname=\"vfs::it\">\n<system-out>{output}\n");
    std::fs::write(&report, case("a::b", "skipped: it needs root") + &case("a::c", "ok")).unwrap();

    let ran = Command::new(root().join(".ci/skipped")).arg("--filterset").arg(report.path()).output().unwrap();
    assert_eq!(String::from_utf8(ran.stdout).unwrap(), "(binary_id(=vfs::it) & test(=a::b)) | none()\n");
}
