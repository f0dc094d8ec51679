"""Shared fixtures. A test's parameter `kind` names its mount in `MOUNTS`."""

import os
import random
import time

import pytest
from balancer import BALANCER
from deployment import Deployment
from file_server import MOUNTS
from machines import BED
from support.cluster import Client

SEED = int(os.environ.get("FLOTILLA_SEED", time.time()))


def pytest_report_header():
    return f"FLOTILLA_SEED={SEED}, logs in {BED}"


def parameter(item, name):
    return item.callspec.params.get(name) if hasattr(item, "callspec") else None


def pytest_collection_modifyitems(items):
    """Orders the tests so that clusters and mounts change seldom."""
    kinds = [None, *MOUNTS]
    items.sort(key=lambda item: ("three_nodes" in item.fixturenames, kinds.index(parameter(item, "kind"))))


@pytest.fixture(scope="session")
def deployment(request):
    for log in [*BED.glob("test_*.log"), *BED.glob("history-*.log"), *BED.glob("haproxy.log")]:
        log.unlink()

    deployment = Deployment()
    deployment.start({parameter(item, "crate") for item in request.session.items} - {None})
    yield deployment
    if os.environ.get("KEEP"):
        deployment.stop()


@pytest.fixture
def logged(deployment, request):
    """Saves the nodes' logs of a test."""
    random.seed(SEED)
    yield deployment

    while Client.all:
        Client.all.pop().leave()
    for node in deployment.members:
        log = node.log("--cursor-file /var/tmp/cursor")
        (BED / f"{request.node.name}-{node.name}.log").write_text(log)
        assert "panicked" not in log


@pytest.fixture
def bed(logged, kind):
    logged.arrange(kind, [logged.single])
    return logged


@pytest.fixture
def three_nodes(logged, kind):
    logged.arrange(kind, logged.nodes)
    # The slowed clocks fall behind, and a cluster refuses admin requests from five minutes ahead.
    for node in logged.nodes:
        node.set_clock()

    try:
        BALANCER.start()
        yield logged
    finally:
        BALANCER.stop()


@pytest.fixture
def neighbour(bed, kind):
    """A second machine that mounts the share, but runs no node."""
    machine = bed.nodes[1]
    machine.power_on()
    machine.mount(kind)
    yield machine
    machine.stop()
