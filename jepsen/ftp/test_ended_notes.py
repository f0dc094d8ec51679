"""Tests that a replacement's CLOSE waits for no commit, and that its note ends all the same (protocol rule 11.7)."""

import os
import signal

import pytest
from support.ftp_cluster import FtpCluster, FtpUser
from support.processes import soon
from support.sftp_requests import open_like_scp


@pytest.fixture
def own_cluster(tmp_path_factory):
    # A slow machine must not reach the first checkpoint, because CLOSE waits for the withdrawal of a noted length.
    yield from FtpCluster(tmp_path_factory.mktemp("own")).serve("[sftp]\nupload_mode = 1\n")


def test_files_whose_notes_were_lost_can_be_extended_and_collected(own_cluster):
    cluster = own_cluster
    plain, encrypted = FtpUser(cluster, cluster.files), FtpUser(cluster, cluster.vault)
    files = []
    for user, name in [(plain, "put"), (plain, "scp"), (plain, "collected"), (encrypted, "put")]:
        client = user.client()
        client.write(name, b"old")
        files.append(open_like_scp(client, name) if name == "scp" else client.open(name, "w", 0))
    for file in files:
        file.write(b"new!")

    for node in [1, 2]:
        os.kill(cluster.pids[node], signal.SIGSTOP)
    for file in files:
        file.sftp.finish(file)
    os.kill(cluster.pids[0], signal.SIGKILL)
    for node in [1, 2]:
        cluster.restart(node, until=lambda: None)

    (plain.home / "collected").unlink()
    for user, name, start in [(plain, "put", b"new!"), (plain, "scp", b"new!"), (encrypted, "put", b"new!")]:
        client = soon(lambda user=user: user.client(1))
        assert client.stat(name).st_size == user.ftp(1).size(name) == len(start)
        for tail in [b"1", b"2"]:
            client.write(name, tail, "a")
        assert client.read(name) == start + b"12"

    plain.client(1).write("collected", b"record", "a")
    assert (plain.home / "collected").read_bytes() == b"record"


def test_another_session_gets_the_new_size_as_soon_as_close_is_answered(user):
    writer, reader = user.client(), user.ftp(1)
    reader.voidcmd("TYPE I")

    for size in range(1, 30):
        writer.write("f", bytes(size))
        assert reader.size("f") == size
