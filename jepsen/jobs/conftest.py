"""Shared fixtures: the nodes and sshd."""

import pytest
from sites import Nodes, Sshd


@pytest.fixture(scope="session")
def cluster(tmp_path_factory):
    yield from Nodes(tmp_path_factory.mktemp("cluster")).serve()


@pytest.fixture(scope="session")
def sshd(cluster, tmp_path_factory):
    yield from Sshd(tmp_path_factory.mktemp("sshd")).serve(cluster)


@pytest.fixture
def site_for(cluster, sshd):
    return lambda mode: sshd.site() if mode == "sshd" else cluster.site(mode, cluster.files)
