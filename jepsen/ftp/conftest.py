"""Shared fixtures: one cluster of three nodes with different settings."""

import pytest
from support.ftp_cluster import LENIENT, LISTENERS, STRICT, FtpCluster
from support.proxy import Proxy, answer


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
def endless(user):
    """The name of a sparse file of the user, which is larger than all buffers."""
    with open(user.home / "endless", "wb") as file:
        file.truncate(1 << 30)
    return "endless"
