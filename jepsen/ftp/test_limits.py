"""Tests that quotas, permissions, bandwidth, hooks and the history cover FTP."""

import json
import time

import pytest
from support.cluster import MIB
from support.ftp_clients import refused
from support.ftp_cluster import STRICT
from support.processes import CommandFailed, soon


def test_one_quota_holds_across_protocols_and_nodes(user_with, tmp_path):
    user = user_with(quota_size=1000, quota_files=3)
    ftp, sftp = user.ftp(), user.client(2)
    sftp.write("a", bytes(400))
    user.ftp(1, "off").write("b", bytes(300))
    refused("552 .*quota.*1000", ftp.write, "c", bytes(301))
    (tmp_path / "c").write_bytes(bytes(301))
    pytest.raises(CommandFailed, user.curl, "c", "-T", tmp_path / "c").match(r"\(70\)")
    pytest.raises(CommandFailed, user.lftp, "put c", cwd=tmp_path).match("552")
    ftp.write("c", bytes(300))
    pytest.raises(OSError, sftp.write, "a", bytes(401)).match("quota")
    refused("552 .*quota.*3", ftp.write, "d", b"")
    user.assert_exact()
    assert user.files() == {"a": 400, "b": 300, "c": 300}


@pytest.mark.parametrize("limit", [{"quota_size": 999}, {"filters": {"max_upload_file_size": 999}}], ids=str)
def test_an_upload_over_a_limit_is_refused_when_announced_and_cut_otherwise(user_with, limit):
    user = user_with(**limit)
    ftp = user.ftp()
    ftp.expect(("ALLO 1000", 200))
    refused("552 .*999", ftp.transfercmd, "STOR f")
    ftp.write("f", bytes(999))
    # The node discards data for a while before it resets the connection, so no fixed amount is enough.
    deadline = time.monotonic() + 60
    with ftp.transfercmd("STOR f") as data, pytest.raises(OSError):
        while time.monotonic() < deadline:
            data.sendall(bytes(MIB))
    refused("552 .*999", ftp.voidresp)
    assert user.files() == {"f": 999}


def test_each_command_needs_its_permission(user_with):
    user = user_with(permissions={"/": ["list"]})
    (user.home / "d").mkdir()
    (user.home / "f").write_text("x")
    ftp = user.ftp()
    for command in ["RETR f", "STOR f", "APPE f", "STOR new", "APPE new"]:
        refused("550 permission denied", ftp.transfercmd, command)
    for command in ["DELE f", "MKD new", "RMD d", "SITE CHMOD 600 f", "MFMT 20200101000000 f"]:
        refused("550 permission denied", ftp.voidcmd, command)
    refused("550 permission denied", ftp.rename, "f", "new")
    assert sorted(ftp.nlst()) == ["d", "f"]


def test_a_user_without_list_uploads_with_each_client_and_sees_nothing(user_with, tmp_path):
    user = user_with(permissions={"/": ["upload", "rename_files"]})
    (user.home / "in").mkdir()
    (tmp_path / "f").write_text("x")
    user.curl("in/curl", "-T", tmp_path / "f")
    user.lftp("cd in; put f -o lftp", cwd=tmp_path)
    ftp = user.ftp()
    ftp.cwd("in")
    ftp.write("part", b"x")
    ftp.rename("part", "ftplib")
    for command in ["LIST", "NLST", "MLSD", "LIST curl", "NLST c*", "RETR curl", "STOR curl"]:
        refused(550, ftp.transfercmd, command)
    ftp.expect(("SIZE curl", 550), ("MDTM curl", 550), ("MLST curl", 550), ("STAT curl", 5))
    refused(550, ftp.rename, "lftp", "curl")
    assert user.files() == {"in/curl": 1, "in/lftp": 1, "in/ftplib": 1}


@pytest.mark.parametrize("direction", ["upload", "download"])
def test_bandwidth_holds_across_the_transfers_of_a_session(user_with, direction):
    """Each file is smaller than the throttle's burst. A slow machine cannot fail a lower bound on the time."""
    ftp = user_with(**{f"{direction}_bandwidth": 100}).ftp()
    start = time.monotonic()
    for name in "abcd":
        ftp.write(name, bytes(30_000))
        assert ftp.read(name) == bytes(30_000)
    assert time.monotonic() - start > 0.7


def test_hooks_decide_and_they_the_history_and_the_log_name_the_protocol(cluster, user, hook, monkeypatch):
    heard = []

    def refuse_files_named_as_the_action(request):
        heard.append(facts := json.loads(request.body))
        return 403 if facts["virtual_path"] == "/" + facts["action"] else 200, {}, b""

    def recorded():
        events = cluster.get(f"events?username={user.name}")["events"]
        return [(event["kind"], event["details"]["protocol"]) for event in events if event["object_type"] == "file"]

    monkeypatch.setattr(hook, "usual", refuse_files_named_as_the_action)
    ftp = user.ftp(STRICT, reuse=True)
    ftp.write("f", b"abc")
    ftp.read("f")
    ftp.rename("f", "g")
    ftp.delete("g")
    wanted = [(action, "FTP") for action in ["pre-upload", "upload", "download", "rename", "delete"]]
    assert [(facts["action"], facts["protocol"]) for facts in heard] == wanted
    soon(lambda: len(recorded()) == 4)
    assert recorded() == wanted[1:]
    assert [session["protocol"] for session in user.sessions()] == ["FTP"]
    lines = [line for line in cluster.log(STRICT) if line.get("username") == user.name]
    assert {line["protocol"] for line in lines if "protocol" in line} == {"FTP"}
    refused("550 .*hook", ftp.transfercmd, "STOR pre-upload")
    refused("550 .*hook", ftp.write, "upload", b"x")
    assert user.files() == {}
