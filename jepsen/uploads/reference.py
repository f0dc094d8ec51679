"""OpenSSH's `sftp-server` and vsftpd on one folder. Neither listens for sessions."""

# mypy: disable-error-code="import-not-found, import-untyped"
import contextlib
import os
import shutil
import socket
import subprocess
from dataclasses import replace
from pathlib import Path

from ftp_wire import FtpWire
from sftp_wire import SftpWire
from steps import Answer, Step, Tree, is_ftp
from support.ftp_clients import Ftp, Listener

VSFTPD = """listen=NO run_as_launching_user=YES anonymous_enable=YES write_enable=YES anon_upload_enable=YES
    anon_other_write_enable=YES anon_world_readable_only=NO lock_upload_files=NO seccomp_sandbox=NO
    idle_session_timeout=0 ftp_username=nobody"""


def read_tree(folder: Path) -> Tree:
    tree: Tree = {}
    for entry in folder.iterdir() if folder.exists() else []:
        if entry.is_symlink():
            tree[entry.name] = "symlink"
        elif entry.is_file():
            tree[entry.name] = entry.read_bytes()
        else:
            tree[entry.name] = "folder"
            tree |= {f"{entry.name}/{name}": value for name, value in read_tree(entry).items()}
    return tree


class Vsftpd(Ftp):  # type: ignore[misc]
    """A client with its own server, which is started as inetd would."""

    def __init__(self, settings: Path) -> None:
        self.settings = settings
        super().__init__(Listener("127.0.0.1", 0, "off", None))
        self.login(secure=False)
        self.voidcmd("TYPE I")

    def dial(self, _port: int) -> socket.socket:
        with socket.create_server(("127.0.0.1", 0)) as listener:
            line = socket.create_connection(listener.getsockname())
            with listener.accept()[0] as served:
                end = served.fileno()
                self.server = subprocess.Popen(["vsftpd", self.settings], stdin=end, stdout=end, stderr=end)
        return line


class Reference(contextlib.ExitStack):
    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.root = folder.resolve() / "root"
        self.root.mkdir(parents=True)
        self.settings = folder / "vsftpd.conf"
        self.settings.write_text("\n".join(VSFTPD.split()) + "\n")
        self.idle: list[FtpWire] = []
        self.transfers: dict[str, FtpWire] = {}

        line, served = socket.socketpair()
        with served:
            end = served.fileno()
            self.enter_context(subprocess.Popen("/usr/lib/openssh/sftp-server", stdin=end, stdout=end))
        self.enter_context(line)
        self.sftp = SftpWire(line.sendall, self.enter_context(line.makefile("rb")).read, str(self.root))

    def send(self, step: Step) -> Answer:
        """A write with the flag `append` goes to the file's end, whatever its offset and its handle's flags."""
        if step.verb == "open":
            self.release(step.handle)
        if step.verb == "write" and step.flags == "append":
            size = self.sftp.send(Step("A", "fstat", step.handle)).value
            step = replace(step, offset=size if isinstance(size, int) else 0)
        if not is_ftp(step.session):
            return self.sftp.send(step)
        if step.verb in ["write", "close"] and step.handle not in self.transfers:
            return Answer(False, reason="no transfer is open")

        wire = self.transfers.pop(step.handle, None) or self.idle_ftp()
        answer = wire.send(step)
        if wire.data:
            self.transfers[step.handle] = wire
        else:
            self.idle.append(wire)
        return answer

    def idle_ftp(self) -> FtpWire:
        if self.idle:
            return self.idle.pop()

        wire = FtpWire(Vsftpd(self.settings), str(self.root))
        self.enter_context(wire.client.server)
        self.callback(wire.cut)
        return wire

    def release(self, handle: str) -> None:
        """Closes a handle if it is open."""
        if handle in self.transfers:
            self.send(Step("F", "close", handle))
        if handle in self.sftp.handles:
            self.send(Step("A", "close", handle))

    def reset(self, like: "Reference | None" = None) -> None:
        """Closes all handles. The folder becomes empty, or a copy of another."""
        for handle in [*self.transfers, *self.sftp.handles]:
            self.release(handle)

        shutil.rmtree(self.root)
        if like:
            shutil.copytree(like.root, self.root, symlinks=True, copy_function=shutil.copyfile)
        else:
            self.root.mkdir()

    def resolve(self, name: str) -> str:
        return os.path.relpath(os.path.realpath(self.root / name), self.root)

    def has_other_links(self, name: str) -> bool:
        file = self.root / name
        return file.is_file() and file.stat().st_nlink > 1

    def detach(self, name: str) -> None:
        """Separates a name from its file's other hard links."""
        file = self.root / name
        content = file.read_bytes()
        file.unlink()
        file.write_bytes(content)
