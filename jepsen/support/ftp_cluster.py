"""A cluster whose nodes serve FTP in each TLS mode, and a user who has a password."""

import contextlib
import json
import os
import signal
import time
from pathlib import Path

import bcrypt

from support.cluster import Cluster, User
from support.ftp_clients import PASSWORD, Listener
from support.ftp_ports import Ports
from support.processes import run, soon
from support.servers import ok

LISTENERS = {tls: {"tls": tls} for tls in ["required", "implicit", "optional", "off"]}
# The nodes of the shared cluster whose settings are not the defaults.
LENIENT, STRICT = 1, 2
# The lowest cost keeps logins quick in a debug build.
PASSWORD_HASH = bcrypt.hashpw(PASSWORD.encode(), bcrypt.gensalt(4)).decode()


def make_certificate(file, *more):
    """Writes a self-signed certificate for loopback, and its key with the suffix `.key`."""
    request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -subj /CN=127.0.0.1"
    # Python accepts a CA only if it may sign certificates.
    request += " -addext keyUsage=digitalSignature,keyCertSign"
    names = "subjectAltName=DNS:localhost,IP:127.0.0.1,IP:::1"
    run("openssl", *request.split(), *more, "-addext", names, "-out", file, "-keyout", file.with_suffix(".key"))


def is_stopped(pid):
    """Returns whether all threads of a process have stopped."""
    try:
        return all(") T " in status.read_text() for status in Path(f"/proc/{pid}/task").glob("*/stat"))
    except OSError:  # A thread has just ended.
        return False


class FtpCluster(Cluster):
    def start(self, settings="", nodes=3, environment=None, per_node=None, listeners=LISTENERS):
        """Starts the nodes. `per_node` maps a node's index to further TOML.

        `listeners` maps a name to the keys of an `ftp.listen` entry, with an optional `host` in place of `address`.
        """
        self.reserved, self.certificate = Ports(), self.folder / "ftps.pem"
        self.options = ["--port-offset", self.reserved.offset()]
        self.all_passive_ports = self.reserved.block(10 * nodes)
        self.passive_ports = [self.all_passive_ports[10 * node :][:10] for node in range(nodes)]
        self.listeners = [{} for _ in range(nodes)]
        make_certificate(self.certificate)
        for node in range(nodes):
            self.configure(node, self.section(node, listeners), "ftp")
            self.configure(node, (per_node or {}).get(node, ""))
        super().start(settings, nodes, environment or {})

    def stop(self):
        with self.reserved:
            super().stop()

    def section(self, node, listeners):
        """Reserves a node's ports, and returns its `[ftp]` section."""
        relay, *ports = self.reserved.block(1 + len(listeners))
        passive = self.passive_ports[node]
        text = f"[ftp]\npassive_ports = '{passive[0]}-{passive[-1]}'\nrelay_port = {relay}\n[ftp.tls]\n"
        text += f"certificate_file = '{self.certificate}'\nkey_file = '{self.certificate.with_suffix('.key')}'\n"
        # ftplib resumes no TLS session.
        text += "require_reuse = false\n"
        for port, (name, given) in zip(ports, listeners.items(), strict=True):
            keys = {"host": "127.0.0.1", "tls": "required"} | given
            listener = self.listeners[node][name] = Listener(keys.pop("host"), port, keys["tls"], self.certificate)
            text += f"[[ftp.listen]]\naddress = '{listener.address}'\n"
            text += "".join(f"{key} = '{value}'\n" for key, value in keys.items())
        return text

    def configure(self, node, text, name="test"):
        """Writes a file of a node's `conf.d`. The default name sorts last, and so overrides the others."""
        folder = self.folder / f"node{node + 1}/conf.d"
        folder.mkdir(parents=True, exist_ok=True)
        (folder / f"{name}.toml").write_text(text)

    def record(self, **fields):
        return super().record(**{"password": PASSWORD_HASH} | fields)

    @contextlib.contextmanager
    def paused(self, node):
        """Stops a node, so that it sees all that a client does meanwhile as simultaneous."""
        os.kill(self.pids[node], signal.SIGSTOP)
        try:
            while not is_stopped(self.pids[node]):
                time.sleep(0.001)
            yield
        finally:
            os.kill(self.pids[node], signal.SIGCONT)

    def get(self, path):
        return ok(self.rest("GET", path)).json()

    def log_index(self):
        return int(ok(self.rest("GET", "roles")).headers["flotilla-log-index"])

    def log(self, node=0):
        """Returns the complete lines of a node's log."""
        return [json.loads(line) for line in (self.folder / f"node{node + 1}/node.log").read_text().split("\n")[:-1]]


class FtpUser(User):
    """A user with FTP clients. In each method, `via` names the listener."""

    @property
    def home(self):
        """The home, if it is a folder."""
        home = self.store.folder / self.place
        home.mkdir(exist_ok=True)
        return home

    def ftp(self, node=0, via="required", **options):
        self.clients.append(self.cluster.listeners[node][via].log_in(self.name, **options))
        return self.clients[-1]

    def curl(self, path, *words, node=0, via="required", **options):
        return run(*self.cluster.listeners[node][via].curl(self.name, path, *words), **options)

    def lftp(self, script, node=0, via="required", **options):
        return run(*self.cluster.listeners[node][via].lftp(self.name, script), **options)

    def sessions(self):
        return [session for session in self.cluster.get("connections") if session["username"] == self.name]

    def refusals(self):
        """Returns the causes of the user's refused logins."""
        return {one["cause"] for one in self.cluster.get("logins/refused")["logins"] if one["username"] == self.name}

    def events(self, query=""):
        """Returns the details of the user's events, each with its kind."""
        events = self.cluster.get(f"events?username={self.name}&{query}")["events"]
        return [event["details"] | {"kind": event["kind"]} for event in events]

    def failure(self):
        """Ends the user's sessions, and returns the reason of its only failed transfer."""
        self.await_logout()
        (event,) = self.events("status=failed")
        return event["reason"]

    def await_bytes(self):
        """Waits until a running transfer has moved some bytes."""
        soon(lambda: any(one["size"] for session in self.sessions() for one in session.get("active_transfers", [])))

    def await_logout(self):
        self.leave()
        soon(lambda: self.sessions() == [])
