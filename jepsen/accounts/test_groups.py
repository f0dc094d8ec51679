"""Members inherit from their groups, on every node and over both protocols."""

import ftplib
import json

import paramiko
import pytest
import requests
from support.processes import CommandFailed, soon
from support.servers import ok


def primary(group):
    return [{"name": group, "type": 1}]


def test_a_member_gets_home_rights_and_quota_from_its_group(cluster, create, user_with):
    homes = cluster.files.folder / "partners"
    rights = {"/": ["list", "upload"]}
    group = create("groups", user_settings={"home_dir": f"{homes}/%username%", "quota_size": 10, "permissions": rights})
    user = user_with(groups=primary(group))

    user.client(1).write("small", b"123456")
    assert (homes / user.name / "small").read_bytes() == b"123456"
    with pytest.raises(OSError, match="(?i)quota"):
        user.client(2).write("more", b"123456")
    with pytest.raises(CommandFailed, match="Permission denied"):
        cluster.sftp(user.name, "rm small")
    with pytest.raises(ftplib.error_perm):
        user.ftp().delete("small")


def test_a_template_that_leads_into_the_home_of_another_tenant_is_refused(cluster, create):
    role = create("roles")
    tenant = ok(cluster.rest("POST", "users", cluster.record(role=role))).json()
    claimed, named = tenant["home_dir"], f"{tenant['username']} (role {role})"
    group = create("groups", user_settings={"home_dir": f"{claimed}/%username%"})

    def move(top):
        return cluster.rest("PUT", f"groups/{group}", {"user_settings": {"home_dir": f"{top}/%username%"}})

    member = cluster.record(groups=primary(group))
    assert named in cluster.rest("POST", "users", member).json()["error"]
    ok(move(f"{claimed}-not"))
    ok(cluster.rest("POST", "users", member))
    assert named in move(claimed).json()["error"]


def test_a_record_that_is_read_and_written_back_keeps_following_its_group(cluster, create, user_with):
    group = create("groups", user_settings={"max_sessions": 3})
    user = user_with(groups=primary(group))
    ok(cluster.rest("PUT", f"users/{user.name}", cluster.get(f"users/{user.name}") | {"description": "edited"}))
    cluster.cli("group", "update", group, "--max-sessions", 2)

    shown = json.loads(cluster.cli("user", "show", user.name))
    assert shown["max_sessions"] == 0
    assert [(one["field"], str(one["value"]), one["group"]) for one in shown["inherited"]] == [
        ("max_sessions", "2", group)
    ]


def test_a_narrowed_group_ends_uploads_on_other_nodes_before_the_answer(cluster, create, user_with):
    group = create("groups")
    user = user_with(groups=primary(group))
    client, ftp = user.client(1), user.ftp(2)
    file = client.open("late", "w")
    file.write(b"begun")

    answer = ok(cluster.rest("PUT", f"groups/{group}", {"user_settings": {"permissions": {"/": ["list"]}}})).json()
    assert not answer.get("unconfirmed_nodes")
    with pytest.raises((OSError, EOFError, paramiko.SSHException)):
        client.finish(file)
    with pytest.raises((OSError, EOFError, ftplib.error_temp)):
        ftp.pwd()
    assert not (user.home / "late").exists()


def test_the_answer_names_a_node_that_does_not_confirm(cluster, create, user_with):
    group = create("groups")
    follower = next(node for node in cluster.get("cluster")["nodes"][1:] if node["role"] != "leader")["id"]
    user_with(groups=primary(group)).client(follower - 1)
    with cluster.paused(follower - 1):
        answer = cluster.rest("PUT", f"groups/{group}", {"user_settings": {"permissions": {"/": ["list"]}}})
    cluster.await_ready()
    assert ok(answer).json()["unconfirmed_nodes"] == [follower]


def test_a_change_that_does_not_fit_a_member_is_refused_whole(cluster, create, user_with):
    group = create("groups", user_settings={"max_sessions": 3})
    user = user_with(groups=primary(group))
    answer = cluster.rest("PUT", f"groups/{group}", {"user_settings": {"home_dir": f"{cluster.files.folder}/%role%"}})
    assert answer.status_code == 400 and user.name in answer.text
    assert cluster.get(f"groups/{group}")["user_settings"]["max_sessions"] == 3


def test_a_retried_change_gets_its_first_answer_although_it_no_longer_fits(cluster, create, user_with):
    group = create("groups")
    path, body = f"groups/{group}", {"user_settings": {"home_dir": f"{cluster.files.folder}/%role%"}}
    first = ok(cluster.rest("PUT", path, body))
    ok(cluster.rest("PUT", path, {"user_settings": {"max_sessions": 3}}))
    user_with(groups=primary(group))

    headers = {"authorization": f"Bearer {cluster.token}", "flotilla-request-id": first.headers["flotilla-request-id"]}
    assert ok(requests.put(first.url, json=body, headers=headers)).text == first.text
    assert cluster.get(path)["user_settings"]["max_sessions"] == 3


def test_a_home_that_a_group_sets_cannot_be_moved(cluster, create, user_with):
    group = create("groups", user_settings={"home_dir": f"{cluster.files.folder}/partners/%username%"})
    user = user_with(groups=primary(group))
    with pytest.raises(CommandFailed, match=f"group {group} sets the home"):
        cluster.cli("move", "start", user.name, "--home-dir", cluster.vault.folder / user.name)


@pytest.mark.long
def test_the_leader_finishes_a_change_whose_node_died(cluster, create, aside):
    group = create("groups")
    users = [cluster.record(groups=primary(group), status=1) for _ in range(5000)]
    ok(cluster.rest("POST", "loaddata", {"version": 16, "users": users}))
    names = sorted(user["username"] for user in users)

    def has_change(name):
        return cluster.get(f"users/{name}").get("effective", {}).get("max_sessions") == 1

    request = aside(cluster.rest, "PUT", f"groups/{group}", {"user_settings": {"max_sessions": 1}})
    soon(lambda: has_change(names[0]))
    cluster.restart(0)
    assert request.exception() is not None
    soon(lambda: has_change(names[-1]))
