"""Tests that resuming a replacement never mixes the old file with the new one."""
import os
import subprocess

import pytest

from support.marks import LONG_TAHOE, MINIO_AND_CEPH
from support.cluster import MIB, RESUMABLE, User
from support.processes import run, soon
from support.servers import ok
from support.sftp_requests import open_like_scp


def lftp(user, script, node=0):
    ssh = " ".join(["ssh", *user.cluster.ssh_options(node)])
    # If its last writes are interrupted, lftp closes the file early and continues only after its timeout.
    settings = f"set net:timeout 20; set net:reconnect-interval-base 1; set net:reconnect-interval-multiplier 1; set sftp:connect-program '{ssh}'"
    return ["lftp", "--norc", "-c", f"{settings}; open sftp://{user.name}:@127.0.0.1; {script}"]


def sessions(user):
    return [one for one in user.cluster.rest("GET", "connections").json() if one["username"] == user.name]


def home(request, cluster, name):
    return cluster.files if name == "folder" else request.getfixturevalue(name)


@pytest.mark.parametrize("name", ["folder", "vault", "s3", "azure", "swift", LONG_TAHOE, *MINIO_AND_CEPH])
def test_each_client_finishes_an_interrupted_replacement(name, request, cluster, user_on, tmp_path):
    user, source = user_on(home(request, cluster, name), filters=RESUMABLE), tmp_path / "new"
    other = user_on(user.store, place=user.place).client(2)
    (tmp_path / "key.pub").write_text(cluster.public_key)
    curl = ["curl", "-sSk", "-C", "-", "-T", source, "--key", cluster.key, "--pubkey", tmp_path / "key.pub", f"sftp://{user.name}@127.0.0.1:{cluster.ports[1]}/f"]
    resumes = [lambda: cluster.sftp(user.name, f"reput {source} f"), lambda: run(*lftp(user, f"put -c {source} -o f", 1)), lambda: run(*curl)]
    for resume, size in zip(resumes, [5000, 3000, 1000]):
        source.write_bytes(new := os.urandom(size))
        user.client().write("f", old := os.urandom(3000))
        file = user.clients[0].open("f", "w", 0)
        file.write(new[:500])
        user.leave()
        soon(lambda: not sessions(user))
        assert other.read("f") == old
        resume()
        assert other.read("f") == new


@pytest.mark.parametrize("name", ["folder", "s3"])
def test_lftp_retries_by_itself_after_a_kick_a_drain_and_a_kill(name, request, cluster_with, tmp_path):
    cluster, source = cluster_with("sftp.drain_seconds = 0\n[stores]\nallowed_addresses = ['127.0.0.1/32']\n", 1), tmp_path / "new"
    user = User(cluster, home(request, cluster, name), upload_bandwidth=700, filters=RESUMABLE)
    user.client().write("f", b"old")

    for cut in [lambda: ok(cluster.rest("DELETE", "connections/" + sessions(user)[0]["connection_id"])), lambda: cluster.restart(0, signal=15), lambda: cluster.restart(0)]:
        user.leave()
        source.write_bytes(new := os.urandom(2 * MIB))
        client = subprocess.Popen(lftp(user, f"put {source} -o f"))
        request.addfinalizer(client.kill)
        soon(lambda: sessions(user)[0]["active_transfers"][0]["size"] > MIB)
        cut()
        assert (client.wait(90), user.client().read("f")) == (0, new)


@pytest.mark.parametrize("size", [1000, 3000, 5000])
def test_lftp_fails_where_its_old_connection_still_seems_alive(size, cluster, user_on, tmp_path):
    user, source = user_on(cluster.files, filters=RESUMABLE), tmp_path / "new"
    source.write_bytes(os.urandom(size))
    user.client().write("f", old := os.urandom(3000))
    held = user.clients[0].open("f", "w", 0)
    held.write(b"new")
    assert subprocess.run(lftp(user, f"set net:max-retries 2; put -c {source} -o f")).returncode != 0
    assert user.client().read("f") == old


def test_scp_replaces_a_file_that_cannot_be_edited(swift, cluster, user_on, tmp_path):
    user, source = user_on(swift), tmp_path / "new"
    user.client().write("f", bytes(3000))

    for size in [1000, 600_000, 0]:
        source.write_bytes(new := os.urandom(size))
        run("scp", "-s", *cluster.ssh_options(), source, f"{user.name}@127.0.0.1:f")
        assert user.client().read("f") == new


def test_only_a_whole_file_replaces_one_that_cannot_be_edited(swift, user_on):
    user = user_on(swift)
    client = user.client()
    client.write("f", b"old")

    append = open_like_scp(client, "f")
    append.seek(append.stat().st_size)
    pytest.raises(OSError, append.write, b"a record").match("upload it whole")

    patch = open_like_scp(client, "f")
    patch.write(b"n")
    pytest.raises(OSError, client.open, "f", "a").match("upload it whole")
    pytest.raises(OSError, client.posix_rename, "f", "g").match("before its CLOSE")
    pytest.raises(OSError, client.finish, patch)
    assert client.read("f") == b"old"

    overtaken = open_like_scp(client, "f")
    overtaken.write(b"new")
    user.client().write("f", b"later and longer")
    pytest.raises(OSError, client.finish, overtaken).match("changed by another")
    assert client.read("f") == b"later and longer"


@pytest.mark.parametrize("name", ["folder", "vault", "s3", "azure", "swift", LONG_TAHOE, *MINIO_AND_CEPH])
def test_scp_finishes_a_failed_replacement_with_a_shorter_or_longer_file(name, request, cluster, user_on, tmp_path):
    user = user_on(home(request, cluster, name), filters={"max_upload_file_size": 30 * MIB})
    source = tmp_path / "new"
    user.client().write("f", bytes(9 * MIB))

    for size in [8 * MIB + 1, 1000, 70_000, 0]:
        pytest.raises(OSError, user.client().write, "f", b"too large", at=30 * MIB)
        source.write_bytes(new := os.urandom(size))
        run("scp", "-s", *cluster.ssh_options(), source, f"{user.name}@127.0.0.1:f")
        assert user.client().read("f") == new


@pytest.mark.parametrize("name", ["vault", "s3"])
def test_scp_shortens_an_encrypted_file_to_whole_blocks(name, request, user_on, order):
    user = user_on(request.getfixturevalue(name), encrypted=True)
    sftp = user.client()
    sftp.write("f", bytes(200_000))

    for blocks in [2, 1]:
        order.write_bytes(os.urandom(blocks << 16))
        user.scp(order, "f")
        assert sftp.read("f") == order.read_bytes()
