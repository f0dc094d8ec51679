"""Judges a job by its exit codes, and by the bytes that a reader gets."""

import functools
from dataclasses import dataclass, field

from scenarios import Scenario

WRONG_SUCCESS = "wrong success"
HALF_FILE = "incomplete file"
# The programs' writes end at multiples of this, so overlapping appends tear no record.
RECORD_BYTES = 16


@dataclass
class Run:
    export: bytes
    # Whether a reader got a file before the run.
    has_met_file: bool
    code: int
    output: str
    # What a reader got after the run, and the files that the collector had removed until then.
    files: list[bytes]
    # The export of a run that overlapped with this one, and so may have replaced its file.
    rival: bytes | None = None


@dataclass
class Outcome:
    scenario: Scenario
    mode: str
    # The old file and the exports.
    contents: list[bytes] = field(default_factory=list)
    runs: list[Run] = field(default_factory=list)
    # The collector's downloads.
    taken: list[bytes] = field(default_factory=list)
    # Those whose `rm` has succeeded. The collector drops the others, so their bytes must stay on the server.
    removed: list[bytes] = field(default_factory=list)

    def faults(self) -> list[tuple[str, Run]]:
        """Returns each fault with its run. The collector comes only before the next run."""
        found = [(WRONG_SUCCESS, run) for run in self.runs if run.code == 0 and not self.has_arrived(run)]
        return found + [(HALF_FILE, self.runs[0]) for file in self.taken if not self.is_whole(file)]

    def has_arrived(self, run: Run) -> bool:
        if self.scenario.job.task != "append":
            return run.export in run.files or run.rival in run.files

        old_file = self.contents[0] if self.scenario.old_file else b""
        return records(old_file + run.export) <= records(b"".join(run.files))

    def is_whole(self, file: bytes) -> bool:
        if self.scenario.job.task != "append":
            return file in self.contents

        found = records(file)
        whole = [content for content in self.contents if records(content) <= found]
        return bool(found) and found == records(b"".join(whole))

    def __str__(self) -> str:
        lines = [
            f"{self.mode}: {[kind for kind, _ in self.faults()]} in {self.scenario}",
            f"  taken: {list(map(show, self.taken))}, removed: {list(map(show, self.removed))}",
        ]
        for run in self.runs:
            lines.append(
                f"  {show(run.export)} ended with {run.code}: {list(map(show, run.files))} {run.output[-300:]!r}"
            )
        return "\n".join(lines)


@functools.cache
def content_of(letter: str, size: int) -> bytes:
    return "".join(f"{letter}{number:014}\n" for number in range(size // RECORD_BYTES)).encode()


def records(file: bytes) -> set[bytes]:
    return set(file.splitlines())


def show(file: bytes) -> str:
    """Writes how many bytes a file has of each content."""
    letters = file[::RECORD_BYTES].decode("latin-1").replace("\0", "_")
    return " ".join(f"{letter}{letters.count(letter) * RECORD_BYTES}" for letter in dict.fromkeys(letters))
