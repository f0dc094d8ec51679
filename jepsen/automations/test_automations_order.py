"""A job waits for the earlier jobs below its folder, and an operator can dismiss the one that holds them up."""

import itertools
import json
import subprocess
import time

import pytest
from support.automations import Automation, MailServer, Receiver, address
from support.cluster import PROGRAM
from support.ftp_cluster import FtpCluster
from support.processes import CommandFailed, soon
from support.servers import ok
from support.virtual_folders import Share


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    nodes = FtpCluster(tmp_path_factory.mktemp("order"))
    nodes.mail, nodes.receiver = MailServer(tmp_path_factory.mktemp("mail")), Receiver()
    settings = "[rules]\nstuck_job_seconds = 2\n"
    yield from nodes.serve(settings + nodes.mail.section() + nodes.receiver.section(), nodes=1)
    nodes.mail.server.stop()


@pytest.fixture
def indigestible(cluster):
    """The files for which the receiver answers 500."""
    receiver = cluster.receiver
    files = set()

    def answer(request):
        if json.loads(request.body).get("file") in files:
            return 500, {}, b""
        return receiver.take(request)

    receiver.usual = answer
    yield files
    receiver.usual = receiver.take


def says(cluster, *words):
    """Runs a command that must succeed, and returns its notes."""
    line = [PROGRAM, *words, "--endpoint", cluster.admins[0], "--token-file", cluster.folder / "admin.token"]
    return subprocess.run([str(word) for word in line], capture_output=True, text=True, check=True).stderr


def send(user, *paths):
    client = user.client()
    for path in paths:
        (user.home / path).parent.mkdir(parents=True, exist_ok=True)
        client.write(path, b"data")


def delivered(orders):
    return [call["file"] for call in orders.calls() if call["outcome"] in ["arrived", "copied", "moved"]]


def await_delivered(orders, count, seconds=60):
    soon(lambda: len(delivered(orders)) >= count, seconds)
    return delivered(orders)


def await_failure(orders, outcome, path):
    def find():
        for failure in orders.status()["failures"]:
            if failure["outcome"] == outcome and path in failure["path"] + failure["reason"]:
                return failure
        return False

    return soon(find, 30)


@pytest.mark.parametrize("step", ["", "--copy-to /sent", "--move-to /done"])
@pytest.mark.parametrize("way", ["in place", "staged", "run"])
def test_a_marker_follows_the_data_below_its_folder(user, way, step):
    orders = Automation(user, f"--path /in {step} --call erp --after 1h")
    names = [f"data/{number}.csv" for number in range(8)] + ["_SUCCESS"]
    if way == "run":
        orders.cli("update", "--disable")

    folder = "in/b.tmp" if way == "staged" else "in/b"
    send(user, *(f"{folder}/{name}" for name in names))
    if way == "staged":
        user.client().rename("in/b.tmp", "in/b")
    send(user, "in/b.done")

    if way == "run":
        orders.cli("run")
    orders.cli("update", "--enable", "--after", "0s")
    assert await_delivered(orders, 10) == [f"/in/b/{name}" for name in names] + ["/in/b.done"]


def test_run_and_enabling_right_after_an_upload_report_its_file_once(user):
    orders = Automation(user, "--path /in --call erp --after 0s")
    orders.cli("update", "--disable")
    route = f"automations/{orders.name}"
    enabled = user.cluster.get(route) | {"disabled": False}

    # REST is quicker than the command line, so these requests would overtake an event that waits for its batch.
    send(user, "in/early.csv")
    ok(user.cluster.rest("POST", f"{route}/run", {}))
    ok(user.cluster.rest("PUT", route, enabled))

    send(user, "in/late.csv")
    soon(lambda: "/in/late.csv" in delivered(orders))
    assert [call["file"] for call in orders.await_calls(2)] == ["/in/early.csv", "/in/late.csv"]


def test_a_marker_follows_data_whose_folder_is_renamed_after_it(user):
    orders = Automation(user, "--path /in --move-to /done --call erp --after 1h")
    send(user, "in/b/1.csv", "in/b/2.csv", "in/b.done")
    user.client().rename("in/b", "in/c")

    orders.cli("update", "--after", "0s")
    assert await_delivered(orders, 3) == ["/in/c/1.csv", "/in/c/2.csv", "/in/b.done"]


def test_run_puts_a_file_without_an_event_before_the_marker_that_waits_above_it(user):
    orders = Automation(user, "--path /in --move-to /done --call erp --after 1h")
    (user.home / "in/b").mkdir(parents=True)
    (user.home / "in/b/1.csv").write_text("from another program")
    send(user, "in/b.done")

    orders.cli("run")
    orders.cli("update", "--after", "0s")
    assert await_delivered(orders, 2) == ["/in/b/1.csv", "/in/b.done"]


@pytest.mark.parametrize("folders", [["in/b", "in/c"], ["work", "ready", "in/c"]])
def test_half_a_file_does_not_arrive_with_its_renamed_folder(user_with, folders):
    user = user_with(filters={"upload_mode": "direct"})
    orders = Automation(user, "--path /in --move-to /done --call erp --after 0s")
    for folder in ["in", folders[0]]:
        (user.home / folder).mkdir(parents=True)

    file = user.client().open(f"{folders[0]}/half", "w", 0)
    file.write(b"half")
    user.await_logout()

    for old, new in itertools.pairwise(folders):
        user.client().rename(old, new)
    found = orders.cli("run")
    send(user, "in/later")

    assert (found["count"], found["unfinished"], await_delivered(orders, 1)) == (0, 1, ["/in/later"])


def test_a_failed_job_holds_the_folders_above_it_and_no_others(user, user_with):
    other = user_with()
    orders = Automation(user, f"--user {other.name} --path /in --move-to /done --call erp --after 0s")
    (user.home / "done/b").mkdir(parents=True)
    (user.home / "done/b/data").symlink_to("..")

    send(user, "in/b/data/1.csv", "in/b.done", "in/c/1.csv")
    send(other, "in/other.done")
    failed = await_failure(orders, "failed", "/in/b/data/1.csv")
    assert "/in/b/data/1.csv" in await_failure(orders, "stuck", "/in/b.done")["reason"]
    assert sorted(await_delivered(orders, 2)) == ["/in/c/1.csv", "/in/other.done"]

    (user.home / "done/b/data").unlink()
    orders.cli("resend", failed["job"])
    assert await_delivered(orders, 4)[2:] == ["/in/b/data/1.csv", "/in/b.done"]


def test_dismissing_all_releases_the_stuck_files_behind_a_failed_job(user):
    orders = Automation(user, "--path /in --move-to /done --call erp --after 0s")
    (user.home / "done").mkdir(parents=True)
    (user.home / "done/b").symlink_to("..")
    send(user, "in/b/1.csv", "in/2.csv")
    await_failure(orders, "stuck", "/in/2.csv")

    orders.cli("dismiss", "--all")
    assert await_delivered(orders, 1) == ["/in/2.csv"]


def test_a_stuck_call_is_dismissed_by_its_number_and_the_later_ones_go_on(cluster, user, indigestible):
    orders = Automation(user, "--call erp --after 0s")
    indigestible.add("/b/bad.csv")
    send(user, "b/bad.csv", "b/good.csv", "b.done", "c/1.csv")
    job = await_failure(orders, "stuck", "/b/bad.csv")["job"]
    assert await_delivered(orders, 1) == ["/c/1.csv"]

    notes = says(cluster, "automation", "dismiss", orders.name, "--all")
    assert "nothing has changed" in notes and "only by its number" in notes
    answer = ok(cluster.rest("POST", f"automations/{orders.name}/dismiss", {"all": True}))
    assert "nothing has changed" in answer.json()["message"]
    assert orders.status()["stuck"] == 1

    assert "are dismissed" in says(cluster, "automation", "dismiss", orders.name, job)
    assert await_delivered(orders, 3) == ["/c/1.csv", "/b/good.csv", "/b.done"]
    with pytest.raises(CommandFailed, match=f"job {job}"):
        orders.cli("dismiss", job)

    events = cluster.get("events?kind=automation_dismissed")["events"]
    (event,) = (event for event in events if event["object_name"] == orders.name)
    assert (event["details"]["job"], event["details"]["reason"]) == (str(job), "its call was waiting")


def test_a_dismissed_move_leaves_both_versions_of_its_file(cluster, user):
    inbox = Share(cluster, quota_size=10)
    orders = Automation(user, f"--move-to folder:{inbox.name} --call erp --after 0s")
    client = user.client()
    client.write("a.csv", b"too large for the inbox")
    job = await_failure(orders, "stuck", "/a.csv")["job"]
    client.write("a.csv", b"small")

    ok(cluster.rest("POST", f"automations/{orders.name}/dismiss", {"jobs": [job]}))
    assert await_delivered(orders, 1) == ["/a.csv"]
    assert inbox.files() == {"a.csv": 5}

    (kept,) = client.listdir()
    assert (kept.startswith(".aside-"), client.read(kept)) == (True, b"too large for the inbox")


def test_no_command_says_that_it_has_dismissed_hook_calls_if_there_are_none(cluster):
    assert "nothing has changed" in says(cluster, "action", "dismiss", "--all")


def test_add_warns_that_a_delivered_file_is_not_announced(cluster, user):
    outbox = Share(cluster)
    partner = outbox.guest(outbox.at("/out", subpath="acme", read_only=True), email=address())

    def add(name, whose, options):
        return says(cluster, "automation", "add", name, "--on", "arrival", "--user", whose.name, *options.split())

    assert "sends no mail" not in add("ready", partner, "--path /out --mail user")
    assert "sends no mail" not in add("elsewhere", user, f"--path /a --move-to folder:{outbox.name}/other")
    warning = "sends no mail for the files that reports copies or moves"
    assert f"ready {warning}" in add("reports", user, f"--path /b --move-to folder:{outbox.name}/acme")
    assert f"again {warning}" in add("again", partner, "--path /out --mail user")


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_jobs_keep_their_order_after_their_events_have_left_the_state(user, indigestible):
    """The state has the last 10,000 events. The paths of older jobs come from the archive."""
    orders = Automation(user, "--path /in --call erp --after 1h")
    indigestible.add("/in/b/data/1.csv")
    send(user, "in/b/data/1.csv", "in/b.done", "in/c/1.csv")

    for batch in range(2):
        staged = user.home / f"in/b/{batch}.tmp"
        for number in range(6_000):
            (staged / str(number)).mkdir(parents=True)
            (staged / str(number) / "a").touch()
        user.client().rename(f"in/b/{batch}.tmp", f"in/b/{batch}")

    began = time.monotonic()
    orders.cli("update", "--after", "0s")
    files = await_delivered(orders, 12_001, 1200)
    print(f"\n12,001 calls for as many folders took {time.monotonic() - began:.0f} s")
    assert ("/in/c/1.csv" in files, "/in/b.done" in files) == (True, False)

    indigestible.clear()
    assert await_delivered(orders, 12_003, 400)[-2:] == ["/in/b/data/1.csv", "/in/b.done"]
