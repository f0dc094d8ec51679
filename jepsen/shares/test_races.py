"""A rename takes exactly one file, whatever happens to its name at the same time."""

import random

import pytest
from actors import Paramiko
from history import acknowledged, assert_explained, perform, race

pytestmark = pytest.mark.parametrize("kind", ["nfs4", "nfs3", "smb"])


def test_a_rename_beside_a_new_upload_loses_nothing(bed):
    user = bed.add_user()
    partner = Paramiko(user)
    worker = Paramiko(user)

    # SMB refuses a rename that meets a replacement, and how often that happens depends on the host's load.
    rounds = []
    successes = 0
    while len(rounds) < 40 or (successes < 20 and len(rounds) < 200):
        number = len(rounds)
        name = f"in{number}"
        old = perform(partner, "upload", name)
        delay = random.uniform(0.3, 1.1) * (old.end - old.start)
        verb = random.choice(["rename", "posix_rename"])
        rounds.append([old, *race((0, partner, "upload", name), (delay, worker, verb, name, f"done{number}"))])
        successes += len(acknowledged(rounds[-1:])) == 3

    assert_explained(bed.server, user, rounds)
    assert successes >= 20, "too few races had two successes"


def test_of_two_workers_exactly_one_takes_a_file(bed):
    user = bed.add_user()
    one = Paramiko(user)
    other = Paramiko(user)

    rounds = []
    for number, verb in enumerate(["rename", "posix_rename"] * 8):
        name = f"job{number}"
        job = perform(one, "upload", name)
        rounds.append([job, *race((0, one, verb, name, f"{name}-a"), (0, other, verb, name, f"{name}-b"))])

    assert_explained(bed.server, user, rounds)
    assert [played for played in rounds if len(acknowledged([played])) != 2] == []
