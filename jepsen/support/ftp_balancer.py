"""A cluster behind HAProxy. Its nodes have the same ports on different loopback addresses, as machines would."""

import contextlib
import csv
import os
import re
import signal
import socket
from pathlib import Path

from support.ftp_clients import Listener, read_all
from support.ftp_cluster import FtpCluster
from support.processes import soon

DEPLOY = Path(__file__).resolve().parents[2] / "deploy/haproxy"
SHIPPED = (DEPLOY / "haproxy.cfg").read_text() + (DEPLOY / "ftp.cfg").read_text()
BALANCER, CLIENT = "127.0.0.1", "127.0.0.77"


def host(node, proxied=True):
    """Returns the address of a node's listeners with PROXY, or of those without."""
    return f"127.0.{node + 1}.{1 if proxied else 2}"


def span(ports):
    return f"{ports[0]}-{ports[-1]}"


class BalancedCluster(FtpCluster):
    def section(self, node, listeners):
        """Returns a node's settings. The `listeners` of every node are the balancer's."""
        if node == 0:
            self.control_ports = self.reserved.block(2)
        explicit, implicit = self.control_ports
        for tls, port in {"required": explicit, "off": explicit, "implicit": implicit}.items():
            self.listeners[node][tls] = Listener(BALANCER, port, tls, self.certificate)
        self.listeners[node]["direct"] = Listener(host(node, False), explicit, "off", self.certificate)
        return f"""
            sftp.trusted_proxies = ['{BALANCER}']
            [ftp]
            listen = [
                {{ address = '{host(node)}:{explicit}', tls = 'optional', proxy_protocol = 'required' }},
                {{ address = '{host(node)}:{implicit}', tls = 'implicit', proxy_protocol = 'required' }},
                {{ address = '{host(node, False)}:{explicit}', tls = 'optional' }},
            ]
            tls.certificate_file = '{self.certificate}'
            tls.key_file = '{self.certificate.with_suffix(".key")}'
            tls.require_reuse = false
            {self.port_settings(node)}
        """

    def port_settings(self, node):
        return f"passive_ports = '{span(self.passive_ports[node])}'"

    def stop(self):
        """Kills the nodes first, because a drain would wait 3 s for the balancer."""
        for pid in getattr(self, "pids", []):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        super().stop()

    @contextlib.contextmanager
    def haproxy(self, config):
        (self.folder / "haproxy.cfg").write_text(re.sub(r"(?m)^ *(user|group) .*", "", config))
        self.spawn("haproxy", "haproxy", "-db", "-n", 200, "-f", "haproxy.cfg", **self.haproxy_environment())
        try:
            soon(self.pool, 30)
            yield
        finally:
            self.kill("haproxy")

    def haproxy_environment(self):
        """Returns a value on this machine for every address of the shipped files."""
        values = {f"LB_{name}": f"{self.folder}/{name}" for name in ["SOCKET", "BIND", "ADMIN", "STATS"]}
        values["LB_FTP"], values["LB_FTPS"] = (f"{BALANCER}:{port}" for port in self.control_ports)
        for node, admin in enumerate(self.admins):
            own = {
                "NODE": f"127.0.0.1:{self.ports[node]}",
                "ADMIN": admin.partition("//")[2],
                "HEALTH": admin.rpartition(":")[2],
                "HOST": host(node),
                "LB_PASSIVE": f"{BALANCER}:{span(self.passive_ports[node])}",
            }
            values |= {f"{name}{node + 1}": value for name, value in own.items()}
        return {f"FLOTILLA_{name}": value for name, value in values.items()}

    def pool(self):
        """Returns the nodes to which HAProxy gives new control connections."""
        with socket.socket(socket.AF_UNIX) as line:
            line.connect(f"{self.folder}/SOCKET")
            line.sendall(b"show stat ftp 4 -1\n")
            rows = csv.DictReader(read_all(line).decode().splitlines())
        return [node for node, row in enumerate(rows) if row["status"].startswith("UP")]

    def node_of(self, ftp):
        """Returns the node of a control connection, which its passive ports reveal."""
        return self.all_passive_ports.index(ftp.makepasv()[1]) // len(self.passive_ports[0])


class RelayingCluster(BalancedCluster):
    def port_settings(self, node):
        """Makes the nodes relay. The last node has the block of the second, which is a mistake."""
        return f"""
            {super().port_settings(min(node, 1))}
            cluster_ports = '{span(self.all_passive_ports)}'
            relay_port = {self.reserved.block(1)[0]}
        """

    def crossed(self, proxied):
        """Runs a balancer that gives control connections to the first node, and all data connections to the second."""
        # A balancer without PROXY keeps the client's address.
        option = "send-proxy-v2" if proxied else f"source {CLIENT}"
        lines = ["global", f"stats socket {self.folder}/SOCKET", "defaults"]
        lines += [f"timeout {side} 1m" for side in ["connect", "client", "server"]]
        for node, (name, ports) in enumerate({"ftp": self.control_ports, "data": self.all_passive_ports}.items()):
            lines += [f"listen {name}", f"bind {BALANCER}:{span(ports)}", f"server one {host(node, proxied)} {option}"]
        return self.haproxy("\n".join([*lines, ""]))
