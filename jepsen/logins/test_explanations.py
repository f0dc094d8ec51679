"""Tests that `user check`, the list of refusals and the log say what real clients meet."""

import ftplib
import io
import itertools
import json
import os
import random
import socket

import paramiko
import pytest
from support.cluster import Client
from support.ftp_clients import PASSWORD
from support.logins import Steps, enrol, ftp, openssh, reasons
from support.processes import CommandFailed, run, soon
from support.servers import ok
from support.terminal import on_terminal

FOLDERS = ["/", "/in", "/in/deep", "/out", "/share", "/share/sub"]
NAMES = ["a.csv", "b.exe", "C.TXT"]
OPERATIONS = ["list", "download", "upload", "overwrite", "delete_files", "create_dirs"]
# The options of `user check` for each way to log in.
WAYS = {
    "key": "method=publickey",
    "password": "method=password",
    "required": "protocol=FTP",
    "off": "protocol=FTP&no_tls=true",
}
REFUSED = (OSError, EOFError, paramiko.SSHException, ftplib.Error)


def random_settings(draw, net, folder):
    """Returns the settings and the mounts of a user or a group."""

    def some(chance, *items):
        return [item for item in items if draw.random() < chance]

    def patterns(path):
        kind = draw.choice(["allowed_patterns", "denied_patterns"])
        return {"path": path, kind: draw.sample(["*.csv", "*.exe", "c.*", "deep"], 2), "deny_policy": draw.randrange(2)}

    filters = {
        "allowed_ip": some(0.1, f"{net}.0/25", f"{net}.128/25"),
        "denied_ip": some(0.1, f"{net}.64/26"),
        "denied_login_methods": some(0.08, "password", "publickey"),
        "denied_protocols": some(0.07, "SSH", "FTP"),
        "file_patterns": [patterns(path) for path in some(0.15, "/", "/in", "/share")],
        "ftp_security": int(draw.random() < 0.1),
    }
    permissions = {path: some(0.7, *OPERATIONS) for path in some(0.3, *FOLDERS)}
    mounts = some(0.4, {"name": folder, "virtual_path": "/share", "read_only": draw.random() < 0.5})
    return {"filters": filters, "permissions": permissions}, mounts


def log_in(user, way, source):
    """Returns a client that is logged in, or `None`."""
    try:
        if way in ("key", "password"):
            line = paramiko.Transport(socket.create_connection(("127.0.0.1", user.cluster.ports[0]), 30, (source, 0)))
            key = paramiko.PKey.from_path(user.cluster.key) if way == "key" else None
            try:
                line.connect(username=user.name, pkey=key, password=None if key else PASSWORD)
                return Client.from_transport(line) if line.is_authenticated() else line.close()
            except REFUSED:
                line.close()
                raise
        return user.cluster.listeners[0][way].log_in(user.name, source=source)
    except REFUSED:
        return None


def attempt(client, operation, folder, name):
    path = f"{folder.rstrip('/')}/{name}"
    if isinstance(client, Client):
        calls = {"list": lambda: client.listdir(folder), "download": lambda: client.read(path)}
        calls |= {"delete_files": lambda: client.remove(path), "create_dirs": lambda: client.mkdir(path)}
        write = lambda: client.write(path, b"new")
    else:
        calls = {"list": lambda: client.nlst(folder), "download": lambda: client.retrbinary(f"RETR {path}", len)}
        calls |= {"delete_files": lambda: client.delete(path), "create_dirs": lambda: client.mkd(path)}
        write = lambda: client.storbinary(f"STOR {path}", io.BytesIO(b"new"))
    try:
        calls.get(operation, write)()
    except (PermissionError, FileNotFoundError, ftplib.error_perm):
        return False
    return True


def prepare(place, operation):
    """Makes a name free or puts a file there, as the operation needs it."""
    place.parent.mkdir(parents=True, exist_ok=True)
    place.rmdir() if place.is_dir() else place.unlink(missing_ok=True)
    if operation in ("download", "overwrite", "delete_files"):
        place.write_bytes(b"old")


@pytest.mark.parametrize("seed", range(int(os.environ.get("FLOTILLA_CHECK_SEEDS", "16"))))
def test_each_answer_is_what_a_client_then_meets(cluster, user_with, create, seed):
    draw, net = random.Random(seed), f"127.49.{seed}"
    shared = cluster.files.folder / f"explained-{seed}"
    folder, groups = create("folders", mapped_path=str(shared)), []
    for kind in draw.choice([[], [1], [2], [1, 2], [1, 2, 2]]):
        settings, mounts = random_settings(draw, net, folder)
        groups.append({"name": create("groups", user_settings=settings, virtual_folders=mounts), "type": kind})
    own, mounts = random_settings(draw, net, folder)
    user = user_with(**own | {"permissions": {"/": ["*"]} | own["permissions"]}, virtual_folders=mounts, groups=groups)
    is_mounted = "mount" in str(cluster.get(f"users/{user.name}/access?address={net}.1&folder=/share")["findings"])
    for address, mode in [(f"{net}.192/27", 2), (f"{net}.192/29", 1)]:
        ok(cluster.rest("POST", "iplists/2", {"ipornet": address, "mode": mode}))

    # Each attempt has an address of its own, so that its penalty does not count against the next.
    for host, (way, block) in enumerate(itertools.product(WAYS, [0, 64, 192, 200])):
        source = f"{net}.{block + 1 + host // 4}"
        question = f"users/{user.name}/access?address={source}&{WAYS[way]}"
        answer, client = cluster.get(question), log_in(user, way, source)
        assert answer["allowed"] == (client is not None), (way, source, answer)
        for _ in range(4 if client else 0):
            operation, at, name = draw.choice(OPERATIONS), draw.choice(FOLDERS), draw.choice(NAMES)
            is_shared = is_mounted and at.startswith("/share")
            prepare((shared / at[len("/share/") :] if is_shared else user.home / at[1:]) / name, operation)
            asked = f"permission={operation}&folder={at}&file={'' if operation == 'list' else name}"
            answer = cluster.get(f"{question}&{asked}")
            assert answer["allowed"] == attempt(client, operation, at, name), (way, asked, answer)
        if client:
            client.leave() if isinstance(client, Client) else client.close()


def test_the_check_the_refusals_and_the_log_name_the_same_group(user_with, create):
    settings = {"permissions": {"/in": ["list"]}, "filters": {"denied_protocols": ["FTP"]}}
    group = create("groups", user_settings=settings)
    user = user_with(groups=[{"name": group, "type": 2}])
    (user.home / "in").mkdir()

    def refusing(*words):
        findings = json.loads(user.cluster.cli("user", "check", user.name, *words))["findings"]
        (finding,) = [one for one in findings if not one["allowed"]]
        assert (finding["source"], finding["source_name"]) == ("group", group)
        return finding["rule"]

    assert not ftp(user)
    assert refusing("--protocol", "FTP") in reasons(user)
    with pytest.raises(PermissionError) as refusal:
        user.client().write("/in/a", b"a")
    rule = refusing("--permission", "upload", "--folder", "/in")
    soon(lambda: rule in [line.get("rule") for line in user.cluster.log()])
    assert group not in str(refusal.value)


@pytest.mark.parametrize("is_in_home", [False, True])
@pytest.mark.parametrize("quota", [{"quota_files": 1}, {"quota_size": 4}])
def test_the_check_names_a_folder_that_is_full(cluster, user_with, create, quota, is_in_home):
    owner = user_with(quota_size=1000)
    place = owner.home / "full" if is_in_home else cluster.files.folder / f"full-{owner.name}"
    folder = create("folders", mapped_path=str(place), **quota)
    user = user_with(virtual_folders=[{"name": folder, "virtual_path": "/share"}])

    def check(at):
        answer = cluster.get(f"users/{user.name}/access?permission=upload&folder={at}")
        return [(one["source"], one["source_name"]) for one in answer["findings"] if not one["allowed"]]

    assert check("/share") == []
    assert "not been counted" in str(cluster.get(f"users/{user.name}/access?permission=upload&folder=/share"))
    user.client().write("/share/a", b"four")
    user.await_logout()
    assert (check("/share"), check("/")) == ([("folder", folder)], [])
    with pytest.raises(OSError, match="quota"):
        user.client().write("/share/b", b"1")


def test_the_dry_run_of_a_removal_answers_as_the_removal_and_removes_nothing(cluster, user_with):
    cluster.cli("folder", "add", "leaving", "--mapped-path", cluster.files.folder / "leaving", "--quota-files", "7")
    cluster.cli("group", "add", "leaving", "--mount", "leaving=/share", "--max-sessions", "3")
    user = user_with(groups=[{"name": "leaving", "type": 1}])
    for kind in ["group", "folder"]:
        refusals = set()
        for more in [["--dry-run"], []]:
            with pytest.raises(CommandFailed, match="leaving") as refusal:
                cluster.cli(kind, "remove", "leaving", *more)
            refusals.add(str(refusal.value).rpartition("flotilla: ")[2])
        assert len(refusals) == 1
    ok(cluster.rest("DELETE", f"users/{user.name}"))
    for kind, lost in [("group", ("max_sessions", "3", "")), ("folder", ("quota_files", "7", ""))]:
        changes = json.loads(cluster.cli(kind, "remove", "leaving", "--dry-run"))["changes"]
        assert lost in [(one["field"], one["before"], one["after"]) for one in changes]
        cluster.cli(kind, "remove", "leaving")


def test_a_refusal_names_the_offered_key_and_a_missing_code(user, tmp_path):
    run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", tmp_path / "other")
    assert not openssh(user, "PreferredAuthentications=publickey", key=tmp_path / "other")
    soon(lambda: paramiko.PKey.from_path(tmp_path / "other").fingerprint in reasons(user))
    enrol(user)
    line = Steps(user)
    line.key()
    line.leave()
    soon(lambda: user.refusals() == {"no_key_taken", "code_missing"})
    assert not ftp(user)
    assert "does not end in a one-time code" in reasons(user)


def test_a_retention_run_is_no_login_and_hides_no_ban(cluster, user_with):
    user = user_with(filters={"retention": [{"path": "/", "retention": 1}]})
    log_in(user, "key", "127.49.200.1").leave()
    cluster.cli("retention", "run", user.name)
    sentences = lambda: on_terminal(cluster, 100, "events", "--user", user.name, "--kind", "session_opened")
    soon(lambda: f"{user.name} had a retention run" in sentences())
    assert sentences().count("logged in") == 1 and "0.0.0.0" not in sentences()
    ok(cluster.rest("POST", "iplists/2", {"ipornet": "127.49.200.1", "mode": 2}))
    assert "last came from an address that is refused" in str(cluster.get(f"users/{user.name}/access")["warnings"])


def test_a_terminal_gets_sentences_that_fit_and_a_part_finds_the_file(user):
    user.client().write("/Invoice-4711.xml", b"four")
    user.await_logout()
    cluster = user.cluster
    for words in [
        ("events", "--user", user.name),
        ("user", "list"),
        ("login", "refused"),
        ("user", "check", user.name),
    ]:
        assert max(map(len, on_terminal(cluster, 72, *words).splitlines())) <= 72, words
    found = on_terminal(cluster, 100, "events", "--user", user.name, "--name-part", "invoice")
    assert f"{user.name} uploaded /Invoice-4711.xml, 4 B" in found
    assert json.loads(cluster.cli("events", "--user", user.name, "--name", "invoice")) == []
