"""Tests that a restriction either works or gets a warning. Real uploads and the shell are the judges."""

import json
import random
import re
import subprocess

import pytest
from support.cluster import PROGRAM
from support.ftp_cluster import FtpCluster
from support.servers import ok

# The ways in which other programs name an ending, a list, a folder's files and the user.
ENDINGS = ["*.E", ".E", "E", "**/*.E", "%.E", r"\.E$", r".*\.E", r"^.+\.E", '"*.E"', "'*.E'", "!*.E", "- *.E", r"\*.E"]
SEPARATORS = [",", ";", "|", " ", ", ", ":", "+", "&", " or ", "\n", "\t"]
FOLDERS = ["/in/*", "/*", "/**", "/in/**", "/i?", "/in/*.E", "/in/*.*", "/in ", "/in,/out", "/{in,out}", "/in\\"]
PLACEHOLDERS = ["%u", "%USERNAME%", "{username}", "{{.Name}}", "$USER", "${user}", "<user>", "~", "%username%"]
PLACEHOLDERS += ["ftp-@USER@", "__USER__"]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    yield from FtpCluster(tmp_path_factory.mktemp("restrictions")).serve(nodes=1)


def warnings(answer, field):
    """A new group or folder has its warnings only in a header."""
    given = ok(answer).json().get("warnings") or [answer.headers.get("flotilla-warning", "")]
    return [one for one in given if one.startswith(field)]


def printed(*words):
    done = subprocess.run([PROGRAM, *map(str, words)], capture_output=True, text=True, check=True)
    return done.stdout + done.stderr


def command(cluster, *words):
    return printed(*words, "--endpoint", cluster.admins[0], "--token-file", cluster.folder / "admin.token")


def is_refused(cluster, name, path):
    (cluster.files.folder / name / path[1:]).parent.mkdir(parents=True, exist_ok=True)
    client = cluster.client(name)
    try:
        client.write(path, b"")
    except PermissionError:
        return True
    finally:
        client.leave()
    return False


def random_pattern(ending):
    pattern = random.choice(ENDINGS)
    if random.random() < 0.4:
        pattern = random.choice([pattern, "*.E"])
        pattern += random.choice(SEPARATORS) + pattern.replace("E", "bat")
    return pattern.replace("E", ending)


@pytest.mark.parametrize("rounds", [10, pytest.param(150, marks=pytest.mark.long)])
def test_a_restriction_gets_a_warning_exactly_if_the_upload_passes(cluster, rounds):
    def denying(path, pattern):
        return "file_patterns", {"filters": {"file_patterns": [{"path": path, "denied_patterns": [pattern]}]}}

    wrong = []
    for _ in range(rounds):
        ending = "".join(random.choices("acdelmpsx", k=3))
        folder = random.choice(FOLDERS).replace("E", ending)
        # A permission for /in/* is a usual one for subfolders, and /** happens to cover /in.
        protected = "/in" if folder in ("/in/*", "/**") else folder

        for field, settings in [
            denying(random.choice(["/", "/in"]), random.choice(["*.", "r*.", "[q-s]?port."]) + ending),
            denying("/in", random_pattern(ending)),
            denying(folder, f"*.{ending}"),
            ("permissions", {"permissions": {"/": ["*"], protected: ["list"]}}),
        ]:
            user = cluster.record(**settings)
            warned = warnings(cluster.rest("POST", "users", user), field)
            if bool(warned) == is_refused(cluster, user["username"], f"/in/report.{ending}"):
                wrong.append((settings, warned))

    assert not wrong, f"{len(wrong)} of {4 * rounds}"


def test_retention_and_automations_follow_the_same_rule(cluster):
    def automation(field, value):
        body = {"name": cluster.record()["username"], "on": "arrival", "move_to": "/done", "disabled": True}
        return warnings(cluster.rest("POST", "automations", body | {field: value}), field)

    def retention(path):
        user = cluster.record(filters={"retention": [{"path": path, "retention": 1}]})
        return warnings(cluster.rest("POST", "users", user), "retention")

    assert [path for path in ["/in", *FOLDERS] if not retention(path)] == ["/in"]
    assert [path for path in ["/in", *FOLDERS] if not automation("path", path)] == ["/in"]
    lists = ["*.csv,!x*", ".csv", "!.exe;.bat", "*.csv,!*", "!*", r"^.*\.csv$", "*.part"]
    assert [names for names in lists if not automation("names", [names])] == lists[:1]
    assert automation("move_to", "/done/{username}")
    assert not automation("move_to", "/done/%username%/%date%")


@pytest.mark.parametrize(
    ("option", "warning"),
    [
        ("--file-patterns=/=!.tar.gz", "write *.tar.gz"),
        (r"--file-patterns=/=![a-z]+\.exe", "regular expression"),
        (r"--file-patterns=/=!(?i).*\.exe", "regular expression"),
        (r"--file-patterns=/=!\..*", "regular expression"),
        ("--permission=/in/*.parquet=list", "file patterns restrict"),
        ("--permission=HOME/in=list", "sees it as /in"),
        ("--file-patterns=HOME=!*.exe", "sees it as /"),
        ("--retention=HOME/in=keep", "sees it as /in"),
        ("--denied-ip=0.0.0.0", "write 0.0.0.0/0"),
    ],
)
def test_another_servers_spelling_gets_a_warning(cluster, option, warning):
    user = ok(cluster.rest("POST", "users", cluster.record())).json()
    option = option.replace("HOME", user["home_dir"])
    assert warning in command(cluster, "user", "update", user["username"], "--permission=/=*", option)


@pytest.mark.parametrize("is_on_server", [True, False])
def test_a_path_on_the_server_gets_a_warning_on_every_way_in(cluster, tmp_path, is_on_server):
    path = f"{cluster.files.folder}{'' if is_on_server else '-2'}/acme/in"
    settings = {"permissions": {"/": ["*"], path: ["list"]}}
    name = ok(cluster.rest("POST", "users", cluster.record(**settings))).json()["username"]
    said = {verb: command(cluster, "user", verb, name) for verb in ["show", "check"]}

    for kind, record in [
        ("users", lambda: cluster.record(status=1, **settings)),
        ("groups", lambda: {"name": cluster.record()["username"], "user_settings": settings}),
    ]:
        dump = tmp_path / f"{kind}.json"
        dump.write_text(json.dumps({"users": [cluster.record(status=1)], kind: [record()]}))
        said[f"import {kind}"] = command(cluster, "import", "sftpgo", dump, "--plan", tmp_path / kind)
        said[f"load {kind}"] = ok(cluster.rest("POST", "loaddata", {kind: [record()]})).text
        said[f"create {kind}"] = warnings(cluster.rest("POST", kind, record()), "permissions")

    for field in ["path", "move_to"]:
        body = {"name": f"{name}-{field}", "on": "arrival", "move_to": "/done", "disabled": True, field: path}
        said[field] = warnings(cluster.rest("POST", "automations", body), field)

    assert [way for way, text in said.items() if ("path on the server" in str(text)) != is_on_server] == []


def test_a_folder_may_be_mounted_at_its_path_on_the_server(cluster, create):
    path = str(cluster.files.folder / "mirrored")
    mounts = [{"name": create("folders", mapped_path=path), "virtual_path": path}]
    user = cluster.record(virtual_folders=mounts, permissions={"/": ["*"], path: ["list", "download"]})
    assert not warnings(cluster.rest("POST", "users", user), "permissions")


def test_the_server_refuses_each_example(cluster):
    for _ in range(4):
        pattern = "".join(random.choices(["*", "?", "[b-d]", "[^x0]", "a", "ü", "-"], k=4)) + "*"
        for option in [f"--file-patterns=/in=!{pattern}", f"--permission=/{pattern}=list"]:
            name = ok(cluster.rest("POST", "users", cluster.record())).json()["username"]
            text = command(cluster, "user", "update", name, "--permission=/=*", option)

            example = re.search(r"for example, it (?:denies|matches) (\S+)\)", text)
            assert example, text
            assert is_refused(cluster, name, example[1]), text


def test_a_placeholder_gets_a_warning_exactly_if_it_stays_text(cluster):
    wrong = []
    for placeholder in PLACEHOLDERS:
        for owner, field in [("users", "home_dir"), ("groups", "home_dir"), ("folders", "mapped_path")]:
            user = cluster.record()
            name = user["username"]
            top = cluster.files.folder / f"top-{name}"
            place = {field: f"{top}/{placeholder}"}
            record, reference = {
                "users": (user | place, None),
                "groups": ({"name": name, "user_settings": place}, {"groups": [{"name": name, "type": 1}]}),
                "folders": ({"name": name} | place, {"virtual_folders": [{"name": name, "virtual_path": "/m"}]}),
            }[owner]

            warned = warnings(cluster.rest("POST", owner, record), field)
            if reference:
                ok(cluster.rest("POST", "users", user | reference))
            assert not is_refused(cluster, name, "/m/a" if owner == "folders" else "/a")
            if bool(warned) == (top / name / "a").exists():
                wrong.append((owner, placeholder, warned))

    assert not wrong, len(wrong)


def test_a_load_and_an_import_warn_too(cluster, create, tmp_path):
    folder = create("folders", mapped_path=str(cluster.files.folder / "shared"))
    mounts = [{"name": folder, "virtual_path": "/m", "subpath": "%username%"}]
    loaded = ok(cluster.rest("POST", "loaddata", {"users": [cluster.record(virtual_folders=mounts)]}))

    dump = tmp_path / "dump.json"
    dump.write_text(json.dumps({"users": [cluster.record(status=1, home_dir=f"{cluster.files.folder}/%u")]}))
    plan = command(cluster, "import", "sftpgo", dump, "--plan", tmp_path / "plan")

    assert "is not replaced" in loaded.text
    assert "is not replaced" in plan


def test_an_env_file_gets_a_warning_exactly_if_a_shell_reads_it_otherwise(cluster, tmp_path):
    file = tmp_path / "hook.env"
    file.touch(0o600)
    section = f"[[directory]]\nname = 'd'\nkind = 'external-auth'\nhook = '/bin/true'\nenv_file = '{file}'\n"
    cluster.configure(0, section)

    values = ["hunter2", "a=b#c", "", '"hunter2"', "'hunter2'", "hunter2 ", "hunter2 # old", "$HOME/a", "${HOME}"]
    for start, value in [*(("A=", value) for value in values), ("export A=", "hunter2")]:
        file.write_text(f"# A comment\n{start}{value}\n")
        by_shell = subprocess.check_output(["sh", "-c", '. "$0"; printf %s "A=$A"', file], text=True)
        text = printed("config", "check", "--config", cluster.folder / "node1/flotilla.toml")

        assert ("env_file" in text) == (by_shell != start + value), (value, text)
        assert "hunter2" not in text
