"""Checks the guarantees of docs/automations.md for copies and moves, on seeded days of a back office.

Partners send files while the target is slow, full or absent, retention runs, the jobs' node dies or freezes, a backup
is restored and the clock is wrong. A consumer takes each file away at once. The judge knows what the clients were told,
what the consumer has got, and the notices. `FLOTILLA_SEED` selects other days.
"""

import contextlib
import itertools
import json
import os
import random
import re
import signal
import threading
import time
from pathlib import PurePath

import pytest
import upload_habits
from consumer import Consumer
from partners import HABITS, STANDING_ORDER, WAIT, Partner
from support.automations import MailServer, Receiver, address
from support.processes import soon
from support.proxy import Proxy
from support.servers import Folder, ok
from support.terminal import on_terminal
from support.timed_cluster import TimedCluster

# The nodes' clock is ahead of the storage's from their start, so every file is older than the retention of `/in`.
AHEAD = 2 * 3600
RETENTION = [{"path": "/in", "retention": 1}]
ROOM = 1 << 30
DAY = 86400
# Each automation serves one partner. Each of its steps has a folder of that name in the inbox.
STEPS = {"moves": ["move"], "copies": ["copy"], "both": ["copy", "move"]}


class Office:
    def __init__(self, folder):
        self.mail, self.receiver = MailServer(folder), Receiver()
        self.hook = Proxy(None)
        self.hook.usual = self.before_upload
        self.delay = 0

        (folder / "cluster").mkdir()
        self.cluster = TimedCluster(folder / "cluster")
        self.cluster.initial_shift = AHEAD
        self.folder = folder
        self.target = Folder(folder / "target")
        self.inbox = self.target.folder / "inbox"
        self.consumer = Consumer(self.inbox, folder / "desk")

    def settings(self):
        return f"""
            [rules]
            retention_interval_seconds = 0
            stuck_job_seconds = 4
            [actions]
            execute_on = ['pre-upload']
            hook = '{self.hook.url}'
            {self.mail.section()}
            {self.receiver.section()}
            [[storage]]
            name = 'files'
            path = '{self.cluster.folder / "files"}'
            {self.target.section()}
        """

    def before_upload(self, request):
        if json.loads(request.body)["protocol"] == "Automation":
            time.sleep(self.delay)
        return 200, {}, b""

    def open(self):
        cluster = self.cluster
        ok(cluster.rest("POST", "folders", {"name": "inbox", "mapped_path": str(self.inbox), "quota_size": ROOM}))

        self.partners = {}
        for name, steps in STEPS.items():
            self.partners[name] = Partner(cluster, cluster.files, self.folder, filters={"retention": RETENTION})
            options = f"--on arrival --user {self.partners[name].name} --path /in --name !*.writing --after {WAIT}s"
            options += "".join(f" --{step}-to folder:inbox/%username%/{step}" for step in steps)
            cluster.cli("automation", "add", name, *options.split(), "--call", "erp")

    def work(self, habits):
        for habit in habits:
            partner = random.choice(list(self.partners.values()))
            habit(partner)
            partner.leave()

    def status(self, automation):
        return self.cluster.get(f"automations/{automation}")["status"]

    def calls(self, automation, outcome):
        """Returns each call once, because calls may be repeated."""
        calls = {call["id"]: call for call in self.receiver.calls if call["automation"] == automation}
        return [call for call in calls.values() if call["outcome"] == outcome]

    def await_jobs(self):
        def are_done():
            for name in STEPS:
                status = self.status(name)
                assert status["owed"] == 0, status

        soon(are_done)

    def is_slow(self, habits):
        self.delay = 0.2
        self.work(habits)
        self.await_jobs()
        self.delay = 0

    def set_room(self, size):
        self.cluster.cli("folder", "update", "inbox", "--quota-size", size)

    def is_full_while_retention_runs(self, habits):
        """Nobody empties the inbox, so it holds an order that equals a waiting one."""

        def send_standing_orders():
            for partner in self.partners.values():
                partner.send(upload_habits.writes, "in/standing.csv", STANDING_ORDER)
                partner.leave()

        with self.consumer.away():
            send_standing_orders()
            self.await_jobs()

            self.set_room(1)
            calls_before = len(self.receiver.calls)
            send_standing_orders()
            self.work([Partner.reuses_one_name, *habits])
            for partner in self.partners.values():
                self.run_retention(partner)

            soon(lambda: any("quota" in call.get("reason", "") for call in self.receiver.calls[calls_before:]))
            soon(lambda: self.cluster.metric("flotilla_automation_jobs_stuck") > 0)
            self.set_room(ROOM)
            self.await_jobs()

    def run_retention(self, partner):
        partner.client().write("in/old.tmp", b"no job waits for this")
        self.cluster.cli("retention", "run", partner.name)
        soon(lambda: self.cluster.get(f"users/{partner.name}/retention")["state"] == "finished")
        assert not (partner.home / "in/old.tmp").exists()
        partner.leave()

    def is_absent(self, habits):
        def refusals():
            return sum(line.get("message") == "storage refused" for line in self.cluster.log())

        before = refusals()
        marker = self.target.folder / ".flotilla/marker"
        marker.rename(self.folder / "marker")
        soon(lambda: refusals() > before)
        self.work(habits)
        (self.folder / "marker").rename(marker)

    def stop_runner(self, habits, lateness):
        """Freezes the node that runs an automation's jobs, `lateness` seconds after a file has appeared. Returns the
        automation and the node."""
        name = random.choice(list(STEPS))
        partner = self.partners[name]
        self.delay = 0.2
        self.work(habits)
        partner.sends_a_folder_and_marker()
        partner.sends_data_and_marker()
        runner = soon(lambda: self.status(name)["runners"][0]) - 1

        is_stopped = threading.Event()

        def stop():
            time.sleep(lateness)
            os.kill(self.cluster.pids[runner], signal.SIGSTOP)
            is_stopped.set()

        self.consumer.at_next_file(stop)
        assert is_stopped.wait(60)
        self.delay = 0
        return name, runner

    def loses_its_runner(self, habits, lateness=0):
        """Without lateness, the consumer has a file of whose delivery the log knows nothing."""
        _, runner = self.stop_runner(habits, lateness)
        self.consumer.take_all()
        self.cluster.restart(runner)

    def loses_its_runner_later(self, habits):
        self.loses_its_runner(habits, random.random() / 4)

    def has_a_frozen_runner(self, habits):
        """The runner wakes in the middle of a step that another node has finished."""
        name, runner = self.stop_runner(habits, random.choice([0, random.random() / 4]))
        marker = "/" + self.partners[name].sent[-1].path
        try:
            soon(lambda: any(call.get("file") == marker and "stuck" != call["outcome"] for call in self.receiver.calls))
        finally:
            os.kill(self.cluster.pids[runner], signal.SIGCONT)
        self.cluster.await_ready()

    def is_restored(self):
        cluster, backup = self.cluster, self.folder / "backup"
        cluster.cli("backup", "save", backup)

        # The backup knows nothing of these files.
        self.set_room(1)
        partner = self.partners["moves"]
        sent_before = len(partner.sent)
        partner.sends_data_and_marker()
        partner.stages_a_batch()
        partner.leave()

        said = cluster.restore(backup, cluster.files, self.target)
        assert "these automations are stopped" in said and "moves" in said
        soon(lambda: cluster.metric("flotilla_automations_stopped") == len(STEPS))

        # Neither the halves nor the copied files count.
        counts = [json.loads(cluster.cli("automation", "run", name))["count"] for name in STEPS]
        assert counts == [len(partner.sent) - sent_before, 0, 0]

        self.work([Partner.reuses_one_name])
        for name in STEPS:
            cluster.cli("automation", "update", name, "--enable")
        soon(lambda: cluster.metric("flotilla_automations_stopped") == 0)

    def has_a_wrong_clock(self):
        """The clock is set right while the jobs wait."""
        for error in random.sample([-2 * DAY, 2 * DAY], 2):
            self.cluster.shift_clock(AHEAD + error)
            self.work([Partner.sends_data_and_marker])
        self.cluster.shift_clock(AHEAD)

    def judge(self):
        self.await_jobs()
        self.consumer.take_all()

        faults = []
        for name, partner in self.partners.items():
            gone = [call["file"] for call in self.calls(name, "gone")]
            due = [one for one in partner.sent if not (one.is_withdrawn and f"/{one.path}" in gone)]
            for step in STEPS[name]:
                top = self.inbox / partner.name / step
                got = [one for one in self.consumer.taken if one.path.is_relative_to(top)]
                excused = [top / PurePath(path).name for path in partner.left_empty]
                got = [one for one in got if one.content or one.path not in excused]
                faults += [f"{name}, {step}: {fault}" for fault in faults_of(due, got, top)]
        assert not faults, "\n".join(faults)

    def judge_leftovers(self):
        for name in ["moves", "both"]:
            assert [path for path in self.partners[name].files() if not path.startswith("in/half")] == []
        assert [path for path in self.inbox.rglob("*") if path.is_file()] == []

    def judge_reports(self):
        """The calls name each place at which the consumer has found a file, and the history and a mail name one."""
        calls = [call for name in STEPS for outcome in ["copied", "moved"] for call in self.calls(name, outcome)]
        places = [call[field] for call in calls for field in ["copied_path", "moved_path"] if field in call]
        assert sorted(places) == sorted(str(one.path) for one in self.consumer.taken)

        gone = [call for name in STEPS for call in self.calls(name, "gone")]
        soon(lambda: self.cluster.metric("flotilla_automation_jobs_given_up") >= len(gone))

        partner, to = self.partners["moves"], address()
        self.cluster.cli("automation", "update", "moves", "--mail", to)
        partner.send(upload_habits.writes, "in/last.csv", partner.content())
        place = f"folder:inbox/{partner.name}/move/last.csv"
        assert place in self.mail.await_mail(to).get_content()

        def story():
            told = on_terminal(self.cluster, 250, "events", "file", partner.name, "/in/last.csv")
            assert f"to {place}" in told and "deleted" not in told

        soon(story)


def faults_of(sent, got, top):
    """Compares the files that a partner has sent with those that the consumer has got below `top`."""
    faults = []
    times = {}
    for one in sorted(got, key=lambda one: one.came_ns):
        # A taken name gets the event's number.
        path = re.sub(r"\.\d+(?=\.|$)", "", str("in" / one.path.relative_to(top)))
        equal = [at for at, it in enumerate(sent) if (it.path, it.content) == (path, one.content)]
        unmatched = [at for at in equal if at not in times]
        if unmatched:
            times[unmatched[0]] = one.came_ns
        else:
            faults.append(f"{path} came twice" if equal else f"{path} came unfinished")

    faults += [f"{one.path} did not come" for at, one in enumerate(sent) if at not in times]

    for earlier, later in itertools.combinations(sorted(times), 2):
        is_below = PurePath(sent[earlier].path).is_relative_to(PurePath(sent[later].path).parent)
        if is_below and times[later] < times[earlier]:
            faults.append(f"{sent[later].path} overtook {sent[earlier].path}")
    return faults


@contextlib.contextmanager
def open_office(folder, nodes):
    office = Office(folder)
    try:
        with contextlib.contextmanager(office.cluster.serve)(office.settings(), nodes=nodes):
            office.open()
            yield office
    finally:
        office.consumer.stop()
        office.mail.server.stop()


def spend_a_day(office, troubles):
    """Each habit meets one of the troubles."""
    habits = random.sample(HABITS, len(HABITS))
    for at, trouble in enumerate(random.sample(troubles, len(troubles))):
        trouble(habits[at :: len(troubles)])
        office.await_jobs()
    office.judge()
    office.judge_leftovers()


@pytest.mark.timeout(400)
def test_each_finished_file_is_delivered_once_and_in_order(tmp_path):
    with open_office(tmp_path, nodes=1) as office:
        troubles = [office.is_slow, office.is_full_while_retention_runs, office.is_absent, office.loses_its_runner]
        spend_a_day(office, troubles)

        office.is_restored()
        office.has_a_wrong_clock()
        office.judge()
        office.judge_reports()


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.parametrize("day", range(3))
def test_another_node_delivers_the_rest_once_and_in_order(tmp_path, day):
    random.seed(f"{random.random()} {day}")
    with open_office(tmp_path, nodes=3) as office:
        stops = [office.loses_its_runner, office.loses_its_runner_later, office.has_a_frozen_runner]
        spend_a_day(office, [*stops, office.has_a_frozen_runner, office.is_full_while_retention_runs, office.is_absent])
        office.judge_reports()
