"""Tests the requests that revoke a credential in SFTPGo. By default the credential stays, and the answer says so."""

import pytest
import requests
from support.directories import ACCEPTED, REFUSED, attempt
from support.ftp_cluster import PASSWORD_HASH, FtpCluster, FtpUser
from support.servers import ok


def warnings(answer, field):
    """Returns an answer's warnings about a field."""
    return [text for text in ok(answer).json().get("warnings", []) if text.startswith(f"{field}:")]


@pytest.mark.parametrize(("method", "suffix"), [("PUT", ""), ("POST", "/preview")])
def test_an_empty_password_keeps_the_stored_one_with_a_warning(cluster, user, method, suffix):
    path = f"users/{user.name}"
    record = cluster.get(path)

    assert warnings(cluster.rest(method, path + suffix, record), "password") == []
    [warning] = warnings(cluster.rest(method, path + suffix, record | {"password": ""}), "password")
    assert "keeps the stored password" in warning
    user.ftp()

    ok(cluster.rest("DELETE", f"{path}/password"))
    assert warnings(cluster.rest(method, path + suffix, record | {"password": ""}), "password") == []


# Flotilla's dumps have an empty password for a user without one, and SFTPGo's have no such field.
@pytest.mark.parametrize(("marks", "password"), [({"left_out": []}, {"password": ""}), ({}, {})])
def test_a_load_names_those_who_keep_a_password_that_the_dump_lacks(cluster, user_with, marks, password):
    kept, keyed, changed = user_with(), user_with(password=None), user_with()
    admin = {"username": cluster.record()["username"], "permissions": ["view_users"]}
    ok(cluster.rest("POST", "admins", admin | {"password": PASSWORD_HASH}))
    users = [cluster.get(f"users/{user.name}") | password for user in [kept, keyed, changed]]
    users[2]["password"] = PASSWORD_HASH
    dump = marks | {"users": users, "admins": [admin | password]}

    assert warnings(cluster.rest("POST", "loaddata?mode=1", dump), "password") == []
    answer = cluster.rest("POST", "loaddata", dump)

    [warning] = warnings(answer, "password")
    assert f"Users: {kept.name}." in warning
    assert warning.endswith(f"Admins: {admin['username']}")
    assert warning in answer.json()["notes"]
    kept.ftp()


@pytest.mark.parametrize(
    ("before", "after", "is_warned"),
    [(True, False, True), (True, None, True), (False, False, True), (False, None, False), (True, True, False)],
)
def test_turning_api_keys_off_names_the_keys_that_still_work(cluster, before, after, is_warned):
    name = cluster.record()["username"]
    admin = {"username": name, "permissions": ["view_users"], "password": PASSWORD_HASH}
    ok(cluster.rest("POST", "admins", admin | {"filters": {"allow_api_key_auth": before}}))
    key = ok(cluster.rest("POST", "apikeys", {"name": name, "scope": 1, "admin": name})).json()["key"]

    answer = cluster.rest("PUT", f"admins/{name}", admin | {"filters": {"allow_api_key_auth": after}})

    named = [key.split(".")[0] in text for text in warnings(answer, "filters.allow_api_key_auth")]
    assert named == ([True] if is_warned else [])
    ok(requests.get(f"{cluster.admins[0]}/api/v2/users?limit=1", headers={"x-sftpgo-api-key": key}))


def test_the_setting_lets_these_requests_end_the_credential(tmp_path):
    for cluster in FtpCluster(tmp_path).serve("[admin]\nrevoke_as_sftpgo = true\n", nodes=1):
        kept, emptied, loaded = (FtpUser(cluster, cluster.files).name for _ in range(3))
        ok(cluster.rest("PUT", f"users/{kept}", cluster.get(f"users/{kept}")))
        ok(cluster.rest("PUT", f"users/{emptied}", cluster.get(f"users/{emptied}") | {"password": ""}))
        ok(cluster.rest("POST", "loaddata", {"users": [cluster.get(f"users/{loaded}")]}))
        assert [attempt(cluster, name) for name in [kept, emptied, loaded]] == [ACCEPTED, REFUSED, REFUSED]

        admin = {"username": "robot", "permissions": ["view_users"], "password": PASSWORD_HASH}
        ok(cluster.rest("POST", "admins", admin))
        created = ok(cluster.rest("POST", "apikeys", {"name": "robot", "scope": 1, "admin": "robot"}))
        assert "--allow-api-key-auth" in created.headers["Flotilla-Warning"]
        key = created.json()["key"]
        for is_allowed in [True, False]:
            ok(cluster.rest("PUT", "admins/robot", admin | {"filters": {"allow_api_key_auth": is_allowed}}))
            answer = requests.get(f"{cluster.admins[0]}/api/v2/users", headers={"x-sftpgo-api-key": key})
            assert answer.status_code == (200 if is_allowed else 401)


def test_a_load_refuses_an_unknown_field_inside_a_mount(cluster, create, user):
    folder = create("folders", mapped_path=str(cluster.files.folder / f"{user.name}-docs"))
    mount = {"name": folder, "virtual_path": "/docs", "readonly": True}

    loaded = cluster.get(f"users/{user.name}") | {"virtual_folders": [mount]}
    answer = cluster.rest("POST", "loaddata", {"users": [loaded]})

    assert answer.status_code == 400 and "readonly" in answer.text
