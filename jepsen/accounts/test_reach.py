"""A file is reached only by those to whom an admin has knowingly given it.

An operator and two tenants make random changes (`reach_steps.py`). Partners plant files with unique names and contents.
The judge (`reach_judge.py`) looks for those in all that each party can get (`reach_parties.py`).
"""

import contextlib
import os
import time
from pathlib import PurePosixPath
from random import Random

import pytest
from reach_judge import Judge, Party, User, View
from reach_known import KNOWN_LEAKS
from reach_steps import THEMES, draw
from reach_world import Node, World

GATE = [("mounts", 11), ("all", 11)]
FIRST_SEED = int(os.environ.get("FLOTILLA_SEED", "1"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("FLOTILLA_SEEDS", "10")))
SHRINK_SECONDS = int(os.environ.get("FLOTILLA_SHRINK_SECONDS", "60"))


@pytest.fixture
def new_world(tmp_path_factory):
    @contextlib.contextmanager
    def new_world():
        with contextlib.contextmanager(Node(tmp_path_factory.mktemp("reach")).serve)() as node:
            yield World(node)

    return new_world


def shrink(new_world, steps, fault):
    """Drops each step that the fault does not need, until the time is up."""
    end = time.monotonic() + SHRINK_SECONDS
    for index in reversed(range(len(steps))):
        if time.monotonic() >= end:
            break

        fewer = steps[:index] + steps[index + 1 :]
        with new_world() as world:
            world.play(fewer)
        if any(found.text == fault.text for found in world.faults):
            steps = fewer
    return steps


def check(new_world, theme, seed):
    with new_world() as world:
        try:
            world.play(draw(theme, Random(f"{theme} {seed}"), world))
        finally:
            print(world.transcript())

    if world.faults:
        fault = world.faults[0]
        steps = shrink(new_world, world.steps[: fault.after_steps], fault)
        pytest.fail("\n  ".join([f"{theme}, seed {seed}: {fault.text}", *steps]), pytrace=False)


@pytest.mark.parametrize(("theme", "seed"), GATE)
def test_nobody_gets_a_file_that_no_admin_has_given(new_world, theme, seed):
    check(new_world, theme, seed)


@pytest.mark.long
@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("theme", THEMES)
def test_nobody_gets_one_with_further_seeds(new_world, theme, seed):
    check(new_world, theme, seed)


@pytest.mark.parametrize("story", KNOWN_LEAKS)
def test_known_leaks_stay_closed(new_world, story):
    with new_world() as world:
        world.play(KNOWN_LEAKS[story])

    assert not world.faults, world.transcript()


@pytest.mark.parametrize("warning", ["the home has files of ann", ""])
def test_the_judge_gives_a_former_home_back_only_after_a_warning_and_only_to_its_tenant(warning):
    red = Party("red")
    home = View(PurePosixPath("/"), PurePosixPath("ann"), None, frozenset("*"), has_retention=False)
    former = User("ann", places={home.place: None})
    heir = User("bob", tenant=red, views=(home,))
    judge = Judge()
    judge.users = [former, heir]
    judge.note_change(None, heir, [heir], [warning])

    heir.views = ()
    judge.note_change(red, heir, [heir], [""])
    assert judge.can_give(red, former, home.place) == bool(warning)
    assert not judge.can_give(Party("blue"), former, home.place)

    former.views = (home,)
    assert not judge.can_give(red, former, home.place)


def test_each_source_shows_a_party_its_own_files(new_world):
    """A source that the search could not read would hide its leaks."""
    steps = [
        "red: user add ann",
        "ann: share /",
        "red: automation add keep --on arrival --after 0s --copy-to /done",
        "red: automation add tell --on arrival --after 0s --digest 1m --mail user",
        "red: user update ann --retention /=1h",
    ]
    with new_world() as world:
        world.play(steps)

    of_partners = {"SFTP", "the portal", "an archive", "receipts", "a link", "a mail"}
    of_tenants = {"the history", "a search", "a trial", "an automation's status", "a retention dry run", "a preview"}
    assert (world.sources, world.faults) == (of_partners | of_tenants, [])
