"""Tests lost, late and refused requests, and crashes of nodes and stores."""
import contextlib
import json
import os
import random
import signal
import threading

import paramiko
import pytest

from support.cluster import MIB, PROGRAM, STORES, User
from support.processes import run, soon
from support.proxy import Hold, Proxy, Request, answer, lose_answer, reset, unreliably

pytestmark = pytest.mark.long

COMMIT = r"POST \S*/[fg]\?uploadId|PUT \S*/[fg]\?multipart|t=relink"
DELETE = r"DELETE \S*/f$"
PART = r"/[fg]\?partNumber|PUT \S*(\.data|/00000\d\.\w+|/uri)$|t=set_children"


def commit_of(store):
    """On Azure, the request that publishes has no query."""
    return r"PUT \S*/[fg]$" if hasattr(store, "box") else COMMIT


def with_file(user):
    user.client().write("f", b"old")
    return user


def test_a_lost_answer_is_found_out(store, user_on):
    user = with_file(user_on(store, quota_size=1000))
    sftp = user.clients[0]
    steps = [([commit_of(store)], lambda: sftp.write("f", b"newer"), {"f": 5}), ([DELETE], lambda: sftp.remove("f"), {}),
             ([COMMIT + r"|PUT \S*/f$"], lambda: sftp.write("f", b"anew"), {"f": 4}),
             ([PART, commit_of(store), DELETE], lambda: sftp.rename("f", "g"), {"g": 4})]
    for requests, step, stored in steps:
        for request in requests:
            user.proxy.once(request, lose_answer)
        step()
        assert user.files() == stored
    user.assert_holds({"g": 4})


def test_a_busy_store_is_asked_again_and_a_broken_one_fails_the_close(store, cluster_with):
    user = with_file(User(cluster_with("retry_seconds = 0", 1), store))
    for fault in [answer(503), answer(429), reset, answer(500)]:
        user.proxy.once(PART, fault)
    user.proxy.once(commit_of(store), answer(429))
    # Azure would take a small file without a part.
    user.clients[0].write("f", bytes(2 * MIB))
    for _ in range(7):
        user.proxy.once(PART, answer(500))
    pytest.raises(OSError, user.clients[0].write, "f", bytes(3 * MIB)).match("storage error")
    soon(lambda: "the store answered 500" in (user.cluster.folder / "node1/node.log").read_text())
    user.assert_holds({"f": 2 * MIB})


def test_a_frozen_nodes_late_publish_replaces_nothing(store, user_on, aside):
    user = with_file(user_on(store, quota_size=100 * MIB))
    cluster, late = user.cluster, user.proxy.once(commit_of(store), Hold())
    closed = aside(user.client(2).write, "f", b"too late")
    late.wait()
    user.clients[0].leave()
    os.kill(cluster.pids[2], signal.SIGSTOP)
    try:
        soon(lambda: user.quota()["scan_wanted"])
        # Write the content that the frozen node saw, so that only the fence, not a condition, can stop its request.
        user.client(1).write("f", b"old")
        late.release()
    finally:
        os.kill(cluster.pids[2], signal.SIGCONT)
    assert closed.exception()
    cluster.await_ready()
    user.assert_holds({"f": 3})


@pytest.mark.parametrize("step, name", [(COMMIT, "f"), (DELETE, "g")], ids=["before the copy", "behind it"])
def test_a_death_within_a_rename_leaves_one_name(store, user_on, aside, step, name):
    user = with_file(user_on(store, quota_size=3))
    held = user.proxy.once(commit_of(store) if step == COMMIT else step, Hold())
    aside(user.client(2).rename, "f", "g")
    held.wait()
    user.cluster.restart(2)
    user.assert_holds({name: 3})


def test_two_renames_of_one_file_are_both_counted(s3, user_on, aside):
    user = with_file(user_on(s3, quota_size=1000))
    held = user.proxy.once(DELETE, Hold())
    first = aside(user.client(1).rename, "f", "g")
    held.wait()
    user.clients[0].rename("f", "h")
    held.release()
    first.result()
    user.assert_holds({"g": 3, "h": 3})


def test_a_removal_that_a_scan_has_seen_is_not_credited_again(s3, user_on, aside):
    user = with_file(user_on(s3, quota_size=1000))
    user.clients[0].write("g", b"stays")
    held = user.proxy.once(DELETE, Hold(only_answer=True))
    removed = aside(user.clients[0].remove, "f")
    held.wait()
    user.cluster.cli("quota", "scan", user.name, "--wait")
    assert user.quota()["used_size"] == 5
    held.release()
    removed.result()
    user.assert_holds({"g": 5})


def test_a_dead_nodes_put_that_arrives_within_a_scan_is_counted(s3, cluster_with, aside):
    user = User(cluster_with(STORES.replace("= 1", "= 8"), 1), s3, quota_size=1000)
    late = user.proxy.once(r"PUT \S*/f$", Hold())
    aside(user.client().write, "f", b"late")
    late.wait()
    user.cluster.restart(0)
    soon(lambda: user.quota()["scanning"])
    late.release()
    user.assert_holds({"f": 4})


def test_a_read_never_mixes_two_contents(store, user_on):
    user, old = user_on(store), bytes(2 * MIB)
    user.client().write("f", old)
    file = user.clients[0].open("f")
    file.read(10)
    user.client(1).write("f", b"n" * len(old))
    try:
        assert file.read(len(old)) == old[10:]
    except OSError as error:
        assert "changed by another" in str(error)


def test_of_two_edits_at_once_the_later_one_fails(s3, user_on, aside):
    user = with_file(user_on(s3))
    held = user.proxy.once(COMMIT, Hold())
    earlier = aside(user.client(1).write, "f", b"er", "r+", at=3)
    held.wait()

    # A write would wait for the earlier edit's turn to end, so only the OPEN comes before the release.
    later = user.clients[0].open("f", "r+", 0)
    held.release()
    earlier.result()

    with pytest.raises(OSError, match="changed"):
        later.seek(3)
        later.write(b" and lost")
        user.clients[0].finish(later)
    user.assert_holds({"f": 5})


def test_an_edit_fails_if_another_program_replaces_the_file_before_its_commit(s3, user_on, aside):
    user = with_file(user_on(s3))
    held = user.proxy.once(COMMIT, Hold())
    edit = aside(user.client(1).write, "f", b" and lost", "r+", at=3)
    held.wait()

    s3.put(user.place, "f", b"new")
    held.release()

    assert "changed by another" in str(edit.exception())
    assert user.clients[0].read("f") == b"new"


def test_a_first_login_that_times_out_spares_the_next_one_its_look_at_the_files(s3, user_on):
    user = user_on(s3)
    s3.put(user.place, "f", b"x")
    hold = user.proxy.once(r"GET \S*/f$", Hold())
    pytest.raises(paramiko.SSHException, user.client)
    hold.release()

    user.client()

    assert [line for line, _ in user.proxy.seen].count(f"GET /bucket/{user.place}/f") == 1


def await_more(counted, count):
    wanted = len(counted) + count
    soon(lambda: len(counted) >= wanted)


def kill_and_start(s3, proxy):
    s3.kill("weed")
    await_more(proxy.seen, 25)
    s3.run()
    s3.await_writes()


@pytest.mark.flaky(reruns=0)
def test_the_fault_suites_uploads_are_valid_over_such_a_store_while_nodes_die(s3, tmp_path, aside):
    proxy, place = Proxy(s3.url), s3.place()
    proxy.usual = unreliably
    (tmp_path / "filesystem").write_text(json.dumps(s3.filesystem(place + "/{user}", proxy.url)))
    words = f"run --workloads w5,w10 --faults kill,fast-restart --seconds 120 --loopback --filesystem {tmp_path}/filesystem --out {tmp_path}/run"
    judged = aside(run, PROGRAM + "-jepsen", *words.split(), env=os.environ | {"FLOTILLA_STORES__ALLOWED_ADDRESSES": "['127.0.0.1/32']"})
    soon(lambda: len(proxy.seen) > 500 or judged.done())
    assert not judged.done(), judged.result()
    kill_and_start(s3, proxy)
    assert not judged.done(), judged.result()
    print(judged.result())
    assert {name.split("/")[0] for name in s3.sizes(place)} >= {"w5", "w10"}


def test_uploads_over_a_store_that_is_killed_slowed_and_fails(s3, user_on, aside):
    """The quota is too small for all three writers at once.

    Each writer's file must hold its last acknowledged content, or a later write whose outcome is unknown.
    """
    user, over, stored = user_on(s3, quota_size=3 * MIB), threading.Event(), []

    def work(sftp, name):
        possible = [None]
        while not over.is_set():
            possible.append(data := random.choice([None, os.urandom(5000), os.urandom(1_200_000)]))
            with contextlib.suppress(OSError):
                sftp.write(name, data) if data else sftp.remove(name)
                possible = [data]
                stored.append(name)
            with contextlib.suppress(OSError):
                assert (sftp.read(name) if name in sftp.listdir() else None) in possible

    writers = [aside(work, user.client(node), f"f{node}") for node in range(3)]
    try:
        for _ in range(int(os.environ.get("FLOTILLA_ROUNDS", 1))):
            user.proxy.usual = unreliably
            await_more(stored, 40)
            kill_and_start(s3, user.proxy)
            await_more(stored, 10)
    finally:
        user.proxy.usual = Request.forward
        over.set()
    for writer in writers:
        writer.result()
    user.assert_exact()
    assert sum(user.files().values()) <= 3 * MIB
