"""Tests typical use of OpenSSH, lftp and rclone."""
import hashlib
import os
import subprocess

import paramiko
import pytest

from support.cluster import MIB, RESUMABLE
from support.processes import run


def remote(user):
    return f":sftp,host=127.0.0.1,port={user.cluster.ports[1]},user={user.name},key_file={user.cluster.key}:"


def lftp(user, script):
    ssh = " ".join(["ssh", *user.cluster.ssh_options(2)])
    run("lftp", "--norc", "-c", f"set cmd:fail-exit yes; set sftp:connect-program '{ssh}'; open sftp://{user.name}:@127.0.0.1; {script}")


def make_tree(folder, monkeypatch):
    monkeypatch.chdir(folder)
    (folder / "tree/sub").mkdir(parents=True)
    for name, size in [("empty", 0), ("sub/a b", 1000), ("large", 9 * MIB)]:
        (folder / "tree" / name).write_bytes(os.urandom(size))
        os.utime(folder / "tree" / name, (1e9, 1e9))


@pytest.mark.parametrize("name, encrypted", [
    ("s3", False),
    pytest.param("swift_as_s3", False, marks=pytest.mark.long),
    pytest.param("swift", False, marks=pytest.mark.long),
    pytest.param("tahoe", False, marks=pytest.mark.long),
    *(pytest.param(name, False, marks=pytest.mark.long) for name in ["like_aws", "hierarchical", "minio", "ceph_s3", "ceph_swift"]),
    ("azure", False),
    ("s3", True),
    pytest.param("azure", True, marks=pytest.mark.long),
    ("vault", True),
])
def test_each_client_sends_a_tree_and_fetches_it(name, encrypted, request, user_on, tmp_path, monkeypatch):
    make_tree(tmp_path, monkeypatch)
    user = user_on(request.getfixturevalue(name), direct=True, encrypted=encrypted, quota_size=50 * MIB)
    user.cluster.sftp(user.name, "put -rp tree openssh\nls -l openssh\ndf\nget -r openssh")
    for way in [("tree", f"{user.name}@127.0.0.1:scp"), (f"{user.name}@127.0.0.1:scp", ".")]:
        run("scp", "-Orp", *user.cluster.ssh_options(), *way)
    lftp(user, "mirror -R tree lftp; mirror lftp lftp")
    for way in [("tree", remote(user) + "rclone"), (remote(user) + "rclone", "rclone")]:
        run("rclone", "copy", "--retries=1", *way)
    for copy in ["openssh", "scp", "lftp", "rclone"]:
        assert subprocess.run(["diff", "-r", "tree", copy]).returncode == 0
        run("rclone", "purge", "--retries=1", remote(user) + copy)
    user.assert_holds({})


@pytest.mark.parametrize("store, settings", [("s3", {"keep_times": True}), ("azure", {})], indirect=["store"])
def test_clients_resume_and_times_are_kept(store, settings, user_on, tmp_path, monkeypatch):
    make_tree(tmp_path, monkeypatch)
    user, whole = user_on(store, settings, filters=RESUMABLE), (tmp_path / "tree/large").read_bytes()
    sftp = user.client()
    sftp.write("openssh", whole[:8 * MIB + 5])
    sftp.write("lftp", whole[:5])
    user.cluster.sftp(user.name, "put -ap tree/large openssh\nput -p tree/large timed")
    lftp(user, "put -c tree/large -o lftp")
    run("rclone", "copyto", "tree/large", remote(user) + "rclone")
    for entry in sftp.listdir_attr():
        assert entry.st_mtime == 1e9 and sftp.read(entry.filename) == whole, entry.filename
    user.assert_holds(dict.fromkeys(["openssh", "lftp", "timed", "rclone"], len(whole)))


def test_checksums_are_answered_in_the_drafts_form_and_in_paramikos(cluster, user_on):
    sftp, digest, zero = user_on(cluster.files).client(), hashlib.md5(b"x").digest(), paramiko.sftp.int64(0)
    sftp.write("f", b"x")
    file = sftp.open("f")
    assert file.check("md5") == digest
    for request in [("check-file-name", "f"), ("check-file-handle", file.handle)]:
        _, answer = sftp._request(paramiko.sftp.CMD_EXTENDED, *request, "md5", zero, zero, 0)
        assert (answer.get_text(), answer.get_remainder()) == ("md5", digest)
