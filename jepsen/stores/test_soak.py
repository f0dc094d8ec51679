"""Runs retrying clients concurrently with jobs, kicks, drains and kills, for FLOTILLA_SOAK_SECONDS."""
import itertools
import os
import random
import subprocess
import time

import pytest

from support.cluster import MIB, STORES, User
from support.processes import run
from test_resume import lftp, sessions

SECONDS = int(os.environ.get("FLOTILLA_SOAK_SECONDS", 60))


@pytest.mark.long
@pytest.mark.timeout(SECONDS + 400)
def test_no_client_is_told_ok_for_a_wrong_byte(s3, cluster_with, tmp_path, aside):
    cluster, end = cluster_with("sftp.drain_seconds = 0\n" + STORES), time.monotonic() + SECONDS
    users = [User(cluster, store, direct=True, upload_bandwidth=500, quota_size=200 * MIB) for store in [cluster.files, cluster.vault, s3] * 2]

    def work(user):
        reader, sent, fetched = User(cluster, user.store, place=user.place, direct=True), tmp_path / user.name, tmp_path / (user.name + ".back")
        stored, outcomes = b"first", []
        sent.write_bytes(stored)
        run(*lftp(user, f"put {sent} -o f"))
        while time.monotonic() < end:
            sent.write_bytes(new := os.urandom(random.choice([len(stored), random.randrange(1, 3 * MIB)])))
            outcomes.append(is_ok := subprocess.run(lftp(user, f"put {sent} -o f", random.randrange(3))).returncode == 0)
            fetched.unlink(missing_ok=True)
            run(*lftp(reader, f"get f -o {fetched}", random.randrange(3)))
            before, stored = stored, fetched.read_bytes()
            is_right = stored == new or not is_ok and stored == before
            assert is_right, (user.name, is_ok, len(before), len(new), len(stored))
        return outcomes

    def kick():
        for session in itertools.chain(*map(sessions, users)):
            cluster.rest("DELETE", "connections/" + session["connection_id"])

    def jobs():
        s3.put(users[2].place, "dropped", bytes(random.randrange(MIB)))
        subprocess.run(["find", cluster.files.folder, "-type", "d", "-empty", "-mmin", "+0.02", "-path", "*.flotilla*", "-delete"])

    workers, faults = [aside(work, user) for user in users], 0
    while not any(worker.done() for worker in workers):
        time.sleep(random.uniform(3, 9))  # the pause between faults
        random.choice([kick, jobs, lambda: cluster.restart(random.randrange(3), signal=random.choice([9, 15]))])()
        faults += 1
    outcomes = [worker.result() for worker in workers]
    print(f"{faults} faults; uploads that succeeded, of all: {[(sum(one), len(one)) for one in outcomes]}")
    assert all(map(any, outcomes))
