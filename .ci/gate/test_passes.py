"""Runs the gate's scripts on a small repository, whose suites are shell commands. `make` only prints its targets."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from git import git

HERE = Path(__file__).parent
SUITES = """
[paths]
pages = ["*.md"]

[code]
command = "echo ran code"
minutes = 1
short = true
excludes = ["pages"]

[manual]
command = "echo ran manual; . ~/behaviour"
minutes = 2
short = true
excludes = ["pages"]
reads = ["guide.md"]

[extra]
command = "echo ran extra"
minutes = 1
excludes = []
"""
BOTH = ["code", "manual"]
# The command of a suite that skips a test, and the reason that the gate must show.
SKIPS = {
    "suite": ("echo SKIPPED: no root", "SKIPPED: no root"),
    "deploy": ("echo 'SKIPPED  chart: no helm'", "chart: no helm"),
    "rust": ("echo skipped: no FUSE", "skipped: no FUSE"),
    "pytest": (
        f"""cd; echo 'import pytest\ndef test_disk(): pytest.skip("no loop device")' >test_it.py
        {sys.executable} -m pytest --quiet -rfEs test_it.py""",
        "test_it.py:2: no loop device",
    ),
    "node": (
        """cd; echo 'require("node:test")("a drop", { skip: "no browser" }, () => {})' >it.test.js
        node --test --test-reporter=spec it.test.js""",
        "# no browser",
    ),
}


class Repository:
    def __init__(self, home):
        self.home = home
        self.folder = home / "source"
        self.cache = home / ".cache/flotilla-ci"

        git(home, "init", "--quiet", self.folder)
        shutil.copytree(HERE.parent, self.folder / ".ci")
        (home / "bin").mkdir()
        (home / "bin/python3").symlink_to(sys.executable)
        for program in [home / "bin/make", home / "bin/cargo", self.folder / ".ci/as-user"]:
            program.write_text('#!/bin/sh\necho "${0##*/} $*"\n')
            program.chmod(0o755)

        self.commit({".ci/suites": SUITES, "main.rs": "", "guide.md": "", "other.md": ""})
        self.let_manual("true")

    def commit(self, files):
        for name, text in files.items():
            (self.folder / name).write_text(text)
        git(self.folder, "add", "--all")
        git(self.folder, "-c", "user.name=test", "-c", "user.email=", "commit", "--quiet", "-m", "Change")

    def let_manual(self, commands):
        """Changes what the suite `manual` does, without a change of its inputs."""
        (self.home / "behaviour").write_text(commands)

    def start(self, *words, **variables):
        environment = {"HOME": str(self.home), "PATH": f"{self.home}/bin:{os.environ['PATH']}"} | variables
        line = [sys.executable, "-B", HERE / "start.py", *words]
        return subprocess.Popen(line, cwd=self.folder, env=environment, stdout=subprocess.PIPE, text=True)

    def gate(self, *words, status=0, **variables):
        """Returns the suites that have run."""
        process = self.start(*words, **variables)
        self.output = process.communicate()[0]
        assert process.returncode == status, self.output
        return [line[4:] for line in self.output.splitlines() if line.startswith("ran ")]


@pytest.fixture
def repository(tmp_path):
    return Repository(tmp_path)


def test_a_change_voids_only_the_passes_that_depend_on_it(repository):
    assert repository.gate() == BOTH

    for name, due in [("other.md", []), ("guide.md", ["manual"]), ("main.rs", BOTH), ("new file ü", BOTH)]:
        repository.commit({name: "changed"})
        assert repository.gate() == due

    repository.commit({".ci/suites": SUITES.replace("ran code", "ran code; true")})
    assert repository.gate() == ["code"]


def test_a_fresh_clone_keeps_the_passes_and_the_file_times(repository):
    repository.gate()
    file = repository.cache / "checkout/main.rs"
    written = file.stat().st_mtime_ns

    git(repository.home, "clone", "--quiet", "--depth=1", f"file://{repository.folder}", "clone")
    repository.folder = repository.home / "clone"
    assert repository.gate() == []

    shutil.rmtree(repository.folder / ".git")
    assert repository.gate() == []
    assert file.stat().st_mtime_ns == written


def test_uncommitted_changes_count_unless_they_are_left_out(repository):
    repository.gate()
    (repository.folder / "main.rs").write_text("changed")

    assert repository.gate("--committed") == []
    assert "WITHOUT the uncommitted changes" in repository.output
    assert repository.gate() == BOTH


def test_a_failure_voids_an_earlier_pass_and_marks_a_later_one(repository):
    repository.gate()
    repository.let_manual("false")
    assert repository.gate("--all", status=1) == [*BOTH, "extra"]

    repository.let_manual("true")
    assert repository.gate() == ["manual"]
    assert "second try: the whole suite" in repository.output


def test_a_stored_pass_names_its_flaky_tests(repository):
    repository.let_manual('echo timed out > "$FLOTILLA_TEST_REPORTS/a_test.flaky"')
    repository.gate()
    assert "timed out" in repository.output

    assert repository.gate() == []
    assert "second try: a_test" in repository.output


def test_the_short_gate_names_what_it_leaves_to_the_full_one(repository):
    assert repository.gate() == BOTH
    assert repository.output.splitlines()[-3] == "== left to `make check`: extra"
    assert "sim-program" not in repository.output

    assert repository.gate("--full") == ["extra"]
    assert "left to" not in repository.output
    assert "sim-program" in repository.output


@pytest.mark.parametrize(("commands", "reason"), SKIPS.values(), ids=SKIPS.keys())
def test_a_skip_fails_the_gate_voids_the_pass_and_is_named_last(repository, commands, reason):
    repository.gate()
    repository.let_manual(commands)
    repository.gate("--all", status=1)

    skip, verdict, _commit = repository.output.splitlines()[-3:]
    assert skip.startswith("== not run in manual: ")
    assert skip.endswith(reason)
    assert "NOT PASSED" in verdict

    repository.let_manual("true")
    assert repository.gate() == ["manual"]
    assert "FLAKY" not in repository.output


def test_a_suite_that_changes_the_checkout_gets_no_pass(repository):
    repository.let_manual("echo mended > main.rs")
    repository.gate(status=1)
    assert repository.gate(status=1) == ["manual"]


def test_a_damaged_pass_does_not_count(repository):
    repository.gate()
    next(repository.cache.glob("passes/code-*")).write_text("")
    assert repository.gate() == ["code"]


def test_no_variable_can_weaken_a_suite(repository):
    repository.let_manual('echo "ran with $ARGS$MAKEFLAGS$FLOTILLA_BIN$PIP_CERT"')
    assert "with ca.pem" in repository.gate(ARGS="-k none", MAKEFLAGS="i", FLOTILLA_BIN="old", PIP_CERT="ca.pem")


def test_a_run_excludes_a_second_one_and_can_stop_and_continue(repository):
    os.mkfifo(repository.home / "pipe")
    repository.let_manual("trap 'exit 0' INT; cat ~/pipe")

    with repository.start() as first, open(repository.home / "pipe", "w"):
        assert repository.gate(status=1) == []
        first.terminate()
        assert first.wait() == 130

    repository.let_manual("true")
    assert repository.gate() == ["manual"]
    assert "FLAKY" not in repository.output


def test_a_run_that_outlives_its_starter_still_excludes_a_second_one(repository):
    os.mkfifo(repository.home / "pipe")
    repository.let_manual("echo true >~/behaviour; cat ~/pipe")

    with repository.start() as first:
        with open(repository.home / "pipe", "w"):
            first.kill()
            first.wait()
            assert repository.gate(status=1) == []

        assert "== manual passed" in first.stdout.read()
