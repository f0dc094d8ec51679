"""Automations under load. With `-s` the tests print their rates."""

import statistics
import time

import pytest
from support.automations import Automation, address
from support.processes import soon
from support.servers import ok
from support.virtual_folders import Share
from test_automations import cluster  # noqa: F401

pytestmark = pytest.mark.long


def upload(user, folder, count):
    """Uploads `count` small files with OpenSSH, and returns the seconds."""
    folder.mkdir(exist_ok=True)
    for number in range(count):
        (folder / str(number)).write_text("x")
    began = time.monotonic()
    user.cluster.sftp(user.name, f"put -r {folder} {time.time_ns()}")
    return time.monotonic() - began


@pytest.mark.timeout(600)
def test_ten_thousand_uploads_make_two_mails(user, tmp_path):
    to = address()
    orders = Automation(user, f"--mail {to} --digest 1m")
    seconds = upload(user, tmp_path / "files", 10_000)
    soon(lambda: orders.status()["owed"] == 0, 130)
    counts = [int(mail["subject"].split()[-2]) for mail in user.cluster.mail.to(to)]
    print(f"\n10,000 uploads in {seconds:.0f} s made mails of {counts} events")
    assert (sum(counts), len(counts) <= 2 + seconds // 60) == (10_000, True)


@pytest.mark.timeout(900)
@pytest.mark.parametrize("target", ["/done", "folder:{}"])
def test_the_moves_of_a_burst_share_their_log_entries(user, tmp_path, target):
    count, inbox = 2_000, Share(user.cluster)
    orders = Automation(user, f"--move-to {target.format(inbox.name)} --call erp --after 0s")
    before = user.cluster.log_index()

    uploading = upload(user, tmp_path / "files", count)
    uploaded_at, early = time.monotonic(), len(orders.calls())
    soon(lambda: len(orders.calls()) == count, 800)
    moving = uploading + time.monotonic() - uploaded_at

    entries = (user.cluster.log_index() - before) / count
    print(f"\n{count / uploading:.0f} uploads and {count / moving:.0f} moves a second, {entries:.2f} entries a file")
    print(f"{early} were moved and called when the upload ended")
    assert entries < 3


def test_a_job_starts_after_its_wait_and_after_its_runners_death(user):
    orders = Automation(user, "--call erp --after 2s")
    for count in [1, 2]:
        client = user.client()
        due = time.monotonic() + 2
        client.write(str(count), b"x")
        user.await_logout()
        if count == 2:
            due = time.monotonic()
            user.cluster.restart(orders.status()["runners"][0] - 1, until=lambda: None)

        soon(lambda: len(orders.calls()) == count)  # noqa: B023
        delay = time.monotonic() - due
        print(f"\ncall {count} came {delay:.1f} s after its wait or the kill")

        # The wait began after the clock was read, so a slow machine cannot fail this.
        assert delay >= 0, "the call came before the end of its wait"
    user.cluster.await_ready()


def test_idle_automations_log_nothing(user, user_with, tmp_path):
    def median():
        return statistics.median(upload(user, tmp_path / "files", 500) for _ in range(5))

    nodes, before = user.cluster, median()
    for other in [user, *(user_with() for _ in range(19))]:
        for number in range(49):
            fields = {"name": f"{other.name}-{number}", "on": "arrival", "users": [other.name], "names": ["*.csv"]}
            ok(nodes.rest("POST", "automations", fields | {"call": "erp"}))
    index = nodes.log_index()
    print(f"\n980 automations, 49 of them the user's: uploads take {median() / before:.2f} times as long")
    assert not [one for one in nodes.get("events?kind=automation_fired")["events"] if "-" in one["object_name"]]
    # A matching upload takes an entry of its own, and a runner takes one for its claim.
    assert nodes.log_index() - index < 980
    idle = [one for one in nodes.get("automations?limit=500") if "-" in one["name"]]
    assert idle
    assert not [one for one in idle if one["status"]["runners"]]

    # The runners of earlier tests stay for a minute.
    soon(lambda: not any(one["status"]["runners"] for one in nodes.get("automations?limit=500")), 90)
