"""Sends steps as FTP commands, to a node or to vsftpd.

FTP does not acknowledge data. So an upload's bytes leave only with its close or its cut, which fixes their order.
"""

# mypy: disable-error-code="import-not-found, import-untyped"
import contextlib
import ftplib
import socket
import threading
from typing import Any

from steps import Answer, Step
from support.ftp_clients import reset

# A node has ten passive ports for all clients of one address.
PASSIVE_PORTS = threading.Semaphore(8)


class FtpWire:
    def __init__(self, client: Any, root: str) -> None:
        self.client, self.root = client, root
        self.data: socket.socket | None = None
        self.unsent = b""

    def send(self, step: Step) -> Answer:
        try:
            return Answer(value=self.perform(step))
        except ftplib.Error as refusal:
            return Answer(False, reason=str(refusal))

    def perform(self, step: Step) -> object:
        path = f"{self.root}/{step.name}"
        match step.verb:
            case "open":
                command = "APPE" if "append" in step.flags else "STOR"
                with PASSIVE_PORTS:
                    self.data = self.client.transfercmd(f"{command} {path}", step.offset or None)
            case "write":
                self.unsent += step.letter * step.size
            case "close":
                self.flush()
                data, self.data = self.data, None
                self.client.finish(data)
            case "stat":
                return self.client.size(path)
            case "get":
                with PASSIVE_PORTS:
                    return self.client.read(path)
            case "remove":
                self.client.delete(path)
            case _:
                raise ValueError(f"FTP has no {step.verb}")
        return None

    def flush(self) -> None:
        if self.data:
            with contextlib.suppress(OSError):  # The reply has the reason.
                self.data.sendall(self.unsent)
        self.unsent = b""

    def cut(self) -> None:
        if self.data:
            reset(self.data)
        self.client.close()
