"""An upload arrives only by its writer's CLOSE, although its file may stand before that."""

import pytest
from support.automations import Automation, Receiver
from support.ftp_cluster import FtpCluster
from support.sftp_requests import fsync, open_like_scp


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    nodes = FtpCluster(tmp_path_factory.mktemp("unclosed"))
    nodes.receiver = Receiver()
    yield from nodes.serve("[sftp]\nfile_events = false\n" + nodes.receiver.section(), nodes=1)


def touch(file):
    """Opens and closes a second handle, as `touch` over sshfs does."""
    file.sftp.finish(open_like_scp(file.sftp, "a"))


def do_nothing(file):
    pass


@pytest.mark.parametrize(
    "upload_mode, mode, meanwhile",
    [
        ("resumable", "w", fsync),
        ("whole", "w", fsync),
        ("whole", "wx", fsync),
        ("whole", "a", fsync),
        ("whole", "w", touch),
        ("direct", "w", fsync),
        ("direct", "w", touch),
        ("direct", "w", do_nothing),
    ],
)
def test_an_upload_that_was_never_closed_stands_and_does_not_arrive(user_with, upload_mode, mode, meanwhile):
    user = user_with(filters={"upload_mode": upload_mode})
    orders = Automation(user, "--move-to /done --call erp --after 0s")

    # The half will have the size of the last order.
    user.client().write("a", b"full")
    orders.await_calls(1)

    file = user.client().open("a", mode, 0)
    file.write(b"half")
    meanwhile(file)
    user.await_logout()

    user.client().write("later", b"x")
    assert [call["file"] for call in orders.await_calls(2)] == ["/a", "/later"]
    assert (user.home / "a").read_bytes() == b"half"

    found = orders.cli("run")
    assert (found["count"], found["unfinished"]) == (0, 1)


@pytest.mark.parametrize("meanwhile", [fsync, touch])
def test_the_writers_close_brings_the_file_once(user, meanwhile):
    orders = Automation(user, "--move-to /done --call erp --after 0s")
    file = user.client().open("a", "w", 0)
    file.write(b"whole")
    meanwhile(file)
    file.sftp.finish(file)

    user.client().write("later", b"x")
    assert [(call["outcome"], call["file"]) for call in orders.await_calls(2)] == [("moved", "/a"), ("moved", "/later")]
    assert user.files() == {"done/a": 5, "done/later": 1}
