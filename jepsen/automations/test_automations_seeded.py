"""Checks the five statements of docs/automations.md on seeded days of a back office.

Partners send files while the target is slow, full or absent, retention runs, the node dies, the clock jumps and a backup
is restored. The judge knows what the clients were told, and what the target and the mailbox hold. `FLOTILLA_SEED`
selects other days.
"""

import collections
import contextlib
import itertools
import json
import random
import time

import pytest
from partners import HABITS, WAIT, Partner
from support.automations import MailServer, address
from support.processes import soon
from support.proxy import Proxy
from support.servers import Folder, ok
from support.terminal import on_terminal
from support.timed_cluster import TimedCluster

HOUR, DAY = 3600, 86400
# The node's clock is ahead of the storage's from its start, so every file is older than the retention of `/in`.
AHEAD = 2 * HOUR
RETENTION = [{"path": "/in", "retention": 1}, {"path": "/archive", "retention": 14 * 24}]
ROOM = 1 << 30


class Office:
    def __init__(self, folder):
        self.mail = MailServer(folder)
        self.hook = Proxy(None)
        self.hook.usual = self.before_upload
        self.delay = 0

        (folder / "cluster").mkdir()
        self.node = TimedCluster(folder / "cluster")
        self.node.initial_shift = AHEAD
        self.folder = folder
        self.target = Folder(folder / "target")
        self.inbox = self.target.folder / "inbox"

    def settings(self):
        return f"""
            [rules]
            retention_interval_seconds = 0
            stuck_job_seconds = 4
            [actions]
            execute_on = ['pre-upload']
            hook = '{self.hook.url}'
            {self.mail.section()}
            [[storage]]
            name = 'files'
            path = '{self.node.folder / "files"}'
            {self.target.section()}
        """

    def before_upload(self, request):
        if json.loads(request.body)["protocol"] == "Automation":
            time.sleep(self.delay)
        return 200, {}, b""

    def open(self):
        node = self.node
        ok(node.rest("POST", "folders", {"name": "inbox", "mapped_path": str(self.inbox), "quota_size": ROOM}))
        self.partners = [Partner(node, node.files, self.folder, filters={"retention": RETENTION}) for _ in range(3)]
        steps = ["--move-to", "folder:inbox/%username%", "--mail", address(), "--after", f"{WAIT}s"]
        node.cli("automation", "add", "orders", "--on", "arrival", "--path", "/in", *steps)

    def work(self, habits):
        for habit in habits:
            partner = random.choice(self.partners)
            habit(partner)
            partner.leave()

    def await_mail(self, automation, *words):
        """Waits for a line with all the words. A new address spares the wait for the next digest."""

        def is_told():
            if any(all(word in line for word in words) for line in self.mailbox()):
                return True
            self.node.cli("automation", "update", automation, "--mail", address())
            time.sleep(WAIT + 5)
            return False

        soon(is_told, 45)

    def mailbox(self):
        return [line for _, mail in self.mail.mails for line in mail.get_content().splitlines()]

    def delivered(self, partner):
        """Returns the folder and the content of each of a partner's files at the target, in the order of their coming."""
        top = self.inbox / partner.name
        files = sorted((file for file in top.rglob("*") if file.is_file()), key=lambda file: file.stat().st_ctime_ns)
        return [(str("in" / file.parent.relative_to(top)), file.read_bytes()) for file in files]

    def await_deliveries(self):
        def all_came():
            for partner in self.partners:
                came = [content for _, content in self.delivered(partner)]
                assert [one.path for one in partner.sent if not one.is_withdrawn and one.content not in came] == []

        soon(all_came, 60)

    def is_slow(self, habits):
        self.delay = 0.3
        self.work(habits)
        self.await_deliveries()
        self.delay = 0

    @contextlib.contextmanager
    def full_target(self):
        self.node.cli("folder", "update", "inbox", "--quota-size", "1")
        yield
        self.node.cli("folder", "update", "inbox", "--quota-size", ROOM)

    def is_full_while_retention_runs(self, habits):
        with self.full_target():
            self.work([Partner.reuses_one_name, *habits])
            for partner in self.partners:
                partner.client().write("in/old.tmp", b"no job waits for this")
                self.run_retention(partner)
                assert not (partner.home / "in/old.tmp").exists()

            self.await_mail("orders", "stuck", "quota")
            soon(lambda: self.node.metric("flotilla_automation_jobs_stuck") > 0)

    def is_absent(self, habits):
        def refusals():
            return sum(line.get("message") == "storage refused" for line in self.node.log())

        before = refusals()
        marker = self.target.folder / ".flotilla/marker"
        marker.rename(self.folder / "marker")
        soon(lambda: refusals() > before)
        self.work(habits)
        (self.folder / "marker").rename(marker)

    def loses_its_node(self, habits):
        self.delay = 0.3
        self.work([*habits, Partner.sends_data_and_marker])
        time.sleep(WAIT + random.random() / 2)
        self.node.restart(0)
        self.delay = 0

    def run_retention(self, partner):
        self.node.cli("retention", "run", partner.name)
        soon(lambda: self.node.get(f"users/{partner.name}/retention")["state"] == "finished")

    def is_restored(self):
        backup = self.folder / "backup"
        self.node.cli("backup", "save", backup)

        # The backup knows nothing of these files.
        self.node.cli("folder", "update", "inbox", "--quota-size", "1")
        self.work([Partner.sends_data_and_marker, Partner.stages_a_batch])
        said = self.node.restore(backup, self.node.files, self.target)
        assert "these automations are stopped" in said and "orders" in said
        soon(lambda: self.node.metric("flotilla_automations_stopped") == 1)

        assert json.loads(self.node.cli("automation", "run", "orders", "--dry-run"))["count"] == 5
        self.node.cli("automation", "run", "orders")
        self.work([Partner.reuses_one_name])
        self.node.cli("automation", "update", "orders", "--enable")
        soon(lambda: self.node.metric("flotilla_automations_stopped") == 0)

    def judge(self):
        self.await_deliveries()
        for partner in self.partners:
            delivered = self.delivered(partner)
            came = [content for _, content in delivered]
            for one in partner.sent:
                if one.content not in came:
                    self.await_mail("orders", partner.name, "gone", one.path)

            # Each folder has the finished files once, in the order in which they were sent, and nothing else.
            expected = [(one.path.rsplit("/", 1)[0], one.content) for one in partner.sent if one.content in came]
            assert by_folder(delivered) == by_folder(expected)
            soon(lambda: [name for name in partner.files() if name.startswith("in/")] == [])  # noqa: B023

            for one in random.sample(partner.sent, min(1, len(partner.sent))):
                if not one.is_withdrawn:
                    self.await_mail("orders", partner.name, "moved", f'"/{one.path}"', "folder:inbox/")

    def story_of(self, partner, path):
        return on_terminal(self.node, 250, "events", "file", partner.name, path)


def by_folder(files):
    folders = collections.defaultdict(list)
    for folder, content in files:
        folders[folder].append((content[:40], len(content)))
    return folders


@pytest.fixture
def office(tmp_path):
    office = Office(tmp_path)
    with contextlib.contextmanager(office.node.serve)(office.settings(), nodes=1):
        office.open()
        yield office
    office.mail.server.stop()


@pytest.mark.timeout(400)
@pytest.mark.parametrize("rounds", [1, pytest.param(3, marks=pytest.mark.long)])
def test_each_finished_file_is_delivered_once_and_in_order(office, rounds):
    troubles = [office.is_slow, office.is_full_while_retention_runs, office.is_absent, office.loses_its_node]
    for _ in range(rounds):
        habits = random.sample(HABITS, len(HABITS))
        for at, trouble in enumerate(random.sample(troubles, len(troubles))):
            trouble(habits[2 * at : 2 * at + 2] + random.sample(HABITS, 1))
            office.await_deliveries()
    office.judge()

    partner = office.partners[0]
    partner.sends_data_and_marker()
    path = partner.sent[-1].path
    story = soon(lambda: "moved" in (told := office.story_of(partner, f"/{path}")) and told)
    assert f"to folder:inbox/{partner.name}/{path.removeprefix('in/')}" in story and "deleted" not in story

    soon(lambda: not any(name.startswith("in/") for name in partner.files()))
    office.is_restored()
    office.await_deliveries()
    for partner in office.partners:
        expected = [(one.path.rsplit("/", 1)[0], one.content) for one in partner.sent if not one.is_withdrawn]
        assert by_folder(office.delivered(partner)) == by_folder(expected)


def archives_the_last_file(client, day):
    client.mkdir(f"prices/old{day}")
    client.rename("prices/list.csv", f"prices/old{day}/list.csv")
    client.rename(f"prices/old{day}/list.csv", "prices/list.csv")


def brings_the_last_file_back(client, day):
    client.rename("prices/list.csv", "list.csv")
    client.rename("list.csv", "prices/list.csv")


def takes_the_file_back(client, day):
    client.write(f"prices/{day}.csv", b"wrong")
    client.remove(f"prices/{day}.csv")


@pytest.mark.timeout(400)
def test_only_a_new_file_meets_a_deadline_and_a_wrong_clock_stops_nothing(office):
    def at(day, hours):
        # An event is dated when it is logged, and a session ends only after its events.
        partner.await_logout()
        node.shift_clock(midnight + day * DAY + hours * HOUR - time.time())

    def due(day):
        return time.strftime("due %F 06:00", time.gmtime(midnight + day * DAY))

    def sees_a_jump():
        node.shift_clock(AHEAD + 60 * next(minutes))
        return node.metric("flotilla_clock_jump_seconds") > 0

    # A new cluster knows its leader's clock from the first renewal on.
    node, partner, minutes = office.node, office.partners[0], itertools.count()
    soon(sees_a_jump)
    midnight = (int(time.time()) + AHEAD) // DAY * DAY + DAY
    at(0, 3)
    client = partner.client()
    for folder in ["prices", "archive"]:
        client.mkdir(folder)
    client.write("prices/list.csv", b"prices")
    client.write("archive/new", b"seconds old")
    filters = ["--user", partner.name, "--path", "/prices", "--due", "06:00", "--zone", "UTC", "--within", "24h"]
    node.cli("automation", "add", "prices", "--on", "missing", *filters, "--mail", address())

    # A file that is dated for day 1 by a wrong clock does not meet that day's deadline.
    at(1, 5)
    client = partner.client()
    client.write("prices/misdated.csv", b"prices")
    client.write("in/misdated.csv", b"order")
    partner.finished("in/misdated.csv", b"order")
    at(20, 12)
    office.run_retention(partner)
    assert (partner.home / "archive/new").exists()
    office.await_mail("prices", "missing", due(20))
    at(0, 4)
    soon(lambda: node.get("events?kind=clock_set_back")["events"] != [])
    soon(lambda: node.metric("flotilla_automation_deadlines_missed") == 0)
    office.await_deliveries()
    office.mail.mails.clear()

    habits = [archives_the_last_file, brings_the_last_file_back, takes_the_file_back]
    for day, habit in enumerate(random.sample(habits, 3), 1):
        at(day, 4)
        habit(partner.client(), day)
        at(day, 6.1)
        office.await_mail("prices", "missing", due(day))

    # A file that is late for one deadline does not meet the next.
    at(3, 6.3)
    partner.client().write("prices/list.csv", b"new prices")
    partner.await_logout()
    office.await_mail("prices", "late", due(3))
    at(4, 6.1)
    office.await_mail("prices", "missing", due(4))
    assert not any(due(0) in line for line in office.mailbox())
