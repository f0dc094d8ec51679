"""Tests quotas and permissions across three nodes on one store."""
import contextlib
import random

import pytest

from support.cluster import MIB, User


def test_a_full_quota_takes_replacements_and_renames_and_no_byte_more(store, user_on):
    user = user_on(store, quota_size=1000, quota_files=1)
    for node in range(3):
        user.client(node).write("f", bytes([node]) * 1000)
    one, two, three = user.clients
    one.rename("f", "g")
    for sftp, name, size in [(two, "g", 1001), (three, "h", 0)]:
        with pytest.raises(OSError, match="quota"):
            sftp.write(name, bytes(size))
    assert one.read("g") == b"\2" * 1000
    user.assert_holds({"g": 1000})


def test_eight_sessions_at_two_keys_never_store_more_than_is_counted(store, user_on, aside):
    race_at_two_keys(user_on(store, quota_size=10_000, direct=True), aside)


@pytest.mark.long
def test_nine_nodes_at_two_keys_never_store_more_than_is_counted(s3, cluster_with, aside):
    race_at_two_keys(User(cluster_with("", 9), s3, quota_size=10_000, direct=True), aside)


def race_at_two_keys(user, aside):
    nodes = len(user.cluster.ports)

    def work(sftp, dice):
        for _ in range(3):
            (name, other), size = dice.sample("fg", 2), dice.randrange(60, 256)
            with contextlib.suppress(OSError):
                dice.choice([lambda: sftp.remove(name), lambda: sftp.posix_rename(name, other)])()
            sftp.write(name, bytes([size]) * size)
    for done in [aside(work, user.client(number % nodes), random.Random(number)) for number in range(max(8, nodes))]:
        done.result()
    for name, size in user.files().items():
        assert user.clients[0].read(name) == bytes([size]) * size
    user.leave()
    user.assert_covered()
    user.cluster.cli("quota", "scan", user.name, "--wait")
    user.assert_holds(user.files())


def test_a_refused_or_cut_upload_leaves_the_old_file_and_nothing_else(store, user_on):
    user = user_on(store, {"upload_part_size": 5}, quota_size=7 * MIB)
    sftp = user.client()
    sftp.write("f", bytes(6 * MIB))
    sftp.write("f", b"old")
    with pytest.raises(OSError, match="quota"):
        sftp.write("f", bytes(8 * MIB))
    (unclosed := sftp.open("f", "w")).write(bytes(6 * MIB))
    assert unclosed.stat().st_size == 6 * MIB and user.client(1).read("f") == b"old"
    user.assert_holds({"f": 3})


def test_permissions_hold_and_our_folder_is_out_of_reach(store, user_on):
    user = user_on(store, permissions={"/": ["*"], "/in": ["list", "upload"]})
    store.put(user.place, "in/f", b"theirs")
    sftp = user.client()
    sftp.write("in/g", b"new", "wx")
    late = sftp.open("in/h", "w")
    store.put(user.place, "in/h", b"first")
    refused = [(sftp.finish, late), (sftp.write, "in/f", b"x"), (sftp.write, "in/f", b"x", "a"), (sftp.truncate, "in/f", 0),
               (sftp.read, "in/f"), (sftp.remove, "in/f"), (sftp.rename, "in/f", "f"), (sftp.rename, "in", "out"),
               (sftp.listdir, ".flotilla"), (sftp.write, "a/.Flotilla/x", b"x")]
    for call in refused:
        pytest.raises(PermissionError, *call)
    for name, why in [(b"\xff", "UTF-8"), ("n/" * 600 + "n", "too long")]:
        pytest.raises(OSError, sftp.write, name, b"x").match(why)
    assert sftp.listdir() == ["in"] and user.files() == {"in/f": 6, "in/g": 3, "in/h": 5}


def test_stalled_uploads_that_fill_the_memory_hold_nobody_up(s3, cluster_with, aside):
    user = User(cluster_with("memory_mib = 8", 1), s3, direct=True)
    idle = user.client()
    stalled = [idle.open(f"stalled{number}", "w") for number in range(100)]
    for file in stalled:
        file.write(bytes(100_000))
    data = random.randbytes(17 * MIB)
    for done in [aside(user.client().write, f"f{size}", data[:size]) for size in [10, 9 * MIB, 10 * MIB, len(data)]]:
        done.result()
    assert user.cluster.metric("flotilla_store_memory_bytes") == 100 * 100_000
    assert idle.read(f"f{len(data)}") == data
    user.assert_exact()
    assert user.cluster.metric("flotilla_store_memory_bytes") == 0
