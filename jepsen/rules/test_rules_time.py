"""Access times, expiry and the schedule of retention, and the rules behind sshd."""

import getpass
import subprocess
import time
from datetime import datetime
from zoneinfo import ZoneInfo

import paramiko
import pytest
from support.cluster import MIB, PROGRAM
from support.ftp_cluster import FtpUser
from support.processes import soon
from support.servers import ok
from support.timed_cluster import TimedCluster

ZONE = "Asia/Kathmandu"


@pytest.fixture(scope="module")
def timed(tmp_path_factory):
    folder = tmp_path_factory.mktemp("timed")
    subsystem = f"[subsystem]\nsocket = '{folder}/s'\nmin_uid = 0\n"
    folder.with_name("flotilla.toml").write_text(subsystem)
    settings = f"[rules]\ntime_zone = '{ZONE}'\nretention_interval_seconds = 1\nclock_jump_hours = 0\n"
    yield from TimedCluster(folder).serve(settings, per_node={0: subsystem})


def last_second(timed):
    """Stops the clock just before a full minute. Returns that minute, and a period that ends there."""
    end = (int(time.time()) // 60 + 2) * 60
    timed.set_clock(end - 1)
    local = datetime.fromtimestamp(end - 1, ZoneInfo(ZONE))
    return end, {"day_of_week": local.isoweekday() % 7, "from": "00:00", "to": f"{local:%H:%M}"}


@pytest.mark.parametrize("cause", ["access_time", "expired"])
def test_sessions_end_with_their_users_time(timed, cause):
    end, period = last_second(timed)
    fields = {"expiration_date": end * 1000} if cause == "expired" else {"filters": {"access_time": [period]}}
    user = FtpUser(timed, timed.files, **fields)
    user.client(1).open("unfinished", "w").write(b"x")
    user.ftp(2)
    assert len(user.sessions()) == 2
    assert timed.get(f"users/{user.name}/access")["allowed"]

    timed.set_clock(end)
    soon(lambda: user.sessions() == [], 10)
    with pytest.raises(paramiko.AuthenticationException):
        user.client()
    with pytest.raises(Exception, match="530"):
        user.ftp()
    assert cause in user.refusals()
    assert not timed.get(f"users/{user.name}/access")["allowed"]


def test_the_rules_hold_in_the_subsystem_for_sshd(timed, tmp_path):
    end, period = last_second(timed)
    patterns = [{"path": "/", "denied_patterns": ["*.exe"]}]
    filters = {"access_time": [period], "start_directory": "/in", "file_patterns": patterns}
    user = FtpUser(timed, timed.files, username=getpass.getuser(), filters=filters, upload_data_transfer=1)
    (tmp_path / "a").write_bytes(bytes(MIB * 3 // 4))
    line = ["sftp", "-b", "-", "-D", f"{PROGRAM} subsystem -p -c {timed.folder.parent}"]
    with subprocess.Popen(line, stdin=subprocess.PIPE, cwd=tmp_path, bufsize=0) as sftp:
        sftp.stdin.write(b"-put a a.exe\nput a\n-put a b\nmkdir done\n")
        soon((user.home / "in/done").exists, 20)
        assert (list(user.files()), len(user.sessions())) == (["in/a"], 1)
        timed.set_clock(end)
        soon(lambda: user.sessions() == [], 10)
    assert subprocess.run(line, input=b"ls", check=False).returncode != 0


def test_the_schedule_runs_once_for_each_member_with_expired_files(timed):
    rule = {"filters": {"retention": [{"path": "/", "retention": 1}]}}
    ok(timed.rest("POST", "groups", {"name": "tidy", "user_settings": rule}))
    idle, absent, *members = [FtpUser(timed, timed.files, groups=[{"name": "tidy", "type": 1}]) for _ in range(10)]
    for user in members:
        (user.home / "old").touch()
    timed.age_files()
    (idle.home / "new").touch()

    def finished():
        return sorted(event["object_name"] for event in timed.get("events?kind=retention_finished")["events"])

    soon(lambda: finished() == sorted(user.name for user in members), 20)
    assert [user.files() for user in [idle, *members]] == [{"new": 0}] + [{}] * len(members)
    assert not (timed.files.folder / absent.place).exists()
