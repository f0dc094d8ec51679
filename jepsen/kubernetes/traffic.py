"""A partner's job that uploads one file after the other through the load balancer."""

import os
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from support.processes import run, soon

TRIES = 5
PAUSE_SECONDS = 0.5


class Job:
    def __init__(self, operator):
        self.operator = operator
        self.target = f"partner@{operator.address()}"
        self.name = uuid.uuid4().hex
        self.folder = operator.folder / self.name
        self.is_over = threading.Event()
        self.stored = 0
        self.retries = 0

    def upload(self, number):
        file = f"{self.name}/{number}"
        (self.operator.folder / file).write_bytes(os.urandom(20_000))

        for _ in range(TRIES):
            if self.operator.succeeds(self.operator.sftp(f"put {file} {file}", self.target)):
                self.stored += 1
                return
            self.retries += 1
        raise AssertionError(f"upload {number} has failed {TRIES} times")

    def run(self):
        while not self.is_over.wait(PAUSE_SECONDS):
            self.upload(self.stored)


@contextmanager
def traffic(operator):
    """Fails if a job that tries a few times loses an upload, or if an acknowledged file is missing or differs."""
    job = Job(operator)
    job.folder.mkdir()
    soon(lambda: operator.run(operator.sftp(f"mkdir {job.name}", job.target)))

    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(job.run)
        try:
            yield
        finally:
            job.is_over.set()
        running.result()

    assert job.stored > 0
    operator.run(operator.sftp(f"get -R {job.name} {job.name}.copy", job.target))
    run("diff", "--recursive", job.folder, f"{job.folder}.copy")
    print(f"{job.stored} uploads, {job.retries} of their tries failed")
