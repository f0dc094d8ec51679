"""Updates the gate's own checkout, and runs `.ci/run` there.

Cargo judges by paths and file times. In this checkout only a changed file gets a new time, so a fresh clone reuses the
last run's build. Developers can also go on editing while the gate runs.
"""

import argparse
import contextlib
import fcntl
import os
import re
import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import TextIO

from git import git

MAX_SECONDS = 4 * 3600
STOP_SECONDS = 60

# These variables find tools and registries. Any other, such as ARGS or FLOTILLA_SEEDS, could weaken a recorded pass.
KEPT_VARIABLES = re.compile(
    r"HOME|PATH|USER|LOGNAME|SHELL|TERM|TMPDIR|XDG_CACHE_HOME|CHROMIUM|JAVA_HOME|APT_CONFIG|DEBIAN_FRONTEND"
    r"|CARGO_(HOME|BUILD_JOBS|HTTP_.*|NET_.*|REGISTR.*)|RUSTUP_(HOME|DIST_SERVER|AUTO_INSTALL)"
    r"|(PIP|PYENV|NPM_CONFIG|CONDA|MAMBA)_.*|.*(PROXY|SSL_CERT_.*|CA_CERTS|CA_BUNDLE|CAINFO)",
    re.IGNORECASE,
)


def update(checkout: Path, source: Path, only_committed: bool) -> str:
    """Gives `checkout` the files of `source`, and returns a description of them."""
    git(source, "init", "--quiet", checkout)
    is_clean = (source / ".git").exists() and not git(source, "status", "--porcelain", "--untracked-files=all")

    if is_clean or only_committed:
        git(checkout, "fetch", "--quiet", "--depth=1", source, "HEAD")
        commit = git(checkout, "rev-parse", "FETCH_HEAD")
        description = f"the commit {commit[:8]}" + ("" if is_clean else ", WITHOUT the uncommitted changes")
    else:
        commit = commit_files(checkout, source)
        description = f"the files of {source}, with uncommitted changes"

    git(checkout, "checkout", "--quiet", "--force", "--detach", commit)
    git(checkout, "clean", "--quiet", "-ffdx", "--exclude=/target", "--exclude=node_modules")
    return description


def commit_files(checkout: Path, source: Path) -> str:
    """Stores the files of `source` as a commit in `checkout`."""
    # The checkout's own index must stay as it is, or git would write all files again.
    index = checkout / ".git/source-index"
    index.unlink(missing_ok=True)
    environment = os.environ | {"GIT_DIR": str(checkout / ".git"), "GIT_WORK_TREE": ".", "GIT_INDEX_FILE": str(index)}

    subprocess.run(["git", "add", "--all"], cwd=source, env=environment, check=True)
    tree = subprocess.check_output(["git", "write-tree"], cwd=source, env=environment, text=True).strip()
    return git(checkout, "-c", "user.name=gate", "-c", "user.email=", "commit-tree", "-m", "Uncommitted files", tree)


def stop(gate: subprocess.Popen[bytes]) -> None:
    """Ends the gate's processes. The tests stop their servers on SIGINT, but a shell's background job ignores it."""
    with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
        os.killpg(gate.pid, signal.SIGINT)
        gate.wait(STOP_SECONDS)

    with contextlib.suppress(ProcessLookupError):
        os.killpg(gate.pid, signal.SIGTERM)


def supervise(command: list[str], lock: TextIO) -> int:
    """Runs the gate until it ends, a signal stops it, or its time is over. Returns the exit code."""
    received: list[int] = []
    for number in [signal.SIGINT, signal.SIGTERM, signal.SIGHUP]:
        is_under_nohup = number == signal.SIGHUP and signal.getsignal(number) == signal.SIG_IGN
        if not is_under_nohup:
            signal.signal(number, lambda number, _: received.append(number))

    # This shell holds the lock until the gate ends, even if this process is killed. No server inherits it.
    lock_holder = ["sh", "-c", 'trap : INT; ("$@" </dev/null); exit', "gate"]
    gate = subprocess.Popen([*lock_holder, *command], stdin=lock, start_new_session=True)

    deadline = time.monotonic() + MAX_SECONDS
    while gate.poll() is None and not received and time.monotonic() < deadline:
        with contextlib.suppress(subprocess.TimeoutExpired):
            gate.wait(1)

    status = gate.poll()
    stop(gate)
    if status is None:
        cause = "by a signal" if received else f"after {MAX_SECONDS // 3600} hours"
        print(f"== the gate was stopped {cause}. The next run continues with the suites that are left.")
        return 130
    return status


def main() -> int:
    parser = argparse.ArgumentParser(prog=".ci/run", description="Runs the gate. TESTING.md describes it.")
    parser.add_argument("--full", action="store_true", help="also run the suites of `make check`")
    parser.add_argument("--all", action="store_true", help="run all suites, even those that have passed before")
    parser.add_argument("--committed", action="store_true", help="leave out uncommitted changes, as `make check` does")
    arguments = parser.parse_args()
    if os.geteuid() != 0:
        sys.exit("The gate needs root, because it installs servers. `make verify` and `make test` need none.")

    for name in list(os.environ):
        if not KEPT_VARIABLES.fullmatch(name):
            del os.environ[name]

    # The ordinary user of `make test` must be able to read the checkout.
    os.umask(0o022)
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "flotilla-ci").resolve()
    cache.mkdir(parents=True, exist_ok=True)
    os.environ.update(FLOTILLA_GATE=str(cache), LANG="C.UTF-8", PYTHONUNBUFFERED="1")

    with open(cache / "lock", "w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit(f"Another run of the gate uses {cache}. Wait for it, or stop it.")

        checkout = cache / "checkout"
        description = update(checkout, Path.cwd(), arguments.committed)
        print(f"== checking {description}, in {checkout}", flush=True)

        command = [str(checkout / ".ci/run")]
        if arguments.full or arguments.all:
            command.append("--full")
        if arguments.all:
            command.append("--all")

        status = supervise(command, lock)
        print(f"== this result is for {description}")
        return status


if __name__ == "__main__":
    sys.exit(main())
