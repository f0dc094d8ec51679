"""No suite of `.ci/suites` excludes a file that it needs."""

import json
import re
import shlex
import subprocess
from pathlib import Path

import pytest
from git import git
from suites import matches, read_suites

ROOT = Path(__file__).parents[2]
FILES = [path for path in git(ROOT, "ls-files", "-coz", "--exclude-standard").split("\0") if (ROOT / path).is_file()]
SUITES = read_suites(ROOT)
PYTEST_FOLDERS = {path.split("/")[1] for path in FILES if re.fullmatch(r"jepsen/\w+/test_\w+\.py", path)}
# Only `make test` runs these, and it always runs.
QUICK_TESTS = ["jepsen/tests/it/manual.rs", "jepsen/tests/it/demonstration.rs"]

each_suite = pytest.mark.parametrize("suite", SUITES, ids=lambda suite: suite.name)


@pytest.fixture(scope="module")
def packages():
    metadata = subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version=1"], cwd=ROOT)
    return {package["name"]: package for package in json.loads(metadata)["packages"]}


def folder_of(package):
    return str(Path(package["manifest_path"]).parent.relative_to(ROOT))


@each_suite
def test_the_source_of_its_crates_and_their_dependencies_counts(suite, packages):
    needed = list(suite.crates)
    for name in needed:
        for dependency in packages[name]["dependencies"]:
            is_built = dependency["kind"] != "dev" or name in suite.crates
            if is_built and "path" in dependency and dependency["name"] not in needed:
                needed.append(dependency["name"])

    parts = ["src/*", "assets/*", "changes/*", "proto/*", "build.rs"]
    patterns = [f"{folder_of(packages[name])}/{part}" for name in needed for part in parts]
    sources = [path for path in FILES if matches(path, patterns)]
    assert len(sources) > 50
    assert [path for path in sources if not suite.depends_on(path)] == []


@each_suite
def test_each_path_that_its_tests_name_counts(suite, packages):
    own = [*suite.reads, *(f"{folder_of(packages[name])}/tests/*" for name in suite.crates if name != "flotilla")]
    tests = [path for path in FILES if matches(path, own) and path.endswith((".py", ".js", ".rs", ".sh"))]
    assert tests

    for test in tests:
        if test in QUICK_TESTS or test.endswith("screenshot.js"):
            continue
        assert suite.depends_on(test)

        code = re.sub(r'(?m)^\s*(#|//|""").*', "", (ROOT / test).read_text())
        for module in re.findall(r"(?m)^from support\.(\w+)", code):
            if f"jepsen/support/{module}.py" not in tests:
                tests.append(f"jepsen/support/{module}.py")

        for named in re.findall(r'(?:"|\.\./|}/)(\w+[./][\w./-]+)["`]', code):
            for path in FILES:
                if path == named or path.startswith(named + "/"):
                    assert suite.depends_on(path), f"{test} names {named}: add it to `reads` of {suite.name}"


@each_suite
def test_a_new_file_and_the_builds_settings_count(suite):
    for path in ["new/file", "Cargo.lock", "api/Cargo.toml", "Makefile", ".cargo/config.toml", ".ci/clippy-compiler"]:
        assert suite.depends_on(path)


def test_each_pytest_suite_is_in_the_gate():
    commands = " ".join(suite.command for suite in SUITES)
    assert PYTEST_FOLDERS - set(re.findall(r"\w+", commands)) == {"kubernetes", "shares"}


def test_the_tests_on_swift_and_tahoe_run_in_exactly_one_suite():
    left_out = set()
    made_up = []
    for suite in SUITES:
        settings = dict(word.split("=", 1) for word in shlex.split(suite.command) if "=" in word)
        if settings.get("MARKS") == "extra_server":
            made_up += settings["SUITES"].split()
        elif "MARKS" in settings:
            assert settings["MARKS"] == "not extra_server"
            left_out.update(settings["SUITES"].split())

    assert sorted(made_up) == sorted(left_out)


def test_a_pytest_suite_is_imported_by_no_other_code():
    for path in FILES:
        if matches(path, ["jepsen/*.py"]):
            imported = re.findall(r"(?m)^\s*(?:from|import) (\w+)", (ROOT / path).read_text())
            assert PYTEST_FOLDERS.isdisjoint(imported), f"{path}: move what suites share to jepsen/support"
