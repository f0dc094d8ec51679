"""Automations where they meet hooks, read-only mounts, tenants' rights and sshd."""

import json
import os

import pytest
from support.automations import Automation, Receiver
from support.ftp_cluster import FtpCluster, FtpUser
from support.logins import get_token, new_admin
from support.processes import soon
from support.proxy import Proxy
from support.servers import ok
from support.sftp_requests import fsync
from support.subsystem import sftp
from support.virtual_folders import Share


def judge(request):
    call = json.loads(request.body)
    return 403 if call["protocol"] == "Automation" and call["action"] in call["virtual_path"] else 200, {}, b""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, etc):
    nodes, hook = FtpCluster(tmp_path_factory.mktemp("seams")), Proxy(None)
    nodes.receiver, hook.usual = Receiver(), judge
    actions = f"[actions]\nexecute_on = ['pre-upload', 'pre-delete']\nhook = '{hook.url}'\n"
    yield from nodes.serve(actions + nodes.receiver.section() + (etc / "flotilla.toml").read_text(), nodes=1)


def outcomes(orders, count):
    return {call["file"]: call["outcome"] for call in orders.await_calls(count)}


def test_a_hook_can_refuse_the_copy_or_the_removal(user):
    inbox = Share(user.cluster)
    orders, client = Automation(user, f"--move-to folder:{inbox.name} --call erp"), user.client()
    for name in ["pre-upload", "pre-delete", "fine"]:
        client.mkdir(name)
        client.write(f"{name}/a", b"order")
    assert outcomes(orders, 3) == {"/pre-upload/a": "failed", "/pre-delete/a": "failed", "/fine/a": "moved"}
    assert (user.files(), inbox.files()) == ({"pre-upload/a": 5, "pre-delete/a": 5}, {"fine/a": 5})


@pytest.mark.parametrize("is_synced", [False, True])
def test_a_file_that_is_renamed_while_open_arrives_once_and_whole(user, is_synced):
    inbox = Share(user.cluster)
    orders = Automation(user, f"--move-to folder:{inbox.name} --call erp")
    (user.home / "a.tmp").write_bytes(b"stale")
    client = user.client()

    file = client.open("a.tmp", "w", 0)
    file.write(b"new")
    if is_synced:
        fsync(file)
    client.rename("a.tmp", "a.csv")
    client.write("later", b"x")
    assert outcomes(orders, 1) == {"/later": "moved"}

    file.write(b" order")
    client.finish(file)
    assert outcomes(orders, 2) == {"/later": "moved", "/a.csv": "moved"}
    assert inbox.files() == {"later": 1, "a.csv": 9}


def test_nothing_moves_into_a_read_only_mount(cluster):
    shared = Share(cluster)
    user = shared.guest(shared.at("/published", read_only=True))
    orders = Automation(user, "--move-to /published --call erp")
    user.client().write("a", b"order")
    assert (outcomes(orders, 1), user.files(), shared.files()) == ({"/a": "failed"}, {"a": 5}, {})


def test_a_tenants_job_has_only_the_users_rights_in_a_virtual_folder(cluster):
    ok(cluster.rest("POST", "roles", {"name": "red"}))
    drop, rights = Share(cluster), ["view_events", "manage_automations", "edit_users"]
    permissions = {"/": ["*"], "/drop": ["upload"], "/own": ["*"]}
    user = drop.guest(drop.at("/drop"), Share(cluster).at("/own"), role="red", permissions=permissions)
    token = get_token(cluster.admins[0], new_admin(cluster, role="red", permissions=rights)).json()["access_token"]
    fields = {"name": "red", "on": "arrival", "move_to": "/done", "call": "erp", "after_seconds": 1}
    ok(cluster.rest("POST", "automations", fields, token))
    for name in ["drop/a", "own/b"]:
        user.client().write(name, b"order")
    calls = soon(
        lambda: len(found := [one for one in cluster.receiver.calls if one["automation"] == "red"]) == 2 and found
    )
    assert {call["file"]: call["outcome"] for call in calls} == {"/drop/a": "failed", "/own/b": "moved"}
    assert (user.files(), drop.files()) == ({"done/own/b": 5}, {"a": 5})


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can act as another system user")
def test_an_upload_behind_sshd_fires(cluster, etc):
    user = FtpUser(cluster, cluster.files, username="sys")
    orders = Automation(user, "--move-to /done --call erp")
    assert sftp("sys", etc, f"put {etc}/flotilla.toml a\n").returncode == 0
    assert (outcomes(orders, 1), list(user.files())) == ({"/a": "moved"}, ["done/a"])
