"""The Rust tests of storage and quota, with their temporary folders on NFS 4.2."""

import pytest

# These tests suit any file system. The crates' other tests make their own, or count a local disk's system calls.
SELECTIONS = [
    ("node/vfs", "conformance::"),
    ("node/vfs", "credits::"),
    ("node/vfs", "names::"),
    ("node/vfs", "publish_races::"),
    ("node/session", "quota::"),
    ("jepsen", "sizes_are_those names_that_other appends_from_two"),
]


@pytest.fixture(scope="module")
def machine(deployment):
    """Has three mounts. The server takes each minor version for another client, and so recalls its delegations."""
    machine = deployment.single
    machine.install()
    for version in ["4.2", "4.1", "4.0"]:
        options = f"vers={version},hard,lookupcache=none"
        machine.run(f"mkdir -p /mnt/{version}; mount -t nfs -o {options} nas:/scratch /mnt/{version}")
    yield machine
    machine.run("umount /mnt/4.*")


@pytest.mark.parametrize(("crate", "names"), SELECTIONS)
def test_rust_tests_pass_on_nfs(machine, crate, names):
    folders = "TMPDIR=/mnt/4.2 FLOTILLA_SHARE_CLIENTS=/mnt/4.2:/mnt/4.1:/mnt/4.0"
    output = machine.run(f"{folders} /opt/tests-of-{crate.split('/')[-1]} --test-threads 2 {names}")
    assert "ok. 0 passed" not in output
