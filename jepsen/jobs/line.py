"""A partner's line to the balancer. It holds up the first upload, until the test decides what becomes of it."""

import contextlib
import socket
import threading
import time
from collections.abc import Callable

# An encrypted CLOSE is shorter than this.
SHORT_PACKET_BYTES = 200
SLOW_BYTES_PER_SECOND = 20_000


def in_background(work: Callable[..., None], *arguments: object) -> None:
    def run() -> None:
        with contextlib.suppress(OSError):
            work(*arguments)

    threading.Thread(target=run, daemon=True).start()


def hang_up(*ends: socket.socket) -> None:
    for end in ends:
        with contextlib.suppress(OSError):
            end.shutdown(socket.SHUT_RDWR)


class Line:
    def __init__(self, server_port: int, hold_after_bytes: int, holds_close: bool) -> None:
        self.server_port = server_port
        self.hold_after_bytes = hold_after_bytes
        self.holds_close = holds_close
        self.is_held = threading.Event()
        self.is_released = threading.Event()
        # The client's and the server's end of the held connection.
        self.held: list[socket.socket] = []
        self.silent: list[socket.socket] = []
        self.slow_until = 0.0
        # The port from which each connection reaches the server, by the server's end.
        self.source_ports: dict[socket.socket, int] = {}

        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.sockets = [self.listener]
        in_background(self.accept)

    def accept(self) -> None:
        while True:
            client, _ = self.listener.accept()
            server = socket.create_connection(("127.0.0.1", self.server_port))
            self.sockets += [client, server]
            self.source_ports[server] = server.getsockname()[1]
            in_background(self.forward, client, server)
            in_background(self.forward, server, client)

    def forward(self, source: socket.socket, sink: socket.socket) -> None:
        sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        sent = 0
        try:
            while data := source.recv(1 << 15):
                is_due = sent >= self.hold_after_bytes and (len(data) < SHORT_PACKET_BYTES or not self.holds_close)
                if is_due and not self.held:
                    self.held = [source, sink]
                    self.is_held.set()
                    self.is_released.wait()

                if time.monotonic() < self.slow_until:
                    time.sleep(len(data) / SLOW_BYTES_PER_SECOND)
                if source not in self.silent:
                    sink.sendall(data)
                sent += len(data)
        finally:
            if source not in self.silent:
                hang_up(source, sink)

    def audible_ports(self) -> set[int]:
        """Returns the source ports of the connections whose end the server will notice."""
        return {port for end, port in self.source_ports.items() if end not in self.silent}

    def release(self) -> None:
        self.is_released.set()

    def cut(self) -> None:
        hang_up(*self.held)

    def silence(self, tells_client: bool) -> None:
        """The balancer's connection stays open. A client that is told need not wait for its own timeout."""
        self.silent = self.held
        if tells_client:
            hang_up(*self.held[:1])

    def close(self) -> None:
        hang_up(*self.sockets)
        self.release()
        for end in self.sockets:
            end.close()
