"""A synchronous hook can lock its file, although a writer in place holds a lock until its CLOSE."""

import fcntl
import json

import pytest
from support.ftp_cluster import FtpCluster
from support.proxy import Proxy, answer
from support.sftp_requests import fsync
from support.virtual_folders import Share


def can_lock(path):
    with open(path) as file:
        try:
            fcntl.lockf(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except OSError:
            return False
    return True


@pytest.fixture(params=["", "publish_first = true", "[sftp]\nupload_mode = 0"])
def hooked(request, tmp_path):
    """One node, and whether each call of its hook could lock the file."""
    outcomes = []

    def serve(call):
        outcomes.append(can_lock(json.loads(call.body)["path"]))
        return answer(200)(call)

    hook = Proxy(None)
    hook.usual = serve
    settings = f"""
        [actions]
        execute_on = ['upload']
        execute_sync = ['upload']
        hook = '{hook.url}'
        {request.param}
    """
    for node in FtpCluster(tmp_path).serve(settings, 1):
        yield node, outcomes


def test_the_hook_can_lock_each_kind_of_upload(hooked):
    node, outcomes = hooked
    sftp = Share(node).guest().client()

    for name, mode in [("plain", "w"), ("plain", "w"), ("plain", "a"), ("exclusive", "wx")]:
        sftp.write(name, b"order", mode)

    file = sftp.open("synced", "w", 0)
    file.write(b"order")
    fsync(file)
    sftp.finish(file)

    file = sftp.open("shared-by-two", "w", 0)
    file.write(b"order")
    reader = sftp.open("shared-by-two")
    sftp.finish(file)
    assert reader.read() == b"order"

    assert outcomes == [True] * 6
