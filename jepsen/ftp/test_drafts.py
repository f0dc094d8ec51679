"""Tests what the oracle of uploads does not see: rights, attributes, events, simultaneous writers and real clients."""

import os
import struct
import threading

import pytest
from paramiko.sftp import CMD_EXTENDED
from support.cluster import RESUMABLE
from support.ftp_cluster import FtpUser
from support.processes import CommandFailed, run, soon
from support.sftp_requests import fsync, open_like_scp

# A version number, and then the tag, rights and id of the owner, user 1500, the group, the mask and others.
ACL = struct.pack("<I" + "HHi" * 5, 2, 1, 7, -1, 2, 5, 1500, 4, 0, -1, 16, 5, -1, 32, 0, -1)


def scp(user, tmp_path, content):
    (tmp_path / "new").write_bytes(content)
    run("scp", "-s", *user.cluster.ssh_options(), tmp_path / "new", f"{user.name}@127.0.0.1:f")


def uploads(user):
    user.await_logout()
    return [event for event in user.events() if event["kind"].startswith("upload")]


def user_with_part(user_with):
    """Returns a user whose upload to `f` was cut. Of that upload, `kept` is kept."""
    user = user_with(filters=RESUMABLE)
    file = user.client().open("f", "w", 0)
    file.write(b"kept?")
    soon(lambda: user.name in str(user.cluster.get("uploads")))
    user.await_logout()
    return user


def rights(folder):
    acls = {name: os.getxattr(folder, name) for name in os.listxattr(folder)}
    return folder.stat().st_mode, folder.stat().st_gid, acls


@pytest.mark.parametrize("storage", ["files", "vault"])
def test_simultaneous_appends_are_all_in_the_file(cluster, aside, storage):
    user = FtpUser(cluster, getattr(cluster, storage))
    # The last node has a synchronous hook, so it edits nothing in place.
    clients = [user.client(number % 2) for number in range(6)]
    together = threading.Barrier(len(clients), timeout=60)

    def append(client, line):
        file = client.open("log", "a", 0)
        file.write(line + b"\n")
        # With encryption, the other appends wait at their OPEN.
        if storage == "files":
            together.wait()
        client.finish(file)
        return line

    stored = []
    for turn in range(10):
        jobs = [aside(append, client, b"%d.%d" % (turn, number)) for number, client in enumerate(clients)]
        stored += [job.result() for job in jobs]

    assert sorted(clients[0].read("log").split()) == sorted(stored)
    user.assert_exact()


def test_a_large_append_to_a_file_that_has_appeared_tears_no_record(user, aside):
    long, short = b"A" * 29_999 + b"\n", b"b\n"
    file = user.client().open("log", "a", 0)
    for _ in range(200):
        file.write(long)
    user.client().write("log", short, "a")

    closing = aside(file.sftp.finish, file)
    with (user.home / "log").open("ab", 0) as log:
        while not closing.done():
            log.write(short)
    closing.result()

    lines = (user.home / "log").read_bytes().splitlines(keepends=True)
    assert {len(line) for line in lines} == {len(long), len(short)}
    assert lines.count(long) == 200


def test_an_append_needs_overwrite_for_a_file_that_has_appeared(user_with):
    user = user_with(permissions={"/": ["upload", "list"]})
    file = user.client().open("f", "a", 0)
    file.write(b"late")
    user.client().write("f", b"first")

    pytest.raises(PermissionError, file.sftp.finish, file)
    assert (user.home / "f").read_bytes() == b"first"


def test_an_append_without_overwrite_fails_at_its_next_write_once_a_file_has_appeared(user_with):
    user = user_with(permissions={"/": ["upload", "list"]})
    file = user.client().open("f", "a", 0)
    file.write(b"early")
    user.client().write("f", b"first")

    pytest.raises(OSError, file.write, b"late").match("changed by another")
    assert (user.home / "f").read_bytes() == b"first"


def test_an_append_gives_no_way_to_read_a_file_that_has_appeared(user_with):
    user = user_with(permissions={"/": ["upload", "overwrite"]})
    file = user.client().open("f", "a+", 0)
    file.write(b"late")
    user.client().write("f", b"secret ")
    fsync(file)

    file.seek(0)
    pytest.raises(OSError, file.read, 6)
    assert (user.home / "f").read_bytes() == b"secret late"


@pytest.mark.parametrize("is_stored", [False, True])
def test_an_encrypted_append_that_was_overtaken_fails_at_its_next_write(cluster, is_stored):
    user = FtpUser(cluster, cluster.vault)
    if is_stored:
        user.client().write("f", b"old")
    file = user.client().open("f", "a", 0)
    user.client().write("f", b"first")

    pytest.raises(OSError, file.write, b"late").match("changed by another")
    user.assert_exact()


def test_removed_folders_come_back_with_their_rights(user):
    outer = user.home / "in"
    inner = outer / "today"
    inner.mkdir(parents=True)
    os.chown(outer, -1, 1500 if os.geteuid() == 0 else -1)
    outer.chmod(0o2770)
    for kind in ["access", "default"]:
        os.setxattr(inner, f"system.posix_acl_{kind}", ACL)
    before = [rights(outer), rights(inner)]

    file = user.client().open("in/today/f", "w", 0)
    file.write(b"data")
    for folder in ["in/today", "in"]:
        user.client().rmdir(folder)
    file.sftp.finish(file)

    assert (inner / "f").read_bytes() == b"data"
    assert [rights(outer), rights(inner)] == before


def test_an_upload_follows_no_link_that_has_taken_its_folders_place(user):
    for folder in ["in", "other"]:
        (user.home / folder).mkdir()
    file = user.client().open("in/f", "w", 0)
    (user.home / "in").rmdir()
    (user.home / "in").symlink_to("other")

    pytest.raises(OSError, file.sftp.finish, file)
    assert os.listdir(user.home / "other") == []


@pytest.mark.parametrize("mode", ["w", "wx"])
@pytest.mark.parametrize("later", [b"", b" and more"])
def test_a_cut_after_fsync_leaves_the_file_and_fails_the_upload(user, mode, later):
    file = user.client().open("f", mode, 0)
    file.write(b"synced")
    fsync(file)
    file.write(later)

    (event,) = uploads(user)
    assert (user.home / "f").read_bytes() == b"synced" + later
    assert event["kind"] == "upload_failed"
    assert "a partial file stands" in event["reason"]


@pytest.mark.parametrize("mode", ["w", "wx"])
@pytest.mark.parametrize("second_mode", ["a", "r+"])
def test_a_cut_after_fsync_fails_if_another_handle_wrote_later(user, mode, second_mode):
    file = user.client().open("f", mode, 0)
    file.write(b"synced")
    fsync(file)
    second = file.sftp.open("f", second_mode, 0)
    second.write(b"half")

    assert [event["kind"] for event in uploads(user)] == ["upload_failed"] * 2


@pytest.mark.parametrize("size", [0, 100_000, 300_000])
def test_scp_replaces_a_file_at_a_full_quota_with_one_event(user_with, tmp_path, size):
    user = user_with(quota_size=300_000, quota_files=1)
    user.client().write("f", bytes(250_000))
    (user.home / "f").chmod(0o640)

    scp(user, tmp_path, new := os.urandom(size))

    assert (user.home / "f").read_bytes() == new
    assert (user.home / "f").stat().st_mode & 0o777 == 0o640
    assert [event["kind"] for event in uploads(user)] == ["upload"] * 2
    user.assert_exact()


def test_scp_beyond_the_quota_leaves_the_old_file(user_with, tmp_path):
    user = user_with(quota_size=500_000)
    user.client().write("f", old := os.urandom(400_000))

    pytest.raises(CommandFailed, scp, user, tmp_path, bytes(900_000)).match("write remote")

    assert (user.home / "f").read_bytes() == old
    user.assert_exact()


def test_scp_beyond_the_quota_leaves_a_file_with_a_second_link(user_with, tmp_path):
    user = user_with(quota_size=1_000_000)
    user.client().write("f", old := os.urandom(100_000))
    os.link(user.home / "f", user.home / "link")

    pytest.raises(CommandFailed, scp, user, tmp_path, bytes(1_500_000)).match("write remote")

    assert (user.home / "f").read_bytes() == old


def test_at_a_full_quota_an_edit_reaches_a_second_link_and_an_overlay_is_refused(user_with):
    user = user_with(quota_size=9)
    user.client().write("f", b"old bytes")
    os.link(user.home / "f", user.home / "link")

    user.client().write("f", b"new", "r+")
    file = open_like_scp(user.client(), "f")
    pytest.raises(OSError, file.write, b"cut").match("quota exceeded")

    assert (user.home / "link").read_bytes() == b"new bytes"


@pytest.mark.parametrize("old", [b"", b"x", b"x" * 12])
def test_parallel_writers_fill_one_file(user, old):
    user.client().write("f", old)
    files = []
    for number in range(3):
        files.append(open_like_scp(user.client(), "f"))
        files[-1].seek(4 * number)
        if number == 0:
            files[0].write(b"0000")

    for number, file in enumerate(files):
        file.seek(4 * number)
        file.write(b"%d" % number * 4)
        file.sftp.finish(file)

    assert (user.home / "f").read_bytes() == b"000011112222"
    user.assert_exact()


def test_an_open_replacement_shows_the_mode_that_it_will_keep_and_is_no_link(user):
    client = user.client()
    client.write("f", b"old")
    client.chmod("f", 0o600)
    file = client.open("f", "w", 0)

    assert file.stat().st_mode & 0o777 == 0o600
    pytest.raises(OSError, client.readlink, "f").match("Bad message")
    pytest.raises(OSError, client._request, CMD_EXTENDED, "hardlink@openssh.com", "f", "g").match("before its CLOSE")


def test_a_resume_and_its_retry_fail_once_a_file_has_appeared(user_with, tmp_path):
    user = user_with_part(user_with)

    client = user.client()
    assert client.stat("f").st_size == 4
    file = client.open("f", "a", 0)
    file.write(b"early")
    (user.home / "f").write_bytes(b"another's")

    pytest.raises(OSError, file.write, b"late").match("changed by another")
    user.await_logout()

    (tmp_path / "f").write_bytes(b"kept, early and late")
    pytest.raises(CommandFailed, user.cluster.sftp, user.name, f"reput {tmp_path}/f")
    assert (user.home / "f").read_bytes() == b"another's"


def test_scp_after_a_cut_replaces_a_file_that_has_appeared(user_with):
    user = user_with_part(user_with)
    file = open_like_scp(user.client(), "f")
    (user.home / "f").write_bytes(b"another's")

    file.write(b"whole ")
    file.write(b"file")
    file.truncate(10)
    file.sftp.finish(file)

    assert (user.home / "f").read_bytes() == b"whole file"


def test_a_part_outlasts_a_handle_that_writes_nothing(user_with):
    user = user_with_part(user_with)
    client = user.client()

    for publish in [client.finish, fsync]:
        pytest.raises(OSError, publish, open_like_scp(client, "f"))
        assert client.stat("f").st_size == 4

    idle, busy = open_like_scp(client, "f"), open_like_scp(client, "f")
    busy.seek(4)
    busy.write(b"!")
    client.finish(idle)
    assert (user.home / "f").read_bytes() == b"kept!"


def test_only_clients_that_resume_from_listings_see_a_part_there(user_with):
    user = user_with_part(user_with)

    assert user.client().listdir() == []
    for name in ["FileZilla_3.63.0", "WinSCP_release_6.3"]:
        assert [entry.st_size for entry in user.client(banner=f"SSH-2.0-{name}").listdir_attr()] == [4]


@pytest.mark.parametrize(("mode", "is_synced"), [("w", True), ("w", False), ("wx", True)])
def test_an_upload_is_reported_under_the_path_that_its_session_gave_it(user, mode, is_synced):
    client = user.client()
    client.mkdir("new")
    file = client.open("new/f.tmp", mode, 0)
    file.write(b"data")
    if is_synced:
        fsync(file)
    client.symlink("new", "link")
    client.rename("link/f.tmp", "link/f.csv")
    client.rename("new", "ready")
    client.finish(file)

    user.await_logout()
    assert [event["kind"] for event in user.events("path=/ready/f.csv")] == ["upload"]


def test_a_draft_is_not_renamed_through_a_symlink(user):
    client = user.client()
    client.write("other", b"kept")
    client.symlink("other", "link")
    file = client.open("f", "w", 0)

    pytest.raises(OSError, client.posix_rename, "f", "link").match("before its CLOSE")
    client.finish(file)
    assert client.read("other") == b"kept"


def test_an_append_that_would_outgrow_the_limit_adds_nothing(user_with):
    user = user_with(filters={"max_upload_file_size": 2_000_000})
    file = user.client().open("f", "a", 0)
    file.write(bytes(1_500_000))
    user.client().write("f", bytes(700_000))

    pytest.raises(OSError, file.sftp.finish, file)
    assert (user.home / "f").stat().st_size == 700_000


def test_a_renamed_draft_that_is_cut_leaves_its_target_alone(user):
    client = user.client()
    client.write("f.tmp", b"stale")
    client.write("f", b"good")
    file = client.open("f.tmp", "w", 0)
    file.write(b"new")
    client.posix_rename("f.tmp", "f")

    user.assert_exact()
    assert {path.name: path.read_bytes() for path in user.home.iterdir()} == {"f": b"good"}


@pytest.mark.parametrize("may_delete", [True, False])
def test_a_renamed_draft_does_not_show_its_old_version_under_the_new_name(user_with, may_delete):
    user = user_with(permissions={"/": ["*"] if may_delete else ["upload", "overwrite", "rename"]})
    client = user.client()
    client.write("f.tmp", b"stale")
    file = client.open("f.tmp", "w", 0)
    file.write(b"new")
    client.rename("f.tmp", "f")

    left = [] if may_delete else ["f.tmp"]
    assert os.listdir(user.home) == left
    client.finish(file)
    assert (user.home / "f").read_bytes() == b"new"
    user.assert_exact()


@pytest.mark.parametrize("has_old_version", [False, True])
@pytest.mark.parametrize("target", ["free", "public"])
def test_a_renamed_draft_keeps_its_own_mode(user, has_old_version, target):
    client = user.client()
    client.write("public", b"old")
    client.chmod("public", 0o666)
    if has_old_version:
        client.write("tmp", b"old")
        client.chmod("tmp", 0o600)
    file = client.open("tmp", "w", 0)
    mode = file.stat().st_mode

    client.posix_rename("tmp", target)
    assert file.stat().st_mode == mode
    client.finish(file)
    assert (user.home / target).stat().st_mode == mode


def test_a_renamed_append_keeps_a_later_one(user):
    file = user.client().open("a", "a", 0)
    file.write(b"first\n")
    file.sftp.posix_rename("a", "b")
    user.client().write("b", b"second\n", "a")
    file.sftp.finish(file)

    assert (user.home / "b").read_bytes() == b"second\nfirst\n"


def test_two_handles_of_one_session_write_in_their_order(user):
    client = user.client()
    client.write("f", b"oldold")
    edit = client.open("f", "r+", 0)
    patch = open_like_scp(client, "f")
    patch.write(b"111")
    edit.write(b"222")
    client.finish(edit)
    client.finish(patch)

    assert (user.home / "f").read_bytes() == b"222old"


def test_an_append_by_offset_to_an_empty_file_keeps_a_later_append(user):
    user.client().write("log", b"")
    file = open_like_scp(user.client(), "log")
    file.write(b"one\n")
    user.client().write("log", b"two\n", "a")
    # `scp` sends the same requests for a whole file, which must not be joined to the other record.
    with pytest.raises(OSError, match="changed by another"):
        file.sftp.finish(file)

    assert (user.home / "log").read_bytes() == b"two\n"


@pytest.mark.parametrize("new", [b"n", b"new and longer"])
def test_an_overlay_whose_file_was_collected_is_stored_or_fails(user, new):
    user.client().write("f", b"old")
    file = open_like_scp(user.client(), "f")
    file.write(new)
    user.client().remove("f")

    if new == b"n":
        pytest.raises(OSError, file.sftp.finish, file).match("replaced or removed")
    else:
        file.sftp.finish(file)
        assert (user.home / "f").read_bytes() == new
    user.assert_exact()
