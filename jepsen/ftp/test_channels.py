"""Tests what the channels of one connection see of each other's uploads (protocol rule 11.9)."""

import pytest
from support.cluster import JSCH_BANNER
from support.ftp_cluster import FtpUser
from support.sftp_requests import open_like_scp, second_channel


@pytest.fixture(params=["SSH-2.0-OpenSSH_9.2", "SSH-2.0-paramiko_5.1.0"])
def client(user, request):
    """A connection whose channels are separate jobs."""
    return user.client(banner=request.param)


def test_a_librarys_second_channel_sees_and_renames_its_unfinished_upload(user):
    client = user.client(banner=JSCH_BANNER)
    other = second_channel(client)

    with client.open("temporary", "w", 0) as file:
        file.write(b"data")
        assert other.stat("temporary").st_size == 4
        other.rename("temporary", "f")

    assert user.files() == {"f": 4}


def test_another_job_sees_no_unfinished_upload(client):
    client.write("old", b"whole")
    other = second_channel(client)

    for name in ["new", "old"]:
        with client.open(name, "w", 0) as file:
            file.write(b"half")
            assert client.stat(name).st_size == 4
            if name == "new":
                pytest.raises(FileNotFoundError, other.read, name)
            else:
                assert other.read(name) == b"whole"


def test_two_jobs_that_upload_to_one_name_store_one_whole_file(user, client):
    first = client.open("f", "w", 0)
    first.write(b"AAAA")

    second_channel(client).write("f", b"BB")
    first.write(b"AAAA")
    client.finish(first)

    assert (user.home / "f").read_bytes() == b"A" * 8


def test_scp_leaves_the_file_whole_that_another_job_downloads(client):
    client.write("f", b"old content")

    with second_channel(client).open("f") as download:
        upload = open_like_scp(client, "f")
        upload.write(b"NEW")
        assert download.read() == b"old content"


def test_appends_of_one_connection_run_in_turn(cluster, aside):
    user = FtpUser(cluster, cluster.vault)
    client = user.client()
    records = [[b"%d.%d\n" % (job, number) for number in range(10)] for job in range(6)]

    def append_all(channel, lines):
        for line in lines:
            channel.write("log", line, "a")

    for job in [aside(append_all, second_channel(client), lines) for lines in records]:
        job.result()

    assert sorted(client.read("log").splitlines(keepends=True)) == [line for lines in records for line in lines]


def test_the_refusal_of_rsync_names_rclone(user):
    channel = user.client().sock.transport.open_session()
    channel.exec_command("rsync --server -e.LsfxCIvu . in/")

    assert b"rclone sync" in channel.makefile_stderr().read() and channel.recv_exit_status() == 1
