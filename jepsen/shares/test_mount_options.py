"""`cluster status` names the options that a node's mount lacks."""

import re

import pytest
from actors import log_in
from support.processes import soon


def named_options(bed):
    # The warnings go to standard error.
    status = bed.single.run("flotilla cluster status 2>&1")
    print(status)
    assert bed.single.name in status
    return set(re.findall(r"\b(lookupcache=none|hard|actimeo=0|cache=strict|serverino)\b", status))


@pytest.mark.parametrize("kind", ["careless"])
def test_a_node_serves_on_a_mount_that_lacks_options_and_names_them(bed):
    log_in(bed.add_user()).write("order", b"data")
    soon(lambda: named_options(bed) == {"lookupcache=none", "hard"}, 30)


@pytest.mark.parametrize("kind", ["nfs4", "nfs3", "smb"])
def test_the_manuals_options_get_no_warning(bed):
    assert named_options(bed) == set()
