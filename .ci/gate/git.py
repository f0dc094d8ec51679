"""Runs git."""

import subprocess
from pathlib import Path


def git(folder: Path, *words: str | Path) -> str:
    """Returns the output of a command, which must succeed."""
    return subprocess.check_output(["git", "-C", folder, *words], text=True).rstrip("\n")
