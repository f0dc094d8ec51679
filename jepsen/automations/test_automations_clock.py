"""Deadlines, quotas and expiry, on a cluster whose wall clock the tests set."""

import contextlib
import time

import pytest
from support.automations import Automation, Receiver
from support.ftp_cluster import FtpUser
from support.logins import Console, new_admin
from support.processes import soon
from support.timed_cluster import TimedCluster

HOUR, DAY = 3600, 86400
MIDNIGHT = (int(time.time()) // DAY + 1) * DAY


@pytest.fixture(scope="module")
def timed(tmp_path_factory):
    nodes = TimedCluster(tmp_path_factory.mktemp("deadlines"))
    nodes.receiver = Receiver()
    yield from nodes.serve(nodes.receiver.section())


def test_a_deadline_is_silent_only_for_a_proven_arrival(timed):
    def expected():
        return [file["state"] for file in timed.get("expected-files") if file["username"] == user.name]

    def upload(at, name, node=0):
        timed.set_clock(MIDNIGHT + at)
        user.client(node).write(name, b"prices")

    def told(count):
        return [(call["outcome"], (call["due_at"] // 1000 - MIDNIGHT) // DAY) for call in prices.await_calls(count)]

    user = FtpUser(timed, timed.files)
    timed.set_clock(MIDNIGHT)
    prices = Automation(user, "--name prices-* --due 06:00 --zone UTC --call erp", "missing")
    assert expected() == ["waiting"]
    upload(5 * HOUR, "prices-0")
    assert expected() == ["come"]
    timed.set_clock(MIDNIGHT + 7 * HOUR)
    soon(lambda: [one["outcome"] for one in prices.status()["recent"]] == ["on_time"])

    upload(DAY + 5 * HOUR, "other")
    timed.set_clock(MIDNIGHT + DAY + 6 * HOUR + 60)
    assert (told(1), expected()) == ([("missing", 1)], ["missing"])
    soon(lambda: timed.metric("flotilla_automation_deadlines_missed") == 1)
    console = Console(timed, new_admin(timed))
    console.log_in()
    assert "Expected today" in console.page("") and "has missed a file" in console.page("")
    upload(DAY + 8 * HOUR, "prices-1")
    assert (told(2)[1], expected()) == (("late", 1), ["late"])

    # The node of a session dies within the window, and the clock then passes three due times at once.
    user.await_logout()
    upload(2 * DAY + HOUR, "other", node=2)
    timed.restart(2)
    soon(lambda: user.events("kind=file_events_in_doubt") != [])
    timed.set_clock(MIDNIGHT + 4 * DAY + 7 * HOUR)
    assert sorted(told(5)[2:]) == [("missing", 3), ("missing", 4), ("unknown", 2)]
    assert all("minutes after the due time" in call["reason"] for call in prices.calls()[2:])

    tried = prices.cli("test", "--from", time.strftime("%F", time.gmtime(MIDNIGHT)))
    assert [one["outcome"] for one in tried["firings"]] == ["missing", "unknown", "missing", "missing"]
    assert "4 of 5 due times" in tried["summary"] and "stopped during a session" in tried["gaps"][0]


def test_a_quota_and_an_expiry_fire_once_for_each_occasion(timed):
    def fired_at(size):
        """Returns how often the user has fired. The call for a witness proves that the runner has seen this size."""
        for one, amount in [(user, size), (witness := witnesses.pop(), 99)]:
            one.client().write("file", b"x" * amount)
            one.assert_exact()
        # A change makes the runner look at once.
        full.cli("update", "--digest", 60 + size)
        soon(lambda: any(witness.name in call["reason"] for call in full.await_calls(1)))
        return sum(user.name in call["reason"] for call in full.await_calls(1))

    timed.set_clock(now := MIDNIGHT + 10 * DAY)
    user = FtpUser(timed, timed.files, quota_size=100, expiration_date=(now + 3 * DAY) * 1000)
    witnesses = [FtpUser(timed, timed.files, quota_size=100) for _ in range(5)]
    full = Automation(user, "--percent 80 --call erp " + " ".join(f"--user {one.name}" for one in witnesses), "quota")
    expiring = Automation(user, "--days 7 --call erp", "expiry")
    assert expiring.await_calls(1)[0]["due_at"] == (now + 3 * DAY) * 1000
    assert [fired_at(size) for size in [80, 77, 81, 75, 90]] == [1, 1, 1, 1, 2]
    timed.cli("user", "update", user.name, "--expiration-date", time.strftime("%F", time.gmtime(now + 4 * DAY)))
    expiring.cli("update", "--digest", 61)
    assert len(expiring.await_calls(2)) == 2


def test_an_old_file_meets_no_deadline_by_an_edit_or_by_its_folders_rename(tmp_path):
    def appends(client):
        client.write("in/b/old", b"\n", "a")

    def renames_the_folder_and_back(client):
        client.rename("in/b", "away")
        client.rename("away", "in/b")

    def fetches_it_from_the_renamed_folder(client):
        client.rename("in/b", "away")
        client.rename("away/old", "in/old")

    def takes_a_folder_back(client):
        client.write("in/b/new", b"prices")
        client.rename("in/b", "away")

    def cuts_the_content_of_an_empty_file(client):
        client.write("in/new", b"")
        file = client.open("in/new", "w", 0)
        file.write(b"half")
        client.leave()

    def rewrites_all_bytes(client):
        client.write("in/b/old", b"new prices", "r+")

    habits = [appends, renames_the_folder_and_back, fetches_it_from_the_renamed_folder, takes_a_folder_back]
    habits += [cuts_the_content_of_an_empty_file, rewrites_all_bytes]
    nodes = TimedCluster(tmp_path)
    nodes.receiver = Receiver()
    with contextlib.contextmanager(nodes.serve)(nodes.receiver.section(), nodes=1):
        nodes.set_clock(MIDNIGHT + 7 * HOUR)
        users = [FtpUser(nodes, nodes.files) for _ in habits]
        deadlines = [
            Automation(user, "--path /in --due 06:00 --zone UTC --within 2h --call erp", "missing") for user in users
        ]
        for user in users:
            client = user.client()
            client.mkdir("in")
            client.mkdir("in/b")
            client.write("in/b/old", b"prices")
            user.await_logout()

        nodes.set_clock(MIDNIGHT + DAY + 5 * HOUR)
        for user, habit in zip(users, habits, strict=True):
            habit(user.client())
            user.await_logout()
        nodes.set_clock(MIDNIGHT + DAY + 7 * HOUR)
        *missed, met = deadlines
        assert [deadline.await_calls(1)[0]["outcome"] for deadline in missed] == ["missing"] * 5
        soon(lambda: [one["outcome"] for one in met.status()["recent"]] == ["on_time"])


def test_a_deadline_within_the_period_that_a_restore_has_lost_is_unknown(tmp_path):
    nodes = TimedCluster(tmp_path)
    nodes.receiver = Receiver()
    with contextlib.contextmanager(nodes.serve)(nodes.receiver.section(), nodes=1):
        nodes.set_clock(MIDNIGHT)
        prices = Automation(FtpUser(nodes, nodes.files), "--due 06:00 --zone UTC --call erp", "missing")
        nodes.cli("backup", "save", backup := tmp_path / "backup")
        nodes.set_clock(MIDNIGHT + 5 * HOUR)
        nodes.restore(backup, nodes.files, nodes.vault)
        prices.cli("update", "--enable")
        nodes.set_clock(MIDNIGHT + 6 * HOUR + 60)
        (call,) = prices.await_calls(1)
        assert (call["outcome"], "a restore has lost" in call["reason"]) == ("unknown", True)
