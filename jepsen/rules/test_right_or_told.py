"""Tests that by default an upload is stored rightly, or its client is told (protocol rules 11.9 and 11.12 to 11.14)."""

import contextlib
import os
import threading

import paramiko
import pytest
from paramiko.sftp import CMD_EXTENDED, CMD_OPEN, SFTP_FLAG_APPEND, SFTP_FLAG_CREATE, SFTP_FLAG_TRUNC, SFTP_FLAG_WRITE
from support.cluster import MIB, Client
from support.ftp_cluster import FtpUser
from support.processes import soon
from support.sftp_requests import open_like_scp, second_channel, write_at

PARAMIKO = f"SSH-2.0-paramiko_{paramiko.__version__}"
CHANGED = "changed since"
# A node ends paramiko's channel at a failed CLOSE.
HANG_UP = (EOFError, OSError, paramiko.SSHException)


@pytest.fixture(params=["files", "vault", "s3"])
def anywhere(request, cluster):
    """Makes users on a folder, an encrypted folder or a bucket."""
    store = request.getfixturevalue("s3") if request.param == "s3" else getattr(cluster, request.param)
    made = []
    yield lambda **fields: made.append(FtpUser(cluster, store, **fields)) or made[-1]
    for user in made:
        user.leave()


def log_in_as(user, banner):
    key = paramiko.PKey.from_path(user.cluster.key)
    user.clients.append(Client.log_in(user.cluster.ports[0], user.name, banner=banner, pkey=key))
    return user.clients[-1]


def open_with(client, name, flags, size=None):
    attributes = paramiko.SFTPAttributes()
    attributes.st_size = size
    _, reply = client._request(CMD_OPEN, name, SFTP_FLAG_WRITE | flags, attributes)
    file = paramiko.SFTPFile(client, reply.get_binary(), "w", 0)
    file.MAX_REQUEST_SIZE = MIB
    return file


def begin_append(client, name, data):
    file = open_like_scp(client, name, SFTP_FLAG_APPEND)
    file.write(data)
    return file


def append(client, name, data):
    client.finish(begin_append(client, name, data))


def neighbour(user, anywhere):
    """Returns another user with the same home."""
    return anywhere(place=user.place)


@pytest.mark.parametrize("change", [Client.write, append])
@pytest.mark.parametrize("words", [["remove", "f"], ["rename", "f", "done"], ["posix_rename", "f", "done"]])
def test_a_collector_takes_only_what_it_has_downloaded(anywhere, change, words):
    office = anywhere()
    partner = neighbour(office, anywhere).client(0)
    collector = office.client(1)
    take = getattr(collector, words[0])
    partner.write("f", b"first")
    collector.read("f")
    change(partner, "f", b"later")

    with pytest.raises(OSError, match=CHANGED):
        take(*words[1:])

    assert collector.read("f").endswith(b"later")
    take(*words[1:])
    assert collector.listdir() == words[2:]


def test_a_collector_with_a_pool_may_download_on_one_node_and_remove_on_another(anywhere):
    office = anywhere()
    partner = neighbour(office, anywhere).client(0)
    pool = [office.client(node) for node in range(3)]

    for turn in range(9):
        partner.write("f", b"order %d" % turn)
        assert pool[turn % 3].read("f") == b"order %d" % turn
        pool[turn // 3].remove("f")

    partner.write("f", b"old")
    pool[0].read("f")
    pool[1].write("f", b"the user's own")
    pool[0].remove("f")


def test_a_collector_spares_what_a_partner_with_its_own_login_has_sent_from_another_address(anywhere):
    user = anywhere()
    collector = user.client(1)
    collector.write("f", b"first")
    collector.read("f")
    user.ftp(0, source="127.0.0.2").write("f", b"later")

    with pytest.raises(OSError, match=CHANGED):
        collector.remove("f")

    assert collector.read("f") == b"later"
    collector.remove("f")


def test_a_collectors_own_append_makes_no_other_record_known(anywhere):
    office = anywhere()
    partner, collector = neighbour(office, anywhere).client(), office.client()
    partner.write("f", b"first,")
    collector.read("f")
    append(partner, "f", b"unseen,")
    append(collector, "f", b"own,")
    with pytest.raises(OSError, match=CHANGED):
        collector.remove("f")

    collector.read("f")
    append(collector, "f", b"own")
    collector.remove("f")


@pytest.mark.parametrize("words", [["remove", "log"], ["posix_rename", "log", "done"]])
def test_a_collector_gets_each_record_of_busy_partners_once(user_with, aside, words):
    office = user_with()
    partner = user_with(place=office.place)
    collector = office.client(2)
    collected = []

    def send(number):
        client = partner.client(number % 3)
        records = [b"%d-%d" % (number, count) for count in range(60)]
        for record in records:
            append(client, "log", record + b"\n")
        return records

    def collect():
        with contextlib.suppress(OSError):
            content = collector.read("log")
            getattr(collector, words[0])(*words[1:])
            collected.extend(content.split())

    senders = [aside(send, number) for number in range(4)]
    while not all(sender.done() for sender in senders):
        collect()
    collect()

    assert collector.listdir() == words[2:]
    assert sorted(collected) == sorted(record for sender in senders for record in sender.result())


@pytest.mark.parametrize("mode", ["whole", "direct"])
def test_an_edit_fails_once_another_job_has_removed_its_file(user_with, mode):
    user = user_with(filters={"upload_mode": mode})
    editor, other = user.client(0), user.client(1)
    editor.write("f", b"old content")
    file = editor.open("f", "r+", 0)
    file.write(b"new")
    other.remove("f")

    for request in [lambda: file.chmod(0o600), lambda: file.write(b"more"), lambda: editor.finish(file)]:
        with pytest.raises(OSError):
            request()


def test_a_job_may_go_on_using_a_file_that_it_has_removed_itself(user):
    client = user.client()
    client.write("temporary", b"old")
    file = client.open("temporary", "r+", 0)
    client.remove("temporary")

    file.write(b"new")
    file.seek(0)

    assert file.read(3) == b"new"
    client.finish(file)


def test_a_cut_append_adds_nothing(anywhere):
    user = anywhere()
    user.client().write("f", b"old,")
    with begin_append(user.client(), "f", b"half"):
        assert user.client(1).read("f") == b"old,"
        user.await_logout()

    append(user.client(), "f", b"whole")

    assert user.client(1).read("f") == b"old,whole"
    user.assert_exact()


def test_overlapping_appends_at_the_told_size_both_arrive_whole(user):
    clients = [user.client(0), user.client(1)]
    clients[0].write("f", b"old,")
    files = []
    for client in clients:
        size = client.stat("f").st_size
        files.append(open_like_scp(client, "f"))
        files[-1].seek(size)

    for pieces in [[b"a", b"b"], [b"A,", b"B,"]]:
        for file, piece in zip(files, pieces, strict=True):
            file.write(piece)
    for file in files:
        file.sftp.finish(file)

    assert clients[0].read("f") == b"old,aA,bB,"


def test_an_append_outlives_the_collection_of_its_file(user):
    partner, collector = user.client(0), user.client(1)
    partner.write("f", b"collected")
    file = begin_append(partner, "f", b"record")
    assert collector.read("f") == b"collected"
    collector.remove("f")

    partner.finish(file)

    assert collector.read("f") == b"record"
    user.assert_exact()


def test_an_append_neither_copies_its_file_nor_needs_the_quota_of_another(user_with):
    user = user_with(quota_files=1)
    with open(user.home / "log", "wb") as file:
        file.truncate(1 << 40)
    before = (user.home / "log").stat()

    append(user.client(), "log", b"record")

    after = (user.home / "log").stat()
    assert (after.st_ino, after.st_size) == (before.st_ino, before.st_size + 6)
    assert after.st_blocks * 512 < MIB
    (user.home / "log").unlink()


def test_one_of_two_jobs_gets_a_lock_and_its_bytes_appear_at_close(anywhere, aside):
    user = anywhere()
    clients = [user.client(0), user.client(1)]
    start = threading.Barrier(2)

    def try_lock(client, name):
        start.wait()
        with contextlib.suppress(OSError):
            return client.open(name, "wx", 0)

    for name in map(str, range(10)):
        tries = [aside(try_lock, client, name) for client in clients]
        (lock,) = [one.result() for one in tries if one.result()]
        (loser,) = [client for client in clients if client is not lock.sftp]
        lock.write(b"pid")
        assert loser.read(name) == b""

        lock.sftp.finish(lock)
        assert loser.read(name) == b"pid"


def test_a_collector_does_not_rename_an_exclusive_creation_that_is_still_open(user):
    partner, collector = user.client(0), user.client(1)
    with partner.open("order", "wx", 0) as file:
        file.write(b"data")
        assert collector.read("order") == b""

        with pytest.raises(OSError, match="being written"):
            collector.rename("order", "done")


def test_a_cut_exclusive_creation_shows_none_of_its_bytes(anywhere):
    user = anywhere()
    with user.client().open("f", "wx", 0) as file:
        file.write(b"half")
        user.await_logout()

    assert user.client().read("f") == b""
    user.assert_exact()


def test_only_the_mode_resumable_allows_a_resume(anywhere):
    def resume(client):
        size = client.stat("f").st_size
        file = open_with(client, "f", SFTP_FLAG_APPEND)
        file.seek(size)
        file.write(b"rest")
        client.finish(file)

    user = anywhere()
    user.client().write("f", b"start,")
    with pytest.raises(OSError, match="resumable"):
        resume(user.client())

    user.cluster.cli("user", "update", user.name, "--upload-mode", "resumable")
    resume(user.client())

    assert user.client().read("f") == b"start,rest"


def test_close_publishes_no_upload_that_cannot_be_whole(anywhere):
    client = anywhere().client()
    client.write("f", b"good")
    _, limits = client._request(CMD_EXTENDED, "limits@openssh.com")
    write_length = [limits.get_int64() for _ in range(3)][-1]

    for announced, sent in [(None, 2 * [write_length]), (1000, [999])]:
        file = open_with(client, "f", SFTP_FLAG_CREATE | SFTP_FLAG_TRUNC, announced)
        for length in sent:
            file.write(os.urandom(length))
        with pytest.raises(OSError):
            client.finish(file)
    with pytest.raises(OSError):
        write_at(client, "rest", 64_000, b"the start is missing")

    assert (client.listdir(), client.read("f")) == (["f"], b"good")


@pytest.mark.parametrize("mode", ["whole", "direct"])
def test_a_handle_takes_no_change_after_a_refused_write(user_with, mode):
    user = user_with(filters={"upload_mode": mode, "max_upload_file_size": 10})
    client = user.client()
    client.write("f", b"old")
    file = client.open("f", "r+", 0)

    for request in [lambda: file.write(b"x" * 11), lambda: file.write(b"y"), lambda: file.truncate(8)]:
        with pytest.raises(OSError):
            request()

    assert user.client().read("f") == b"old"


@pytest.mark.parametrize("size", [2 * MIB, 3 * MIB])
def test_paramikos_put_fails_if_its_replacement_is_refused(user_with, tmp_path, size):
    user = user_with(filters={"max_upload_file_size": MIB})
    (user.home / "f").write_bytes(bytes(2 * MIB))
    (tmp_path / "new").write_bytes(os.urandom(size))

    with pytest.raises(HANG_UP):
        log_in_as(user, PARAMIKO).put(tmp_path / "new", "f")

    assert (user.home / "f").read_bytes() == bytes(2 * MIB)


def test_paramiko_hears_of_a_failed_close(user):
    script = log_in_as(user, PARAMIKO)
    script.write("f", b"old")
    file = script.open("f", "r+", 0)
    file.write(b"new")
    user.client(1).remove("f")

    with pytest.raises(HANG_UP):
        file.close()


def test_a_paramiko_script_that_closes_its_client_in_order_gets_its_open_files_stored(anywhere):
    user = anywhere()
    orderly, killed = log_in_as(user, PARAMIKO), log_in_as(user, PARAMIKO)
    files = [orderly.open("stored", "w", 0), killed.open("dropped", "w", 0)]
    for file in files:
        file.write(b"data")

    orderly.close()
    user.await_logout()

    soon(lambda: user.files() == {"stored": 4})


def test_each_upload_has_a_draft_of_its_own(anywhere):
    client = anywhere().client()
    other_channel = second_channel(client)
    first = client.open("f", "w", 0)
    first.write(b"the first save")
    with pytest.raises(FileNotFoundError):
        other_channel.stat("f")

    second = client.open("f", "w", 0)
    second.write(b"half")
    client.finish(first)

    assert other_channel.read("f") == b"the first save"


def test_an_upload_does_not_follow_its_folder_out_of_the_home(user):
    client = user.client()
    client.mkdir("in")
    file = client.open("in/f", "w", 0)
    file.write(b"data")
    outside = user.home.with_suffix(".outside")
    (user.home / "in").rename(outside)

    client.finish(file)

    assert (list(outside.iterdir()), client.read("in/f")) == ([], b"data")
