"""A plan admits nobody whom the old server may have kept out, and its users find their homes and folders."""

import json
import os
import subprocess
import uuid

import pytest
from foreign_tables import as_csv, as_sqlite
from support.cluster import PROGRAM, Cluster
from support.processes import CommandFailed, soon
from support.servers import ok

DROP_BOX = {"/": ["list"], "/in": ["list", "upload"], "/old": ["*"], "/20*/x": ["list"]}


@pytest.fixture(scope="module")
def bucket(s3):
    """The key prefix of the storage `/bucket`."""
    return s3.place()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, s3, bucket):
    folder = tmp_path_factory.mktemp("plans")
    secret = tmp_path_factory.mktemp("keys") / "secret"
    secret.touch(0o600)
    secret.write_text(s3.secret)
    storages = f"""
        [[storage]]
        name = 'files'
        path = '{folder}/files'
        [[storage]]
        name = 'bucket'
        path = '/bucket'
        key_prefix = '{bucket}'
        secret_file = '{secret}'
        s3 = {{endpoint = '{s3.url}', bucket = 'bucket', access_key = '{s3.key}'}}
        """
    yield from Cluster(folder).serve(storages, nodes=1)


def run_import(*words, code, **options):
    command = [PROGRAM, "import", *words]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False, **options)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout + done.stderr


def look_up(name, *words, code, user_id=0):
    user = {"SFTPGO_LOGIND_USER": json.dumps({"id": user_id, "username": name})}
    return run_import("lookup", *words, code=code, env=os.environ | user)


@pytest.fixture
def plan(cluster, tmp_path):
    """Runs `flotilla import` as a script does, checks its exit code, and returns all that it has printed."""
    options = ["--source", uuid.uuid4().hex, "--endpoint", cluster.admins[0]]
    options += ["--token-file", cluster.folder / "admin.token", f"--set=public_keys={cluster.public_key}"]
    return lambda *words, code=0: run_import(*words, *options, code=code, cwd=tmp_path)


def new_table(folder, rows):
    (folder / "old.db").unlink(missing_ok=True)
    return as_sqlite(folder, rows)


def is_allowed(cluster, name):
    return json.loads(cluster.cli("user", "check", name))["allowed"]


def add_group(cluster, permissions):
    name = uuid.uuid4().hex
    ok(cluster.rest("POST", "groups", {"name": name, "user_settings": {"permissions": permissions}}))
    return name


PRESETS = pytest.mark.parametrize(
    ("preset", "column", "cell", "meaning"),
    [
        ("pure-ftpd", "ipaccess", "*", ["--field=allowed_ip=ipaccess", "--set=allowed_ip=*"]),
        ("proftpd", "homedir", "/old/%username%", ["--field=home_dir=homedir", "--set=home_dir=/old/%username%"]),
    ],
)


@PRESETS
def test_a_preset_refuses_an_empty_cell_until_its_meaning_is_given(
    cluster, plan, tmp_path, preset, column, cell, meaning
):
    rows = [{"userid": f"{preset}-filled", column: cell}, {"userid": f"{preset}-empty", column: ""}]
    words = [*new_table(tmp_path, rows), f"--preset={preset}", f"--home=/old={cluster.files.folder}"]

    assert "1 refused" in plan(*words, code=4)
    assert "it is empty" in look_up(f"{preset}-empty", *words[1:], code=1)

    assert "2 create" in plan(*words, *meaning)
    look_up(f"{preset}-empty", *words[1:], *meaning, code=0)


@PRESETS
def test_a_round_suspends_users_with_an_empty_cell_and_revokes_for_the_others(
    cluster, plan, tmp_path, preset, column, cell, meaning
):
    stays, closes, empty, *others = names = [f"{preset}-{name}" for name in ["stays", "closes", "a", "b", "c"]]
    rows = [{"userid": name, "active": "1", column: cell if name in [stays, closes] else ""} for name in names]
    options = [f"--preset={preset}", f"--home=/old={cluster.files.folder}", "--skip-refused", "--apply"]
    plan(*new_table(tmp_path, rows), *options, *meaning)
    rows[1]["active"] = "0"
    words = [*new_table(tmp_path, rows), *options]

    assert "too many to suspend" in plan(*words, "--disable-at-most=2", code=4)
    assert not is_allowed(cluster, closes)

    plan(*words)
    assert [name for name in [stays, empty, *others] if is_allowed(cluster, name)] == [stays]

    plan(*words, *meaning)
    assert is_allowed(cluster, empty)


@pytest.mark.parametrize(
    "answer", ["--harmless=cancelled_at", "--without=cancelled_at", "--field=deleted=cancelled_at"]
)
def test_a_first_plan_stops_at_an_unused_column(cluster, plan, tmp_path, answer):
    rows = [{"id": 1, "login": "stays", "cancelled_at": ""}, {"id": 2, "login": "left", "cancelled_at": "2020-02-03"}]
    words = as_csv(tmp_path, [row | {"fax": ""} for row in rows])

    assert "`--harmless=cancelled_at`" in plan(*words, "--apply", code=4)
    assert not cluster.rest("GET", "users/stays").ok

    plan(*words, answer)


def test_a_later_column_holds_back_only_new_users(cluster, plan, tmp_path):
    rows = [{"login": name, "max_sessions": "1"} for name in ["grows", "goes"]]
    plan(*new_table(tmp_path, rows), "--apply")
    rows = [{"login": name, "max_sessions": "2", "cancelled_at": "2020-02-03"} for name in ["grows", "comes"]]
    words = new_table(tmp_path, rows)

    assert "`--harmless=cancelled_at`" in plan(*words, "--apply", code=4)
    assert cluster.rest("GET", "users/grows").json()["max_sessions"] == 2
    assert not is_allowed(cluster, "goes")
    assert not cluster.rest("GET", "users/comes").ok
    soon(lambda: any("cancelled_at" in one["failure"] for one in json.loads(cluster.cli("import", "list"))))

    assert "--harmless" in look_up("comes", *words[1:], code=1)
    look_up("grows", *words[1:], code=0, user_id=1)

    plan(*words, "--apply", "--harmless=cancelled_at")
    assert is_allowed(cluster, "comes")


def test_a_plan_with_changes_has_its_own_exit_code_on_request(plan, tmp_path):
    words = as_csv(tmp_path, [{"login": "detailed"}])
    plan(*words)
    plan(*words, "--detailed-exit-code", code=6)

    plan(*words, "--apply")

    plan(*words, "--detailed-exit-code")
    plan(*words, "--detailed-exit-code", "--set=max_sessions=3", code=6)
    plan(*words, "--detailed-exit-code", "--owns-users", code=6)


def test_a_plan_assumes_no_permissions_against_a_group(cluster, plan, tmp_path):
    words = as_csv(tmp_path, [{"login": "member"}])

    assert "assumed: everybody may read, write and delete\n" in plan(*words)
    assert "delete, unless a user's group says" in plan(*words, f"--set=groups={add_group(cluster, DROP_BOX)}")


def test_a_plan_finds_homes_on_a_store_and_creates_none(s3, bucket, plan, tmp_path):
    s3.put(bucket, "kept/here/order.csv", b"1")
    words = as_csv(tmp_path, [{"login": name, "home": f"/bucket/kept/{name}"} for name in ["here", "absent"]])

    said = plan(*words)

    assert "tried 2 homes: 1 are not there yet, 0 cannot be used" in said and "empty homes" not in said
    assert "empty homes" in plan(*words, "--home=/bucket/kept=/bucket/wrong")
    listed = s3.s3.list_objects_v2(Bucket="bucket", Prefix=bucket)["Contents"]
    assert [one["Key"] for one in listed if "absent" in one["Key"] or "wrong" in one["Key"]] == []


@pytest.mark.parametrize("is_store", [False, True])
def test_the_first_login_makes_the_folders_that_a_group_names(cluster, s3, bucket, plan, tmp_path, is_store):
    name = uuid.uuid4().hex
    home = f"/bucket/{name}" if is_store else cluster.files.folder / name
    if is_store:
        s3.put(bucket, f"{name}/letter", b"1")
    else:
        home.mkdir()
        (home / "letter").touch()
    plan(*as_csv(tmp_path, [{"login": name, "home": home}]), f"--set=groups={add_group(cluster, DROP_BOX)}", "--apply")

    client = cluster.client(name)
    client.write("in/order.csv", b"1")
    assert sorted(client.listdir()) == ["in", "letter", "old"]

    if is_store:
        s3.s3.delete_object(Bucket="bucket", Key=f"{bucket}/{name}/old/")
    else:
        (home / "old").rmdir()
    assert sorted(cluster.client(name).listdir()) == ["in", "letter"]


def test_the_first_login_makes_folders_only_in_writable_mounts(cluster):
    mounts = [{"name": name, "virtual_path": f"/{name}", "read_only": name == "ro"} for name in ["rw", "ro"]]
    for mount in mounts:
        folder = cluster.files.folder / mount["name"]
        folder.mkdir()
        ok(cluster.rest("POST", "folders", {"name": mount["name"], "mapped_path": str(folder)}))
    user = cluster.record(permissions={"/": ["list"], "/rw/in": ["*"], "/ro/out": ["list"]}, virtual_folders=mounts)
    ok(cluster.rest("POST", "users", user))

    cluster.client(user["username"])

    assert [os.listdir(cluster.files.folder / name) for name in ["rw", "ro", user["username"]]] == [["in"], [], []]


def test_a_login_that_fails_for_its_home_is_not_the_first(cluster):
    user = cluster.record(permissions=DROP_BOX)
    ok(cluster.rest("POST", "users", user))
    home = cluster.files.folder / user["username"]
    home.touch()
    with pytest.raises(CommandFailed):
        cluster.sftp(user["username"], "ls")

    home.unlink()

    assert sorted(cluster.client(user["username"]).listdir()) == ["in", "old"]
