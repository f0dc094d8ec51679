"""Debian machines in qemu, each with its own kernel and systemd, on the bridge that `bed.sh` makes."""

import contextlib
import os
import shlex
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from support.processes import CommandFailed, has_ended, run, soon

IMAGE = Path(os.environ["SHARES_IMAGE"])
BED = Path(os.environ["SHARES_BED"])
KEY = IMAGE / "key"
PROGRAMS_DISK = BED / "programs.disk"
SSH_OPTIONS = [
    *["-F", "none", "-i", str(KEY), "-oBatchMode=yes", "-oIdentitiesOnly=yes", "-oLogLevel=error"],
    *["-oStrictHostKeyChecking=no", "-oUserKnownHostsFile=/dev/null", "-oConnectTimeout=60"],
    # The default key exchange takes seconds under emulation.
    "-oKexAlgorithms=curve25519-sha256",
]


def each(items, work):
    """Calls `work` with all items at the same time, and returns the results."""
    with ThreadPoolExecutor(8) as pool:
        return list(pool.map(work, items))


class Machine:
    def __init__(self, name, number, slowdown=1):
        self.slowdown = slowdown
        self.name = name
        self.number = number
        self.address = f"10.0.0.{number}"
        self.cable = f"to-{name}"
        self.pid_file = BED / f"{name}.pid"

    def ssh(self, *words, input=""):
        # The socket's path is relative, because its length is limited.
        shared = ["-oControlMaster=auto", "-oControlPersist=yes", f"-oControlPath={self.name}.ssh"]
        return run("ssh", *SSH_OPTIONS, *shared, f"root@{self.address}", *words, input=input, cwd=BED, timeout=900)

    def run(self, script, input=""):
        return self.ssh(f"set -e; {script}", input=input).strip()

    @contextlib.contextmanager
    def holding(self, uid, path):
        """Keeps a file open for reading."""
        pid = self.run_as(uid, f"exec 3<{path}; sleep 1000 >/dev/null 2>&1 & echo $!")
        try:
            yield
        finally:
            self.run(f"kill {pid}; tail --pid {pid} --sleep-interval 0.1 -f /dev/null")

    def run_as(self, uid, script, input=""):
        return self.run(f"setpriv --reuid {uid} --regid {uid} --clear-groups sh -ec {shlex.quote(script)}", input)

    def is_on(self):
        return self.pid_file.exists()

    def power_on(self):
        if not self.is_on():
            self.start_qemu()
        self.plug("master", "lan")
        soon(lambda: self.run("true"), 600)
        self.set_clock()

    def set_clock(self):
        self.run(f"date -s @{time.time()}")

    def start_qemu(self):
        disk = BED / f"{self.name}.disk"
        if not disk.exists():
            run("cp", "--sparse=always", IMAGE / "disk", disk)

        kernel = "console=ttyS0 quiet no_timer_check tsc=reliable mitigations=off cryptomgr.notests norandmaps"
        slow_clock = ["LD_PRELOAD=/usr/$LIB/faketime/libfaketimeMT.so.1", f"FAKETIME=+0 x{1 / self.slowdown}"]
        run(
            *(["env", *slow_clock] if self.slowdown > 1 else []),
            *["qemu-system-x86_64", "-accel", os.environ.get("ACCEL", "tcg"), "-m", "1024", "-nodefaults"],
            *["-cpu", "qemu64,+ssse3,+sse4.1,+sse4.2,+popcnt,+rdrand", "-display", "none"],
            *["-daemonize", "-pidfile", self.pid_file, "-serial", f"file:{BED}/{self.name}-console.log"],
            *["-kernel", IMAGE / "kernel", "-initrd", IMAGE / "initramfs"],
            *["-append", f"{kernel} address={self.address} systemd.hostname={self.name}"],
            *["-drive", f"file={disk},format=raw,if=virtio,cache=unsafe"],
            *["-drive", f"file={PROGRAMS_DISK},format=raw,if=virtio,readonly=on"],
            *["-netdev", f"tap,id=lan,ifname={self.cable},script=no,downscript=no"],
            *["-device", f"virtio-net-pci,netdev=lan,romfile=,mac=52:54:00:00:00:0{self.number}"],
        )

    def cut_power(self):
        """Ends the machine without warning. It loses what its kernel has not written."""
        pid = int(self.pid_file.read_text())
        os.kill(pid, signal.SIGKILL)
        soon(lambda: has_ended(pid))
        self.pid_file.unlink()

        with contextlib.suppress(CommandFailed):
            self.ssh("-O", "exit")

    def plug(self, *where):
        run("ip", "link", "set", self.cable, "up", *where)

    @contextlib.contextmanager
    def unplugged(self):
        self.plug("nomaster")
        try:
            yield
        finally:
            self.plug("master", "lan")
