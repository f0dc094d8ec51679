"""The servers that take the jobs: three nodes, and sshd. Both stand behind the shipped HAProxy file."""

# mypy: disable-error-code="import-not-found, import-untyped, misc"
import contextlib
import getpass
import os
import re
import signal
import socket
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import paramiko
from support.cluster import Client, Cluster
from support.ftp_balancer import DEPLOY
from support.ftp_ports import FIRST_SFTP_PORT
from support.processes import Processes, free_port, soon
from support.servers import ok

DYING_NODE = 1
DEFAULT_MODE = "whole"


@dataclass
class Site:
    """A partner's account, and a reader of its files."""

    # An upload mode, or `sshd`.
    mode: str
    login: str
    key: Path
    root: str
    balancer_port: int
    # The port of the server that `kill` ends.
    dying_port: int
    kill: Callable[[], None]
    log_in_reader: Callable[[], Any]
    # Returns the client's port of each session that may still store a file.
    session_ports: Callable[[], set[int]]


def start_balancer(owner: Any, config: str, ports: list[int], health_ports: list[str]) -> int:
    """Starts the SFTP part of a configuration, and returns its port."""
    port = int(free_port())
    values = {"FLOTILLA_LB_BIND": f"127.0.0.1:{port}"}
    values |= {f"FLOTILLA_NODE{node}": f"127.0.0.1:{own}" for node, own in enumerate(ports, 1)}
    values |= {f"FLOTILLA_HEALTH{node}": own for node, own in enumerate(health_ports, 1)}

    sftp_part = config[: config.index("frontend admin")]
    (owner.folder / "haproxy.cfg").write_text(re.sub(r"(?m)^ *(user|group|stats) .*", "", sftp_part))
    owner.spawn("haproxy", "haproxy", "-db", "-n", 400, "-f", "haproxy.cfg", **values)
    soon(lambda: greets(port))
    return port


def greets(port: int) -> bool:
    with socket.create_connection(("127.0.0.1", port), timeout=10) as line:
        return line.recv(4) == b"SSH-"


class Nodes(Cluster):
    def start(self) -> None:
        offset = self.reserved.offset()
        self.options = ["--port-offset", offset]
        proxied_ports = [free_port() for _ in range(3)]
        for node, port in enumerate(proxied_ports):
            folder = self.folder / f"node{node + 1}/conf.d"
            folder.mkdir(parents=True)
            (folder / "balancer.toml").write_text(f"""
                sftp.trusted_proxies = ['127.0.0.1']
                sftp.listen = [
                    {{ address = '127.0.0.1:{FIRST_SFTP_PORT + offset + node}' }},
                    {{ address = '127.0.0.1:{port}', proxy_protocol = 'required' }},
                ]
            """)
        super().start()

        health_ports = [admin.rpartition(":")[2] for admin in self.admins]
        self.balancer_port = start_balancer(self, (DEPLOY / "haproxy.cfg").read_text(), proxied_ports, health_ports)

    def site(self, mode: str, store: Any, proxy_url: str = "") -> Site:
        """With a proxy, only the partner reaches the store through it."""
        place = store.place()
        home = (
            {"filesystem": store.filesystem(place, store.url)} if store.url else {"home_dir": f"{store.folder}/{place}"}
        )
        partner = self.record(**home)
        # The default mode is left unset, so that the tests run what an operator gets without a choice.
        if mode != DEFAULT_MODE:
            partner["filters"] = {"upload_mode": mode}
        if proxy_url:
            partner["filesystem"] = store.filesystem(place, proxy_url)
        reader = self.record(**home)
        for record in [partner, reader]:
            ok(self.rest("POST", "users", record))

        return Site(
            mode=mode,
            login=partner["username"],
            key=self.key,
            root="",
            balancer_port=self.balancer_port,
            dying_port=self.ports[DYING_NODE],
            kill=lambda: self.restart(DYING_NODE),
            log_in_reader=lambda: self.client(reader["username"]),
            session_ports=self.session_ports,
        )

    def session_ports(self) -> set[int]:
        sessions = ok(self.rest("GET", "connections")).json()
        return {int(session["remote_address"].rpartition(":")[2]) for session in sessions}


class Sshd(Processes):
    """Two listeners on one folder, so that one can die."""

    def start(self, nodes: Nodes) -> None:
        if os.getuid() == 0:
            Path("/run/sshd").mkdir(exist_ok=True)
        self.key = nodes.key
        (self.folder / "keys").write_text(nodes.public_key)
        (self.folder / "config").write_text(f"""
            ListenAddress 127.0.0.1
            HostKey {self.key}
            AuthorizedKeysFile {self.folder}/keys
            AuthenticationMethods publickey
            StrictModes no
            PidFile none
            MaxStartups 200
            Subsystem sftp internal-sftp
        """)

        self.ports = {name: free_port() for name in ["lasting", "dying"]}
        for name, port in self.ports.items():
            self.spawn(name, "/usr/sbin/sshd", "-D", "-e", "-f", self.folder / "config", "-p", port)
        soon(lambda: all(map(greets, self.ports.values())))

        # sshd has neither a health check nor the PROXY protocol.
        config = re.sub(r"(?m)^ *default-server .*", "", (DEPLOY / "haproxy.cfg").read_text())
        self.balancer_port = start_balancer(self, config, [self.ports["lasting"]] * 3, [])

    def site(self) -> Site:
        login = getpass.getuser()
        return Site(
            mode="sshd",
            login=login,
            key=self.key,
            root=str(self.folder),
            balancer_port=self.balancer_port,
            dying_port=self.ports["dying"],
            kill=lambda: kill_descendants(self.running["dying"].pid),
            log_in_reader=lambda: Client.log_in(self.ports["lasting"], login, pkey=paramiko.PKey.from_path(self.key)),
            # sshd has stored each byte before it answers the WRITE.
            session_ports=set,
        )


def kill_descendants(parent: int) -> None:
    for status in Path("/proc").glob("[0-9]*/status"):
        with contextlib.suppress(OSError):
            if f"PPid:\t{parent}\n" in status.read_text():
                kill_descendants(int(status.parent.name))
                os.kill(int(status.parent.name), signal.SIGKILL)
