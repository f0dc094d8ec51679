"""Reads `.ci/suites`, and computes each suite's key from its inputs."""

import hashlib
import tomllib
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from pathlib import Path

from git import git

LIST = ".ci/suites"


@dataclass
class Suite:
    """One entry of the list, whose head explains the fields."""

    name: str
    command: str
    minutes: float
    excludes: list[str]
    reads: list[str] = field(default_factory=list)
    crates: list[str] = field(default_factory=lambda: ["flotilla"])
    lane: str = "main"
    short: bool = False

    def depends_on(self, path: str) -> bool:
        # Any manifest can change the features of a shared library.
        if matches(path, [*self.reads, "*Cargo.toml"]):
            return True

        # The key covers this suite's own entry in the list, so a change of another entry keeps the pass.
        return not matches(path, [*self.excludes, LIST])

    def key(self, files: dict[str, str]) -> str:
        inputs = [f"{content} {path}" for path, content in files.items() if self.depends_on(path)]
        return hashlib.sha256("\0".join([self.command, *inputs]).encode()).hexdigest()


def matches(path: str, patterns: list[str]) -> bool:
    return any(fnmatchcase(path, pattern) for pattern in patterns)


def read_suites(checkout: Path) -> list[Suite]:
    entries = tomllib.loads((checkout / LIST).read_text())
    groups = entries.pop("paths")

    suites = []
    for name, entry in entries.items():
        patterns = [pattern for group in entry.pop("excludes") for pattern in groups[group]]
        suites.append(Suite(name=name, excludes=patterns, **entry))
    return suites


def committed_files(checkout: Path) -> dict[str, str]:
    """Returns the mode and the hash of each file, by its path."""
    files = {}
    for line in git(checkout, "ls-tree", "-r", "-z", "HEAD").split("\0")[:-1]:
        content, path = line.split("\t", 1)
        files[path] = content
    return files
