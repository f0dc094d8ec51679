"""Processes on loopback that end with their owner."""
import contextlib
import itertools
import os
import signal
import subprocess
import time
from pathlib import Path

from support.ftp_ports import Ports

TOOLS = Path(os.environ["TOOLS"])
# Below the kernel's ephemeral port range.
PORTS = itertools.count(29000)
RESERVED = Ports()


def free_port():
    """Reserves a port until this process ends."""
    return next(port for port in PORTS if RESERVED.reserve([port], [port]))


def soon(check, seconds=90):
    """Retries `check` until it neither raises nor returns False."""
    end = time.monotonic() + seconds
    while True:
        try:
            result = check()
            assert result is not False
            return result
        except Exception:
            if time.monotonic() > end:
                raise
        time.sleep(0.1)


def has_ended(pid):
    """Returns whether all threads of a process have ended, even if its parent has not collected it."""
    # Some builds of Python lack `os.pidfd_open`, with which a test could wait for this.
    try:
        status = Path(f"/proc/{pid}/status").read_text()
    except (FileNotFoundError, ProcessLookupError):
        return True

    return "State:\tZ" in status and "Threads:\t1\n" in status


class CommandFailed(Exception):
    pass


def run(*line, **options):
    done = subprocess.run([str(word) for word in line], capture_output=True, text=True, **options)
    if done.returncode != 0:
        raise CommandFailed(done.stdout + done.stderr)
    return done.stdout


class Processes:
    def __init__(self, folder):
        self.folder, self.running = folder, {}

    def spawn(self, name, *line, **environment):
        with open(self.folder / f"{name}.log", "a") as log:
            # The server stays in this session, because `nice` has no effect between sessions.
            self.running[name] = subprocess.Popen(
                [str(word) for word in line], stdin=subprocess.PIPE, stdout=log, stderr=log,
                cwd=self.folder, env=os.environ | environment, process_group=0)

    def kill(self, name):
        process = self.running.pop(name)
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()

    def stop(self):
        for name in list(self.running):
            self.kill(name)

    def serve(self, *arguments, **options):
        """Runs the server for the lifetime of a pytest fixture."""
        try:
            self.start(*arguments, **options)
            yield self
        finally:
            self.stop()
