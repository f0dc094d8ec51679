"""Tests which ends of a data connection complete an upload."""

import signal
import ssl
import subprocess

import pytest
from support.cluster import MIB
from support.ftp_clients import refused, reset
from support.ftp_cluster import LENIENT, STRICT
from support.processes import CommandFailed, soon


def send_close_notify(ftp, data):
    data.setblocking(False)
    pytest.raises(ssl.SSLWantReadError, data.unwrap)


STEPS = {
    "notify": send_close_notify,
    "fin": lambda ftp, data: data.close(),
    "reset": lambda ftp, data: reset(data),
    "hang-up": lambda ftp, data: ftp.close(),
    "QUIT": lambda ftp, data: ftp.putcmd("QUIT"),
    "ABOR": lambda ftp, data: ftp.putcmd("ABOR"),
}


@pytest.mark.parametrize(
    ("node", "via", "steps", "replies", "stored"),
    [
        (0, "required", "notify", [226], True),
        (0, "required", "notify QUIT", [226, 221], True),
        (0, "required", "hang-up notify", [], False),
        (0, "required", "fin", [426], False),
        (0, "required", "fin hang-up", [], False),
        (0, "required", "fin QUIT", [426, 221], False),
        (0, "off", "fin", [226], True),
        (0, "off", "fin hang-up", [], False),
        (0, "off", "fin QUIT", [426, 221], False),
        (0, "off", "fin ABOR", [426, 226], False),
        (0, "off", "reset", [426], False),
        (LENIENT, "required", "fin", [226], True),
        (LENIENT, "required", "reset", [426], False),
        (LENIENT, "off", "fin hang-up", [], True),
        (LENIENT, "off", "fin QUIT", [226, 221], True),
        (LENIENT, "off", "ABOR fin", [426, 226], False),
        (LENIENT, "off", "reset", [426], False),
    ],
)
def test_the_end_decides_whether_the_old_file_is_replaced(cluster, user, node, via, steps, replies, stored):
    (user.home / "f").write_bytes(b"old")
    ftp = user.ftp(node, via)
    data = ftp.transfercmd("STOR f")
    data.sendall(b"newer")
    with cluster.paused(node):
        for step in steps.split():
            STEPS[step](ftp, data)
    assert ftp.codes(len(replies)) == replies
    user.await_logout()
    assert (user.home / "f").read_bytes() == (b"newer" if stored else b"old")


def test_a_reset_before_the_command_is_no_empty_upload(user):
    ftp = user.ftp(STRICT, "off")
    reset(ftp.dial(ftp.makepasv()[1]))
    ftp.expect(("STOR f", 150))
    refused("42[56]", ftp.voidresp)
    assert user.files() == {}


def test_curl_stores_nothing_when_it_times_out_and_closes_in_order(user, endless):
    slowly = ["--limit-rate", "1M", "--max-time", 1]
    pytest.raises(CommandFailed, user.curl, "f", "-T", user.home / endless, *slowly).match(r"\(28\)")
    user.await_logout()
    assert user.files().keys() == {endless}


def test_the_log_names_the_setting_that_would_take_a_dropped_upload(cluster, user):
    known = len(cluster.log())
    user.ftp().transfercmd("STOR f").close()
    soon(lambda: "upload_end" in str(cluster.log()[known:]), 30)


@pytest.mark.parametrize(
    ("client", "via", "end"),
    [
        ("curl", "required", signal.SIGKILL),
        ("curl", "implicit", signal.SIGINT),
        ("curl", "off", signal.SIGKILL),
        ("lftp", "required", signal.SIGKILL),
    ],
)
def test_a_killed_client_stores_nothing(cluster, user, client, via, end):
    listener = cluster.listeners[0][via]
    lines = {"curl": listener.curl(user.name, "f", "-T", "-"), "lftp": listener.lftp(user.name, "put /dev/stdin -o f")}
    with subprocess.Popen(["env", "--default-signal", *lines[client]], stdin=subprocess.PIPE) as process:
        process.stdin.write(bytes(2 * MIB))
        user.await_bytes()
        with cluster.paused(0):
            process.send_signal(end)
            process.wait()
    user.await_logout()
    assert user.files() == {}, "broken promise P5"
