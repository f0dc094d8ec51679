"""Shared fixtures. Each server starts when a test first needs it."""
import contextlib
import os
import random
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

pytest.register_assert_rewrite("cluster")
import servers
from cluster import Cluster, User
from ftp_cluster import FtpCluster

REPORTS = Path(os.environ.get("FLOTILLA_TEST_REPORTS", Path(__file__).resolve().parents[2] / "target/test-reports"))


def pytest_terminal_summary(terminalreporter):
    """Records the tests that passed only on their second run, for .ci/flaky. Shows the first failure of the others."""
    stats = terminalreporter.stats
    failed = {report.nodeid for report in stats.get("failed", []) + stats.get("error", [])}
    for report in stats.get("rerun", []):
        if report.nodeid not in failed:
            REPORTS.mkdir(parents=True, exist_ok=True)
            (REPORTS / f"{terminalreporter.config.rootpath.name} {report.nodeid.replace('/', '-')}.flaky").write_text(report.longreprtext)
            terminalreporter.line(f"FLAKY {report.nodeid}")
        else:
            terminalreporter.section(f"the first run of {report.nodeid}", sep="_")
            terminalreporter.line(report.longreprtext)


@pytest.fixture(autouse=True)
def seeded():
    random.seed(os.environ.get("FLOTILLA_SEED", "1"))


def shared(kind):
    @pytest.fixture(scope="session")
    def server(tmp_path_factory):
        yield from kind(tmp_path_factory.mktemp(kind.__name__)).serve()
    return server


s3, swift, tahoe, cluster = map(shared, [servers.Seaweed, servers.Swift, servers.Tahoe, FtpCluster])


@pytest.fixture(scope="session")
def swift_as_s3(swift):
    return servers.SwiftAsS3(swift)


@pytest.fixture(params=["s3", pytest.param("swift_as_s3", marks=pytest.mark.long), "swift", "tahoe"])
def store(request):
    return request.getfixturevalue(request.param)


@pytest.fixture
def vault(cluster):
    """An encrypted folder."""
    return cluster.vault


@pytest.fixture(params=["vault", "s3", "swift", "tahoe"])
def anywhere(request):
    return request.getfixturevalue(request.param)


@pytest.fixture
def user_on(cluster):
    made = []
    yield lambda *arguments, **fields: made.append(User(cluster, *arguments, **fields)) or made[-1]
    for user in made:
        user.leave()
        assert user.proxy.rules == [], "a fault was never made"


@pytest.fixture
def cluster_with(tmp_path_factory):
    with contextlib.ExitStack() as stack:
        yield lambda *how: stack.enter_context(contextlib.contextmanager(Cluster(tmp_path_factory.mktemp("own")).serve)(*how))


@pytest.fixture
def aside():
    pool = ThreadPoolExecutor(32)
    yield pool.submit
    pool.shutdown(wait=False)
