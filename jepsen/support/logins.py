"""Clients that answer prompts, and an authenticator app."""

import base64
import json
import os
import re
import subprocess
import time

import paramiko
import requests
from cryptography.hazmat.primitives.hashes import SHA1
from cryptography.hazmat.primitives.twofactor.totp import TOTP

from support.ftp_clients import PASSWORD, Ftp
from support.ftp_cluster import PASSWORD_HASH
from support.processes import run
from support.servers import ok

TWO_STEPS = ["publickey", "password", "keyboard-interactive"]
CUT = (OSError, EOFError, paramiko.SSHException)


class App:
    """Makes the codes for the secret in an `otpauth:` address or a form."""

    def __init__(self, text):
        self.secret = re.search(r'secret(?:=|" value=")(\w+)', text)[1]
        self.totp, self.step = TOTP(base64.b32decode(self.secret), 6, SHA1(), 30), 0

    def code(self):
        """Returns an unused code. Two in a row are valid at once."""
        self.step = max(self.step + 1, int(time.time()) // 30)
        return self.totp.generate(self.step * 30).decode()


def enrol(user, *words):
    return App(user.cluster.cli("user", "totp", user.name, *words))


def new_admin(cluster, **fields):
    admin = {"username": cluster.record()["username"], "password": PASSWORD_HASH, "permissions": ["*"]} | fields
    return ok(cluster.rest("POST", "admins", admin)).json()["username"]


def get_token(url, name, code=""):
    return requests.get(url + "/api/v2/token", auth=(name, PASSWORD), headers={"X-SFTPGO-OTP": code})


def reasons(user):
    return str([one["reason"] for one in user.cluster.get("logins/refused")["logins"] if one["username"] == user.name])


class Console(requests.Session):
    def __init__(self, cluster, name):
        super().__init__()
        self.base, self.name = cluster.admins[0] + "/web/admin/", name
        self.headers["sec-fetch-site"] = "same-origin"

    def log_in(self, code=""):
        return self.post(self.base + "login", {"username": self.name, "password": PASSWORD, "code": code})

    def page(self, path):
        return ok(self.get(self.base + path)).text

    def submit(self, page, path, **fields):
        hidden = dict(re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', page))
        return self.post(self.base + path, hidden | fields)


class Steps(paramiko.Transport):
    """A connection of paramiko. Each step returns the methods that must follow, or raises."""

    def __init__(self, user, node=0):
        super().__init__(("127.0.0.1", user.cluster.ports[node]))
        self.user, self.prompts = user, []
        user.clients.append(self)
        self.start_client()

    def leave(self):
        self.close()

    def key(self, file=None):
        return self.auth_publickey(self.user.name, paramiko.PKey.from_path(file or self.user.cluster.key))

    def password(self, password=PASSWORD):
        return self.auth_password(self.user.name, password, fallback=False)

    def answer(self, *answers):
        left = list(answers)

        def respond(_title, _instructions, prompts):
            self.prompts += [text for text, _ in prompts]
            return [left.pop(0)]

        return self.auth_interactive(self.user.name, respond)


def openssh(user, *options, key=None, password=PASSWORD, code=""):
    """Returns whether OpenSSH's sftp logs in."""
    ask = user.cluster.folder / "askpass"
    ask.write_text('#!/bin/sh\ncase "$1" in *code:*) echo "$CODE";; *) echo "$PASSWORD";; esac\n')
    ask.chmod(0o700)
    answers = {"SSH_ASKPASS": str(ask), "SSH_ASKPASS_REQUIRE": "force", "CODE": code, "PASSWORD": password}
    usual = [str(key) if key and word == str(user.cluster.key) else word for word in user.cluster.ssh_options()]
    own = [f"-o{option}" for option in [*options, "BatchMode=no", "NumberOfPasswordPrompts=1", "IdentityAgent=none"]]
    line = ["sftp", *own, *usual, "-b", "-", f"{user.name}@127.0.0.1"]
    return subprocess.run(line, input=b"ls\n", env=os.environ | answers, check=False).returncode == 0


def putty(user, *words, key=None):
    """Returns whether PuTTY's psftp logs in. `-pw` answers its first prompt."""
    cluster, converted = user.cluster, user.cluster.folder / "key.ppk"
    run("puttygen", key or cluster.key, "-o", converted)
    known = [word for one in json.loads(cluster.cli("host-key", "list")) for word in ["-hostkey", one["fingerprint"]]]
    line = ["psftp", "-batch", "-noagent", "-P", str(cluster.ports[0]), "-i", converted, *known, *words]
    done = subprocess.run([*line, f"{user.name}@127.0.0.1"], input=b"pwd\n", stdout=subprocess.PIPE, check=False)
    return b"Remote directory is /" in done.stdout


def ftp(user, password=PASSWORD, node=0):
    """Returns whether ftplib logs in without TLS."""
    with Ftp(user.cluster.listeners[node]["optional"]) as client:
        client.ask(f"USER {user.name}")
        return {"230": True, "530": False}[client.ask(f"PASS {password}")[:3]]
