"""Sends steps as SFTP version 3 packets, one at a time, to a node or to `sftp-server`."""

import io
import stat
import struct
from collections.abc import Callable

from steps import Answer, Step

OPEN, CLOSE, READ, WRITE, LSTAT, FSTAT, SETSTAT, FSETSTAT, OPENDIR, READDIR, REMOVE, MKDIR, RMDIR = range(3, 16)
INIT, STAT, RENAME, SYMLINK, STATUS, EXTENDED = 1, 17, 18, 20, 101, 200
FLAGS = {"read": 1, "write": 2, "append": 4, "creat": 8, "trunc": 16, "excl": 32}
HAS_SIZE, HAS_OWNER, HAS_MODE, HAS_TIMES = 1, 2, 4, 8
END_OF_FILE = 1


class Refused(Exception):
    pass


class EndOfFile(Refused):
    pass


def string(value: bytes) -> bytes:
    return struct.pack(">I", len(value)) + value


class Packet(io.BytesIO):
    def number(self, length: int = 4) -> int:
        return int.from_bytes(self.read(length))

    def string(self) -> bytes:
        return self.read(self.number())

    def attributes(self) -> int | str:
        """Returns a file's size, or else a word."""
        present = self.number()
        size = self.number(8) if present & HAS_SIZE else "no size"
        self.read(8 if present & HAS_OWNER else 0)
        mode = self.number() if present & HAS_MODE else 0
        self.read(8 if present & HAS_TIMES else 0)
        return {stat.S_IFDIR: "folder", stat.S_IFLNK: "symlink"}.get(stat.S_IFMT(mode), size)


class SftpWire:
    def __init__(self, write: Callable[[bytes], object], read: Callable[[int], bytes], root: str) -> None:
        self.write, self.read, self.root = write, read, root
        self.handles: dict[str, bytes] = {}
        self.request(INIT)

    def send(self, step: Step) -> Answer:
        try:
            return Answer(value=self.perform(step))
        except Refused as refusal:
            return Answer(False, reason=str(refusal))

    def perform(self, step: Step) -> object:
        name, target = (string(f"{self.root}/{path}".encode()) for path in [step.name, step.target])
        handle = self.handles.get(step.handle, string(b""))
        size, mode = struct.pack(">IQ", HAS_SIZE, step.size), struct.pack(">II", HAS_MODE, 0o750)

        match step.verb:
            case "open":
                self.handles[step.handle] = self.open(name, step.flags)
                return None
            case "close":
                self.handles.pop(step.handle, None)
            case "read":
                return self.content(handle)
            case "get":
                return self.download(name)
            case "list":
                return self.listing(name)

        kind, body = {
            "write": (WRITE, handle + step.offset.to_bytes(8) + string(step.letter * step.size)),
            "close": (CLOSE, handle),
            "fstat": (FSTAT, handle),
            "ftruncate": (FSETSTAT, handle + size),
            "fchmod": (FSETSTAT, handle + mode),
            "fsync": (EXTENDED, string(b"fsync@openssh.com") + handle),
            "stat": (STAT, name),
            "lstat": (LSTAT, name),
            "truncate": (SETSTAT, name + size),
            "chmod": (SETSTAT, name + mode),
            "remove": (REMOVE, name),
            "mkdir": (MKDIR, name + bytes(4)),
            "rmdir": (RMDIR, name),
            "rename": (RENAME, name + target),
            "posix-rename": (EXTENDED, string(b"posix-rename@openssh.com") + name + target),
            "link": (EXTENDED, string(b"hardlink@openssh.com") + name + target),
            "symlink": (SYMLINK, string(step.name.encode()) + target),
        }[step.verb]
        reply = self.request(kind, body)
        return reply.attributes() if kind in [STAT, LSTAT, FSTAT] else None

    def open(self, name: bytes, flags: str) -> bytes:
        bits = sum(bit for flag, bit in FLAGS.items() if flag in flags)
        return string(self.request(OPEN, name + struct.pack(">II", bits, 0)).string())

    def content(self, handle: bytes) -> bytes:
        content = b""
        try:
            while True:
                content += self.request(READ, handle + struct.pack(">QI", len(content), 1 << 17)).string()
        except EndOfFile:
            return content

    def download(self, name: bytes) -> bytes:
        handle = self.open(name, "read")
        try:
            return self.content(handle)
        finally:
            self.request(CLOSE, handle)

    def listing(self, name: bytes) -> dict[str, int | str]:
        handle = string(self.request(OPENDIR, name).string())
        entries = {}
        try:
            while True:
                reply = self.request(READDIR, handle)
                for _ in range(reply.number()):
                    entry, _long_name = reply.string(), reply.string()
                    entries[entry.decode()] = reply.attributes()
        except EndOfFile:
            return {entry: size for entry, size in entries.items() if entry not in [".", ".."]}
        finally:
            self.request(CLOSE, handle)

    def request(self, kind: int, body: bytes = b"") -> Packet:
        # The 3 is the version in INIT, and the request's id elsewhere.
        self.write(string(struct.pack(">BI", kind, 3) + body))
        length = int.from_bytes(self.read(4))
        if not length:
            raise ConnectionError("the server ended the session")

        reply = Packet(self.read(length))
        reply_kind, _id = reply.number(1), reply.number()
        if reply_kind == STATUS and (code := reply.number()):
            raise (EndOfFile if code == END_OF_FILE else Refused)(reply.string().decode())
        return reply
