"""Tests storages defined in user records and in the configuration."""
import base64
import hashlib
import json
import os
import re

import nacl.secret
import pytest
import requests
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from support.cluster import PROGRAM, User
from support.processes import CommandFailed, run
from support.proxy import Proxy, answer
from support.servers import ok, plain


def boxed(secret, username):
    """Encrypts a secret as SFTPGo does in a dump when it has no master key."""
    seed, name = os.urandom(32), username.encode()
    box = nacl.secret.SecretBox(HKDF(hashes.SHA256(), 32, seed, name).derive(hashlib.sha256(seed + name + seed).digest()))
    return {"status": "Secretbox", "payload": base64.b64encode(box.encrypt(secret.encode())).decode(), "key": seed.hex(), "additional_data": username}


def test_a_dump_brings_users_of_one_bucket_who_share_an_account_by_their_prefix(s3, cluster):
    place, users = s3.place(), []
    for name, prefix in [("ann", place), ("bob", place), ("eve", place + "2")]:
        settings = {"access_secret": boxed(s3.secret, name), "sse_customer_key": {}, "upload_concurrency": 4, "force_path_style": True}
        filesystem = s3.filesystem(prefix, s3.url, **settings) | {"gcsconfig": {"credentials": {}}}
        users.append(cluster.record(username=name, home_dir="/srv/sftpgo/" + name, quota_size=10, filesystem=filesystem))
    ok(cluster.rest("POST", "loaddata", {"version": 16, "users": users}))
    cluster.client("ann").write("f", bytes(10))
    pytest.raises(OSError, cluster.client("bob", 1).write, "g", b"x").match("quota")
    assert cluster.client("eve").listdir() == []
    assert cluster.rest("POST", "users", cluster.record(filesystem=s3.filesystem(place + "/inner", s3.url))).status_code in (400, 409)


def test_secrets_are_sealed_kept_and_never_shown(s3, tahoe, cluster_with):
    cluster = cluster_with()
    users = [User(cluster, s3), User(cluster, tahoe)]
    for user in users:
        shown = cluster.rest("GET", "users/" + user.name).json()
        ok(cluster.rest("PUT", "users/" + user.name, shown | {"max_sessions": 5}))
        elsewhere = json.loads(json.dumps(shown).replace(user.proxy.url, user.store.url))
        assert "status Plain" in cluster.rest("PUT", "users/" + user.name, elsewhere).text
    cluster.cli("cluster", "remove", "3")
    for user in users:
        user.client(1).write("f", b"with the new cluster key")
        pytest.raises(OSError, user.clients[0].read, "f/below")
        user.leave()
    events = cluster.rest("GET", "events?limit=500").text
    assert events.count("~" + users[0].name) >= 2, "it was sealed anew"
    written = cluster.all_written() + (cluster.rest("GET", "dumpdata?output-data=1").text + cluster.cli("user", "list") + events).encode()
    assert s3.secret.encode() not in written and users[1].place.split(":")[2].encode() not in written


def test_the_command_line_gives_a_storage_and_takes_it_away(s3, cluster, tmp_path):
    (tmp_path / "s3.json").write_text(json.dumps(s3.filesystem(place := s3.place(), s3.url)), "utf-16")
    ok(cluster.rest("POST", "users", cluster.record(username="moved")))
    cluster.cli("user", "update", "moved", "--filesystem-file", tmp_path / "s3.json")
    cluster.client("moved").write("f", b"x")
    assert s3.sizes(place) == {"f": 1} and "Redacted" in cluster.cli("user", "show", "moved")
    leave = f"{PROGRAM} user update moved --home-dir {cluster.folder}/files/moved --endpoint {cluster.admins[0]} --token-file {cluster.folder}/admin.token"
    pytest.raises(CommandFailed, run, "script", "-ec", leave, "/dev/null", input="n\n").match("(?s)passphrase.*nothing is changed")
    assert run("sh", "-c", leave + " 2>&1").startswith("warning: this drops")
    assert cluster.client("moved").listdir() == [] and cluster.rest("GET", "users/moved").json()["filesystem"]["provider"] == 0


def test_an_admin_of_a_role_edits_the_user_but_not_its_storage(s3, cluster, user_on):
    ok(cluster.rest("POST", "roles", {"name": "tenant"}))
    admin = {"username": "boss", "password": "correct horse", "role": "tenant", "permissions": ["edit_users", "view_users"]}
    ok(cluster.rest("POST", "admins", admin))
    token = requests.get(cluster.admins[0] + "/api/v2/token", auth=("boss", "correct horse")).json()["access_token"]
    path = "users/" + user_on(s3, role="tenant").name
    shown = cluster.rest("GET", path).json() | {"max_sessions": 2}
    ok(cluster.rest("PUT", path, shown, token))
    shown["filesystem"]["s3config"]["credentials"] = "node"
    assert cluster.rest("PUT", path, shown, token).status_code == 403


@pytest.mark.parametrize("key, value", [
    ("access_key", ""), ("bucket", "a/b"), ("region", "x/y"), ("endpoint", "ftp://x"), ("key_prefix", "a/../b"), ("upload_part_size", 1),
    ("skip_tls_verify", True), ("buckit", "b"), ("access_secret", {"status": "Redacted"}), ("force_path_style", "yes"),
    ("access_secret", boxed("s", "u") | {"mode": 1}), ("access_secret", boxed("s", "u") | {"additional_data": "v"})])
def test_a_mistake_in_a_record_is_named(s3, cluster, key, value):
    said = cluster.rest("POST", "users", cluster.record(filesystem=s3.filesystem("p", s3.url, **{key: value})))
    assert said.status_code == 400 and f"filesystem.s3config.{key}" in said.text


def assert_login_says(user, why):
    pytest.raises(CommandFailed, user.cluster.sftp, user.name, "ls").match(why)


def test_a_login_says_what_is_wrong_with_its_store(s3, swift, swift_as_s3, cluster_with):
    cluster = cluster_with("", 1)
    assert_login_says(User(cluster, s3, {"access_secret": plain("wrong")}), "its secret is wrong")
    assert_login_says(User(cluster, s3, {"bucket": "missing"}), "bucket does not exist")
    assert_login_says(User(cluster, swift, {"password": plain("wrong")}), "password is wrong")
    # The program `faketime` fails if a killed process with the same id has left its semaphore behind.
    cluster.restart(0, "env", "LD_PRELOAD=/usr/$LIB/faketime/libfaketimeMT.so.1", "FAKETIME=+1h", "DONT_FAKE_MONOTONIC=1")
    assert_login_says(User(cluster, swift_as_s3), "clock")


def test_configured_stores_serve_homes_where_users_own_may_not_reach(s3, swift, tahoe, cluster_with, tmp_path):
    places = {s3: s3.place(), swift: swift.place(), tahoe: tahoe.place()}
    sections = [("files", s3.secret, f"key_prefix = '{places[s3]}'\ns3 = {{endpoint = '{s3.url}', bucket = 'bucket', access_key = '{s3.key}'}}"),
                ("swift", "testing", f"key_prefix = '{places[swift]}'\nswift = {{auth_url = '{swift.url}/auth/v1.0', username = 'test:tester'}}"),
                ("tahoe", places[tahoe], f"tahoe.endpoint = '{tahoe.url}'")]
    settings = "[stores]\nrename_folders = true\n"
    for name, secret, more in sections:
        (tmp_path / name).touch(0o600)
        (tmp_path / name).write_text(secret + "\r\n", "utf-8-sig")
        settings += f"[[storage]]\nname = '{name}'\npath = '/{name}'\nsecret_file = '{tmp_path / name}'\n{more}\n"
    cluster = cluster_with(settings)
    for (name, _, _), (store, place) in zip(sections, places.items()):
        ok(cluster.rest("POST", "users", cluster.record(username=name, home_dir=f"/{name}/home", quota_files=1)))
        cluster.sftp(name, f"mkdir a\nmkdir a/b\nmkdir a/empty\nput {tmp_path / 'swift'} a/b/f\nrename a z\nrmdir z/empty")
        assert sorted(store.sizes(place)) == [".flotilla/marker", "home/z/b/f"] and cluster.sftp(name, "@ls -1").split() == ["z"]
    for host in ["127.0.0.1", "localhost"]:
        assert_login_says(User(cluster, s3, {"endpoint": s3.url.replace("127.0.0.1", host), "force_path_style": True}), "allowed_addresses")
    check = (PROGRAM, "config", "check", "--config", cluster.folder / "node1/flotilla.toml")
    run(*check)
    (tmp_path / "tahoe").write_text("no capability")
    pytest.raises(CommandFailed, run, *check).match(r"storage\[2\].tahoe.root_cap")


# `loaddata` makes no such test, so a wrong store from a dump shows only at the user's login.
def test_a_store_is_tried_when_it_is_set(s3, cluster):
    read_only = Proxy(s3.url)
    read_only.once("^POST", answer(403, "AccessDenied"))
    wrong = {read_only.url: "may only read", s3.url.replace("http", "https"): "scheme|try http://", "http://127.0.0.1:1": "host and port",
             f"http://127.0.0.1:{s3.ports['s3.port.https']}": "https://", cluster.admins[0]: "port|may not list"}
    for endpoint, advice in wrong.items():
        [warning] = User(cluster, s3, {"endpoint": endpoint}).warnings
        assert re.search(advice, warning)
    assert User(cluster, s3).warnings == []


def test_a_short_password_gets_a_warning_unless_a_setting_refuses_it(cluster, cluster_with):
    assert "8 characters" in ok(cluster.rest("POST", "users", cluster.record(password="k7Qw2z"))).json()["warnings"][0]
    strict = cluster_with("[admin]\nmin_password_length = 10\n", 1)
    assert "min_password_length" in strict.rest("POST", "users", strict.record(password="größe 789", password_kind="clear")).text
    assert "warnings" not in ok(strict.rest("POST", "users", strict.record(password="größe 7890"))).json()


def test_the_folders_of_permissions_are_made_once(cluster, anywhere, user_on):
    user = user_on(anywhere, permissions={"/": ["list"], "/in/new": ["list", "upload"]})
    for made in [["/in", "/in/new"], []]:
        assert cluster.rest("POST", f"users/{user.name}/folders").json() == {"made": made}
    sftp = user.client()
    assert sftp.listdir("in") == ["new"]
    sftp.write("in/new/f", b"x")
