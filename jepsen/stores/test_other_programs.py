"""Tests unusual responses from stores, and external jobs that use the same storage."""
import os
import shutil
import subprocess

import paramiko
import pytest

from support.cluster import User
from support.processes import CommandFailed, run, soon


@pytest.mark.parametrize("name, commit", [("swift", r"PUT \S*/{}\?multipart"), ("tahoe", r"POST .*to_name={}$")])
def test_an_empty_200_is_no_proof_and_the_request_is_repeated(name, commit, request, user_on):
    user = user_on(request.getfixturevalue(name))
    sftp = user.client()
    sftp.write("f", b"x")
    for target, act in [("new", lambda: sftp.write("new", b"y")), ("renamed", lambda: sftp.rename("f", "renamed"))]:
        user.proxy.once(commit.format(target), lambda request: (200, {}, b""))
        act()
    assert user.files() == {"new": 1, "renamed": 1}


@pytest.mark.parametrize("header", ["x_versions_location", "x_history_location"])
def test_a_versioned_container_is_only_read(swift, user_on, header):
    user = user_on(swift)
    sftp = user.client()
    sftp.write("f", b"x")
    swift.ask("POST", user.place, **{header: swift.place()})
    for act in [lambda: sftp.open("f", "w"), lambda: sftp.remove("f"), lambda: sftp.rename("f", "g")]:
        pytest.raises(OSError, act).match("versioning")
    assert sftp.read("f") == b"x"


def test_a_client_that_resumes_at_its_own_offset_gets_no_zeros(s3, user_on):
    user = user_on(s3)
    sftp = user.client()
    handle = sftp._request(paramiko.sftp.CMD_OPEN, "f", paramiko.sftp.SFTP_FLAG_WRITE | paramiko.sftp.SFTP_FLAG_CREATE, paramiko.SFTPAttributes())[1].get_binary()
    sftp._request(paramiko.sftp.CMD_WRITE, handle, paramiko.sftp.int64(5), b"tail")
    pytest.raises(OSError, sftp._request, paramiko.sftp.CMD_CLOSE, handle).match("cannot be resumed")
    assert user.files() == {}


COMMANDS = """echo a >f; echo b >>f; echo c >f/x; mkdir f/d; cp f g; mv g f/g; mv g theirs/h; truncate -s 100000 grown; truncate -s 1 f
    dd if=../data of=sparse bs=1M seek=26; dd if=../data of=hole bs=1k seek=9 conv=notrunc; dd if=../data of=grown bs=9 count=1 seek=3 conv=notrunc
    cp --sparse=always ../holes holes; touch empty f; rmdir theirs; echo d >theirs; mv f theirs; rm theirs/sub; cat theirs/sub/x >copy; sed -i s/x/y/ copy"""


@pytest.mark.skipif(not (shutil.which("sshfs") and os.access("/dev/fuse", os.W_OK)), reason="needs sshfs and /dev/fuse")
@pytest.mark.parametrize("encrypted", [False, True])
def test_sshfs_gets_the_same_results_from_a_bucket_as_from_openssh(s3, user_on, tmp_path, request, encrypted):
    user = user_on(s3, direct=True, encrypted=encrypted)
    user.client().write("theirs/sub/x", b"x")  # its folders have no markers
    run("sh", "-c", "mkdir -p ours peer real/theirs/sub; printf x >real/theirs/sub/x; seq 30000 >data; cp data holes; truncate -s 1M holes;"
        "printf '#!/bin/sh\nexec /usr/lib/openssh/sftp-server' >server; chmod +x server", cwd=tmp_path)
    ssh = " ".join(["ssh", *user.cluster.ssh_options()])
    for mount, command, remote in [("ours", ssh, f"{user.name}@127.0.0.1:/"), ("peer", tmp_path / "server", f"localhost:{tmp_path}/real")]:
        run("sshfs", "-o", f"ssh_command={command},dir_cache=no", remote, tmp_path / mount)
        request.addfinalizer(lambda mount=mount: run("fusermount3", "-uz", tmp_path / mount))
    for command in COMMANDS.replace("\n", ";").split(";"):
        ours, peer = (subprocess.run(command, shell=True, cwd=tmp_path / mount).returncode for mount in ["ours", "peer"])
        assert ours == peer, command
    real = {str(file.relative_to(tmp_path / "real")): file.read_bytes() for file in (tmp_path / "real").rglob("*") if file.is_file()}
    soon(lambda: user.files() == {name: len(data) for name, data in real.items()}, 30)
    assert [name for name, data in real.items() if user.clients[0].read(name) != data] == []


def test_removing_a_jobs_objects_gives_no_room(s3, user_on):
    user = user_on(s3, quota_size=1000)
    sftp = user.client()
    sftp.write("own", bytes(900))
    s3.put(user.place, "report", bytes(900))
    sftp.remove("report")
    pytest.raises(OSError, sftp.write, "more", bytes(900)).match("quota")
    user.assert_holds({"own": 900})


def test_a_refusal_a_count_below_zero_and_the_command_start_scans(cluster_with):
    cluster = cluster_with("", 1)
    emptied, fed = users = [User(cluster, cluster.files, quota_size=1000) for _ in range(2)]
    for user in users:
        user.client().write("own", bytes(900))
    (cluster.files.folder / emptied.place / "own").unlink()
    pytest.raises(OSError, emptied.clients[0].write, "more", bytes(900))
    emptied.assert_holds({})
    (cluster.files.folder / fed.place / "report").write_bytes(bytes(5000))
    fed.clients[0].remove("report")
    fed.leave()
    soon(lambda: fed.quota()["last_scan_index"] > 0)
    fed.assert_holds({"own": 900})
    for user in users:
        (cluster.files.folder / user.place / "dropped").write_bytes(b"x")
    cluster.cli("quota", "scan", "--all")
    soon(lambda: [user.quota()["used_size"] for user in users] == [1, 901])


def test_scans_run_on_a_schedule(cluster_with):
    cluster = cluster_with("[quota]\nscan_interval_seconds = 1", 1)
    limited, free = User(cluster, cluster.files, quota_size=1000), User(cluster, cluster.files)
    for user in [free, limited]:
        user.client()
        (cluster.files.folder / user.place / "dropped").write_bytes(b"x")
        user.leave()
    soon(lambda: limited.quota()["used_size"] == 1)
    assert free.quota()["last_scan_index"] == 0


def test_markers_do_not_age_and_come_back(s3, cluster_with, tmp_path):
    (tmp_path / "files").mkdir()
    (tmp_path / "secret").touch(0o600)
    (tmp_path / "secret").write_text(s3.secret)
    place, marker = s3.place(), tmp_path / "files/.flotilla/marker"
    cluster = cluster_with(f"""[[storage]]\nname = 'files'\npath = '{tmp_path}/files'\n[[storage]]\nname = 'bucket'\npath = '/bucket'\nkey_prefix = '{place}'
        secret_file = '{tmp_path}/secret'\ns3 = {{endpoint = '{s3.url}', bucket = 'bucket', access_key = '{s3.key}'}}""", 2)
    s3.s3.delete_object(Bucket="bucket", Key=place + "/.flotilla/marker")
    os.utime(marker, (1e9, 1e9))
    soon(lambda: marker.stat().st_mtime > 1e9)
    sftp = cluster.client("demo")
    sftp.write("f", b"x")
    run("find", tmp_path / "files", "-type", "d", "-empty", "-delete")
    sftp.write("f", b"x")
    run("find", tmp_path / "files", "-type", "f", "-delete")
    soon(lambda: cluster.cli("cluster", "status").count("flotilla cluster restore-marker files") == 2)
    pytest.raises(CommandFailed, cluster.cli, "cluster", "restore-marker", "files").match("--force")
    (tmp_path / "files/demo/new").write_bytes(b"x")
    cluster.cli("cluster", "restore-marker", "files")
    soon(lambda: list(s3.sizes(place)) == [".flotilla/marker"])
    cluster.await_ready()
    assert cluster.client("demo", 1).read("new") == b"x"
