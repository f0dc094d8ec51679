"""The fixtures of the upgrade tests. `jepsen/pytest.sh` gives them their own mounts and network."""

import pytest
from installation import Installation
from support.processes import run


@pytest.fixture
def site(tmp_path):
    run("ip", "link", "set", "lo", "up")
    yield from Installation(tmp_path).serve()
