"""A file reaches its target once, wherever its runner stops and whatever a consumer takes."""

import contextlib
import os
import select
import signal
import threading

import pytest
from consumer import IN_MOVED_TO, LIBC
from support.automations import Automation, Receiver
from support.ftp_cluster import FtpCluster, FtpUser
from support.processes import soon
from support.proxy import Hold
from support.virtual_folders import Share, storage

IN_MOVED_FROM = 0x40


def serve(folder, nodes):
    cluster = FtpCluster(folder)
    cluster.receiver = Receiver()
    return cluster.serve(cluster.receiver.section(), nodes=nodes)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    yield from serve(tmp_path_factory.mktemp("once"), 1)


def hidden_copies(store):
    return list(store.folder.glob(".flotilla/*/deliveries/*"))


class Office:
    """Collects a partner's orders from an inbox. They all have the same bytes."""

    def __init__(self, cluster, store, kind):
        self.store, self.kind = store, kind
        self.user = FtpUser(cluster, store, quota_size=1 << 30)
        self.inbox = self.user if kind == "rename" else Share(cluster, store, quota_size=1 << 30)
        self.folder = self.user.home / "done" if kind == "rename" else self.inbox.path
        self.taken = []

        steps = {"rename": "--move-to /done", "move": "--move-to folder:{}", "copy": "--copy-to folder:{}"}
        self.orders = Automation(self.user, f"--path /in {steps[kind].format(self.inbox.name)} --call erp --after 0s")

        # The first order makes the folders that the test watches.
        self.user.client().mkdir("in")
        self.send(["first"])
        self.orders.await_calls(1)

    def send(self, names):
        client = self.user.client()
        for name in names:
            client.write(f"in/{name}", b"order")
        self.user.await_logout()

    def take(self):
        for file in self.folder.iterdir():
            self.taken.append(file.name)
            file.unlink()

    def signal_at(self, step, pids, number):
        self.release_until(step)
        for pid in pids:
            os.kill(pid, number)

    def release_until(self, step):
        """Lets the waiting jobs run, and returns as soon as the first one has reached a step."""
        watched = {
            "hidden": [(folder, IN_MOVED_TO) for folder in self.store.folder.glob(".flotilla/*/deliveries")],
            "published": [(self.folder, IN_MOVED_TO)],
            "taken from its name": [(folder, IN_MOVED_FROM) for folder in (self.user.home / "in").glob("**")],
        }
        events = LIBC.inotify_init()
        for folder, mask in watched[step]:
            LIBC.inotify_add_watch(events, os.fsencode(folder), mask)

        def release():
            # The signal may stop the node before it has answered.
            with contextlib.suppress(Exception):
                self.orders.cli("update", "--after", "0s")

        threading.Thread(target=release, daemon=True).start()
        assert select.select([events], [], [], 60)[0], f"no file was {step}"

        # Closing takes milliseconds, in which the job would go on.
        threading.Thread(target=os.close, args=[events]).start()

    def assert_got_once(self, names):
        expected = [("copied" if self.kind == "copy" else "moved", f"/in/{name}") for name in names]
        soon(lambda: self.orders.status()["owed"] == 0, 90)
        self.take()

        calls = {call["id"]: (call["outcome"], call["file"]) for call in self.orders.calls()}
        assert (sorted(self.taken), list(calls.values())) == (sorted(names), expected)

        soon(lambda: not hidden_copies(self.store), 90)
        left = {f"in/{name}": 5 for name in names if self.kind == "copy"}
        assert self.user.files() == left


NAMES = [f"{number}.csv" for number in range(10)]
STOPS = [
    ("files", "move", "hidden"),
    ("files", "move", "published"),
    ("files", "rename", "published"),
    ("vault", "copy", "published"),
    pytest.param("files", "move", "taken from its name", marks=pytest.mark.long),
    pytest.param("files", "rename", "taken from its name", marks=pytest.mark.long),
    pytest.param("vault", "move", "hidden", marks=pytest.mark.long),
]


def office_with_waiting_orders(cluster, store, kind):
    office = Office(cluster, store, kind)
    office.orders.cli("update", "--after", "1h")
    office.send(NAMES)
    return office


@pytest.mark.parametrize("store, kind, step", STOPS)
def test_each_order_comes_once_after_a_kill(request, cluster, store, kind, step):
    office = office_with_waiting_orders(cluster, storage(request, store), kind)

    office.signal_at(step, cluster.pids, signal.SIGSTOP)
    office.take()
    cluster.restart(0)

    office.assert_got_once(["first", *NAMES])


@pytest.mark.long
@pytest.mark.parametrize("store, kind, step", STOPS)
def test_each_order_comes_once_after_a_frozen_runner_has_woken(tmp_path, store, kind, step):
    for cluster in serve(tmp_path, 3):
        office = office_with_waiting_orders(cluster, getattr(cluster, store), kind)
        frozen = [cluster.pids[node - 1] for node in office.orders.status()["runners"][:1]]

        try:
            office.signal_at(step, frozen, signal.SIGSTOP)
            office.take()
            soon(lambda: len({call["id"] for call in office.orders.calls()}) > len(NAMES), 90)  # noqa: B023
            office.take()
        finally:
            os.kill(frozen[0], signal.SIGCONT)

        cluster.await_ready()
        office.assert_got_once(["first", *NAMES])


def test_the_next_delivery_removes_a_hidden_copy_that_no_job_needs(cluster):
    earlier = set(cluster.files.folder.glob(".flotilla/*/deliveries"))
    office = Office(cluster, cluster.files, "move")
    (folder,) = set(cluster.files.folder.glob(".flotilla/*/deliveries")) - earlier

    # The name has an automation, a job, an epoch and a random number.
    (folder / "1-1-1-1").write_bytes(b"order")
    office.send(["next"])

    office.assert_got_once(["first", "next"])


def test_files_that_are_being_moved_follow_their_renamed_folder(cluster):
    office = Office(cluster, cluster.files, "rename")
    office.orders.cli("update", "--after", "1h")
    client = office.user.client()
    client.mkdir("in/b")
    for name in NAMES:
        client.write(f"in/b/{name}", b"order")

    office.release_until("taken from its name")
    client.rename("in/b", "in/c")

    soon(lambda: office.orders.status()["owed"] == 0 and len(office.orders.calls()) > len(NAMES), 90)
    found = sorted((path.split("/")[0], path.split("/")[-1]) for path in office.user.files())
    assert found == [("done", name) for name in [*NAMES, "first"]]


def test_a_full_target_does_not_merge_two_equal_orders(user):
    inbox = Share(user.cluster, quota_size=8)
    orders = Automation(user, f"--move-to folder:{inbox.name} --call erp --after 0s")
    client = user.client()
    client.write("o.csv", b"order")
    orders.await_calls(1)

    client.write("o.csv", b"order")
    orders.await_problem("quota")
    user.cluster.cli("folder", "update", inbox.name, "--quota-size", "10")

    assert [call["outcome"] for call in orders.await_calls(2)] == ["moved", "moved"]
    assert (list(inbox.files().values()), user.files()) == ([5, 5], {})
    inbox.assert_holds(inbox.files())


def test_a_store_reports_its_doubt_and_only_a_resend_repeats_the_file(cluster, s3):
    user, inbox = FtpUser(cluster, cluster.files), Share(cluster, s3)
    orders = Automation(user, f"--move-to folder:{inbox.name} --call erp --after 0s")
    hold = inbox.proxy.once(r"PUT .*/a\.csv", Hold(only_answer=True))
    user.client().write("a.csv", b"order")
    user.leave()

    hold.wait()
    with cluster.paused(0):
        hold.release()
        s3.s3.delete_object(Bucket="bucket", Key=f"{inbox.place}/a.csv")
        cluster.restart(0)

    (call,) = orders.await_calls(1)
    assert (call["outcome"], call["file"], "may have delivered" in call["reason"]) == ("unknown", "/a.csv", True)
    answer = orders.cli("run")
    assert (answer["count"], f"left out: /a.csv of {user.name}" in str(answer["warnings"])) == (0, True)
    assert (user.files(), inbox.files()) == ({"a.csv": 5}, {})

    orders.cli("resend", "--all")
    assert orders.await_calls(2)[1]["outcome"] == "moved"
    assert (user.files(), inbox.files()) == ({}, {"a.csv": 5})


def test_run_delivers_a_dismissed_order_and_warns_of_its_second_copy(user):
    inbox = Share(user.cluster, quota_size=1)
    orders = Automation(user, f"--path /in --copy-to /sent --move-to folder:{inbox.name} --after 0s")
    client = user.client()
    client.mkdir("in")
    client.write("in/a", b"order")
    orders.await_problem("quota")

    (waiting,) = orders.status()["waiting"]
    orders.cli("dismiss", waiting["job"])
    user.cluster.cli("folder", "update", inbox.name, "--quota-size", "1MiB")
    answer = orders.cli("run")

    assert (answer["count"], f"second copy: /in/a of {user.name}" in str(answer["warnings"])) == (1, True)
    soon(lambda: orders.status()["owed"] == 0)
    assert (inbox.files(), [name.split("/")[0] for name in user.files()]) == ({"a": 5}, ["sent", "sent"])


def test_an_appended_file_leaves_a_drop_box_that_only_its_partner_fills(cluster):
    drop, inbox = Share(cluster), Share(cluster)
    rights = {"/": ["list", "upload", "overwrite"]}
    user = drop.guest(drop.at("/drop", subpath="acme"), permissions=rights)
    drop.guest(drop.at("/drop", subpath="other"), permissions=rights)
    orders = Automation(user, f"--path /drop --move-to folder:{inbox.name} --call erp --after 1h")

    client = user.client()
    client.write("drop/a", b"or")
    client.write("drop/a", b"der", "a")
    orders.cli("update", "--after", "0s")

    assert ([call["outcome"] for call in orders.await_calls(1)], inbox.files()) == (["moved"], {"a": 5})


@pytest.mark.parametrize("target, unbatched", [("/done", 3), ("folder:{}", 4)])
def test_waiting_files_share_their_log_entries_and_keep_their_order(user, target, unbatched):
    inbox = Share(user.cluster)
    orders = Automation(user, f"--path /in --move-to {target.format(inbox.name)} --call erp --after 1h")
    names = [str(number) for number in range(64)]
    client = user.client()
    client.mkdir("in")
    for name in names:
        client.write(f"in/{name}", b"x")
    user.await_logout()

    before = user.cluster.log_index()
    orders.cli("update", "--after", "0s")
    calls = orders.await_calls(len(names))
    entries = user.cluster.log_index() - before

    came = [os.stat(call["moved_path"]).st_ctime_ns for call in calls]
    assert ([call["file"] for call in calls], came) == ([f"/in/{name}" for name in names], sorted(came))

    # A batch ends after a second, so a busy machine needs more entries than an idle one.
    assert entries < (unbatched - 1) * len(names)
