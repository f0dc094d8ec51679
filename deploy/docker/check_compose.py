"""Runs the Compose file's services by the commands of docs/containers.md: `check_compose.py FLOTILLA`."""

import json
import shlex
import shutil
import signal
import sys
from pathlib import Path
from typing import Any

import yaml  # type: ignore[import-untyped]
from sandbox import DOCKER, ENTRYPOINT, NETWORK, UID, Container, isolated, manual, sftp, shell, until


class Compose:
    """Does what the manual asks of `docker`. A service without a fixed address gets a new one each time."""

    def __init__(self, scratch: Path, program: Path) -> None:
        self.scratch, self.program = scratch, program
        self.services: dict[str, Any] = yaml.safe_load((DOCKER / "compose.yaml").read_text())["services"]
        self.containers: dict[str, Container] = {}
        self.last_host = 1

    def run(self, block: str) -> None:
        for line in block.splitlines():
            match shlex.split(line):
                case ["cd", "deploy/docker"]:
                    pass
                case ["docker", "compose", "up", *_]:
                    for name in self.services:
                        self.up(name)
                case ["docker", "compose", "exec", name, *command]:
                    self.exec(name, f"{shlex.join(command)} <{self.scratch}/key.pub")
                case ["docker", "compose", "rm", "--stop", "--force", *names]:
                    for name in names:
                        self.remove(name)
                case ["docker", "volume", "rm", name]:
                    shutil.rmtree(self.scratch / name)
                case _:
                    sys.exit(f"this check does not know the command: {line}")

    def exec(self, name: str, command: str) -> str:
        return shell(f"{self.containers[name].enter()} {command}")

    def remove(self, name: str) -> None:
        container = self.containers.pop(name)
        container.send(signal.SIGTERM)
        until(f"{name} ends", lambda: not container.runs())
        shell(f"ip -n {name} link delete eth0; ip netns delete {name}; ip neighbour flush dev lan")

    def up(self, name: str) -> None:
        if name in self.containers:
            return
        service = self.services[name]
        for other, need in service.get("depends_on", {}).items():
            if need["condition"] == "service_healthy":
                until(f"{other} is healthy", self.containers[other].is_ready)
        container = self.containers[name] = Container(self.scratch, self.program, name, self.host(service))
        (self.scratch / "hosts").write_text("".join(f"{one.address} {one.name}\n" for one in self.containers.values()))
        container.environment |= service.get("environment", {})
        for volume in service["volumes"]:
            source, target, mode = [*volume.split(":"), "rw"][:3]
            folder = DOCKER / source if "/" in source else self.scratch / f"docker_{source}"
            if not folder.exists():
                shell(f"install -d -o {UID} -g {UID} -m 700 {folder}")
            container.mounts[target] = (folder, mode)
        if name == "balancer":
            container.mounts["/tmp"] = (container.folder, "rw")
            container.start(["haproxy", "-f", "/usr/local/etc/haproxy/haproxy.cfg"], uid=0)
        else:
            command = service.get("entrypoint", ENTRYPOINT) + service.get("command", [])
            container.start([word.replace("$$", "$") for word in command])

    def host(self, service: Any) -> int:
        if isinstance(service["networks"], dict):
            return int(service["networks"]["sftp"]["ipv4_address"].removeprefix(f"{NETWORK}."))
        self.last_host += 1
        return self.last_host

    def until_three_voters(self) -> list[Any]:
        def nodes() -> Any:
            return json.loads(self.exec("node2", "flotilla cluster status -o json"))["nodes"]

        for name in ["node1", "node2", "node3"]:
            until(f"{name} is ready", self.containers[name].is_ready)
        until("three voters", lambda: sorted(node["role"] for node in nodes()) == ["leader", "voter", "voter"])
        return list(nodes())

    def until_balanced(self) -> None:
        """Waits until HAProxy sends clients to all three nodes."""
        figures = "nsenter --net=/run/netns/balancer curl -s 'http://127.0.0.1:8404/;csv' || true"

        def states() -> list[str]:
            return [line.split(",")[36] for line in shell(figures).splitlines() if line.startswith("nodes,node")]

        until("HAProxy reaches all nodes", lambda: states() == ["L7OK"] * 3 and ",DOWN" not in shell(figures))


def check(scratch: Path, program: Path) -> None:
    compose = Compose(scratch, program)
    shell("ssh-keygen -q -t ed25519 -N '' -f key", scratch)
    # The last command would ask for a password on a terminal. It gets the key on standard input instead.
    compose.run(f"{manual('Compose')[0].strip()} --no-password --key-file /dev/stdin")
    numbers = {node["name"]: node["id"] for node in compose.until_three_voters()}
    assert numbers == {"node1": 1, "node2": 2, "node3": 3}, numbers
    first = numbers["node1"]
    compose.until_balanced()
    sftp(scratch, compose.containers["balancer"].address, "put key.pub")

    compose.run(manual("Replace a node's volume")[0].replace(" ID", f" {first}"))
    assert first not in [node["id"] for node in compose.until_three_voters()]
    compose.until_balanced()
    sftp(scratch, compose.containers["balancer"].address, "ls key.pub")


if __name__ == "__main__":
    with isolated() as folder:
        check(folder, Path(sys.argv[1]).resolve())
