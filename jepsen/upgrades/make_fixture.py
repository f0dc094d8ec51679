"""Makes a fixture with a released program, as far as that release has each feature. Never make an old one again.

    RELEASE=0.5.0 jepsen/pytest.sh upgrades PROGRAM target/tmp make_fixture.py

The keys in a fixture protect nothing else. Its certificates and its link last for ten years.
"""

import json
import os
import re
import shutil
import time

import requests
from installation import (
    FILES,
    FIXTURES,
    IMAGE,
    LARGE,
    LISTS,
    NODES,
    PASSWORD,
    PORTAL,
    PROGRAM,
    TOP,
    config,
    data,
    stored_files,
)
from support.cluster import Client
from support.processes import run, soon
from support.servers import ok

DAYS = 3600
HOOK = f"""#!/bin/sh
[ "$SFTPGO_AUTHD_USERNAME $SFTPGO_AUTHD_PASSWORD" = 'dora {PASSWORD}' ] || exec echo '{{"username": ""}}'
echo '{{"username": "dora", "status": 1, "quota_files": 70, "permissions": {{"/": ["*"]}}}}'
"""
DIRECTORY = f"""[[directory]]
name = "hook"
kind = "external-auth"
hook = "{TOP}/check-login"
home_below = "{FILES}/hook"
"""


def has(command):
    *parents, name = command.split()
    return re.search(rf"^  {name} ", run(PROGRAM, *parents, "help"), re.MULTILINE) is not None


def settings(node):
    text = '[raft]\nstore = "redb"\n' if node > 1 else ""
    if has("directory"):
        text += DIRECTORY
    if has("link"):
        text += f'[portal]\npublic_url = "{PORTAL}"\nmax_link_days = 3650\n'
        text += f'[[portal.listen]]\naddress = "127.0.0.1:844{node}"\n'
    return text


def found_cluster(site):
    """Nodes 1 (sled) and 3 (redb) take snapshots, and purge their logs. Node 2 (redb) keeps its whole log."""
    for node in NODES:
        place = ["--config", config(node), "--data", data(node), "--name", f"node{node}", "--storage", f"files={FILES}"]
        ports = ["--sftp", f"127.0.0.1:202{node}", "--admin", f"127.0.0.1:808{node}", "--peer", f"127.0.0.1:798{node}"]
        (config(node).parent / "conf.d").mkdir(parents=True)
        if node == 1:
            run(PROGRAM, "init", "--token-out", TOP / "admin.token", *place, *ports)
        else:
            run(PROGRAM, "join", site.cli("cluster token").strip(), *place, *ports)

        (config(node).parent / "conf.d/fixture.toml").write_text(settings(node))
        purging = {"FLOTILLA_RAFT__SNAPSHOT_ENTRIES": "25", "FLOTILLA_RAFT__KEEP_ENTRIES": "5"}
        site.launch(node, **(purging if node != 2 else {}))
        site.await_ready(node)

    soon(lambda: all(row["role"] in ("leader", "voter") for row in site.rest("cluster")["nodes"]))


def import_users(site, *rows):
    (TOP / "users.csv").write_text("username,password,max_sessions,description\n" + "\n".join(rows) + "\n")
    site.cli("import csv users.csv --source table --password-format all-clear --apply")


def before_the_snapshot(site):
    site.cli("role add east")
    site.cli("admin add olga --permission view_users --password-file password")
    site.cli("api-key add robot --admin olga")
    site.cli(f"token {'add' if has('token add') else 'create'} reader --permission view_users")
    site.cli("user add ann --key-file key.pub --password-file password --quota-size 1MiB --upload-bandwidth 9000")
    site.cli("user add gone --no-password --key-file key.pub")
    site.log_in("ann").write("early.csv", b"early")

    if has("ban"):
        site.cli(f"folder add inbox --mapped-path {FILES}/inbox")
        site.cli("group add partners --max-sessions 7")
        site.cli("user add bob --no-password --key-file key.pub --group partners")
        site.cli("ban add 192.0.2.0/24")
    else:
        site.cli("folder add inbox")
        site.cli("group add partners")
    if has("import"):
        import_users(site, f"ivy,{PASSWORD},2,first", f"ike,{PASSWORD},3,first")
    if has("directory"):
        site.log_in("dora", password=PASSWORD).write("dora.csv", b"dora")


def after_the_snapshot(site):
    site.cli("user remove gone")
    site.cli("user update ann --max-sessions 5 --permission /=* --permission /in=list,upload")
    ann = site.log_in("ann", node=2)
    ann.write("late.tmp", b"late")
    ann.rename("late.tmp", "late.csv")

    if has("import"):
        site.cli("user update ivy --description edited")
        import_users(site, f"ivy,{PASSWORD},2,first", f"ike,{PASSWORD},4,second")
        interrupt_upload(site)
    if has("directory"):
        site.cli("user update dora --max-sessions 6")


def interrupt_upload(site):
    client = site.log_in("ann", node=3)
    file = client.open("large.bin", "w", 0)
    file.write(LARGE[: len(LARGE) // 2])
    # A node notes an upload in the log only after a second. The early releases do not show when it has.
    for _ in range(30):
        client.stat(".")
        time.sleep(0.1)
    client.leave()

    reader = site.log_in("ann")
    soon(lambda: reader.stat("large.bin").st_size > len(LARGE) // 4)


def make_link(site):
    site.cli("user update ann --portal all")
    browser = requests.Session()
    browser.headers.update({"sec-fetch-site": "same-origin", "accept": "text/html"})

    def submit(path, **fields):
        hidden = re.findall(r'type="hidden" name="(\w+)" value="(.*?)"', ok(browser.get(PORTAL + path)).text)
        return ok(browser.post(PORTAL + path, data=dict(hidden) | fields)).text

    submit("/login", username="ann", password=PASSWORD)
    page = submit("/share/early.csv?kind=file", days=DAYS, name="Ann")
    return PORTAL + re.search(r"/link/\w+", page)[0]


def queue_job(site):
    """The nodes stop before the job is due."""
    site.cli("user add joe --no-password --key-file key.pub")
    site.cli("automation add collect --on arrival --user joe --after 60s --move-to folder:inbox")
    site.log_in("joe").write("order.csv", b"order")


def leave(site):
    while Client.all:
        Client.all.pop().leave()
    soon(lambda: site.show("session list") == [])
    soon(lambda: site.show("quota show ann")["granted_size"] == 0)


def test_make_fixture(site, monkeypatch):
    monkeypatch.setenv("FLOTILLA_PEERS__CERTIFICATE_HOURS", str(DAYS * 24))
    run("mkfs.ext4", "-q", "-O", "^has_journal", "-I", "256", "-b", "4096", IMAGE, "8M")
    site.mount_storage()
    run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "", "-f", TOP / "key")
    for name, text, mode in [("password", PASSWORD, 0o600), ("check-login", HOOK, 0o700)]:
        (TOP / name).write_text(text)
        (TOP / name).chmod(mode)

    found_cluster(site)
    before_the_snapshot(site)
    leave(site)
    site.shut_down()
    assert [any((data(node) / "snapshots").iterdir()) for node in NODES] == [True, False, True]

    # By default, a node takes no snapshot for a long time. So all that follows is only in the logs.
    site.launch(*NODES)
    site.await_ready(*NODES)
    after_the_snapshot(site)
    expected = {"host key": site.log_in("ann").sock.transport.get_remote_server_key().get_base64()}
    if has("link"):
        expected["link"] = make_link(site)
        queue_job(site)
    leave(site)

    expected["records"] = site.records(kind for kind, line in LISTS.items() if has(line.split()[0]))
    expected["usage"] = site.show("quota show ann")
    expected["events"] = site.events()
    has_archive = "--with-history" in run(PROGRAM, "backup", "save", "--help")
    site.cli("backup save backup" + " --with-history" * has_archive)
    if has_archive:
        (TOP / "export.jsonl").write_text(site.cli("events export"))
    site.shut_down()

    expected["files"] = stored_files()
    (TOP / "expected.json").write_text(json.dumps(expected, indent=1))
    run("umount", FILES)
    shutil.rmtree(FILES)
    target = FIXTURES / f"{os.environ['RELEASE']}.tar.gz"
    run("tar", "czf", target, "--sparse", "--numeric-owner", "-C", TOP, *sorted(os.listdir(TOP)))
