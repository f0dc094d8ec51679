"""Reserves ports across processes, with the lock files of `jepsen/src/launch/ports.rs`."""

import contextlib
import fcntl
import socket
import tempfile
from pathlib import Path

LOCKS = Path(tempfile.gettempdir()) / "flotilla-lab-ports"
# These lie below all ports of `flotilla dev`, and below the kernel's ephemeral range.
BLOCKS = range(1100, 2000)
OFFSETS = range(20_000, 9_000, -1_000)
FIRST_SFTP_PORT = 2022


class Ports(contextlib.ExitStack):
    """Reservations that last until `close`."""

    def block(self, count):
        """Reserves adjacent ports, and returns their range."""
        for first in range(BLOCKS.start, BLOCKS.stop - count):
            ports = range(first, first + count)
            if self.reserve(ports, ports):
                return ports
        raise RuntimeError(f"no {count} adjacent ports are free")

    def offset(self):
        """Reserves a port offset for `flotilla dev`."""
        for offset in OFFSETS:
            if self.reserve([offset], [FIRST_SFTP_PORT + offset]):
                return offset
        raise RuntimeError("every port offset is taken")

    def reserve(self, locks, ports):
        """Takes all of the locks if the ports are free, or none."""
        LOCKS.mkdir(exist_ok=True)
        with contextlib.suppress(OSError), contextlib.ExitStack() as held:
            for name in locks:
                fcntl.flock(held.enter_context(open(LOCKS / str(name), "a")), fcntl.LOCK_EX | fcntl.LOCK_NB)
            for port in ports:
                socket.create_server(("127.0.0.1", port)).close()
            self.enter_context(held.pop_all())
            return True
        return False
