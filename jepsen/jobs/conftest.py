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
def site_for(request, cluster):
    """Returns a function that makes a new account. Its storage is `folder`, `encrypted` or the fixture of a store."""

    def site_for(mode, storage="folder"):
        if mode == "sshd":
            return request.getfixturevalue("sshd").site()

        folders = {"folder": cluster.files, "encrypted": cluster.vault}
        store = folders.get(storage) or request.getfixturevalue(storage)
        return cluster.site(mode, store)

    return site_for
