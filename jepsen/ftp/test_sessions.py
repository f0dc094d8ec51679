"""Tests logins, the session limit, bans and revocations."""

import ftplib
import socket

import paramiko
import pytest
from support.ftp_clients import PASSWORD, TIMEOUT_SECONDS, Ftp, await_reset, refused
from support.ftp_cluster import STRICT
from support.processes import soon
from support.servers import ok


def test_one_session_limit_holds_across_protocols_and_nodes(user_with):
    user = user_with(max_sessions=1)
    user.ftp().write("f", b"x")
    refused("421 .*session", user.ftp, 1)
    pytest.raises((paramiko.SSHException, EOFError), user.client, 2)
    user.await_logout()
    user.client(2)
    refused("421 .*session", user.ftp)
    assert user.refusals() == {"session_limit"}
    user.await_logout()
    for node in [0, 1, 0, 1]:  # QUIT frees the slot for the very next login.
        user.ftp(node).quit()


def test_refused_logins_sound_alike_and_the_third_closes_the_connection(cluster, user, user_with):
    denied = user_with(filters={"denied_protocols": ["FTP"]})
    ftp, replies = Ftp(cluster.listeners[0]["implicit"]), set()
    for name, password in [(user.name, "wrong"), ("anonymous", "guest"), (denied.name, PASSWORD)]:
        ftp.expect((f"USER {name}", 331))
        replies.add(ftp.ask(f"PASS {password}"))
    assert [reply[:3] for reply in replies] == ["530"]
    ftp.assert_closed()
    assert (user.refusals(), denied.refusals()) == ({"wrong_credential"}, {"protocol"})
    assert denied.client().listdir() == user_with(filters={"denied_protocols": ["SSH"]}).ftp().nlst() == []
    assert PASSWORD not in str(cluster.log())


def test_a_ban_that_one_protocol_earns_holds_for_both(cluster, user):
    def ssh(source, password):
        line = socket.create_connection(("127.0.0.1", cluster.ports[STRICT]), TIMEOUT_SECONDS, (source, 0))
        with paramiko.Transport(line) as transport:
            transport.connect(username=user.name, password=password)

    with Ftp(cluster.listeners[STRICT]["required"], source="127.0.0.21") as ftp:
        refused(530, ftp.login, user.name, "wrong")
    pytest.raises(paramiko.AuthenticationException, ssh, "127.0.0.22", "wrong")
    soon(lambda: len(cluster.get("logins/held")["addresses"]) == 2)
    for source in ["127.0.0.21", "127.0.0.22"]:
        pytest.raises((ftplib.error_temp, EOFError, ConnectionError), user.ftp, STRICT, source=source)
        pytest.raises((paramiko.SSHException, EOFError), ssh, source, PASSWORD)
        cluster.cli("login", "release", source)
        user.ftp(STRICT, source=source)


@pytest.mark.parametrize("change", [{"status": 0}, {"filters": {"denied_protocols": ["FTP"]}}], ids=str)
def test_a_revocation_resets_idle_stalled_and_uploading_sessions(cluster, user, endless, change):
    idle, secure, plain, writer = user.ftp(2), user.ftp(1), user.ftp(via="off"), user.ftp(1, "off")
    stalled = [ftp.transfercmd(f"RETR {endless}") for ftp in [secure, plain]]
    upload = writer.transfercmd("STOR f")
    upload.sendall(b"x")
    record = cluster.get(f"users/{user.name}")
    answer = ok(cluster.rest("PUT", f"users/{user.name}", record | change)).json()
    for line in [idle.sock, secure.sock, plain.sock, writer.sock, upload, *stalled]:
        await_reset(line, TIMEOUT_SECONDS if answer.get("unconfirmed_nodes") else 0)
    plain.assert_closed()
    soon(lambda: user.sessions() == [])
    assert user.files().keys() == {endless}
