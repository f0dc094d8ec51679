"""Shared fixtures: a partner's untidy machine, and two servers on port 22. All penalties are at their defaults."""

import contextlib
import os
import shutil
from pathlib import Path

import pytest
from hosts import FLOTILLA, SSHD, PublicCluster, Sshd
from machine import Machine, Server, make_accounts, make_home
from support.processes import run


@pytest.fixture(scope="session", autouse=True)
def namespaces():
    """Gives the namespaces of `pytest.sh` their addresses and accounts."""
    for kind in ["net", "mnt"]:
        assert not Path(f"/proc/{os.getppid()}/ns/{kind}").samefile(f"/proc/self/ns/{kind}"), "start with pytest.sh"
    run("ip", "link", "set", "lo", "up")
    for address in [FLOTILLA, SSHD]:
        run("ip", "address", "add", address, "dev", "lo")
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    make_accounts()


@pytest.fixture(scope="session")
def first_home(tmp_path_factory):
    return make_home(tmp_path_factory.mktemp("home"))


@pytest.fixture
def machine(first_home, tmp_path):
    yield from Machine(tmp_path).serve(first_home)


@pytest.fixture(scope="session")
def cluster(tmp_path_factory):
    yield from PublicCluster(tmp_path_factory.mktemp("cluster"), FLOTILLA).serve(nodes=2)


@pytest.fixture
def flotilla(cluster, machine):
    """A new user on the shared cluster. The test fails if it leaves the machine's address banned."""
    yield cluster.partner(machine)
    banned = cluster.get("logins/held")["addresses"]
    if banned:
        cluster.cli("login", "release", FLOTILLA)
    assert banned == []


@pytest.fixture
def flotilla_with(machine, tmp_path_factory):
    """Starts a node with other settings, and returns a user on it."""
    with contextlib.ExitStack() as stack:

        def start(settings="", nodes=1):
            own = PublicCluster(tmp_path_factory.mktemp("own"), "192.0.2.3")
            run("ip", "address", "replace", own.address, "dev", "lo")
            return stack.enter_context(contextlib.contextmanager(own.serve)(settings, nodes)).partner(machine)

        yield start


@pytest.fixture(scope="session")
def sshd_process(tmp_path_factory):
    yield from Sshd(tmp_path_factory.mktemp("sshd")).serve()


@pytest.fixture
def sshd(sshd_process, machine):
    server = Server(SSHD, "partner", Path("/run/partner"))
    shutil.rmtree(server.home, ignore_errors=True)
    run("install", "-D", "-o", server.user, machine.key.with_suffix(".pub"), server.home / ".ssh/authorized_keys")
    shutil.chown(server.home, server.user)
    return machine.meet(server)


@pytest.fixture(params=["flotilla", "sshd"])
def server(request):
    return request.getfixturevalue(request.param)
