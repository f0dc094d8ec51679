"""The fixtures of the portal's tests. The last node has a hook, bans quickly, and records all checksums."""

import pytest

from support.portal_cluster import PortalCluster, PortalUser
from support.proxy import Proxy, answer

STRICT = 2


@pytest.fixture(scope="module")
def hook():
    server = Proxy(None)
    server.usual = answer(200)
    return server


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, hook):
    strict = f"""
        history.checksums = true
        sftp.penalties = {{ exempt = ['127.0.0.1'], auth_failed_seconds = 300 }}
        actions = {{ execute_on = ['upload', 'pre-upload'], execute_sync = ['upload'], hook = '{hook.url}' }}
    """
    per_node = {1: "sftp.upload_mode = 0", STRICT: strict}
    yield from PortalCluster(tmp_path_factory.mktemp("portal")).serve(per_node=per_node)


@pytest.fixture
def user_with(cluster):
    made = []
    yield lambda *store, **fields: made.append(PortalUser(cluster, *store, **fields)) or made[-1]
    for user in made:
        user.leave()


@pytest.fixture
def user(user_with):
    return user_with()
