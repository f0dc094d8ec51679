"""Runs the image's commands as processes in Linux namespaces, for checks without a container engine. It needs root.

A container has its own address, host name, process ids and mounts. Its root is this machine's, read-only, below the
files that the Dockerfile adds. Nothing in the sandbox can reach another network.
"""

import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

DOCKER = Path(__file__).resolve().parent
REPOSITORY = DOCKER.parents[1]
ENTRYPOINT = ["/usr/bin/flotilla-entrypoint", "serve"]
UID = 10022
NETWORK = "172.29.22"
PATIENCE_SECONDS = 120


def shell(script: str, folder: Path | None = None) -> str:
    command = ["bash", "-euo", "pipefail", "-c", script]
    done = subprocess.run(
        command, cwd=folder, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=300, check=False
    )
    assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}"
    return done.stdout


def until(what: str, holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not holds():
        assert time.monotonic() < deadline, f"never happened: {what}"
        time.sleep(0.1)


def manual(heading: str, page: str = "containers.md") -> list[str]:
    """Returns the shell blocks of a section of a page."""
    section = (REPOSITORY / "docs" / page).read_text().split(f"# {heading}\n")[1].split("\n##")[0]
    return re.findall(r"```sh\n(.*?)```", section, re.DOTALL)


@contextmanager
def isolated() -> Iterator[Path]:
    """Runs this script again in namespaces whose processes all end with it. Yields a scratch folder there."""
    if os.getpid() != 1:
        unshare = ["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
        with tempfile.TemporaryDirectory() as folder:
            environment = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
            sys.exit(subprocess.call([*unshare, sys.executable, *sys.argv], env=environment | {"SANDBOX": folder}))
    scratch = Path(os.environ["SANDBOX"])
    os.umask(0o022)
    shell(f"""mount -t tmpfs tmpfs /run; mount -t tmpfs tmpfs {scratch}; touch {scratch}/hosts
        ip link set lo up; ip link add lan up type bridge; ip address add {NETWORK}.1/24 dev lan""")
    try:
        yield scratch
    except BaseException:
        for log in sorted(scratch.glob("*.log")):
            print(f"== {log.name}", *log.read_text().splitlines()[-12:], sep="\n", flush=True)
        raise


class Container:
    """A container at the address NETWORK.`host`. It can be started again after it has ended."""

    def __init__(self, scratch: Path, program: Path, name: str, host: int) -> None:
        self.name, self.address, self.log = name, f"{NETWORK}.{host}", scratch / f"{name}.log"
        self.folder = Path(tempfile.mkdtemp(dir=scratch))
        self.mounts = {"/usr/bin/flotilla": (program, "ro"), "/etc/hosts": (scratch / "hosts", "ro")}
        self.environment = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOSTNAME": name}
        self.environment |= dict(re.findall(r"^ENV (\w+)=(.*)", (DOCKER / "Dockerfile").read_text(), re.MULTILINE))
        self.process: subprocess.Popen[bytes] | None = None
        self.log.write_text("")
        shell(
            f"""install -D -m 755 {DOCKER}/entrypoint.sh image{ENTRYPOINT[0]}
            install -D -m 644 {DOCKER}/flotilla.toml image/etc/flotilla/flotilla.toml
            echo multi on >image/etc/host.conf; mkdir root
            [ ! -e /run/netns/{name} ] || exit 0
            ip netns add {name}; ip link add veth{host} up master lan type veth peer name eth0 netns {name}
            ip -n {name} address add {self.address}/24 dev eth0; ip -n {name} link set eth0 up
            ip -n {name} link set lo up""",
            self.folder,
        )

    def start(self, command: list[str], uid: int = UID) -> None:
        steps = [f"hostname {self.name}"]
        for target, (source, _) in self.mounts.items():
            steps.append(f"mkdir -p image{target}" if source.is_dir() else f"install -D /dev/null image{target}")
        steps.append("mount -t overlay overlay -o lowerdir=image:/ root")
        steps.append("mount -t proc proc root/proc; mount --rbind /dev root/dev")
        steps += [f"mount --bind -o {mode} {source} root{target}" for target, (source, mode) in self.mounts.items()]
        steps.append(f'exec chroot --userspec={uid}:{uid} root "$@"')
        namespaces = f"nsenter --net=/run/netns/{self.name} unshare --mount --uts --pid --fork --kill-child".split()
        with self.log.open("a") as log:
            self.process = subprocess.Popen(
                [*namespaces, "sh", "-ec", "\n".join(steps), "sh", *command],
                cwd=self.folder,
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        until(
            f"{self.name} starts", lambda: not self.runs() or Path(f"/proc/{self.pid()}/root{ENTRYPOINT[0]}").exists()
        )

    def runs(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def pid(self) -> int | None:
        """Returns the id of the container's first process."""
        assert self.process
        found = subprocess.run(["pgrep", "-P", str(self.process.pid)], capture_output=True, check=False).stdout
        return int(found) if found else None

    def send(self, number: signal.Signals) -> None:
        if self.runs() and (pid := self.pid()):
            with suppress(ProcessLookupError):
                os.kill(pid, number)

    def enter(self) -> str:
        """Returns the words that run a command in the container, as `docker exec` does."""
        variables = [f"{name}={value}" for name, value in self.environment.items()]
        nsenter = f"{shutil.which('nsenter')} --target {self.pid()} --all --root --wd -S {UID} -G {UID}"
        return f"env -i {shlex.join(variables)} {nsenter}"

    def is_ready(self) -> bool:
        try:
            urllib.request.urlopen(f"http://{self.address}:8081/readyz", timeout=2).close()
        except OSError:
            return False
        return True


def sftp(scratch: Path, address: str, command: str) -> None:
    """Runs a command as the user `partner`, with the key `scratch`/key. The host key must never change."""
    options = "-F /dev/null -oHostKeyAlias=cluster -oUserKnownHostsFile=known -oStrictHostKeyChecking=accept-new"
    shell(f"echo {command} | sftp {options} -i key -b - -P 2022 partner@{address}", scratch)
