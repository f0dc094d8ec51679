"""Nodes under the shipped unit and configuration, set up as docs/install-cluster.md says."""

import json
import os
import shutil
import tempfile
import uuid
from pathlib import Path

import requests
from file_server import MISSING_OPTIONS, MOUNTS, SHARE, FileServer
from machines import BED, KEY, PROGRAMS_DISK, Machine, each
from support.cluster import PROGRAM
from support.processes import TOOLS, run, soon

DEPLOY = Path(__file__).parents[2] / "deploy"
CONFIG = "/etc/flotilla/flotilla.toml"
DIRECT_PORT = 2023
# Emulated test builds cannot answer a heartbeat every 75 ms. So all clocks of the three nodes run this many times slower.
SLOWDOWN = int(os.environ.get("SLOWDOWN", "6"))
INSTALL = """
mountpoint -q /opt || mount -o ro /dev/vdb /opt
ln -sf /opt/flotilla /usr/bin/
cp /opt/flotilla.service /usr/lib/systemd/system/
sh /opt/postinst configure
"""


def newest_rust_tests(crate):
    """Returns the program that cargo has last built from a crate's integration tests."""
    programs = [path for path in (TOOLS.parent / "debug/build").glob("*/*/out/it-*") if not path.suffix]
    own = [path for path in programs if f" {crate}/tests/it/main.rs" in path.with_suffix(".d").read_text()]
    return max(own, key=os.path.getmtime)


def write_programs_disk(crates):
    """Writes the disk that all machines mount at /opt. Copying into an emulated machine would take minutes."""
    with tempfile.TemporaryDirectory() as folder:
        run("strip", "-o", f"{folder}/flotilla", PROGRAM)
        for crate in crates:
            run("strip", "-o", f"{folder}/tests-of-{Path(crate).name}", newest_rust_tests(crate))
        shutil.copy(DEPLOY / "systemd/flotilla.service", folder)
        shutil.copy(DEPLOY / "debian/postinst", folder)
        run("mke2fs", "-qF", "-t", "ext4", "-O", "^has_journal", "-d", folder, PROGRAMS_DISK, "2G")


class Node(Machine):
    def install(self):
        self.power_on()
        self.run(INSTALL)

    def configure(self):
        text = (DEPLOY / "debian/flotilla.toml").read_text()
        text = text.replace("10.0.0.1:", f"{self.address}:").replace("sftp1", self.name)
        text = text.replace('"required" }]', f'"required" }}, {{ address = "0.0.0.0:{DIRECT_PORT}" }}]', 1)
        self.run(f"rm -rf /var/lib/flotilla/*; cat >{CONFIG}", text)

    def mount(self, kind):
        self.run(f"mkdir -p {SHARE}; mount {MOUNTS[kind]} {SHARE}")

    def accept_missing_options(self, options):
        """Sets that key of the storage, whose table is the last one of the configuration."""
        line = f"accept_missing_options = {json.dumps(options)}\n"
        self.run(f"sed -i /^accept_missing_options/d {CONFIG}; cat >>{CONFIG}", line)

    def use_share(self, kind):
        self.mount(kind)
        self.accept_missing_options(MISSING_OPTIONS.get(kind, []))

    def start(self):
        self.run("sync; timeout 400 systemctl start flotilla")

    def stop(self):
        # The last node of a cluster would drain slowly, without a quorum.
        self.run("systemctl kill --signal KILL flotilla || true; [ ! -e /etc/flotilla ] || systemctl stop flotilla")
        self.run("umount -a -t nfs,nfs4,cifs")

    def assert_ready(self):
        answer = requests.get(f"http://{self.address}:8081/readyz", timeout=60, proxies={"http": "", "all": ""})
        assert answer.ok, answer.text

    def log(self, options):
        return self.run(f"journalctl --quiet --unit flotilla --output cat {options}")


class Deployment:
    """A machine boots when the first test needs it. Each run makes a new cluster."""

    def __init__(self):
        self.server = FileServer("nas", 5)
        # A cluster of one sends no heartbeats, so this node's timeouts are the real ones.
        self.single = Node("single", 4)
        self.nodes = [Node(f"n{number}", number, SLOWDOWN) for number in [1, 2, 3]]
        self.members = []
        self.kind = None

    def powered(self):
        return [node for node in [self.single, *self.nodes] if node.is_on()]

    def start(self, crates):
        if self.server.is_on():
            each([self.server, *self.powered()], lambda machine: machine.power_on())
            self.stop()
            each(self.powered(), lambda node: node.run("! mountpoint -q /opt || umount /opt"))

        write_programs_disk(crates)
        self.server.power_on()

    def stop(self):
        self.kind = None
        each(self.powered(), Node.stop)

    def arrange(self, kind, nodes):
        """Leaves a ready cluster of these nodes on a kind of mount."""
        self.server.end_grace()
        if nodes != self.members:
            self.stop()
            self.make_cluster(kind, nodes)
        elif kind != self.kind:
            self.stop()
            each(nodes, lambda node: node.use_share(kind))
            each(nodes, Node.start)

        self.kind = kind
        self.await_ready()
        # Emulated code is slow at its first use, so a new process may not answer the command line in time.
        soon(lambda: self.cli("user", "list"))

    def make_cluster(self, kind, nodes):
        each(nodes, Node.install)
        each(nodes, Node.configure)
        each(nodes, lambda node: node.use_share(kind))

        self.init(nodes[0])
        nodes[0].start()
        self.members = nodes
        for node in nodes[1:]:
            node.run(f"flotilla join - --config {CONFIG}", self.cli("cluster", "token"))
        each(nodes[1:], Node.start)

    def init(self, node):
        self.server.run("find /files -mindepth 1 -delete")
        node.run(f"rm -f /tmp/token; flotilla init --config {CONFIG} --token-out /tmp/token")
        (BED / "admin.token").touch(0o600)
        (BED / "admin.token").write_text(node.run("cat /tmp/token"))
        (BED / "ca.pem").write_text(node.run("cat /var/lib/flotilla/data/identity/ca.pem"))

    def await_ready(self):
        soon(lambda: each(self.members, Node.assert_ready), 300)

    def cli(self, *words):
        endpoint = f"https://{self.members[0].address}:8080"
        where = {"FLOTILLA_ENDPOINT": endpoint, "FLOTILLA_CA_FILE": str(BED / "ca.pem")}
        return run(PROGRAM, "--token-file", BED / "admin.token", *words, env=where)

    def json(self, *words):
        return json.loads(self.cli(*words, "-o", "json"))

    def add_user(self, *options):
        """Returns the name of a new user. Its home on the server is /files/NAME, which the back office may enter."""
        name = "u" + uuid.uuid4().hex[:8]
        self.cli("user", "add", name, "--no-password", "--key-file", f"{KEY}.pub", *options)
        self.server.run(f"install -d -o smb -g smb -m 755 /files/{name}")
        return name

    def add_folder(self):
        name = "f" + uuid.uuid4().hex[:8]
        self.cli("folder", "add", name, "--mapped-path", f"{SHARE}/{name}")
        return name
