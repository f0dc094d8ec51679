"""Shared fixtures: the manual's network, and new machines for each test."""

import os
from pathlib import Path

import pytest
from machines import BALANCER, OPERATOR, Site, connect
from support.processes import run


@pytest.fixture(scope="session", autouse=True)
def network():
    """Builds the network in the namespaces of `pytest.sh`, which have no way out."""
    for kind in ["net", "mnt"]:
        assert not Path(f"/proc/{os.getppid()}/ns/{kind}").samefile(f"/proc/self/ns/{kind}"), "start with pytest.sh"

    os.umask(0o022)
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    run("ip", "link", "add", "lan", "up", "address", "02:00:00:00:00:20", "type", "bridge")
    run("ip", "address", "add", f"{OPERATOR}/24", "dev", "lan")

    connect("balancer", BALANCER)
    for number in [1, 2, 3]:
        connect(f"sftp{number}", f"10.0.0.{number}")


@pytest.fixture
def programs(request):
    """The program of each package: version 2 is under test, and version 1 is the last release."""
    found = {2: Path(os.environ["FLOTILLA_BIN"])}
    if "released" in request.fixturenames:
        found[1] = request.getfixturevalue("released")
    return found


@pytest.fixture
def released():
    assert "RELEASED_BIN" in os.environ, "RELEASED_BIN must name the last release: see `make test-procedures`"
    return Path(os.environ["RELEASED_BIN"]).resolve(strict=True)


@pytest.fixture
def site(programs, tmp_path):
    yield from Site(tmp_path).serve(programs)
