"""A partner's machine as it is after some years: old keys in its home and its agent, and a `~/.ssh/config`."""

import os
import random
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

from support.ftp_clients import PASSWORD
from support.ftp_cluster import PASSWORD_HASH, FtpUser
from support.processes import Processes, run, soon

HOME = Path("/run/machine")
CONFIG = """Host *
  Compression yes
  ServerAliveInterval 60
  ForwardAgent yes
  AddKeysToAgent yes
  SendEnv LANG LC_*
"""
# Half of it shrinks under compression.
CONTENT = random.Random(1).randbytes(150_000) + bytes(150_000)


@dataclass
class Server:
    """An account on a server."""

    address: str
    user: str
    home: Path
    account: FtpUser | None = None

    @property
    def login(self):
        return f"{self.user}@{self.address}"

    @property
    def cluster(self):
        return self.account.cluster


def make_accounts():
    """Gives root the machine's home, because clients look it up in `/etc/passwd`. Adds the user that sshd serves."""
    others = [line for line in Path("/etc/passwd").read_text().splitlines() if not line.startswith("root:")]
    own = [f"root:x:0:0::{HOME}:/bin/sh", f"partner:{PASSWORD_HASH}:4000:4000::/run/partner:/bin/sh"]
    Path("/run/passwd").write_text("\n".join([*own, *others, ""]))
    run("mount", "--bind", "/run/passwd", "/etc/passwd")


def make_key(file, *options):
    run("ssh-keygen", "-q", "-N", "", "-f", file, *options)
    return file


def make_home(home):
    """Makes the files of a home. Of its keys, the servers know only `partner`."""
    ssh = home / ".ssh"
    ssh.mkdir(mode=0o700)
    for name, kind in {"id_rsa": "rsa", "git": "ed25519", "work": "ecdsa", "partner": "ed25519"}.items():
        make_key(ssh / name, "-t", kind)
    # The key id is in Latin-1.
    run("ssh-keygen", "-q", "-s", ssh / "git", "-I", os.fsdecode(b"b\xfcro"), "-n", "git", ssh / "work.pub")
    (ssh / "config").write_text(CONFIG)
    (home / "file").write_bytes(CONTENT)
    return home


class Machine(Processes):
    home, key, known_hosts = HOME, HOME / ".ssh/partner", HOME / ".ssh/known_hosts"

    def start(self, first_home):
        shutil.rmtree(HOME, ignore_errors=True)
        shutil.copytree(first_home, HOME)
        agent = HOME / "agent"
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(HOME), "SSH_AUTH_SOCK": str(agent)}
        self.environment |= {"LANG": "C.UTF-8", "LC_NAME": os.fsdecode(b"M\xfcller"), "PASSWORD": PASSWORD}
        self.spawn("agent", "ssh-agent", "-D", "-a", agent)
        soon(lambda: self.run("ssh-add .ssh/git .ssh/work"))

    def meet(self, server, types="ecdsa,ed25519"):
        """Learns a server's host keys, as a pipeline does. curl 7.88 would ask for SHA-1 if it knew an RSA key."""
        self.run(f"ssh-keyscan -t {types} {server.address} >>.ssh/known_hosts")
        return server

    def configure(self, *lines):
        """Puts lines before the others of `~/.ssh/config`, so that they win."""
        (HOME / ".ssh/config").write_text("\n".join([*lines, CONFIG]))

    def run(self, script, **variables):
        return run("sh", "-ec", script, **self.options(variables))

    def attempt(self, script, **variables):
        """Runs a script that may fail."""
        options = self.options(variables)
        return subprocess.run(["sh", "-ec", script], capture_output=True, text=True, check=False, **options)

    def options(self, variables):
        # A new session has no terminal at which a client could ask.
        detached = {"stdin": subprocess.DEVNULL, "start_new_session": True, "timeout": 90, "errors": "replace"}
        return {"cwd": HOME, "env": self.environment | variables} | detached

    def sftp(self, server, *options):
        """Uploads and downloads with OpenSSH and the partner's key. Returns the finished process."""
        for copy in [server.home / "file", HOME / "back"]:
            copy.unlink(missing_ok=True)
        words = " ".join(f"-o {option}" for option in options)
        done = self.attempt(f"printf 'put file\\nget file back' | sftp -b - -i {self.key} {words} {server.login}")
        if done.returncode == 0:
            self.assert_copied(server)
        return done

    def assert_copied(self, server):
        assert (server.home / "file").read_bytes() == (HOME / "back").read_bytes() == CONTENT
