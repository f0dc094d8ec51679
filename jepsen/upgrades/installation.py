"""Three nodes at fixed paths and ports, so that a later program can run on their unchanged files.

The storage is an ext4 image. A copy of its files would get new inodes, and a node would treat it as another storage.
"""

import hashlib
import json
import os
from pathlib import Path

import paramiko
import requests
from support.cluster import Client
from support.processes import Processes, run, soon
from support.servers import ok

PROGRAM = os.environ["FLOTILLA_BIN"]
FIXTURES = Path(__file__).parent / "fixtures"
NODES = (1, 2, 3)
TOP = Path("/srv")
FILES = TOP / "files"
IMAGE = TOP / "files.ext4"
PORTAL = "http://127.0.0.1:8441"
PASSWORD = "correct horse battery"
# The upload of `large.bin` is interrupted after its first half.
LARGE = bytes(range(256)) * 1024
# Each kind of record, with the command that lists it.
LISTS = {
    "users": "user list",
    "groups": "group list",
    "folders": "folder list",
    "roles": "role list",
    "admins": "admin list",
    "api keys": "api-key list",
    "tokens": "token list",
    "imports": "import list",
    "links": "link list ann",
    "uploads": "upload list",
    "automations": "automation list",
}


def config(node):
    return TOP / f"node{node}/flotilla.toml"


def data(node):
    return TOP / f"node{node}/data"


def admin_url(node):
    return f"http://127.0.0.1:808{node}"


def readiness(node):
    return requests.get(admin_url(node) + "/readyz").json()


def stored_files():
    """Returns the digest of each file that clients can see."""
    files = [file for file in FILES.rglob("*") if file.is_file() and ".flotilla" not in file.parts]
    return {str(file.relative_to(FILES)): hashlib.sha256(file.read_bytes()).hexdigest() for file in files}


class Installation(Processes):
    def start(self):
        (self.folder / "srv").mkdir()
        run("mount", "--bind", self.folder / "srv", TOP)

    def stop(self):
        while Client.all:
            Client.all.pop().leave()
        super().stop()
        run("umount", "--recursive", "--lazy", TOP)

    def mount_storage(self):
        FILES.mkdir()
        run("mount", "-o", "loop", IMAGE, FILES)

    def unpack(self, release):
        """Returns what the release itself has shown of its data."""
        run("tar", "xzf", FIXTURES / f"{release}.tar.gz", "-C", TOP)
        self.mount_storage()
        return json.loads((TOP / "expected.json").read_text())

    def launch(self, *nodes, **environment):
        for node in nodes:
            self.spawn(f"node{node}", PROGRAM, "serve", "--config", config(node), **environment)

    def await_ready(self, *nodes):
        soon(lambda: all(readiness(node)["ready"] for node in nodes))

    def shut_down(self):
        for process in self.running.values():
            process.terminate()
        while self.running:
            assert self.running.popitem()[1].wait() == 0

    def cli(self, line, node=1):
        return run(PROGRAM, *line.split(), "--endpoint", admin_url(node), "--token-file", TOP / "admin.token", cwd=TOP)

    def show(self, line, node=1):
        return json.loads(self.cli(line + " -o json", node))

    def rest(self, path, node=1):
        token = (TOP / "admin.token").read_text().strip()
        answer = requests.get(f"{admin_url(node)}/api/v2/{path}", headers={"authorization": f"Bearer {token}"})
        return ok(answer).json()

    def records(self, kinds, node=1):
        return {kind: self.show(LISTS[kind], node) for kind in kinds}

    def events(self, node=1):
        """Returns each event's hash, which covers its content and all earlier events."""
        return [event["hash"] for event in self.rest("events?since=0&limit=1000", node)["events"]]

    def log_in(self, name, node=1, password=None):
        credential = {"password": password} if password else {"pkey": paramiko.PKey.from_path(TOP / "key")}
        return Client.log_in(2020 + node, name, **credential)
