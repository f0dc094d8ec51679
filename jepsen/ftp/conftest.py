"""Shared fixtures: one cluster of three nodes with different settings, and its users."""

import pytest
from stores.conftest import aside, pytest_terminal_summary, seeded  # noqa: F401

# isort: split
from ftp_cluster import LENIENT, LISTENERS, STRICT, FtpCluster, FtpUser
from proxy import Proxy, answer


@pytest.fixture(scope="session")
def hook():
    """The hook of the strict node."""
    server = Proxy(None)
    server.usual = answer(200)
    return server


@pytest.fixture(scope="session")
def cluster(tmp_path_factory, hook):
    actions = ["upload", "download", "rename", "delete"]
    strict = f"""
        ftp.tls.require_reuse = true
        ftp.data_timeout_seconds = 2
        sftp.penalties = {{ exempt = ['127.0.0.1'], auth_failed_seconds = 300 }}
        actions = {{ execute_on = {[*actions, "pre-upload"]}, execute_sync = {actions}, hook = '{hook.url}' }}
    """
    yield from FtpCluster(tmp_path_factory.mktemp("cluster")).serve(
        per_node={LENIENT: "ftp.active = true\nftp.upload_end = 'any'", STRICT: strict},
        listeners=LISTENERS | {"ipv6": {"host": "::1"}, "advertised": {"advertise": "127.0.0.9"}},
    )


@pytest.fixture
def user_with(cluster):
    made = []
    yield lambda **fields: made.append(FtpUser(cluster, cluster.files, **fields)) or made[-1]
    for user in made:
        user.leave()


@pytest.fixture
def user(user_with):
    return user_with()


@pytest.fixture
def endless(user):
    """The name of a sparse file of the user, which is larger than all buffers."""
    with open(user.home / "endless", "wb") as file:
        file.truncate(1 << 30)
    return "endless"
