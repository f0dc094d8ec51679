"""Imports of SFTPGo's records and Tahoe's accounts: rights, refusals, conflicts, secrets and undo."""

import base64
import contextlib
import hashlib
import json
import re
import shlex
import subprocess
import time

import paramiko
import pytest
from cryptography.hazmat.primitives.hashes import SHA1
from cryptography.hazmat.primitives.twofactor.totp import TOTP
from databases import MariaDb, Postgres, Sqlite
from sftpgo_source import Sftpgo, mount, secretbox
from support.cluster import PROGRAM, Client
from support.ftp_clients import PASSWORD, refused
from support.ftp_cluster import FtpCluster
from support.processes import CommandFailed, soon
from support.servers import ok, plain

READ = ["list", "download"]


@pytest.fixture
def old(cluster, tmp_path):
    return Sftpgo(cluster, tmp_path)


@pytest.fixture(params=[None, Sqlite, Postgres, MariaDb])
def database(request, tmp_path):
    yield from request.param(tmp_path).serve() if request.param else [None]


def test_a_member_is_not_imported_into_the_home_of_another_tenant(cluster, old, create):
    tenant = cluster.record(role=create("roles"), home_dir=f"{old.files}/partners")
    ok(cluster.rest("POST", "users", tenant))
    ann = old.user("ann", old.group("staff", home_dir="/old/partners/%username%"))
    assert old.plan()["ann"].startswith(f"conflict: its home lies in the home of {tenant['username']}")
    old.move_in("--overwrite", ann)


def test_members_have_their_rights_and_an_undo_leaves_only_files(cluster, old, database):
    old.database = database
    shared, role = old.folder("shared"), old.add("roles", "tenant")["name"]
    patterns = {"file_patterns": [{"path": "/", "denied_patterns": ["*.exe"]}]}
    staff = old.group("staff", mount(shared, "/shared", 100), home_dir="/old/%role%/%username%", filters=patterns)
    writers, readers = old.group("a", permissions={"/shared": ["*"]}), old.group("b", permissions={"/shared": READ})
    ann = old.user("ann", staff, writers, role=role, quota_size=1000, total_data_transfer=5)
    bob = old.user("bob", staff, readers, role=role)
    inbox = old.folder("inbox", f"/old/{role}/{ann}/out")
    office = old.user("office", virtual_folders=[mount(inbox, "/ann", -1), mount(shared, "/part", 100, subpath="/p")])
    trial = old.user("trial", old.group("trial", expires_in=2), created_at=1_000)
    for kind, protocols in [(2, 9), (1, 8), (3, 0)]:
        old.dump["ip_lists"].append({"type": kind, "ipornet": "198.51.100.128/29", "mode": 2, "protocols": protocols})
    old.move_in()

    client = cluster.client(ann, 1)
    for folder in ["shared/p", "out"]:
        client.mkdir(folder)
        client.write(f"{folder}/a", b"x" * 60)
    for name, why in [("shared/more", "(?i)quota"), ("a.exe", "Errno 13")]:
        with pytest.raises(OSError, match=why):
            client.write(name, b"x" * 60)
    ftp = cluster.listeners[2]["required"].log_in(bob)
    assert ftp.read("shared/p/a") == b"x" * 60
    refused("^5", ftp.delete, "shared/p/a")
    cluster.sftp(office, "rm /ann/a\nls /part/a")
    assert list((old.files / role / ann / "out").iterdir()) == []
    assert cluster.get(f"users/{ann}")["total_data_transfer"] == 5
    assert cluster.get(f"users/{trial}")["expiration_date"] == 1_000 + 2 * 86_400_000
    assert "198.51.100.128/29" in cluster.cli("ban", "list")

    old.undo()
    ftp.close()
    assert old.stored() == []
    assert "198.51.100.128/29" not in cluster.cli("ban", "list")
    assert (old.files / "folders/shared/p/a").exists()


def test_event_rules_are_taken_over_or_hold_back_new_users(cluster, old, database):
    old.database = database
    early, gone = old.user("early"), old.user("gone")
    old.move_in()
    late = old.user("late", old.group("metered", total_data_transfer=5))
    old.dump["users"][1]["status"] = 0
    first = {"schedules": [{"hour": "2", "day_of_week": "*", "day_of_month": "1", "month": "*"}]}
    purge = {"type": 8, "options": {"retention_config": {"folders": [{"path": "/in", "retention": 720}]}}}
    call = {"type": 1, "options": {"http_config": {"endpoint": "http://127.0.0.1:1/?key=hush"}}}
    old.event_rule("monthly", 3, first, purge, {"type": 7}, call)
    scan = old.event_rule("scan", 1, {"fs_events": ["upload"]}, call | {"relation_options": {"execute_sync": True}})
    with pytest.raises(CommandFailed, match=f"(?s)monthly: retention is taken over.*new users wait.*{scan['name']}"):
        old.plan("--apply")
    assert "hush" not in old.plan_file.read_text()
    assert cluster.get(f"users/{gone}")["status"] == 0
    assert not cluster.rest("GET", f"users/{late}").ok

    accepted = ["--ignore-event-rule", scan["name"]]
    old.move_in(*accepted)
    filters = cluster.get(f"users/{late}")["filters"]
    assert (filters["retention"], filters["data_transfer_monthly"]) == ([{"path": "/in", "retention": 720}], True)
    assert "retention" not in cluster.get(f"users/{early}")["filters"]
    old.move_in(*accepted, "--event-rules-for-existing")
    assert old.plan(*accepted) == {}
    assert cluster.get(f"users/{early}")["filters"]["retention"] == filters["retention"]
    old.undo("--all")


def test_the_command_that_a_plan_gives_for_an_event_rule_works(cluster, old):
    partner = old.user("partner")
    rename = {"key": "/{{.VirtualPath}}", "value": "/done/{{.ObjectName}}"}
    moves = {"type": 9, "options": {"fs_config": {"type": 1, "renames": [rename]}}}
    old.event_rule("orders", 1, {"fs_events": ["upload"], "options": {"names": [{"pattern": partner}]}}, moves)
    old.plan("--apply")
    (command,) = re.findall(r"`flotilla (automation add [^`]*)`", old.plan_file.read_text())
    cluster.cli(*shlex.split(command), "--after", "1s")
    (client := cluster.client(partner)).write("a.csv", b"order")
    soon(lambda: client.listdir("done") == ["a.csv"])


def test_rights_that_cannot_be_kept_are_refused_by_name(old):
    one, two, split = (old.folder(name) for name in ["one", "two", "split"])
    mounts = {
        "place of the home": [mount(one, "/")],
        "inside another": [mount(one, "/a"), mount(two, "/a/b")],
        "different quotas": [mount(split, "/a", 5), mount(split, "/b", 6)],
        "exposed_subpaths": [mount(one, "/a", exposed_subpaths=["/x"])],
        "placeholder": [mount(old.folder("each", "/old/each/%username%"), "/a")],
        "above the home": [mount(old.folder("top", "/old/limited"), "/a")],
        "contains the folder": [mount(old.folder("inner", "/old/homes/free/in"), "/a", 5)],
        "no storage": [mount(old.folder("away", "/elsewhere"), "/a")],
        "HMAC key": [mount(old.folder("bucket", filesystem={"provider": 2}), "/a")],
    }
    groups = {"lacks group": {"name": "gone"}, "tls_username": old.group("tls", filters={"tls_username": "CommonName"})}
    for reason, folders in mounts.items():
        old.user(reason, virtual_folders=folders)
    for reason, group in groups.items():
        old.user(reason, group)
    limited = old.group("limited", home_dir="/old/limited/%username%", quota_size=9)
    old.user("contains the home", home_dir="/old/limited")
    old.user("blank-keys", filesystem={"provider": 1, "s3config": {"bucket": "b", "endpoint": "http://127.0.0.1:1"}})
    taken = [old.user("free"), old.user("member", limited)]
    old.dump["ip_lists"].append({"type": 1, "ipornet": "192.0.2.0/24", "mode": 1})

    plan = old.plan("--apply")
    for reason in [*mounts, *groups, "contains the home", "blank-keys"]:
        assert reason in plan[reason].partition("refused: ")[2].replace(f"{old.name}-{reason}", ""), plan[reason]
    assert "allow list" in plan["ip_list_entry:192.0.2.0/24 (type 1)"]
    assert [path for path in old.stored() if path.startswith("users")] == [f"users/{name}" for name in taken]
    plan = old.plan("--without", "folder_quotas,filters.tls_username", "--blank-keys", "anonymous")
    assert {plan[name] for name in ["different quotas", "tls_username", "blank-keys"]} == {"create: "}


def test_a_group_follows_the_source_and_keeps_an_admins_edits(cluster, old):
    staff = old.group("staff", permissions={"/": ["*"]})
    ann = old.user("ann", staff)
    old.move_in()
    client = cluster.client(ann, 2)
    staff.update(user_settings={"permissions": {"/": READ}}, virtual_folders=[mount(old.folder("new"), "/new")])
    assert set(old.move_in()) == {"folder:new", "group:staff"}
    soon(lambda: not client.sock.transport.is_active(), 10)
    old.undo()
    cluster.sftp(ann, "mkdir new")

    old.user("bob", staff)
    old.user("other")
    old.plan()
    ok(cluster.rest("PUT", f"groups/{staff['name']}", {"name": staff["name"], "user_settings": {"max_sessions": 7}}))
    with pytest.raises(CommandFailed, match="Nothing is imported"):
        old.apply()
    assert old.stored() == [f"users/{ann}", f"groups/{staff['name']}"]
    plan = old.plan()
    assert "permissions: held here, and changed at the source" in plan["group:staff"]
    assert [plan[name].split(":")[0] for name in ["ann", "bob", "other"]] == ["suspend", "conflict", "create"]
    old.move_in("--overwrite", f"group:{staff['name']}")
    old.undo("--all")
    assert old.stored() == []


@pytest.mark.long
def test_a_killed_import_of_large_groups_goes_on(cluster, old):
    groups = [old.group(g, *(mount(old.folder(f"{g}{at}"), f"/{g}{at}") for at in range(64))) for g in "ab"]
    users = [old.user(f"u{at}", *groups) for at in range(90)]
    old.plan()
    connection = ["--endpoint", cluster.admins[1], "--token-file", cluster.folder / "admin.token"]
    with subprocess.Popen([PROGRAM, "import", "apply", old.plan_file, *connection]) as tool:
        while tool.poll() is None and not cluster.rest("GET", f"folders/{old.name}-a0").ok:
            pass
        tool.kill()
    assert not cluster.rest("GET", f"users/{users[0]}").ok
    old.apply()
    assert len(cluster.client(users[-1]).listdir()) == 128
    old.undo()
    assert not cluster.rest("GET", f"folders/{old.name}-a0").ok


def test_buckets_come_sealed_and_an_undo_restores_their_keys(cluster, old, s3):
    place, key = s3.place(), old.work / "master.key"
    stores = [
        s3.filesystem(f"{place}/{end}", s3.url, access_secret=secretbox(s3.secret, b"master"))
        for end in ["own", "%username%", "shared"]
    ]
    group = old.group("cloud", mount(old.folder("shared", filesystem=stores[2]), "/shared"), filesystem=stores[1])
    ann, bob = old.user("ann", filesystem=stores[0]), old.user("bob", group, filesystem=stores[0])
    key.write_text("wrong")
    for words, why in [([], "pass --master-key-file"), (["--master-key-file", key], "does not fit")]:
        with pytest.raises(CommandFailed, match=f"(?s){why}.*all 2 rows are refused"):
            old.plan(*words)
    key.write_text("master\n")
    old.plan("--master-key-file", key)
    assert not any(text in old.plan_file.read_text() for text in [s3.secret, s3.secret.encode().hex(), "payload"])
    old.apply()

    for secret, changed in [(secretbox(s3.secret), []), (plain("wrong"), ["ann", "folder:shared", "group:cloud"])]:
        for store in stores:
            store["s3config"]["access_secret"] = secret
        assert old.move_in() == dict.fromkeys(changed, "change: filesystem")
    old.undo()
    for name in ["own/a", f"{bob}/b", "shared/c"]:
        s3.put(place, name, b"1")
    assert cluster.client(ann, 1).read("a") == b"1"
    cluster.sftp(bob, "get b\nget shared/c", cwd=old.work)


@pytest.mark.long
def test_users_on_azure_come_with_a_key_or_a_sas_and_get_no_identity_unasked(cluster, old, azure):
    place = azure.place()
    sas_url = secretbox(f"{azure.url.replace('127.0.0.1', 'localhost')}/box?{azure.sas()}")
    tuned = {"upload_part_size": 1, "upload_concurrency": 5, "sas_url": {}}
    ann = old.user(
        "ann",
        filesystem=azure.filesystem(place + "/a", azure.url, account_key=secretbox(azure.key), **tuned),
        quota_size=100,
    )
    bob = old.user("bob", filesystem={"provider": 3, "azblobconfig": {"sas_url": sas_url, "key_prefix": place + "/b/"}})
    old.user("blank", filesystem=azure.filesystem(place + "/c", azure.url, account_key={}))
    old.user("outer", filesystem=azure.filesystem(place, azure.url), quota_size=1)

    plan = old.plan("--apply")

    assert "--blank-keys node" in plan["blank"] and "contains the home" in plan["outer"]
    for name in [ann, bob]:
        cluster.client(name).write("f", b"x")
    assert azure.sizes(place) == {"a/f": 1, "b/f": 1}
    assert old.plan("--blank-keys", "node")["blank"].startswith("create")


def test_an_undo_outlasts_a_new_cluster_key(s3, tmp_path, tmp_path_factory):
    with contextlib.contextmanager(FtpCluster(tmp_path_factory.mktemp("nodes")).serve)(nodes=4) as cluster:
        old, store = Sftpgo(cluster, tmp_path), s3.filesystem(s3.place(), s3.url)
        ann = old.user("ann", filesystem=store)
        old.move_in()
        store["s3config"]["access_secret"] = plain("wrong")
        old.move_in()
        cluster.cli("cluster", "remove", 4)
        old.undo()
        cluster.sftp(ann, "mkdir in")


def test_second_factors_come_along(cluster, old):
    seed = b"12345678901234567890"
    secret = base64.b32encode(seed).decode()
    config = {"enabled": True, "config_name": "Default", "secret": plain(secret), "protocols": ["SSH", "HTTP"]}
    ann = old.user("ann", filters={"totp_config": config, "recovery_codes": [{"secret": plain("rescue")}]})
    bob = old.user("bob", filters={"denied_login_methods": ["publickey", "password", "keyboard-interactive"]})
    old.plan()
    assert not any(text in old.plan_file.read_text() for text in [secret, "rescue"])
    old.move_in()
    code = TOTP(seed, 6, SHA1(), 30).generate(time.time()).decode()
    steps = {
        ann: lambda line: line.auth_interactive(ann, lambda _title, _text, prompts: [code] * len(prompts)),
        bob: lambda line: line.auth_password(bob, PASSWORD),
    }
    for name, second_step in steps.items():
        with paramiko.Transport(("127.0.0.1", cluster.ports[1])) as line:
            line.start_client()
            line.auth_publickey(name, paramiko.PKey.from_path(cluster.key))
            assert not line.is_authenticated()
            second_step(line)
            assert line.is_authenticated()
    config["secret"] = secretbox("A" * 32)
    assert "another enrolment" in old.plan()["ann"]


def test_tahoe_accounts_keep_their_root_capabilities(cluster, old, tahoe):
    root, accounts = tahoe.place(), old.work / old.name
    tahoe.put(root, "letter", b"hello")
    accounts.write_text(f"{old.name} secret {root}\n{old.name} {cluster.public_key} {root}\n")
    command = ["import", "accounts", accounts, "--plan", old.plan_file, "--apply"]
    shown = cluster.cli(*command, "--gateway", tahoe.url)
    assert root.split(":")[2] not in shown + old.plan_file.read_text()
    pytest.raises(CommandFailed, cluster.cli, *command).match("no longer writes home_dir")

    # A home that is no longer mapped stays where it is.
    cluster.cli(*command[:-1])
    old.apply()
    assert Client.log_in(cluster.ports[1], old.name, password="secret").read("letter") == b"hello"
    cluster.sftp(old.name, "ls letter")


def test_checked_by_hands_users_to_a_directory(cluster, old):
    ann = old.user("ann")
    old.move_in("--checked-by", "staff")
    assert cluster.get(f"users/{ann}")["filters"]["checked_by"] == "staff"
    with pytest.raises(CommandFailed, match="checked_by: an earlier run"):
        old.plan()
    old.undo()


def test_a_plan_in_the_first_format_applies(cluster, old):
    old.plan()
    head = old.plan_file.read_text().splitlines()[1]
    entry = {"row": 1, "username": old.name, "verdict": "create", "reason": "", "revision": 0}
    entry |= {"password_mark": "01" * 16, "user": cluster.record(username=old.name)}
    summary = {"rows_read": 1, "counts": {"create": 1}, "unused_columns": [], "notes": []}
    body = f"{head}\n{json.dumps(entry)}\n{json.dumps(summary | {'passwords': {}, 'homes': {}, 'fields': {}})}\n"
    old.plan_file.write_text(f'{{"flotilla_plan":1}}\n{body}"{hashlib.sha256(body.encode()).hexdigest()}"\n')
    old.apply()
    cluster.sftp(old.name, "ls")
