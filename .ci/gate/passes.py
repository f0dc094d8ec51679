"""Stores the last result of each suite for each state of its inputs."""

import json
import time
from dataclasses import asdict, dataclass, field
from pathlib import Path

MAX_AGE_SECONDS = 30 * 24 * 3600


@dataclass
class Result:
    has_passed: bool = False
    # What has failed with these inputs before it passed: single tests, or the whole suite.
    second_tries: list[str] = field(default_factory=list)


class Passes:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        folder.mkdir(parents=True, exist_ok=True)

        for file in folder.iterdir():
            if time.time() - file.stat().st_mtime > MAX_AGE_SECONDS:
                file.unlink()

    def read(self, suite: str, key: str) -> Result:
        """Returns the stored result. A missing or damaged one is no pass."""
        try:
            return Result(**json.loads((self.folder / f"{suite}-{key}").read_text()))
        except (OSError, ValueError, TypeError):
            return Result()

    def write(self, suite: str, key: str, result: Result) -> None:
        (self.folder / f"{suite}-{key}").write_text(json.dumps(asdict(result)))
