"""Tests that the shipped HAProxy files notice a client whose line is lost."""

import pytest
from support.ftp_balancer import SHIPPED, BalancedCluster
from support.ftp_clients import PASSWORD
from support.ftp_cluster import FtpUser
from support.processes import Processes, run, soon

NEAR, FAR = "198.51.100.1", "198.51.100.2"


class Balanced(BalancedCluster):
    def section(self, node, listeners):
        sftp = f"127.0.0.1:{2022 + self.options[1] + node}"
        return f"sftp.listen = [{{ address = '{sftp}', proxy_protocol = 'required' }}]" + super().section(
            node, listeners
        )

    def haproxy_environment(self):
        """Makes HAProxy listen on all addresses."""
        given = super().haproxy_environment() | {"FLOTILLA_LB_BIND": f"{NEAR}:22"}
        return {name: value.replace("127.0.0.1", NEAR) if "_LB_" in name else value for name, value in given.items()}


class FarMachine(Processes):
    """A network namespace behind a line that can be cut."""

    def start(self):
        run("ip", "netns", "add", "far")
        run("ip", "link", "add", "near", "up", "type", "veth", "peer", "name", "far", "netns", "far")
        run("ip", "address", "add", f"{NEAR}/24", "dev", "near")
        run("ip", "-n", "far", "address", "add", f"{FAR}/24", "dev", "far")
        self.set_line("up")

    def set_line(self, state):
        run("ip", "-n", "far", "link", "set", "far", state)

    def stop(self):
        super().stop()
        run("ip", "link", "delete", "near")
        run("ip", "netns", "delete", "far")


@pytest.fixture
def cluster(tmp_path_factory):
    yield from Balanced(tmp_path_factory.mktemp("balanced")).serve()


@pytest.fixture
def far(tmp_path):
    yield from FarMachine(tmp_path).serve()


def test_a_partner_with_one_session_is_back_soon_after_its_line_is_lost(cluster, far):
    """Linux's defaults would take over twelve minutes."""
    places = [f"sftp://{NEAR}/", f"ftp://{NEAR}:{cluster.control_ports[0]}/"]
    transfers = [["-T", "/dev/zero"], ["-o", "/dev/null"], ["-T", "-"]]
    partners = [(FtpUser(cluster, cluster.files, max_sessions=1), place, way) for place in places for way in transfers]

    def curl(user):
        return ["curl", "-q", "-sSk", "--noproxy", "*", "--ssl-reqd", "-u", f"{user.name}:{PASSWORD}"]

    with cluster.haproxy(SHIPPED):
        for user, place, way in partners:
            with open(user.home / "large", "wb") as file:
                file.truncate(1 << 30)
            far.spawn(user.name, "ip", "netns", "exec", "far", *curl(user), "--limit-rate", "1M", *way, f"{place}large")
            soon(lambda user=user: any(session.get("active_transfers") for session in user.sessions()))
        far.set_line("down")
        soon(lambda: [run(*curl(user), place) for user, place, _ in partners], 120)
