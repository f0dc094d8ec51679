"""The ways in. Each takes an account and an `ExitStack`, and returns a function that says whether the way is open."""

import contextlib
import ftplib
import os
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

import paramiko
from revocation_sources import CONTENT
from support.cluster import Client as Sftp
from support.ftp_clients import PASSWORD
from support.logins import CUT
from support.portal_cluster import Browser, Client
from support.processes import soon
from support.servers import ok
from support.sign_on import Visitor
from support.subsystem import subsystem
from test_login_certificates import signed


def reads(read):
    try:
        return read() == CONTENT.encode()
    except (*CUT, ftplib.Error, paramiko.SFTPError):
        return False


def fetches(account, options, **environment):
    """Returns whether one of OpenSSH's programs gets the file."""
    copy = account.node.folder / "copy"
    copy.unlink(missing_ok=True)
    line = [*options, *([] if "-D" in options else [f"{account.name}@127.0.0.1:/share/file", copy])]
    script = f"get /share/file {copy}\n".encode()
    subprocess.run(line, input=script, env=os.environ | environment, capture_output=True, check=False)
    return reads(copy.read_bytes)


def openssh(program, credential, account, _):
    node, ask = account.node, account.node.folder / "askpass"
    ask.write_text(f"#!/bin/sh\necho {PASSWORD}\n")
    ask.chmod(0o700)
    key = signed(node.authority, "-n", account.name) if credential == "certificates" else node.key
    method = "password" if credential == "password" else "publickey"
    own = [f"-oPreferredAuthentications={method}", "-oBatchMode=no", "-oNumberOfPasswordPrompts=1"]
    usual = [key if word == str(node.key) else word for word in node.ssh_options()]
    line = [*program.split(), *own, "-oIdentityAgent=none", *usual]
    return lambda: fetches(account, line, SSH_ASKPASS=str(ask), SSH_ASKPASS_REQUIRE="force")


def behind_sshd(account, _):
    line = ["sftp", "-b", "-", "-D", subsystem(account.name, account.node.etc)]
    return lambda: fetches(account, line, SSH_CONNECTION="127.0.0.1 50000 127.0.0.1 22")


def sftp_session(credential, account, stack):
    node = account.node
    is_key = credential == "key"
    client = node.client(account.name) if is_key else Sftp.log_in(node.ports[0], account.name, password=PASSWORD)
    stack.callback(client.leave)
    return lambda: reads(lambda: client.read("/share/file"))


def ftp_session(account, stack):
    client = stack.enter_context(contextlib.closing(account.node.listeners[0]["off"].log_in(account.name)))

    def read():
        parts = []
        client.retrbinary("RETR /share/file", parts.append)
        return b"".join(parts)

    return lambda: reads(read)


def basic_session(account, stack):
    client = stack.enter_context(Client(account.node))
    client.auth = (account.name, PASSWORD)
    return gets(client)


def anew(session, account, stack):
    def is_open():
        try:
            return session(account, stack)()
        except ftplib.Error:
            return False

    return is_open


def gets(client, path="/files/share/file"):
    def is_open():
        try:
            return client.get(path).text == CONTENT
        except OSError:  # A cut resets the socket, and the next request may open another session.
            return reads(lambda: client.get(path).content)

    return is_open


def with_token(account, stack):
    client = stack.enter_context(Client(account.node))
    client.issued = ok(client.get("/api/v2/user/token", auth=(account.name, PASSWORD))).json()
    client.headers["authorization"] = f"Bearer {client.issued['access_token']}"
    return client


def logged_in(account, stack):
    browser = stack.enter_context(Browser(account.node))
    ok(browser.log_in(account.name))
    return browser


def signed_on(account, stack):
    account.node.cli("sign-on", "bind", account.name, account.id)
    return gets(stack.enter_context(Visitor(account.node, "portal")).enter(account.id, node=0))


def signs_on(account, stack):
    account.node.cli("sign-on", "bind", account.name, account.id)

    def is_open():
        browser = stack.enter_context(Visitor(account.node, "portal"))
        browser.sign_on(account.id, node=0)
        return gets(browser)()

    return is_open


def receipts(account, stack):
    """This request opens no session."""
    client = with_token(account, stack)
    return lambda: client.get("/receipts.csv").ok


def archive(account, stack):
    """An archive is not compressed, so it shows the file's content."""
    client = with_token(account, stack)

    def is_open():
        try:
            return CONTENT in client.post("/api/v2/user/streamzip", json=["/share"]).text
        except OSError:  # A cut resets the socket.
            return CONTENT in client.get("/files/share/?zip=true").text

    return is_open


def scripts_link(account, stack):
    share = {"scope": 1, "paths": ["/share"], "subfolders": True}
    made = ok(with_token(account, stack).post("/api/v2/user/shares", json=share)).json()
    return gets(stack.enter_context(Client(account.node)), made["url"].removeprefix(account.node.url()) + "/file")


def link(account, stack):
    owner = logged_in(account, stack)
    path = owner.share("/share", "folder", max_uses="")
    ok(owner.submit("/account", "/logout"))
    return gets(stack.enter_context(Client(account.node)), f"{path}/file")


def automation(account, stack):
    """Leaves three jobs that a symlink has stopped. Each call sends one of them again."""
    node, target = account.node, account.node.homes / account.name / "done"
    path = f"automations/{account.id}"
    node.cli("user", "update", account.name, "--role", "tenant")
    fields = {"name": account.id, "on": "arrival", "users": [account.name], "copy_to": "/done", "after_seconds": 1}
    ok(node.rest("POST", "automations", fields, node.tenant_token()))
    stack.callback(node.rest, "DELETE", path)

    client = node.client(account.name)
    target.symlink_to(".")
    for number in range(3):
        # A failed job would hold the later files of its folder.
        client.mkdir(f"/share/{account.id}-{number}")
        client.write(f"/share/{account.id}-{number}/file-{number}", b"x")
    client.leave()
    soon(lambda: node.get(path)["status"]["given_up"] == 3, 30)
    target.unlink()
    jobs = [event["number"] for event in node.get(f"events?username={account.name}&kind=upload")["events"]]

    def is_open():
        before = set(target.rglob("file-*"))
        node.cli("automation", "resend", account.id, jobs.pop())
        soon(lambda: (status := node.get(path)["status"])["owed"] == 0 or status["problem"] != "", 30)
        return set(target.rglob("file-*")) != before

    return is_open


@dataclass
class Way:
    row: str
    """The way's row in the manual's table."""
    revocations: list
    """The kinds of revocation that must close it."""
    prepare: Callable


LOGIN = "a login by password or key"
CERTIFICATE = "a login by certificate"
TICKET = "a browser's login or an API token"
SESSION = "an open session"

ACCOUNT = ["removal", "disabling", "expiry", "address", "lock", "leaving"]
FILE = ["group", "mount", "permission", "pattern"]
SSH = [*ACCOUNT, *FILE, "ssh"]
FTP = [*ACCOUNT, *FILE, "ftp", "password", "method"]
PORTAL = [*ACCOUNT, "http", "portal", "password", "method"]
SIGN_ON = [*ACCOUNT, *FILE, "http", "portal"]
LINK = [*ACCOUNT, *FILE, "http", "portal", "sharing"]
WAYS = {
    "sftp by password": Way(LOGIN, [*SSH, "password", "method"], partial(openssh, "sftp", "password")),
    "sftp by key": Way(LOGIN, [*SSH, "key"], partial(openssh, "sftp", "key")),
    "sftp by certificate": Way(CERTIFICATE, [*SSH, "certificates"], partial(openssh, "sftp", "certificates")),
    "scp by password": Way(LOGIN, [*SSH, "password", "method"], partial(openssh, "scp -O", "password")),
    "scp by key": Way(LOGIN, [*SSH, "key"], partial(openssh, "scp -O", "key")),
    "scp by certificate": Way(CERTIFICATE, [*SSH, "certificates"], partial(openssh, "scp -O", "certificates")),
    "sshd": Way("a login behind sshd", SSH, behind_sshd),
    "ftp": Way(LOGIN, FTP, partial(anew, ftp_session)),
    "basic": Way(LOGIN, PORTAL + FILE, partial(anew, basic_session)),
    "token": Way(TICKET, PORTAL + FILE, lambda *both: gets(with_token(*both))),
    "browser": Way(TICKET, PORTAL + FILE, lambda *both: gets(logged_in(*both))),
    "sign-on": Way("a sign-on to the portal", SIGN_ON, signs_on),
    "signed-on browser": Way("a browser that has signed on", SIGN_ON, signed_on),
    "receipts": Way(TICKET, PORTAL, receipts),
    "archive": Way(TICKET, PORTAL + FILE, archive),
    "link": Way("a link", LINK, link),
    "script's link": Way("a link", LINK, scripts_link),
    "session by password": Way(SESSION, [*SSH, "password", "method"], partial(sftp_session, "password")),
    "session by key": Way(SESSION, [*SSH, "key"], partial(sftp_session, "key")),
    "ftp session": Way(SESSION, FTP, ftp_session),
    "basic session": Way(SESSION, PORTAL + FILE, basic_session),
    "automation": Way("a tenant's automation", ["removal", *FILE], automation),
}
