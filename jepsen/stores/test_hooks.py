"""Tests hooks that validate, fetch and move files, on each kind of storage."""
import hashlib
import json
import os
import subprocess
import threading
import time
from pathlib import Path

import pytest

from support.marks import LONG_TAHOE
from support.cluster import MIB, PROGRAM, Cluster
from support.processes import run, soon
from support.proxy import Proxy, answer

HOOK = Proxy(None)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    actions = "['upload', 'download', 'delete', 'pre-delete']"
    yield from Cluster(tmp_path_factory.mktemp("hooks")).serve(f"[history]\nchecksums = true\n[actions]\nexecute_on = {actions}\nexecute_sync = {actions}\nhook = '{HOOK.url}'", 1)


def on(action, act=lambda facts: True):
    """Returns the calls for this action. The hook refuses where `act` returns False."""
    heard = []

    def hook(request):
        facts = json.loads(request.body)
        if facts["action"] == action:
            heard.append(facts)
        return 403 if facts["action"] == action and act(facts) is False else 200, {}, b""
    HOOK.usual = hook
    return heard


@pytest.mark.parametrize("name", ["files", "vault", "s3", "azure", "swift", LONG_TAHOE])
def test_a_refused_upload_is_never_seen_and_leaves_the_old_file(name, request, cluster, user_on):
    user = user_on(getattr(cluster, name, None) or request.getfixturevalue(name), quota_size=99 * MIB)
    sftp, other, seen = user.client(), user.client(), []
    fetch = {
        "files": lambda facts: Path(facts["path"]).read_bytes(),
        "vault": lambda facts: subprocess.check_output([PROGRAM, "decrypt", "--passphrase-file", cluster.vault.passphrase_file, facts["path"]]),
        "s3": lambda facts: user.store.s3.get_object(Bucket=facts["bucket"], Key=facts["key"])["Body"].read(),
        "azure": lambda facts: user.store.box.download_blob(facts["key"]).readall(),
        "swift": lambda facts: user.store.ask("GET", facts["key"]).content,
        "tahoe": lambda facts: user.store.ask("GET", f"/{user.place}/{facts['key']}").content,
    }[name]
    heard = on("upload", lambda facts: fetch(facts).endswith(b"good"))
    for data in [bytes(9 * MIB) + b"good", b"good"]:
        sftp.write("f", data)
        assert other.read("f") == data
    if name != "swift":
        sftp.write("f", b" good", "a")
        data += b" good"
        pytest.raises(PermissionError, sftp.write, "f", b"bad", "a")
    pytest.raises(PermissionError, sftp.write, "new", b"bad", "wx")
    assert len(heard) == (3 if name == "swift" else 5)
    on("upload", lambda facts: seen.append(other.read("f")) or False)
    pytest.raises(PermissionError, sftp.write, "f", b"bad")
    assert seen == [other.read("f")] == [data]
    user.assert_holds({"f": len(data)})


@pytest.mark.parametrize("name", ["vault", "s3"])
def test_events_follow_the_bytes_where_a_change_is_a_new_version(name, request, cluster, user_on):
    user = user_on(getattr(cluster, name, None) or request.getfixturevalue(name))
    sftp, heard = user.client(), on("upload")
    sftp.write("f", b"content")
    for use in [lambda file: None, lambda file: file.read(), lambda file: file.truncate(4)]:
        use(file := sftp.open("f", "r+"))
        sftp.finish(file)
    sftp.truncate("f", 2)
    user.leave()

    def recorded():
        events = json.loads(cluster.cli("events", "--user", user.name, "--name", "f"))
        return [(event["kind"], event["details"]["size"]) for event in events]
    soon(lambda: len(recorded()) >= 5)
    assert recorded() == [("upload", "7"), ("download", "7"), ("truncate", "4"), ("upload", "4"), ("truncate", "2")]
    assert [facts["file_size"] for facts in heard] == [7, 4]


def test_a_hook_moves_renames_and_rewrites_its_file(cluster, user_on, tmp_path):
    user = user_on(cluster.files, quota_size=MIB)
    sftp = user.client()
    for name, script in {"away": f"mv $0 {tmp_path}", "renamed": "mv $0 $0.done", "rewritten": "sed -i s/x/yy/ $0", "summed": "echo >$0.sum"}.items():
        on("upload", lambda facts: run("sh", "-c", script, facts["path"]))
        sftp.write(name, b"x")
    assert (tmp_path / "away").read_bytes() == b"x"
    user.leave()
    soon(lambda: user.quota()["used_size"] == 5)  # a scan finds the hook's own files
    user.assert_holds({"renamed.done": 1, "rewritten": 2, "summed": 1, "summed.sum": 1})


REWRITE = "sed -i s/x/y/ $0"
COPY = "cp $0 $0.copy"


def contents(user, folder=""):
    return {path.name: path.read_bytes() for path in (user.store.folder / user.place / folder).iterdir()}


def run_on_upload(script):
    """The script is not run for the call that reports a failure."""
    on("upload", lambda facts: facts["status"] != 1 or run("sh", "-c", script, facts["path"]))


@pytest.mark.parametrize("is_stored", [False, True])
@pytest.mark.parametrize("script", [COPY, f"{REWRITE}; {COPY}"])
def test_a_hook_publishes_nothing_of_an_append_that_was_overtaken(cluster, user_on, is_stored, script):
    user = user_on(cluster.files)
    run_on_upload(script)
    if is_stored:
        user.client().write("f", b"old ")
    file = user.client().open("f", "a", 0)
    file.write(b"late")
    user.client().write("f", b"first")

    pytest.raises(OSError, file.sftp.finish, file)
    assert contents(user) == {"f": b"first", "f.copy": b"first"}


def test_the_event_describes_the_file_that_a_hook_has_rewritten(cluster, user_on):
    user = user_on(cluster.files)
    run_on_upload("sed -i s/x/yyy/ $0")
    user.client().write("f", b"x")

    event = soon(lambda: json.loads(cluster.cli("events", "--user", user.name, "--name", "f"))[0])
    assert (event["kind"], event["details"]["size"]) == ("upload", "3")


@pytest.mark.parametrize(
    ("storage", "script"),
    [
        ("files", "true"),
        ("vault", "true"),
        ("files", "printf y >>$0"),
        ("files", "printf y >$0; touch -d @1 $0"),
        ("files", ": >$0"),
        ("files", REWRITE),
    ],
)
def test_only_a_file_that_its_hook_has_left_alone_has_a_checksum(cluster, user_on, storage, script):
    user = user_on(getattr(cluster, storage))
    run_on_upload(script)
    file = user.client().open("f", "w", 0)
    file.write(b"x")
    file.utime((1, 1))
    file.sftp.finish(file)

    event = soon(lambda: json.loads(cluster.cli("events", "--user", user.name, "--name", "f"))[0])
    assert (hashlib.sha256(b"x").hexdigest() in str(event)) == (script == "true")


def test_a_hooks_encrypted_file_does_not_undo_another_upload(cluster, user_on):
    user = user_on(cluster.vault)
    run_on_upload("cp $0 $0.new; mv $0.new $0")
    user.client().write("f", b"old ")
    file = user.client().open("f", "a", 0)
    file.write(b"late")
    user.client().write("f", b"new")

    pytest.raises(OSError, file.sftp.finish, file)
    assert user.client().read("f") == b"new"


def test_a_hook_may_take_an_append_that_was_overtaken(cluster, user_on, tmp_path):
    user = user_on(cluster.files)
    on("upload")
    user.client().write("f", b"old ")
    file = user.client().open("f", "a", 0)
    file.write(b"late")
    user.client().write("f", b"new")

    run_on_upload(f"mv $0 {tmp_path}")
    file.sftp.finish(file)
    assert (tmp_path / "f").read_bytes() == b"old late"


@pytest.mark.parametrize(("script", "stored"), [(REWRITE, {"f": b"y"}), (COPY, {"f": b"x", "f.copy": b"x"})])
def test_a_hooks_files_bring_a_removed_folder_back(cluster, user_on, script, stored):
    user = user_on(cluster.files)
    run_on_upload(script)
    user.client().mkdir("in")
    file = user.client().open("in/f", "w", 0)
    file.write(b"x")
    user.client().rmdir("in")

    file.sftp.finish(file)
    assert contents(user, "in") == stored


def test_an_scp_upload_outlasts_a_client_that_does_not_wait_for_a_slow_hook(cluster, user_on):
    user = user_on(cluster.files)
    on("upload", lambda facts: time.sleep(6))  # longer than other last requests may take
    channel = user.client().sock.transport.open_session()
    channel.exec_command("scp -t .")
    for sent in [b"C0644 1 f\n", b"x"]:
        assert channel.recv(1) == b"\0"
        channel.sendall(sent)
    user.leave()
    soon(lambda: user.files() == {"f": 1}, 30)


def test_a_recycle_bin_frees_the_quota(cluster, user_on, tmp_path):
    sftp = user_on(cluster.files, quota_size=1500).client()
    on("pre-delete", lambda facts: run("mv", facts["path"], tmp_path))
    for name in "abc":
        sftp.write(name, bytes(1000))
        sftp.remove(name)
    assert sorted(os.listdir(tmp_path)) == list("abc")
    pytest.raises(OSError, sftp.remove, "a")


def test_a_hook_learns_of_the_object_and_of_a_failed_download(s3, user_on):
    user = user_on(s3)
    sftp, heard = user.client(), on("download")
    sftp.write("f", bytes(MIB))
    with sftp.open("f") as file:
        user.proxy.once(r"GET \S*/f$", answer(403, "AccessDenied"))
        pytest.raises(OSError, file.read)
    assert [facts["status"] for facts in heard] == [2]
    heard = on("delete")
    sftp.remove("f")
    wanted = {"fs_provider": 1, "bucket": "bucket", "endpoint": user.proxy.url, "key": user.place + "/f", "path": user.place + "/f", "file_size": MIB}
    assert wanted.items() <= heard[0].items()


@pytest.mark.long
def test_keys_that_cannot_delete_leave_no_copy_of_a_checked_file_and_are_fenced(minio, cluster, user_on, aside):
    actions = ["s3:ListBucket", "s3:GetObject", "s3:PutObject", "s3:AbortMultipartUpload"]
    policy = [{"Effect": "Allow", "Action": actions, "Resource": ["arn:aws:s3:::bucket", "arn:aws:s3:::bucket/*"]}]
    user = user_on(minio, minio.keys_with(policy))
    on("upload")
    user.client().write("f", b"pay 100")
    assert sum(user.sizes().values()) == 7

    def die(facts):
        cluster.restart(0)
        is_back.set()

    is_back = threading.Event()
    on("upload", die)
    aside(user.client().write, "cut", b"pay 900")
    assert is_back.wait(90)
    on("upload")
    user.client().write("g", b"x")

    assert sum(user.sizes().values()) == 8
