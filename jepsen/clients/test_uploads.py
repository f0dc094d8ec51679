"""With real clients in the default mode, an upload is stored rightly or its client fails."""

import contextlib
import os
import shutil
import signal
import sqlite3
from pathlib import Path

import pytest
from machine import CONTENT
from support.cluster import PROGRAM
from support.ftp_cluster import FtpUser
from test_defaults import PUTTY, variables
from test_keys import update

HERE = Path(__file__).parent
JSCH = Path("/usr/share/java/jsch.jar")
OLD = b"yesterday's export\n"

RESUMES = {
    "sftp": "echo reput file | sftp -b - -i $KEY $LOGIN",
    "psftp": f"echo reput file >batch; psftp {PUTTY} -pw $PASSWORD -b batch $LOGIN",
    "curl": "curl -sS -u $NAME:$PASSWORD -C - -T file sftp://$HOST/~/",
    "lftp": 'lftp -c "open -u $NAME,$PASSWORD sftp://$HOST; put -c file"',
}
MOUNT = "ssh-add $KEY; mkdir -p mount; sshfs $LOGIN: mount; trap 'umount mount' EXIT"
SQLITE = "$PYTHON -c 'import sqlite3, sys; sqlite3.connect(sys.argv[1]).executescript(sys.argv[2])'"
APPENDS = {
    "curl": "curl -sS -u $NAME:$PASSWORD -a -T file sftp://$HOST/~/",
    "paramiko": """$PYTHON -c 'import os, paramiko; e = os.environ
client = paramiko.SSHClient()
client.load_system_host_keys()
client.connect(e["HOST"], username=e["NAME"], key_filename=e["KEY"])
with client.open_sftp().open("file", "a") as file:
    file.write(open("file", "rb").read())'""",
    "JSch": f"java --class-path {JSCH} {HERE}/JschAppend.java",
    "sshfs": f"{MOUNT}; cat file >>mount/file; sync mount/file",
}


def require_fuse():
    if not os.access("/dev/fuse", os.W_OK):
        pytest.skip("this machine has no FUSE")


@pytest.mark.parametrize("client", RESUMES)
def test_a_resume_is_refused_until_the_user_has_the_mode_resumable(machine, flotilla, client):
    stored = flotilla.home / "file"
    stored.write_bytes(CONTENT[:100_000])

    refused = machine.attempt(RESUMES[client], **variables(machine, flotilla))
    flotilla.account.await_logout()
    assert refused.returncode != 0
    assert stored.read_bytes() == CONTENT[:100_000]

    update(flotilla, filters={"upload_mode": "resumable"})
    machine.run(RESUMES[client], **variables(machine, flotilla))
    assert stored.read_bytes() == CONTENT


@pytest.mark.parametrize("client", APPENDS)
def test_an_append_is_not_taken_for_a_resume(machine, flotilla, client):
    if client == "sshfs":
        require_fuse()
    if client == "JSch" and not (JSCH.exists() and shutil.which("java")):
        pytest.skip("this machine lacks Java or the package libjsch-java")
    stored = flotilla.home / "file"
    stored.write_bytes(OLD)

    machine.run(APPENDS[client], **variables(machine, flotilla))

    assert stored.read_bytes() == OLD + CONTENT


def test_sqlite_changes_its_database_on_sshfs(machine, flotilla):
    require_fuse()
    steps = [
        "create table scans (image); insert into scans values (randomblob(100000))",
        "insert into scans values (randomblob(200000)); insert into scans values (randomblob(300000))",
        "delete from scans where rowid = 1; vacuum",
    ]

    # Each step has its own mount, so that it finds a stored file and no cached page.
    for step in steps:
        machine.run(f"{MOUNT}; {SQLITE} mount/db '{step}'", **variables(machine, flotilla))
        flotilla.account.await_logout()

    with contextlib.closing(sqlite3.connect(flotilla.home / "db")) as database:
        assert database.execute("pragma integrity_check").fetchall() == [("ok",)]
        assert database.execute("select length(image) from scans").fetchall() == [(200_000,), (300_000,)]


def test_ctrl_c_in_sftp_leaves_the_old_file(machine, flotilla):
    stored = flotilla.home / "file"
    stored.write_bytes(OLD)
    # At 1 MB a second, this file outlasts the test.
    os.truncate(machine.home / "file", 1 << 30)
    (machine.home / "batch").write_text(f"put {machine.home}/file\n")
    machine.spawn("sftp", "sftp", "-l", 8000, "-b", machine.home / "batch", "-i", machine.key, flotilla.login)
    flotilla.account.await_bytes()

    machine.running["sftp"].send_signal(signal.SIGINT)

    assert machine.running["sftp"].wait() != 0
    # The reason shows that sftp has sent its CLOSE, and was not simply killed.
    assert "seems interrupted" in flotilla.account.failure()
    assert stored.read_bytes() == OLD


def assert_lftps_retry_is_refused(machine, server, connect_program, stored):
    before = [file.read_bytes() for file in stored.parent.glob("file")]
    export = os.urandom(2_000_000)
    (machine.home / "file").write_bytes(export)
    line = f"set sftp:connect-program 'exec $PYTHON {HERE}/breaking_line.py {connect_program}'"
    job = f'lftp -c "{line}; set net:reconnect-interval-base 1; open -u $NAME, sftp://$HOST; put file"'

    first_run = machine.attempt(job, **variables(machine, server))
    assert first_run.returncode != 0
    assert "lftp's retry could damage the file" in first_run.stderr
    assert [file.read_bytes() for file in stored.parent.glob("file")] == before

    machine.run(job, **variables(machine, server))
    assert stored.read_bytes() == export


@pytest.mark.parametrize("has_old_file", [False, True], ids=["new", "replacement"])
def test_lftps_retry_stores_no_damaged_file(machine, flotilla, has_old_file):
    stored = flotilla.home / "file"
    if has_old_file:
        stored.write_bytes(OLD)

    assert_lftps_retry_is_refused(machine, flotilla, "ssh -i $KEY", stored)


def test_lftps_retry_is_refused_behind_sshd_too(machine, flotilla_with):
    settings = "[subsystem]\nsocket = '/run/subsystem'\nmin_uid = 0\n"
    server = flotilla_with(settings)
    user = FtpUser(server.cluster, server.cluster.files, username="root")
    (machine.home / "flotilla.toml").write_text(settings)
    # This script drops the arguments that lftp means for ssh.
    (machine.home / "connect").write_text(f"exec {PROGRAM} subsystem -p -c {machine.home}")

    assert_lftps_retry_is_refused(machine, server, "sh connect", user.home / "file")
