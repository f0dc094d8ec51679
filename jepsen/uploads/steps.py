"""Sequences of requests, their answers, and the text form of both."""

import re
from dataclasses import dataclass, field

# A, B and C speak SFTP. F and G speak FTP. P uses the portal. C belongs to another user on the same files.
NODES = {"A": 1, "B": 2, "C": 0, "F": 1, "G": 2, "P": 2}
PORTAL = "P"
KILLED_NODE = 1
STORAGES = ["folder", "mount", "vault", "s3"]
QUESTIONS = ["read", "fstat", "stat", "lstat", "list", "get"]
RENAMES = ["rename", "posix-rename"]

# The arguments of each verb, in the order of the text form.
ARGUMENTS = {
    "open": ["handle", "name", "flags"],
    "write": ["handle", "offset", "size"],
    "ftruncate": ["handle", "size"],
    "truncate": ["name", "size"],
    **{verb: ["handle"] for verb in ["read", "fstat", "fchmod", "fsync", "close"]},
    **{verb: ["name"] for verb in ["stat", "lstat", "list", "get", "chmod", "remove", "mkdir", "rmdir"]},
    **{verb: ["name", "target"] for verb in ["rename", "posix-rename", "link", "symlink"]},
    **{verb: [] for verb in ["cut", "late-cut", "kill", "late-kill", "calm", "pause"]},
}
# An offset or size that stands for the end of the handle's last write, or else for the session's last size.
NEXT = -1

# Each name has a file's content, or the word "folder" or "symlink".
Tree = dict[str, bytes | str]


def is_ftp(session: str) -> bool:
    return session in "FG"


def user_of(session: str) -> str:
    return "other" if session == "C" else "owner"


def size_of(entry: object) -> int:
    return len(entry) if isinstance(entry, bytes) else 0


@dataclass(frozen=True)
class Step:
    session: str
    verb: str
    handle: str = ""
    name: str = ""
    target: str = ""
    flags: str = ""
    offset: int = 0
    size: int = 0
    # A write repeats this byte. Each write of a run gets its own.
    letter: bytes = b"?"

    @classmethod
    def parse(cls, line: str) -> "Step":
        session, verb, *words = line.split()
        given = dict(zip(ARGUMENTS[verb], words, strict=True))
        handle, name, target, flags = (given.get(key, "") for key in ["handle", "name", "target", "flags"])
        offset, size = (NEXT if given.get(key) == "next" else int(given.get(key, 0)) for key in ["offset", "size"])
        return cls(session, verb, handle, name, target, flags, offset, size)

    def __str__(self) -> str:
        values = [getattr(self, key) for key in ARGUMENTS[self.verb]]
        return " ".join([self.session, self.verb, *("next" if value == NEXT else str(value) for value in values)])

    def cut_sessions(self) -> list[str]:
        if self.verb.endswith("kill"):
            return [session for session, node in NODES.items() if node == KILLED_NODE]
        return [self.session] if self.verb.endswith("cut") else []


@dataclass(frozen=True)
class Case:
    storage: str
    quota_bytes: int
    steps: tuple[Step, ...]
    # Whether the users have the upload mode `resumable`. Otherwise they name none, and get the default.
    is_resumable: bool = False

    @classmethod
    def parse(cls, text: str) -> "Case":
        head, *lines = text.split(";")
        storage, quota, *mode = head.split()
        return cls(storage, int(quota.removeprefix("quota=")), tuple(map(Step.parse, lines)), mode == ["resumable"])

    def __str__(self) -> str:
        mode = " resumable" if self.is_resumable else ""
        return "; ".join([f"{self.storage} quota={self.quota_bytes}{mode}", *map(str, self.steps)])

    @property
    def has_versions(self) -> bool:
        """Whether the storage writes nothing in place."""
        return self.storage in ["vault", "s3"]


@dataclass(frozen=True)
class Answer:
    """Any two refusals are equal, whatever their reasons."""

    ok: bool = True
    value: object = None
    reason: str = field(default="", compare=False)

    def __str__(self) -> str:
        if not self.ok:
            return f"refused ({self.reason})"
        return "ok" if self.value is None else show(self.value)


@dataclass(frozen=True)
class Event:
    """A step as it was sent, the node's answer, and the stored files afterwards."""

    step: Step
    answer: Answer
    stored: Tree
    # The file names and lengths of the parts that the cluster lists after a cut.
    parts: tuple[tuple[str, int], ...] = ()
    # The step's index in its case.
    number: int = 0
    # The file names of the uploads that the cluster lists just before a late cut.
    running: tuple[str, ...] = ()


def show(value: object) -> str:
    """Writes content as runs: `<b3 _2>` is `bbb` and two zero bytes."""
    if isinstance(value, bytes):
        runs = re.finditer(r"(?s)(.)\1*", value.decode("latin-1").replace("\0", "_"))
        return "<" + " ".join(f"{run[1]}{len(run[0])}" for run in runs) + ">"
    if isinstance(value, dict):
        return "{" + ", ".join(f"{name}: {show(value[name])}" for name in sorted(value)) + "}"
    return str(value)
