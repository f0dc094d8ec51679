"""Tests the requests that revoke a credential, and that a new user inherits no files."""

import pytest
import requests
from support.directories import ACCEPTED, REFUSED, attempt
from support.ftp_cluster import PASSWORD_HASH, FtpCluster
from support.processes import CommandFailed
from support.servers import ok


def status_with_key(cluster, key):
    return requests.get(f"{cluster.admins[0]}/api/v2/users?limit=1", headers={"x-sftpgo-api-key": key}).status_code


def test_an_empty_password_removes_the_stored_one_and_an_omitted_one_keeps_it(cluster, user):
    path = f"users/{user.name}"

    ok(cluster.rest("PUT", path, cluster.get(path)))
    assert attempt(cluster, user.name) == ACCEPTED

    ok(cluster.rest("PUT", path, cluster.get(path) | {"password": ""}))
    assert attempt(cluster, user.name) == REFUSED


# Flotilla's dumps have an empty password for a user without one, and SFTPGo's have no such field.
@pytest.mark.parametrize(("marks", "password"), [({"left_out": []}, {"password": ""}), ({}, {})])
def test_a_load_removes_a_users_password_that_the_dump_lacks_and_names_such_admins(cluster, user, marks, password):
    admin = {"username": cluster.record()["username"], "permissions": ["view_users"]}
    ok(cluster.rest("POST", "admins", admin | {"password": PASSWORD_HASH}))
    dump = marks | {"users": [cluster.get(f"users/{user.name}") | password], "admins": [admin | password]}

    ok(cluster.rest("POST", "loaddata?mode=1", dump))
    assert attempt(cluster, user.name) == ACCEPTED

    notes = ok(cluster.rest("POST", "loaddata", dump)).json()["notes"]
    assert attempt(cluster, user.name) == REFUSED
    assert any(note.startswith("password:") and note.endswith(admin["username"]) for note in notes)


@pytest.mark.parametrize(("method", "suffix"), [("PUT", ""), ("POST", "/preview")])
def test_a_replacement_without_a_status_is_refused(cluster, user, method, suffix):
    record = cluster.get(f"users/{user.name}")
    del record["status"]

    answer = cluster.rest(method, f"users/{user.name}{suffix}", record)

    assert answer.status_code == 400 and "status" in answer.text


@pytest.mark.parametrize(("before", "after", "stays"), [(True, False, False), (False, False, True), (True, True, True)])
def test_turning_api_keys_off_removes_the_admins_keys(cluster, before, after, stays):
    name = cluster.record()["username"]
    admin = {"username": name, "status": 1, "permissions": ["view_users"], "password": PASSWORD_HASH}
    ok(cluster.rest("POST", "admins", admin | {"filters": {"allow_api_key_auth": before}}))
    key = ok(cluster.rest("POST", "apikeys", {"name": name, "scope": 1, "admin": name})).json()["key"]

    answer = ok(cluster.rest("PUT", f"admins/{name}", admin | {"filters": {"allow_api_key_auth": after}}))

    assert status_with_key(cluster, key) == (200 if stays else 401)
    assert (key.split(".")[0] in answer.text) != stays


def test_with_the_setting_an_admins_own_keys_need_its_consent(tmp_path):
    for cluster in FtpCluster(tmp_path).serve("[admin]\nrevoke_as_sftpgo = true\n", nodes=1):
        cluster.cli("admin", "add", "robot", "--no-password", "--permission", "view_users")
        created = ok(cluster.rest("POST", "apikeys", {"name": "robot", "scope": 1, "admin": "robot"}))
        assert "--allow-api-key-auth" in created.headers["Flotilla-Warning"]
        assert status_with_key(cluster, created.json()["key"]) == 401

        cluster.cli("admin", "update", "robot", "--allow-api-key-auth", "true")
        assert status_with_key(cluster, created.json()["key"]) == 200


@pytest.mark.parametrize("by_group", [False, True])
def test_a_new_user_gets_a_removed_users_files_only_by_naming_their_folder(cluster, create, tmp_path, by_group):
    name = cluster.record()["username"]
    (tmp_path / "key.pub").write_text(cluster.public_key)
    add = ["user", "add", name, "--no-password", "--key-file", tmp_path / "key.pub"]
    home = cluster.files.folder / name
    if by_group:
        home = cluster.files.folder / "members" / name
        add += ["--primary-group", create("groups", user_settings={"home_dir": str(home.with_name("%username%"))})]

    cluster.cli(*add)
    cluster.client(name).write("private", b"x")
    cluster.cli("user", "remove", name)

    for words in [[], ["--dry-run"]]:
        pytest.raises(CommandFailed, cluster.cli, *add, *words).match("is not empty")
    if by_group:
        pytest.raises(CommandFailed, cluster.cli, *add, "--home-dir", f"{home}-new").match("is not empty")
    cluster.cli(*add, "--home-dir", home)
    assert cluster.client(name).listdir() == ["private"]


def test_a_new_user_gets_no_removed_users_files_through_a_mount(cluster, create):
    user = cluster.record()
    folder = create("folders", mapped_path=str(cluster.files.folder / f"out-{user['username'][1:]}/%username%"))
    group = create("groups", virtual_folders=[{"name": folder, "virtual_path": "/out"}])
    user["groups"] = [{"name": group, "type": 2}]

    home = ok(cluster.rest("POST", "users", user)).json()["home_dir"]
    cluster.client(user["username"]).write("/out/private", b"x")
    cluster.cli("user", "remove", user["username"])

    assert "is not empty" in cluster.rest("POST", "users", user).text
    ok(cluster.rest("POST", "users", user | {"home_dir": home}))


def test_a_load_refuses_an_unknown_field_inside_a_mount(cluster, create, user):
    folder = create("folders", mapped_path=str(cluster.files.folder / f"{user.name}-docs"))
    mount = {"name": folder, "virtual_path": "/docs", "readonly": True}

    loaded = cluster.get(f"users/{user.name}") | {"virtual_folders": [mount]}
    answer = cluster.rest("POST", "loaddata", {"users": [loaded]})

    assert answer.status_code == 400 and "readonly" in answer.text
