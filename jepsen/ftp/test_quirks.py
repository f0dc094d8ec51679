"""Tests the settings that admit one partner's client, and weaken nobody else."""

import contextlib
import json
import socket
import sqlite3

import pytest
from support.ftp_clients import TIMEOUT_SECONDS, read_all, refused
from support.ftp_cluster import LENIENT, STRICT
from support.processes import soon

UNIX, NETWORK = b"a,b\n\n1,2\n", b"a,b\r\n\r\n1,2\r\n"


def change(user, *words):
    user.cluster.cli("user", "update", user.name, *words)


def upload_as_dot_net(ftp):
    """Ends the data without `close_notify`, as FtpWebRequest does. Returns the reply's code."""
    with ftp.transfercmd("STOR f") as data:
        data.sendall(b"x")
    return ftp.codes(1)[0]


def test_the_history_names_the_setting_for_an_upload_without_an_end_and_a_group_gives_it(cluster, user_with):
    partner, other = user_with(), user_with()
    assert upload_as_dot_net(partner.ftp()) == 426
    assert "ftp_upload_end" in partner.failure()
    cluster.cli("group", "add", partner.name, "--ftp-upload-end", "any")
    change(partner, "--group", partner.name)
    assert [upload_as_dot_net(user.ftp()) for user in [partner, other]] == [226, 426]
    assert [user.files() for user in [partner, other]] == [{"f": 1}, {}]


def test_a_careful_user_stays_careful_on_a_lenient_node(user):
    change(user, "--ftp-upload-end", "careful")
    assert upload_as_dot_net(user.ftp(LENIENT)) == 426


@pytest.mark.parametrize(
    ("setting", "kind", "converts"),
    [("on", "A", True), ("on", None, True), ("on", "I", False), ("on-request", "A N", True)]
    + [("on-request", None, False), ("off", "A", False)],
)
def test_ascii_mode_converts_line_ends_where_the_user_has_that(cluster, user, setting, kind, converts):
    change(user, "--ftp-ascii", setting)
    ftp = user.ftp(binary=False)
    if kind:
        ftp.voidcmd(f"TYPE {kind}")
    ftp.write("f", NETWORK)
    ftp.write("f", NETWORK, "APPE")
    assert (user.home / "f").read_bytes() == (UNIX if converts else NETWORK) * 2
    assert ftp.read("f") == NETWORK * 2
    user.assert_exact()


def test_curl_and_lftp_move_a_large_text_in_ascii_mode(user, tmp_path):
    change(user, "--ftp-ascii", "on")
    text = UNIX * 100_000
    (tmp_path / "f").write_bytes(text)
    user.curl("curl", "--use-ascii", "--crlf", "-T", "f", cwd=tmp_path)
    user.curl("curl", "--use-ascii", "-O", cwd=tmp_path)
    user.lftp("put -a f -o lftp; get -a lftp; put f -o binary; get binary", cwd=tmp_path)
    for name in ["curl", "lftp", "binary"]:
        assert (user.home / name).read_bytes() == (tmp_path / name).read_bytes() == text, name


def test_a_converted_transfer_never_resumes(user):
    change(user, "--ftp-ascii", "on")
    ftp = user.ftp(binary=False)
    ftp.write("f", NETWORK)
    refused(554, ftp.read, "f", at=4)
    refused(554, ftp.write, "f", b"x", at=len(UNIX))
    ftp.expect(("SIZE f", f"213 {len(UNIX)}"))
    refused(554, ftp.write, "f", NETWORK[len(UNIX) :], "APPE")
    data = ftp.transfercmd("STOR cut")
    data.sendall(NETWORK * 100_000)
    user.await_bytes()
    user.await_logout()
    data.close()
    user.ftp(binary=False).write("cut", NETWORK, "APPE")
    assert (user.home / "cut").read_bytes() == UNIX, "broken promise P5"


def test_an_import_gives_only_new_users_the_ascii_mode_of_their_old_server(cluster, tmp_path):
    first, second = (cluster.record()["username"] for _ in range(2))
    (tmp_path / "url").write_text(f"sqlite:{tmp_path}/users.db")
    with contextlib.closing(sqlite3.connect(tmp_path / "users.db", isolation_level=None)) as table:
        table.execute("create table users (userid, passwd, uid, gid, homedir, shell)")
        for name, words in [(first, []), (second, ["--ftp-ascii", "on-request"])]:
            row = (name, "a long secret", str(cluster.files.folder / name))
            table.execute("insert into users values (?, ?, null, null, ?, '/bin/sh')", row)
            source = ["--url-file", tmp_path / "url", "--preset", "proftpd", "--password-format", "clear"]
            cluster.cli("import", "sql", *source, *words, "--plan", tmp_path / name)
            cluster.cli("import", "apply", tmp_path / name)
    assert [cluster.get(f"users/{name}")["filters"]["ftp_ascii"] for name in [first, second]] == ["on", "on-request"]


def fetch_from(ftp, source):
    """Returns what a data connection from another address gets, and the reply's code."""
    port = ftp.makepasv()[1]
    ftp.expect(("RETR f", 150))
    try:
        with socket.create_connection((ftp.host, port), TIMEOUT_SECONDS, (source, 0)) as data:
            content = read_all(data)
    except ConnectionResetError:
        content = b""
    return content, ftp.codes(1)[0]


def test_a_data_connection_may_come_from_the_users_ranges_only(user_with):
    partner, other = user_with(), user_with()
    for user in [partner, other]:
        (user.home / "f").write_text("x")
    assert fetch_from(partner.ftp(STRICT, "off"), "127.0.5.1") == (b"", 425)
    assert "from 127.0.5.1 was refused: the user's ftp_data_addresses" in partner.failure()
    change(partner, "--ftp-data-address", "127.0.5.0/24")
    ftp = partner.ftp(STRICT, "off")
    fetched = [fetch_from(ftp, source) for source in ["127.0.5.1", "127.0.0.1", "127.0.6.1"]]
    assert fetched == [(b"x", 226), (b"x", 226), (b"", 425)]
    assert fetch_from(other.ftp(STRICT, "off"), "127.0.5.1") == (b"", 425)
    change(partner, "--ftp-data-address", "")
    soon(lambda: partner.sessions() == [])


def test_the_settings_are_shown_and_a_wrong_one_is_refused(cluster, user_with):
    given = {"ftp_upload_end": "any", "ftp_ascii": "on-request", "ftp_data_addresses": ["192.0.2.0/24"]}
    given |= {"ftp_tls_reuse": "optional"}
    user = user_with(filters=given)
    assert given.items() <= cluster.get(f"users/{user.name}")["filters"].items()
    assert all(json.dumps(value).strip("[]") in cluster.cli("user", "show", user.name) for value in given.values())
    wrong = {"ftp_upload_end": "never", "ftp_ascii": "yes please", "ftp_data_addresses": ["a"], "ftp_tls_reuse": "no"}
    for field, value in wrong.items():
        answer = cluster.rest("POST", "users", cluster.record(filters={field: value}))
        assert (answer.status_code, field in answer.text) == (400, True), answer.text
