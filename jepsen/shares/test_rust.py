"""The Rust tests of storage and quota, with their temporary folders on NFS."""

import pytest

# The crate, the filter of its tests, and the version of NFS.
SELECTIONS = [
    ("node/vfs", "conformance::", "4.2"),
    ("node/vfs", "credits:: --skip owner_and_acl", "4.2"),
    # NFS 4 shows no POSIX ACL to its clients.
    ("node/vfs", "credits::owner_and_acl", "3"),
    ("node/vfs", "listings::", "4.2"),
    ("node/vfs", "names::", "4.2"),
    ("node/vfs", "publish_races::", "4.2"),
    ("node/session", "events::", "4.2"),
    ("node/session", "quota::", "4.2"),
    ("jepsen", "sizes_are_those names_that_other appends_from_two", "4.2"),
]


@pytest.fixture(scope="module")
def machine(deployment):
    """Has four mounts. The server takes each version for another client, and so recalls its delegations."""
    machine = deployment.single
    machine.install()
    for version in ["4.2", "4.1", "4.0", "3"]:
        options = f"vers={version},hard,lookupcache=none"
        machine.run(f"mkdir -p /mnt/{version}; mount -t nfs -o {options} nas:/scratch /mnt/{version}")
    yield machine
    machine.run("umount /mnt/*")


@pytest.mark.parametrize(("crate", "names", "version"), SELECTIONS)
def test_rust_tests_pass_on_nfs(machine, crate, names, version):
    folders = f"TMPDIR=/mnt/{version} FLOTILLA_SHARE_CLIENTS=/mnt/4.2:/mnt/4.1:/mnt/4.0"
    output = machine.run(f"{folders} /opt/tests-of-{crate.split('/')[-1]} --test-threads 2 {names}")
    assert "ok. 0 passed" not in output
