"""A node refuses a mount that lacks options, until they are accepted. `cluster status` names the accepted ones."""

import re

import pytest
from actors import log_in
from deployment import CONFIG
from support.processes import CommandFailed, soon


def named_options(bed):
    # The warnings go to standard error.
    status = bed.single.run("flotilla cluster status 2>&1")
    print(status)
    assert bed.single.name in status
    return set(re.findall(r"\b(lookupcache=none|hard|actimeo=0|cache=strict|serverino)\b", status))


@pytest.mark.parametrize("kind", ["careless"])
def test_a_node_serves_on_a_mount_that_lacks_options_only_if_all_are_accepted(bed, kind):
    node, refusal = bed.single, "its mount lacks lookupcache=none.*accept_missing_options"
    bed.stop()
    try:
        node.mount(kind)
        node.accept_missing_options(["hard"])
        with pytest.raises(CommandFailed, match=refusal):
            node.run(f"flotilla config check --config {CONFIG}")

        # systemd would wait until the node is ready.
        node.run("systemctl start --no-block flotilla")
        soon(lambda: bool(re.search(refusal, node.log("--lines 100"))), 300)
        pytest.raises((AssertionError, OSError), node.assert_ready)
    finally:
        bed.stop()

    # This accepts both options.
    bed.arrange(kind, [node])
    log_in(bed.add_user()).write("order", b"data")
    soon(lambda: named_options(bed) == {"lookupcache=none", "hard"}, 30)


@pytest.mark.parametrize("kind", ["nfs4", "nfs3", "smb"])
def test_the_manuals_options_get_no_warning(bed):
    assert named_options(bed) == set()
