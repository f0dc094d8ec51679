"""Shared fixtures: the nodes and the reference."""

import pytest
from judge import judge
from reference import Reference
from runner import run_all
from support.portal_cluster import PortalCluster


@pytest.fixture(scope="session")
def cluster(tmp_path_factory):
    yield from PortalCluster(tmp_path_factory.mktemp("cluster")).serve()


@pytest.fixture(scope="session")
def verdict(tmp_path_factory):
    """Judges the events of one case."""
    folder = tmp_path_factory.mktemp("reference")
    with Reference(folder / "main") as reference, Reference(folder / "scratch") as scratch:
        yield lambda case, events: judge(case, events, reference, scratch)


@pytest.fixture
def check(request, verdict):
    """Runs cases on the nodes, and returns a violation or None for each."""

    def check(cases):
        bucket = request.getfixturevalue("s3") if any(case.storage == "s3" for case in cases) else None
        return list(map(verdict, cases, run_all(request.getfixturevalue("cluster"), bucket, cases)))

    return check
