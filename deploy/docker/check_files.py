"""Checks the build's files, and when the entrypoint creates a cluster: `check_files.py FLOTILLA`. It needs no root."""

import os
import shutil
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import takewhile
from pathlib import Path

import yaml  # type: ignore[import-untyped]

DOCKER = Path(__file__).resolve().parent
REPOSITORY = DOCKER.parents[1]


def one_service_builds_the_image() -> None:
    services = yaml.safe_load((DOCKER / "compose.yaml").read_text())["services"].values()
    builder, *others = [service for service in services if "build" in service]
    assert not others, "several services build the image"
    users = [service for service in services if service["image"] == builder["image"] and service is not builder]
    assert all(service.get("pull_policy") == "never" for service in users), "a service would pull the local image"


def the_build_leaves_out_what_git_ignores() -> None:
    ignored = {line.strip("/") for line in (REPOSITORY / ".gitignore").read_text().split() if line.endswith("/")}
    missing = {f"**/{name}" for name in ignored} - set((REPOSITORY / ".dockerignore").read_text().splitlines())
    assert not missing, f".dockerignore lacks {missing}"


def free_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


@contextmanager
def first_start(program: str, folder: Path, variables: dict[str, str]) -> Iterator[tuple[bool, str]]:
    """Starts a first node on an empty volume. Yields whether it serves a new cluster, and its output so far."""
    own = Path(tempfile.mkdtemp(dir=folder))
    (own / "files").mkdir()
    (own / "flotilla.toml").write_text(f'storage = [{{ name = "files", path = "{own}/files" }}]')
    environment = {f"FLOTILLA_{section}__LISTEN": free_address() for section in ["PEERS", "ADMIN"]} | {
        "PATH": os.environ["PATH"],
        "FLOTILLA_PROGRAM": program,
        "FLOTILLA_CONFIG": str(own / "flotilla.toml"),
        "FLOTILLA_NODE__DATA": str(own / "data"),
        "FLOTILLA_SFTP__LISTEN": f'[{{ address = "{free_address()}" }}]',
        "FLOTILLA_FIRST": "1",
        "FLOTILLA_SHARED": str(own / "files"),
        "FLOTILLA_JOIN_TOKEN_FILE": str(own / "no-token"),
        "FLOTILLA_JOIN_WAIT": "1",
    }
    command = ["/bin/sh", str(DOCKER / "entrypoint.sh")]
    with subprocess.Popen(command, env=environment | variables, stderr=subprocess.PIPE, text=True) as node:
        try:
            assert node.stderr
            output = "".join(takewhile(lambda line: '"message":"serving"' not in line, node.stderr))
            yield (own / "data/identity").exists(), output
        finally:
            node.kill()


def only_a_node_without_a_sign_of_a_cluster_creates_one(program: str, folder: Path) -> None:
    for name in ["shared", "no-bash"]:
        (folder / name).mkdir()
    for tool in ["find", "timeout"]:
        (folder / "no-bash" / tool).symlink_to(shutil.which(tool) or tool)
    (folder / "token").write_text("not a token")
    shared, alive = str(folder / "shared"), free_address()
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        waiting = f"127.0.0.1:{closed.getsockname()[1]}"
        no_sign = {"FLOTILLA_SHARED": shared, "FLOTILLA_OTHER_NODES": waiting, "FLOTILLA_HEALTH__LISTEN": alive}
        signs = {
            "shows that one exists": {"FLOTILLA_SHARED": shared},
            "cannot be read": {"FLOTILLA_SHARED": str(folder / "missing")},
            f"a node answers at {alive}": {"FLOTILLA_OTHER_NODES": f"{waiting} {alive}"},
            "cannot tell": {"FLOTILLA_OTHER_NODES": waiting, "PATH": str(folder / "no-bash")},
            "token": {"FLOTILLA_JOIN_TOKEN_FILE": str(folder / "token")},
        }
        with first_start(program, folder, no_sign) as (created, output):
            assert created, output
            for reason, variables in signs.items():
                with first_start(program, folder, variables) as (created, output):
                    assert not created and reason in output, f"{variables}: created={created}: {output}"


if __name__ == "__main__":
    one_service_builds_the_image()
    the_build_leaves_out_what_git_ignores()
    with tempfile.TemporaryDirectory() as scratch:
        only_a_node_without_a_sign_of_a_cluster_creates_one(os.path.abspath(sys.argv[1]), Path(scratch))
