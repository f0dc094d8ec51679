"""HAProxy with the shipped configuration, on the host's side of the machines' network."""

import csv
import re
import socket

from deployment import DEPLOY, SLOWDOWN
from machines import BED
from support.processes import Processes, soon

CONTROL = ("127.0.0.1", 9999)


class Balancer(Processes):
    address = ("10.0.0.10", 22)

    def start(self):
        text = (DEPLOY / "haproxy/haproxy.cfg").read_text()
        # This host has two addresses, and the nodes trust only one as a proxy.
        text = text.replace("\ndefaults\n", f"\ndefaults\n  source {self.address[0]}\n")
        # The health checks follow the nodes' clocks.
        text = re.sub(r"(inter|timeout check) (\d+)", lambda found: f"{found[1]} {int(found[2]) * SLOWDOWN}", text)
        (BED / "haproxy.cfg").write_text(text)

        self.spawn("haproxy", "haproxy", "-db", "-f", "haproxy.cfg", FLOTILLA_LB_SOCKET=f"{CONTROL[0]}:{CONTROL[1]}")
        self.await_all_nodes()

    def command(self, line):
        with socket.create_connection(CONTROL) as control:
            control.sendall(f"{line}\n".encode())
            return control.makefile().read()

    def nodes_up(self):
        # The type 4 selects the servers of a backend.
        rows = csv.DictReader(self.command("show stat nodes 4 -1").splitlines())
        return sum(row["status"] == "UP" for row in rows)

    def has_a_node(self):
        return self.nodes_up() > 0

    def await_all_nodes(self):
        soon(lambda: self.nodes_up() == 3, 300)


BALANCER = Balancer(BED)
