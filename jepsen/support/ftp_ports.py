"""Reserves ports across processes, with the locks of `jepsen/src/launch/ports.rs`."""

import contextlib
import socket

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
        with contextlib.suppress(OSError), contextlib.ExitStack() as held:
            for name in locks:
                held.enter_context(socket.socket(socket.AF_UNIX)).bind(f"\0flotilla-lab-ports/{name}")
            for port in ports:
                socket.create_server(("127.0.0.1", port)).close()
            self.enter_context(held.pop_all())
            return True
        return False
