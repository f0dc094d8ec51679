"""Tests the clients that open a file without TRUNC or APPEND, and choose their own offsets."""

import contextlib

import pytest
from paramiko.sftp import SFTP_FLAG_READ
from support.ftp_cluster import FtpUser
from support.processes import soon
from support.sftp_requests import open_like_scp, write_at


def with_log(cluster, content):
    user = FtpUser(cluster, cluster.vault)
    if content is not None:
        user.client().write("log", content)
    return user


def count_notes(cluster):
    """Counts the first node's commands about notes. The metric is missing before the first."""
    try:
        return cluster.metric('flotilla_quota_commands_total{verb="upload"}')
    except TypeError:
        return 0


def cut_new_upload(user, flags=0):
    """Cuts an upload to `f` after it has got its note."""
    before = count_notes(user.cluster)
    file = open_like_scp(user.client(), "f", flags)
    file.write(b"cut attempt")
    soon(lambda: count_notes(user.cluster) >= before + 2)
    user.await_logout()


@pytest.mark.parametrize("old", [None, b"", b"head "])
def test_an_append_by_offset_waits_for_an_open_append_and_then_fails(cluster, aside, old):
    user = with_log(cluster, old)
    first = user.client().open("log", "a", 0)
    first.write(b"first")

    second = aside(write_at, user.client(1), "log", len(old or b""), b"second")
    pytest.raises(TimeoutError, second.result, 2)
    first.sftp.finish(first)

    pytest.raises(OSError, second.result)
    assert user.client().read("log") == (old or b"") + b"first"


def test_an_append_waits_for_one_by_offset_whose_client_ignores_close(cluster, aside):
    user = with_log(cluster, b"head ")
    first = user.client().open("log", "r+", 0)
    first.seek(5)
    first.write(b"first ")

    second = aside(user.client(1).write, "log", b"second", "a")
    pytest.raises(TimeoutError, second.result, 2)
    first.close()

    second.result()
    assert user.client().read("log") == b"head first second"


def test_a_refused_write_gives_up_its_turn_without_a_close(cluster):
    user = with_log(cluster, b"head ")
    with user.client().open("log", "a", 0) as first:
        user.client().write("log", b"new ")
        pytest.raises(OSError, first.write, b"late")

        user.client().write("log", b"record", "a")
        assert user.client().read("log") == b"new record"


@pytest.mark.parametrize("old", [None, b"", b"head "])
def test_an_append_from_an_outdated_size_fails_at_close_and_can_be_repeated(cluster, old):
    user = with_log(cluster, old)
    start = old or b""
    late = user.client()
    with contextlib.suppress(FileNotFoundError):
        late.stat("log")
    user.client().write("log", b"first ", "a")

    file = open_like_scp(late, "log")
    file.seek(len(start))
    file.write(b"late")
    pytest.raises(OSError, late.finish, file).match("ask for its size again")

    write_at(late, "log", late.stat("log").st_size, b"late")
    assert late.read("log") == start + b"first late"


@pytest.mark.parametrize("old", [None, b"", b"head "])
def test_scp_does_not_wait_for_an_append(cluster, tmp_path, old):
    user = with_log(cluster, old)
    (tmp_path / "new").write_bytes(b"a whole file")

    with user.client().open("log", "a", 0):
        user.scp(tmp_path / "new", "log")
        assert user.client().read("log") == b"a whole file"


def test_a_resume_from_the_clients_own_offset_stores_no_zeros_however_often_it_comes(user_with):
    user = user_with(filters={"upload_mode": "whole"})
    cut_new_upload(user)

    for _ in range(2):
        pytest.raises(OSError, write_at, user.client(), "f", 11, b" and the rest").match("upload the whole file")
        assert user.files() == {}

    write_at(user.client(), "f", 0, b"whole")
    pytest.raises(OSError, write_at, user.client(), "never-begun", 3, b"end").match("upload the whole file")
    user.client().write("sparse", b"end", at=3)
    assert [(user.home / name).read_bytes() for name in ["f", "sparse"]] == [b"whole", b"\0\0\0end"]


@pytest.mark.parametrize("content", [b"short", b"longer than the cut attempt"])
@pytest.mark.parametrize("permissions", [["*"], ["upload"]])
def test_a_job_that_opens_for_reading_too_can_send_its_whole_file_again(user_with, content, permissions):
    user = user_with(permissions={"/": permissions})
    cut_new_upload(user, SFTP_FLAG_READ)

    write_at(user.client(), "f", 0, content, SFTP_FLAG_READ)

    assert (user.home / "f").read_bytes() == content
    user.assert_exact()


@pytest.mark.parametrize("mode", ["whole", "resumable"])
@pytest.mark.parametrize("first_step", [lambda file: file.write(b"CUT"), lambda file: file.truncate(24)])
def test_a_header_or_a_size_does_not_let_zeros_stand_for_the_cut_bytes(user_with, mode, first_step):
    user = user_with(filters={"upload_mode": mode})
    cut_new_upload(user)

    for _ in range(2):
        file = open_like_scp(user.client(), "f")
        first_step(file)
        file.seek(10)
        file.write(b"t and the rest")

        pytest.raises(OSError, file.sftp.finish, file).match("upload the whole file")
        assert user.files() == {}


def test_a_job_may_set_the_size_before_it_sends_its_whole_file_again(user):
    cut_new_upload(user)
    file = open_like_scp(user.client(), "f")

    file.truncate(20)
    file.write(b"x" * 20)
    file.sftp.finish(file)

    assert (user.home / "f").read_bytes() == b"x" * 20


def test_a_resume_may_ask_its_handle_for_the_size(user):
    cut_new_upload(user)
    whole = b"cut attempt and the rest"

    file = user.client().open("f", "a", 0)
    file.write(whole[file.tell() :])
    file.sftp.finish(file)

    assert (user.home / "f").read_bytes() == whole
