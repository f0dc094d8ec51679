"""Tests a failing disk and a lost quorum, on clusters of their own."""

import os
import signal

import pytest
from support.cluster import MIB
from support.ftp_clients import await_reset, refused
from support.ftp_cluster import FtpCluster
from support.processes import CommandFailed, run


@pytest.fixture
def cluster(tmp_path, request):
    yield from FtpCluster(tmp_path).serve(nodes=request.param)


@pytest.mark.parametrize("cluster", [1], indirect=True)
def test_a_full_disk_fails_the_upload_and_leaves_the_old_file(cluster, user, tmp_path):
    # The working folder stays on the covered disk, from which the storage's marker is copied.
    script = 'cd "$0" && mount -t tmpfs -o size=1m none "$0" && cp -a . "$0" && exec "$@"'
    small_disk = ["unshare", "--map-root-user", "--mount", "sh", "-c", script, cluster.files.folder]
    try:
        run(*small_disk, "true")
    except CommandFailed as error:
        pytest.skip(f"needs a mount namespace: {error}")
    cluster.restart(0, *small_disk)
    ftp = user.ftp()
    ftp.write("f", b"old")
    refused(452, ftp.write, "f", bytes(2 * MIB))
    assert ftp.read("f") == b"old"
    (tmp_path / "large").write_bytes(bytes(2 * MIB))
    with pytest.raises(CommandFailed):
        run("scp", "-O", *cluster.ssh_options(), tmp_path / "large", f"{user.name}@127.0.0.1:f")
    user.await_logout()
    failures = [(event["protocol"], "storage is full" in event["reason"]) for event in user.events("status=failed")]
    assert failures == [("FTP", True), ("SCP", True)]


@pytest.mark.parametrize("cluster", [3], indirect=True)
def test_a_lost_quorum_resets_both_sockets_and_refuses_logins(cluster, user, endless):
    reader, writer = user.ftp(), user.ftp(via="off")
    stalled, upload = reader.transfercmd(f"RETR {endless}"), writer.transfercmd("STOR f")
    upload.sendall(b"x")
    for pid in cluster.pids[1:]:
        os.kill(pid, signal.SIGKILL)
    for line in [reader.sock, stalled, writer.sock, upload]:
        await_reset(line)
    refused("421 .*(quorum|lease)", user.ftp)
    assert user.files().keys() == {endless}
    os.kill(cluster.pids[0], signal.SIGKILL)  # An orderly stop would wait for the others.
