"""Runs event rules on SFTPGo, and the commands that a plan prints for them on Flotilla.

The table has the answers of SFTPGo 2.7.5. A long test holds it against the SFTPGo at `SFTPGO_BIN`, which must lie beside
its `templates`.
"""

import contextlib
import json
import os
import re
import shlex
from dataclasses import dataclass, field
from pathlib import Path

import paramiko
import pytest
from support.automations import Receiver
from support.cluster import NO_CLOUD, Client
from support.ftp_cluster import FtpCluster
from support.processes import Processes, free_port, run, soon

FOLDERS = ["/in", "/in/sub", "/out"]
IN = {"/in/a.csv", "/in/b.csv", "/in/b,v2.csv", "/in/!b.csv", "/in/{x,y}.csv", "/in/.d.csv"}
OTHER_IN = {"/in/C.CSV", "/in/e.xml", "/in/f.csv.part", "/in/g *.txt"}
UPLOADS = IN | OTHER_IN | {"/in/sub/h.csv", "/out/i.csv", "/j.csv"}
CUT = "/out/cut.bin"
SLOW, RENAMED = "/out/k.dat.uploading", "/out/k.dat"
REMOVED = {"/out/l.log", "/out/l.log.part"}

# The words with which a plan must explain each file that only one of the servers reports.
CASE = {"/in/C.CSV": "any letter case"}
HIDDEN = {"/in/.d.csv": "temporary names and folders"}
PART = {"/in/f.csv.part": "temporary names and folders"}
SUBFOLDER = {"/in/sub/h.csv": "files in subfolders"}


@dataclass
class Rule:
    patterns: list
    in_sftpgo: set
    differences: dict = field(default_factory=dict)
    events: tuple = ("upload",)


RULES = [
    Rule(["/in/*.csv"], IN, CASE | HIDDEN | SUBFOLDER),
    Rule(["/in/**.csv"], IN, CASE | HIDDEN | SUBFOLDER),
    Rule(["/in/*"], IN | OTHER_IN, HIDDEN | PART | SUBFOLDER),
    Rule(["/in/**"], IN | OTHER_IN | {"/in/sub/h.csv"}, HIDDEN | PART),
    Rule(["**/*.csv"], IN | {"/in/sub/h.csv", "/out/i.csv", "/j.csv"}, CASE | HIDDEN),
    Rule(["/in/**/[!a]*.csv"], IN - {"/in/a.csv"} | {"/in/sub/h.csv"}, CASE | HIDDEN),
    Rule(["/in/[!a]*.csv"], {"/in/a.csv", "/in/!b.csv"}),
    Rule(["/in/**/*,v2.csv"], {"/in/b,v2.csv"}),
    Rule(["/in/**/{a,e}.{csv,xml}"], {"/in/a.csv", "/in/e.xml"}),
    Rule(["/in/{x,y}.csv", "/in/!b.csv"], {"/in/{x,y}.csv", "/in/!b.csv"}),
    Rule(["/in/*g *.txt", "/in/e.xml *.csv"], {"/in/g *.txt"}),
    Rule(["!**/*.{csv,CSV,part,log,bin,dat,uploading}"], {"/in/e.xml", "/in/g *.txt"}),
    Rule(["/out/*.bin"], {CUT}, {CUT: "a failed upload does not fire it"}),
    Rule(["/out/k.*"], {SLOW, RENAMED}, {RENAMED: "a file that has fired is not reported"}, ("upload", "rename")),
    Rule(["/out/*.dat"], set(), {RENAMED: "its first matching path"}),
    Rule(["/out/*.log"], {"/out/l.log"}, {"/out/l.log.part": "a.csv.part counts as a.csv"}, ("delete",)),
]
# Another user's files are renamed to `/done/{{.VirtualPath}}`.
MOVED = ["in/a.csv", "in/sub/b.csv"]


def dump(home, public_key, url):
    """Returns the users and rules as SFTPGo exports them."""

    def rule(name, user, events, patterns, action):
        paths = [{"pattern": one.removeprefix("!"), "inverse_match": one.startswith("!")} for one in patterns]
        conditions = {"fs_events": events, "options": {"names": [{"pattern": user}], "fs_paths": paths}}
        actions = [{"name": action["name"], "order": 1}]
        return {"name": name, "status": 1, "trigger": 1, "conditions": conditions, "actions": actions}

    rename = {"key": "/{{.VirtualPath}}", "value": "/done/{{.VirtualPath}}"}
    actions = [{"name": "moves", "type": 9, "options": {"fs_config": {"type": 1, "renames": [rename]}}}]
    rules = [rule("moves", "mover", ["upload"], ["/in/**"], actions[0])]

    for number, one in enumerate(RULES):
        body = {"automation": f"r{number}", "path": "{{.VirtualPath}}", "target": "{{.VirtualTargetPath}}"}
        call = {"endpoint": url, "method": "POST", "timeout": 20, "body": json.dumps(body)}
        actions.append({"name": f"call{number}", "type": 1, "options": {"http_config": call}})
        rules.append(rule(f"r{number}", "partner", one.events, one.patterns, actions[-1]))

    common = {"status": 1, "public_keys": [public_key], "permissions": {"/": ["*"]}}
    users = [common | {"username": name, "home_dir": f"{home}/{name}"} for name in ["partner", "mover"]]
    return json.dumps({"version": 17, "users": users, "event_actions": actions, "event_rules": rules})


def reported(receiver):
    """Returns the files of each rule's calls. A rename reports its new path."""
    files = [set() for _ in RULES]
    for call in list(receiver.calls):
        files[int(call["automation"][1:])].add(call.get("file") or call["target"] or call["path"])
    return files


def play(log_in, receiver, home):
    client = log_in("partner")
    for folder in FOLDERS:
        client.mkdir(folder)
    for path in sorted(UPLOADS | REMOVED | {SLOW}):
        client.write(path, b"order")
    for path in REMOVED:
        client.remove(path)

    soon(lambda: any(SLOW in files for files in reported(receiver)))
    client.rename(SLOW, RENAMED)
    # paramiko would close a file that has no variable.
    unclosed = client.open(CUT, "w", 0)
    unclosed.write(b"half")
    client.leave()

    client = log_in("mover")
    for folder in FOLDERS:
        client.mkdir(folder)
    for path in MOVED:
        client.write(path, b"order")
    soon(lambda: all((home / "mover/done" / path).exists() and not (home / "mover" / path).exists() for path in MOVED))
    client.leave()


def assert_reports(receiver, expected):
    def agrees():
        assert reported(receiver) == expected

    soon(agrees, 40)


def test_a_converted_rule_matches_the_files_of_sftpgo_or_the_plan_says_otherwise(tmp_path):
    receiver = Receiver()
    settings = "".join(receiver.section(f"call{number}") for number in range(len(RULES)))
    (tmp_path / "node").mkdir()

    with contextlib.contextmanager(FtpCluster(tmp_path / "node").serve)(settings, 1) as node:
        source, plan = tmp_path / "dump.json", tmp_path / "plan"
        source.write_text(dump(node.files.folder, node.public_key, receiver.url))
        node.cli("import", "sftpgo", source, "--source", "old", "--plan", plan, "--apply")

        lines = re.findall(r'"event rule (\w+): ((?:[^"\\]|\\.)*)"', plan.read_text())
        notes = {name: json.loads(f'"{note}"') for name, note in lines}
        for note in notes.values():
            (command,) = re.findall(r"`flotilla (automation add [^`]*)`", note)
            node.cli(*shlex.split(command), *["--after", "0s"] * ("--on arrival" in command))

        for number, rule in enumerate(RULES):
            assert [words for words in rule.differences.values() if words not in notes[f"r{number}"]] == []

        play(node.client, receiver, node.files.folder)
        soon(lambda: all(node.get(f"automations/{name}")["status"]["owed"] == 0 for name in notes))
        assert_reports(receiver, [rule.in_sftpgo ^ set(rule.differences) for rule in RULES])


class Sftpgo(Processes):
    def start(self, url):
        self.port, self.key = free_port(), self.folder / "key"
        run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", self.key)
        source = self.folder / "dump.json"
        source.write_text(dump(self.folder, self.key.with_suffix(".pub").read_text().strip(), url))

        program = Path(os.environ["SFTPGO_BIN"])
        (self.folder / "templates").symlink_to(program.parent / "templates")
        settings = {
            "DATA_PROVIDER__DRIVER": "bolt",
            "HTTPD__BINDINGS__0__PORT": 0,
            "SFTPD__BINDINGS__0__ADDRESS": "127.0.0.1",
            "SFTPD__BINDINGS__0__PORT": self.port,
            "SFTPD__HOST_KEYS": self.key,
            "LOADDATA_FROM": source,
        }
        environment = {f"SFTPGO_{key}": str(value) for key, value in settings.items()}
        self.spawn("sftpgo", program, "serve", "-c", self.folder, "-l", "", **environment, **NO_CLOUD)
        soon(lambda: "listener registered" in (self.folder / "sftpgo.log").read_text(), 30)

    def client(self, name):
        return Client.log_in(self.port, name, pkey=paramiko.PKey.from_path(self.key))


@pytest.mark.long
@pytest.mark.sftpgo
def test_the_table_has_the_answers_of_sftpgo(tmp_path):
    receiver = Receiver()
    with contextlib.contextmanager(Sftpgo(tmp_path).serve)(receiver.url) as server:
        play(server.client, receiver, tmp_path)
        assert_reports(receiver, [rule.in_sftpgo for rule in RULES])
