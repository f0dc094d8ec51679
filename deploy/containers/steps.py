"""Steps that the tests of the image, of Compose and of the pod share. They work in the current folder."""

import socket
from pathlib import Path

from sandbox import shell, until

SFTP = "sftp -F /dev/null -oUserKnownHostsFile=known -oStrictHostKeyChecking=accept-new -i key -b - -P 2022"
# The job outlives the hook, so the container's first process inherits it.
HOOK = """#!/bin/sh
tail --pid $$ --sleep-interval 0.1 --follow /dev/null >/dev/null 2>&1 &
echo $! >>/dev/shm/jobs
"""
ACTIONS = '[actions]\nexecute_on = ["upload"]\nhook = "/etc/flotilla/conf.d/hook"\n'


def sftp(command: str) -> None:
    """Runs a command as `partner` on the published port. The host key must never change."""
    shell(f"echo {command} | {SFTP} partner@127.0.0.1")


def greets(address: str, header: bytes = b"") -> bool:
    """Returns whether an SSH server answers after `header`."""
    try:
        with socket.create_connection((address, 2022), timeout=10) as connection:
            connection.sendall(header + b"SSH-2.0-test\r\n")
            return connection.recv(4) == b"SSH-"
    except ConnectionError:
        return False


def inspect(container: str, field: str) -> str:
    return shell(f"podman container inspect --format '{{{{.{field}}}}}' {container}").strip()


def until_logged(container: str, text: str) -> None:
    until(f"{container} logs {text}", lambda: text in shell(f"podman logs {container} 2>&1"))


def until_ready(container: str) -> None:
    request = r'exec 3<>/dev/tcp/127.0.0.1/8081; printf "GET /readyz HTTP/1.0\r\n\r\n" >&3; head -1 <&3'

    def is_ready() -> bool:
        assert inspect(container, "State.Status") != "exited", f"{container} has ended"
        return " 200 " in shell(f"podman exec {container} bash -c '{request}' || true")

    until(f"{container} is ready", is_ready)


def add_partner(command: str) -> None:
    """Runs a `user add` command with a key in place of the password, which needs a terminal."""
    shell(f"{command.strip().replace(' -it ', ' -i ')} --no-password --key-file /dev/stdin <key.pub")


def write_hook(folder: Path) -> None:
    """Configures an upload hook in the folder that will be the container's `conf.d`."""
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "actions.toml").write_text(ACTIONS)
    (folder / "hook").write_text(HOOK)
    (folder / "hook").chmod(0o755)


def uploads_leave_no_zombies(container: str) -> None:
    def jobs() -> list[str]:
        return shell(f"podman exec {container} cat /dev/shm/jobs || true").split()

    def processes() -> set[str]:
        return set(shell(f"podman exec {container} ls /proc").split())

    for number in range(5):
        sftp(f"put key.pub {number}")

    until("each upload's hook has started its job", lambda: len(jobs()) == 5)
    until("the jobs are reaped", lambda: processes().isdisjoint(jobs()))
