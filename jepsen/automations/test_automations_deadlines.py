"""Checks that only a new, whole file meets a deadline, whatever the upload habit and whatever the clock does.

`FLOTILLA_SEED` selects other habits.
"""

import contextlib
import itertools
import random
import time

import pytest
from support.automations import Automation, Receiver
from support.ftp_cluster import FtpUser
from support.processes import soon
from support.timed_cluster import TimedCluster
from upload_habits import BROKEN, FINISHED, reserves_the_name, reserves_the_name_and_is_cut

HOUR, DAY = 3600, 86400
MIDNIGHT = (int(time.time()) // DAY + 2) * DAY


class Calendar(TimedCluster):
    """A node whose clock runs, and which the test moves to an hour of a day."""

    def go_to(self, day, hours):
        self.shift_clock(MIDNIGHT + day * DAY + hours * HOUR - time.time())

    def await_record_of_jump(self):
        """Waits for a renewal that began after the last jump. Two jumps between renewals would count as one."""
        renewals = self.metric("flotilla_raft_renewal_seconds_count")
        soon(lambda: self.metric("flotilla_raft_renewal_seconds_count") >= renewals + 2)

    def set_back_to(self, day, hours):
        def setbacks():
            return len(self.get("events?kind=clock_set_back")["events"])

        self.await_record_of_jump()
        before = setbacks()
        self.go_to(day, hours)
        soon(lambda: setbacks() > before)


class Supplier(FtpUser):
    """A user who owes a file in `/in` by 06:00 of each day."""

    def __init__(self, node, options="", **fields):
        super().__init__(node, node.files, **fields)
        self.client().mkdir("in")
        self.deadline = Automation(self, f"--path /in --due 06:00 --zone UTC --call erp {options}", "missing")

    def does(self, habit, *arguments):
        habit(self, *arguments)
        # An event is dated when it is logged, and a session ends only after its events.
        self.await_logout()

    def sends(self, name):
        self.does(random.choice(FINISHED), f"in/{name}", b"new prices")

    def verdicts(self):
        """Returns the day and the outcome of each verdict in the history, the oldest first."""
        events = self.cluster.get(f"events?username={self.name}&kind=automation_fired")["events"]
        reports = [event["details"] for event in sorted(events, key=lambda event: event["number"])]
        return [(day_of(report["due_at"]), report["outcome"]) for report in reports]

    def verdict(self, day):
        return soon(lambda: dict(self.verdicts())[day], 60)

    def expected(self):
        return [file["state"] for file in self.cluster.get("expected-files") if file["username"] == self.name]

    def tried(self):
        """Returns the days on which `automation test` says that the deadline would have fired."""
        trial = self.deadline.cli("test", "--from", date(0))
        return [day_of(one["due_at"]) for one in trial.get("firings", [])]


def day_of(ms):
    return (int(ms) // 1000 - MIDNIGHT) // DAY


def date(day, spelling="%F"):
    return time.strftime(spelling, time.gmtime(MIDNIGHT + day * DAY))


@pytest.fixture
def node(tmp_path):
    def sees_a_jump():
        node.go_to(0, next(minutes) / 60)
        return node.metric("flotilla_clock_jump_seconds") > 0

    node = Calendar(tmp_path)
    node.receiver = Receiver()
    minutes = itertools.count(-200)
    with contextlib.contextmanager(node.serve)(
        "[rules]\nretention_interval_seconds = 0\n" + node.receiver.section(), 1
    ):
        # A new cluster knows its leader's clock from the first renewal on.
        soon(sees_a_jump)
        node.go_to(0, 3)
        yield node


def test_each_finished_upload_meets_a_deadline_and_no_broken_one_does(node):
    habits = FINISHED + BROKEN
    suppliers = [Supplier(node) for _ in habits]
    for supplier, habit in zip(suppliers, habits, strict=True):
        supplier.does(habit, "in/prices.csv", b"new prices")

    marking = Supplier(node)
    marking.client().write("in/done", b"")

    breaking = Supplier(node)
    breaking.does(reserves_the_name_and_is_cut, "in/prices.csv", b"half", lambda: node.go_to(0, 3.1))

    def passes_the_due_time():
        node.go_to(0, 5.9)
        assert (hanging.expected(), breaking.expected(), marking.expected()) == (["waiting"], ["waiting"], ["come"])
        node.go_to(0, 6.1)
        assert hanging.verdict(0) == "missing"

    hanging = Supplier(node)
    hanging.does(reserves_the_name, "in/prices.csv", b"new prices", passes_the_due_time)
    soon(lambda: hanging.verdict(0) == "late")

    assert [one.verdict(0) for one in suppliers] == ["on_time"] * len(FINISHED) + ["missing"] * len(BROKEN)
    assert (breaking.verdict(0), marking.verdict(0)) == ("missing", "on_time")
    assert (hanging.tried(), breaking.tried(), marking.tried()) == ([0], [0], [])


def test_a_name_with_a_date_is_met_only_by_the_file_of_that_day(node):
    spelling, format = random.choice([("%F", ""), ("%Y%m%d", ":YYYYMMDD"), ("%d.%m.%Y", ":DD.MM.YYYY")])
    today = Supplier(node, f"--name prices-%date{format}%.csv")
    day_before = Supplier(node, f"--name prices-%date-1{format}%.csv")
    assert today.deadline.cli("update", "--dry-run").get("warnings", []) == []

    def name(day):
        return f"prices-{date(day, spelling)}.csv"

    # A mirror sends all old files again.
    for day in range(-7, 1):
        today.client().write(f"in/{name(day)}", b"prices")
    today.await_logout()
    day_before.sends(name(-1))
    node.go_to(0, 6.1)
    assert (today.verdict(0), day_before.verdict(0)) == ("on_time", "on_time")

    node.go_to(1, 5)
    today.does(FINISHED[0], f"in/{name(0)}", b"prices")
    day_before.sends(name(1))
    assert (today.expected(), day_before.expected()) == (["waiting"], ["waiting"])

    uploads = node.get(f"events?username={today.name}&kind=upload&name={name(0)}")["events"]
    assert name(1) in today.deadline.cli("test", "--event", max(one["number"] for one in uploads))["summary"]

    node.go_to(1, 6.1)
    (call,) = today.deadline.await_calls(1)
    assert call["outcome"] == "missing" and name(1) in call["reason"]
    assert (day_before.verdict(1), today.tried()) == ("missing", [1])

    for day in [0, 1]:
        today.sends(name(day))
    late = today.deadline.await_calls(2)[1]
    assert (late["outcome"], late["file"]) == ("late", f"/in/{name(1)}")


def archives_the_last_file(supplier):
    client = supplier.client()
    client.mkdir("in/old")
    client.rename("in/list.csv", "in/old/list.csv")
    client.rename("in/old/list.csv", "in/list.csv")


def brings_the_last_file_back(supplier):
    client = supplier.client()
    client.rename("in/list.csv", "list.csv")
    client.rename("list.csv", "in/list.csv")


def takes_the_file_back(supplier):
    client = supplier.client()
    client.write("in/wrong.csv", b"wrong")
    client.remove("in/wrong.csv")


def test_only_a_new_file_meets_a_deadline_and_a_clock_that_was_ahead_stops_nothing(node):
    supplier = Supplier(node, "--within 24h", filters={"retention": [{"path": "/in", "retention": 14 * 24}]})
    supplier.sends("list.csv")

    # A file that is dated for day 1 by a wrong clock does not meet that day's deadline.
    node.go_to(1, 5)
    supplier.sends("misdated.csv")
    node.go_to(20, 12)
    assert supplier.verdict(20) == "missing"
    node.cli("retention", "run", supplier.name)
    soon(lambda: node.get(f"users/{supplier.name}/retention")["state"] == "finished")
    assert (supplier.home / "in/list.csv").exists()

    soon(lambda: node.metric("flotilla_automation_deadlines_missed") == 1)
    node.set_back_to(0, 4)
    soon(lambda: "missing" not in supplier.expected())
    soon(lambda: node.metric("flotilla_automation_deadlines_missed") == 0)
    premature = len(supplier.verdicts())

    def await_verdicts(count):
        soon(lambda: len(supplier.verdicts()) >= premature + count)

    node.go_to(1, 6.1)
    await_verdicts(2)
    habits = [archives_the_last_file, brings_the_last_file_back, takes_the_file_back]
    for day, habit in enumerate(random.sample(habits, 3), 2):
        node.go_to(day, 4)
        supplier.does(habit)
        node.go_to(day, 6.1)
        await_verdicts(day + 1)

    # A file that is late for one deadline does not meet the next.
    node.go_to(4, 6.3)
    supplier.sends("list.csv")
    await_verdicts(6)
    node.go_to(5, 6.1)
    await_verdicts(7)

    missing = [(day, "missing") for day in [2, 3, 4]]
    assert supplier.verdicts()[premature:] == [(0, "on_time"), (1, "unknown"), *missing, (4, "late"), (5, "missing")]


def test_verdicts_stand_after_a_clock_that_was_behind(node):
    punctual, silent, unlucky = suppliers = [Supplier(node) for _ in range(3)]
    punctual.sends("0.csv")
    node.go_to(0, 6.1)
    assert [one.verdict(0) for one in suppliers] == ["on_time", "missing", "missing"]

    # The clock goes back beyond the last verdict. One file comes before that, and one meanwhile.
    node.go_to(1, 4)
    punctual.sends("1.csv")
    node.set_back_to(1 - random.choice([1, 2, 400]), 4)
    soon(lambda: "missing" not in silent.expected() + unlucky.expected())
    unlucky.sends("1.csv")

    node.go_to(1, 4.5)
    soon(lambda: (silent.expected(), punctual.expected()) == (["missing", "waiting"], ["come"]))
    node.go_to(1, 6.1)
    assert [one.verdict(1) for one in suppliers] == ["on_time", "missing", "unknown"]

    # The clock goes back by two hours, to before today's file.
    node.go_to(2, 5)
    punctual.sends("2.csv")
    node.set_back_to(2, 3)
    node.go_to(2, 6.1)
    assert [one.verdict(2) for one in suppliers] == ["on_time", "missing", "missing"]

    assert punctual.verdicts() == [(day, "on_time") for day in range(3)]
    assert [day_of(call["due_at"]) for call in silent.deadline.await_calls(3)] == [0, 1, 2]
    assert punctual.deadline.calls() == []
