"""Shared fixtures: one cluster of three nodes that serve SFTP and FTP, its users, and the object stores."""

import pytest
from stores.conftest import aside, cluster, pytest_terminal_summary, s3, seeded, swift, tahoe  # noqa: F401

# isort: split
from ftp.conftest import user, user_with  # noqa: F401
from servers import ok


@pytest.fixture
def create(request):
    """Creates a group, folder or role with a new name, and returns the name: `create("groups", user_settings=…)`."""
    nodes = request.getfixturevalue("cluster")

    def create(kind, **fields):
        return ok(nodes.rest("POST", kind, {"name": nodes.record()["username"]} | fields)).json()["name"]

    return create
