"""The manual's procedures meet a running replacement, waiting jobs, a guest's link and a changed retention rule."""

import follow
import pytest
from machines import BALANCER
from manual import assert_followed
from support.processes import soon
from work import AUTOMATIONS, SAFE, Work


def begin_on_cluster(site, after_seconds):
    work = Work(site, site.share, after_seconds)
    work.begin(BALANCER, 22)
    return work


def outcome(work):
    work.add_scrap()
    return work.resume_replacements() | {
        "link": work.follow_link(),
        "retained": work.await_retention(),
        "delivered": work.await_jobs(),
        "delivered after `run`": work.run_automations(),
    }


def unharmed(work, link):
    once = {"delivered": work.sent, "delivered after `run`": work.sent}
    return {"openssh": SAFE, "lftp": SAFE, "link": link, "retained": ["in/contract"]} | once


def uses_newest_level(status):
    """A release need not bring a new feature level. If it does, the cluster's level must rise to that of its nodes."""
    return {node["feature_level"] for node in status["nodes"]} == {status["feature_level"]}


def test_growing_to_three_nodes_does_no_harm(site, programs):
    first = site.machines[0]
    site.give_operator(programs[2])
    follow.install_one_machine(site)

    work = Work(site, first.file("/srv/flotilla"), after_seconds=8)
    work.begin(first.address, 2022)
    work.change_retention()
    work.start_replacements()
    work.queue_jobs()

    follow.grow(site, work)
    follow.reach_admin_listeners(site)
    work.move_partners(BALANCER, 22)
    assert outcome(work) == unharmed(work, link="has ended")


@pytest.mark.long
def test_replacing_a_node_does_no_harm(site, programs):
    lost = site.machines[2]
    site.give_operator(programs[2])
    follow.install_cluster(site)

    work = begin_on_cluster(site, after_seconds=30)
    work.change_retention()
    with site.steered_to(lost):
        work.start_replacements()
        work.queue_jobs()

    follow.replace(site, work, lost)
    assert outcome(work) == unharmed(work, link="serves its file")


@pytest.mark.long
def test_an_upgrade_from_the_last_release_does_no_harm(site, released):
    first = site.machines[0]
    site.give_operator(released)
    follow.install_cluster(site, version=1)

    work = begin_on_cluster(site, after_seconds=45)
    work.change_retention()
    work.start_replacements()
    work.queue_jobs()

    follow.upgrade(site, work)
    soon(lambda: uses_newest_level(first.ask("cluster status")))
    assert outcome(work) == unharmed(work, link="serves its file")


@pytest.mark.long
def test_a_restore_does_no_harm(site, programs):
    first = site.machines[0]
    site.give_operator(programs[2])
    follow.install_cluster(site)

    work = begin_on_cluster(site, after_seconds=40)
    work.queue_jobs()
    backup = follow.save_backup(site)

    # The backup knows nothing of these.
    work.change_retention()
    work.send("receipts", "second.csv")
    work.await_prompt_jobs()
    work.start_replacements()

    automations, agree = follow.restore(site, work, backup)
    # An account with a quota takes no upload until it is scanned.
    soon(work.add_scrap)
    stopped = work.resume_replacements() | {"link": work.follow_link(), "retained": work.retained()}
    assert stopped == {"openssh": SAFE, "lftp": SAFE, "link": "has ended", "retained": ["in/contract", "tmp/scrap"]}

    automations.says("[Run and enable](automations.md#after-a-restore)")
    for name in AUTOMATIONS:
        follow.release_automation(first, work, name)

    agree.says("Check the retention rules")
    work.exempt_contracts()
    first.run(agree.code("allow-removals"))
    assert_followed(automations, agree)
    assert (work.await_retention(), work.await_jobs()) == (["in/contract"], work.sent)
    follow.inspect_backup(site, backup)
