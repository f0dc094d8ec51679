"""Test helpers: a cluster of real nodes, and a user whose home is on a store."""
import contextlib
import json
import math
import os
import re
import shlex
import signal
import socket
import uuid

import paramiko
import requests

from support.ftp_ports import Ports
from support.processes import Processes, has_ended, run, soon
from support.proxy import Proxy
from support.servers import Folder, ok, plain

MIB = 1 << 20
PROGRAM = os.environ["FLOTILLA_BIN"]
STORES = "[stores]\nallowed_addresses = ['127.0.0.1/32']\nlate_seconds = 1\n"
PASSPHRASE = "the passphrase of the tests"
# A node treats paramiko's own banner specially, because its scripts never read the answer to CLOSE. These tests do.
PLAIN_BANNER = "SSH-2.0-tests"
# The channels of this client see each other's drafts.
JSCH_BANNER = "SSH-2.0-JSCH_2.27.0"
# The filters of a user who may resume uploads.
RESUMABLE = {"upload_mode": "resumable"}
# Credential services are either mocks on loopback or unreachable.
NO_CLOUD = {name: "http://127.0.0.1:1" for name in ["AWS_EC2_METADATA_SERVICE_ENDPOINT", "AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_ENDPOINT_URL_STS", "AZURE_AUTHORITY_HOST", "AZURE_IMDS_ENDPOINT"]}


class Client(paramiko.SFTPClient):
    all = []

    @classmethod
    def log_in(cls, port, username, banner=PLAIN_BANNER, **credential):
        line = socket.create_connection(("127.0.0.1", port))
        line.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        transport = paramiko.Transport(line)
        transport.local_version = banner
        transport.connect(username=username, **credential)
        client = cls.from_transport(transport)
        client.port = port
        cls.all.append(client)
        return client

    def leave(self):
        self.sock.transport.close()

    def finish(self, file):
        """Closes the file and raises any error, which paramiko's own `close` would hide."""
        file.flush()
        file._closed = True
        self._request(paramiko.sftp.CMD_CLOSE, file.handle)

    def write(self, name, data, mode="w", at=None):
        file = self.open(name, mode)
        file.MAX_REQUEST_SIZE = 200_000
        if at is not None:
            file.seek(at)
        file.write(data)
        self.finish(file)

    def read(self, name):
        with self.open(name) as file:
            file.MAX_REQUEST_SIZE = 200_000
            return b"".join(iter(lambda: file.read(MIB), b""))


class Cluster(Processes):
    options = ()

    def __init__(self, folder):
        super().__init__(folder)
        self.reserved = Ports()

    def start(self, settings="", nodes=3, environment={}):
        self.files, self.vault = Folder(self.folder / "files"), Folder(self.folder / "vault", self.folder.with_suffix(".passphrase"), PASSPHRASE)
        settings = settings if "[stores]" in settings else STORES + settings
        if "[[storage]]" not in settings:
            settings += self.files.section() + self.vault.section()
        for number in range(1, nodes + 1):
            (self.folder / f"node{number}/conf.d").mkdir(parents=True, exist_ok=True)
            (self.folder / f"node{number}/conf.d/stores.toml").write_text(settings)
        self.environment, said = NO_CLOUD | environment, self.folder / "dev.log"
        options = self.options or ["--port-offset", self.reserved.offset()]
        self.spawn("dev", PROGRAM, "dev", "--nodes", nodes, "--dir", self.folder, *options, **self.environment)
        soon(lambda: "\nready" in said.read_text() or self.running["dev"].poll() is not None)
        assert "\nready" in said.read_text(), said.read_text()
        pids, ports, self.admins, self.restarts = zip(*re.findall(r"pid (\d+) sftp \S+:(\d+) admin (\S+) restart: (.*)", said.read_text()))
        self.pids, self.ports, self.key = list(map(int, pids)), list(map(int, ports)), self.folder / "demo.key"
        self.public_key = run("ssh-keygen", "-y", "-f", self.key).strip()
        self.token = (self.folder / "admin.token").read_text().strip()

    def stop(self):
        for client in Client.all:
            if client.port in getattr(self, "ports", []):
                client.leave()
        self.kill_first_nodes()
        self.running["dev"].terminate()
        self.running["dev"].wait()
        super().stop()
        self.reserved.close()

    def kill_first_nodes(self):
        """Kills the nodes that `dev` has started, because the last leader's drain would wait for a successor."""
        for pid in getattr(self, "pids", []):
            with contextlib.suppress(OSError), open(f"/proc/{pid}/status") as status:
                if f"PPid:\t{self.running['dev'].pid}\n" in status.read():
                    os.kill(pid, signal.SIGKILL)

    def restart(self, node, *wrapper, until=None, signal=9):
        os.kill(self.pids[node], signal)
        soon(lambda: has_ended(self.pids[node]))
        name = f"after-{self.pids[node]}"
        self.spawn(name, *wrapper, *shlex.split(self.restarts[node]), **self.environment)
        self.pids[node] = self.running[name].pid
        (until or self.await_ready)()

    def await_ready(self):
        soon(lambda: [ok(requests.get(admin + "/readyz")) for admin in self.admins])

    def rest(self, method, path, body=None, token=None):
        return requests.request(method, f"{self.admins[0]}/api/v2/{path}", json=body, headers={"authorization": f"Bearer {token or self.token}"})

    def cli(self, *words):
        return run(PROGRAM, *words, "-o", "json", "--endpoint", self.admins[0], "--token-file", self.folder / "admin.token")

    def metric(self, name, node=0):
        text = requests.get(self.admins[node] + "/metrics", headers={"authorization": f"Bearer {self.token}"}).text
        return float(re.search(rf"^{name} (.*)", text, re.M)[1])

    def record(self, **fields):
        return {"username": "u" + uuid.uuid4().hex[:12], "public_keys": [self.public_key], "permissions": {"/": ["*"]}, "status": 1} | fields

    def client(self, name, node=0, banner=PLAIN_BANNER):
        return Client.log_in(self.ports[node], name, banner, pkey=paramiko.PKey.from_path(self.key))

    def ssh_options(self, node=0):
        return f"-F none -i {self.key} -o Port={self.ports[node]} -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o BatchMode=yes".split()

    def sftp(self, name, script, *words, **options):
        return run("sftp", *self.ssh_options(), *words, "-b", "-", name + "@127.0.0.1", input=script, **options)

    def all_written(self):
        """Returns the contents of all logs and data folders."""
        def read(file):
            try:
                return file.read_bytes()
            except FileNotFoundError:  # the archive's journal comes and goes
                return b""
        return b"".join(read(file) for file in self.folder.rglob("*") if file.is_file())


class User:
    def __init__(self, cluster, store, settings={}, place=None, direct=False, encrypted=False, **fields):
        self.cluster, self.clients = cluster, []
        record = cluster.record(**self.live_on(store, settings, place, direct, encrypted), **fields)
        self.name = record["username"]
        self.warnings = ok(cluster.rest("POST", "users", record)).json().get("warnings", [])
        self.proxy.seen.clear()

    def live_on(self, store, settings={}, place=None, direct=False, encrypted=False):
        """Returns the user fields for a new home. Later checks expect the user's files there."""
        self.store, self.place, self.proxy = store, place or store.place(), Proxy(store.url)
        self.encrypted = encrypted or store is self.cluster.vault
        if isinstance(store, Folder):
            return {"home_dir": str(store.folder / self.place)}
        layer = {"cryptconfig": {"passphrase": plain(PASSPHRASE)}} if encrypted else {}
        return {"filesystem": store.filesystem(self.place, (store if direct else self.proxy).url, **settings) | layer}

    def client(self, node=0, **options):
        self.clients.append(self.cluster.client(self.name, node, **options))
        return self.clients[-1]

    def leave(self):
        while self.clients:
            self.clients.pop().leave()

    def curl(self, file, path, *options):
        """Uploads with a client that ignores a failed CLOSE."""
        run("curl", "-q", "-sSk", "-u", self.name + ":", "--key", self.cluster.key, *options, "-T", file, f"sftp://127.0.0.1:{self.cluster.ports[0]}/{path}")

    def scp(self, file, path):
        run("scp", *self.cluster.ssh_options(), file, f"{self.name}@127.0.0.1:{path}")

    def quota(self):
        return json.loads(self.cluster.cli("quota", "show", self.name))

    def sizes(self):
        """Returns the content size of each stored file."""
        def content(size):
            return size - 40 - 16 * math.ceil((size - 40) / 65552) if self.encrypted and size else size
        return {name: content(size) for name, size in self.store.sizes(self.place).items()}

    def files(self):
        return {name: size for name, size in self.sizes().items() if not name.startswith(".flotilla/")}

    def assert_covered(self):
        quota, files = self.quota(), self.files()
        if quota["uncertain"]:
            return
        assert quota["used_size"] + quota["granted_size"] >= sum(files.values()), (quota, files)
        assert quota["used_files"] + quota["granted_files"] >= len(files), (quota, files)

    def assert_exact(self):
        """Asserts that, without sessions, the counted usage converges on the stored usage and is never lower."""
        def is_exact():
            quota, files = self.quota(), self.files()
            assert (quota["used_size"], quota["used_files"], quota["scan_wanted"]) == (sum(files.values()), len(files), False), (quota, files)
        self.leave()
        soon(lambda: all(one["username"] != self.name for one in self.cluster.rest("GET", "connections").json()))
        self.assert_covered()
        soon(is_exact, 60)

    def assert_holds(self, sizes):
        """Asserts that the store holds exactly these files, with no leftover draft or segment."""
        self.assert_exact()
        found = self.sizes()
        if any(name.startswith(".flotilla/probe-") for name in found):
            # A node that has just started may still be probing the store's conditional requests. Only the probe's
            # objects are tolerated, and they must disappear.
            found = {name: size for name, size in found.items() if not name.startswith((".flotilla/probe-", ".flotilla/upload/"))}
            soon(lambda: self.sizes() == found)
        assert found == sizes
