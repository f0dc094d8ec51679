"""Tests what the history, the log and the hook say about FTP sessions and transfers."""

import contextlib
import dataclasses
import json
import select

import pytest
from support.cluster import MIB
from support.ftp_clients import await_reset, refused, reset
from support.ftp_cluster import STRICT
from support.processes import run, soon
from support.servers import ok


@pytest.mark.parametrize(
    ("via", "end", "reason"),
    [
        ("required", lambda ftp, data: data.close(), "without TLS close_notify"),
        ("off", lambda ftp, data: ftp.putcmd("QUIT"), "QUIT before the reply"),
        ("off", lambda ftp, data: ftp.putcmd("ABOR"), "ABOR"),
        ("off", lambda ftp, data: reset(data), "the data connection broke"),
    ],
    ids=["no close_notify", "QUIT", "ABOR", "reset"],
)
def test_a_failed_upload_has_its_reason(user, via, end, reason):
    ftp = user.ftp(via=via)
    data = ftp.transfercmd("STOR f")
    data.sendall(b"x")
    end(ftp, data)
    assert ftp.codes(1) == [426]
    assert reason in user.failure()


def abort_and_discard(user, size):
    """Ends a download as BSD's ftp does at Ctrl-C, once the node has written all of it. Returns the transfer's code."""
    ftp = user.ftp(via="off")

    with ftp.transfercmd("RETR f") as data, contextlib.suppress(ConnectionError):
        soon(lambda: [one["size"] for each in user.sessions() for one in each.get("active_transfers", [])] == [size])
        ftp.putcmd("ABOR")
        # The reply ends this wait. Without it the client reads within the node's wait for a late acknowledgement.
        select.select([ftp.sock], [], [], 0.1)
        while data.recv(MIB):
            pass

    return ftp.codes(1)[0]


def test_a_download_fails_if_the_client_discards_its_rest_after_abor(user):
    user.ftp().write("f", bytes(MIB // 2))

    # A busy node may see ABOR only after the client has read everything.
    assert any(abort_and_discard(user, MIB // 2) == 426 for _ in range(5))
    assert "ABOR" in user.failure()


def test_a_dropped_line_is_the_reason(user):
    ftp = user.ftp(via="off")
    with ftp.transfercmd("STOR f") as data:
        ftp.close()
        await_reset(data)
    assert user.failure().startswith("transfer aborted: connection closed")


def test_the_quota_is_the_reason(user_with):
    user = user_with(quota_size=1000)
    refused(552, user.ftp().write, "f", bytes(MIB // 8))
    assert "quota" in user.failure()
    assert len(user.events("status=quota_exceeded")) == 1


@pytest.mark.parametrize("command", ["STOR f", "RETR endless"])
def test_a_revocation_is_the_reason(cluster, user, endless, command):
    with user.ftp(via="off").transfercmd(command) as data:
        ok(cluster.rest("DELETE", f"connections/{user.sessions()[0]['connection_id']}"))
        await_reset(data)
    assert user.failure() == "session ended: an administrator ended the session"


@pytest.mark.parametrize(("control", "data"), [(True, True), (True, False), (False, False)])
def test_sessions_events_the_log_and_the_hook_say_whether_tls_was_used(cluster, user, hook, monkeypatch, control, data):
    # An operator finds the users who send passwords in the clear by `tls: false` in the `session_opened` events.
    heard = []
    monkeypatch.setattr(hook, "usual", lambda request: heard.append(json.loads(request.body)) or (200, {}, b""))
    listener = cluster.listeners[STRICT]["optional"]
    ftp = (listener if control else dataclasses.replace(listener, tls="off")).log_in(user.name, reuse=control)
    user.clients.append(ftp)
    if control and not data:
        ftp.prot_c()
    ftp.write("f", b"x")
    ftp.delete("f")
    listed = json.loads(cluster.cli("session", "list", "--user", user.name))
    sessions = user.sessions()
    user.await_logout()
    logins = [line for line in cluster.log(STRICT) if line.get("username") == user.name and line["sender"] == "login"]

    def told(rows):
        return [(row["protocol"], row["tls"]) for row in rows]

    assert told(listed) == told(sessions) == told(logins) == [("FTP", control)]
    assert told(heard) == [("FTP", data), ("FTP", data), ("FTP", control)]
    events = user.events("kind=session_opened,upload,delete")
    assert told(events) == [("FTP", json.dumps(tls)) for tls in [control, data, control]]


@pytest.mark.parametrize("command", ["", "totals", "export"])
def test_an_empty_time_range_gets_a_warning(cluster, command):
    line = f". {cluster.folder}/env; flotilla events {command} --from today --until yesterday 2>&1"
    assert "the range is empty" in run("bash", "-c", line)
