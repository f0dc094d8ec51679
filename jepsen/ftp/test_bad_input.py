"""Tests that bad input gets a clear reply, takes bounded memory and stores nothing."""

import contextlib
import re
import select
import socket
from pathlib import Path

import pytest
from support.cluster import MIB
from support.ftp_clients import PASSWORD, TIMEOUT_SECONDS, Ftp, await_reset, read_all, refused
from support.ftp_cluster import LENIENT, STRICT

ELSEWHERE = "127.0.0.7"


def test_a_line_of_a_megabyte_ends_the_connection(cluster, user):
    for ftp in [Ftp(cluster.listeners[0]["required"]), user.ftp()]:
        with contextlib.suppress(OSError):
            ftp.sock.sendall(b"MKD " + b"x" * MIB)
        assert ftp.codes(1) == [500]
        ftp.assert_closed()


def test_commands_out_of_order_and_bad_arguments_change_nothing(cluster, user):
    (user.home / "f").write_text("x")
    ftp = Ftp(cluster.listeners[0]["off"])
    ftp.expect((f"PASS {PASSWORD}", 503), (f"USER {user.name}", 331))
    ftp.expect(*[(command, 530) for command in ["PASV", "EPSV", "LIST", "RETR f", "STOR g", "DELE f", "SIZE f"]])
    ftp = user.ftp()
    ftp.expect(("USER demo", 503), ("PASS x", 503), ("RNTO g", 503), ("STOR g", 425), ("RETR f", 425), ("", 500))
    ftp.expect(("RNFR f", 350), ("PWD", 257), ("RNTO g", 503), ("DELE f\0g", 50))
    bad = ["DELE", "MKD", "REST -1", "REST " + "9" * 30, "ALLO x", "SITE CHMOD 9 f", "MFMT 20201301000000 f"]
    ftp.expect(*[(command, 501) for command in bad])
    assert user.files() == {"f": 1}


def test_plain_text_around_auth_has_no_effect_inside_tls(cluster, user):
    ftp = Ftp(cluster.listeners[0]["optional"])
    ftp.expect((f"USER {user.name}", 331))
    ftp.sock.sendall(f"AUTH TLS\r\nUSER {user.name}\r\nPASS {PASSWORD}\r\nMKD injected\r\nMKD ".encode())
    assert ftp.codes(1) == [234]
    ftp.sock = ftp.context.wrap_socket(ftp.sock, server_hostname=ftp.host)
    ftp.file = ftp.sock.makefile()
    ftp.expect((f"PASS {PASSWORD}", 503), ("LIST", 530))
    assert list(user.home.iterdir()) == []


def test_plain_text_on_a_protected_data_connection_is_not_stored(user):
    ftp = user.ftp(LENIENT)
    for content in [b"this is no handshake", b""]:
        with ftp.dial(ftp.makepasv()[1]) as data:
            ftp.expect(("STOR f", 150))
            data.sendall(content)
        refused(425, ftp.voidresp)
    assert user.files() == {}


def test_a_data_connection_from_another_address_gets_nothing_and_the_wait_goes_on(user):
    (user.home / "f").write_text("private")
    ftp = user.ftp(via="off")
    host, port = ftp.makepasv()
    ftp.putcmd("RETR f")
    with contextlib.suppress(ConnectionResetError):
        assert read_all(socket.create_connection((host, port), TIMEOUT_SECONDS, (ELSEWHERE, 0))) == b""
    assert read_all(ftp.dial(port)) == b"private"
    assert ftp.codes(2) == [150, 226]


@pytest.mark.parametrize(("node", "host", "code"), [(LENIENT, ELSEWHERE, 501), (0, "127.0.0.1", 502)])
def test_active_mode_reaches_no_third_host_and_is_off_by_default(user, node, host, code):
    ftp = user.ftp(node, "off")
    with socket.create_server((host, 0)) as listener:
        port = listener.getsockname()[1]
        refused(code, ftp.sendport, host, port)
        ftp.expect((f"EPRT |1|{host}|{port}|", code), (f"EPRT |2|::ffff:{host}|{port}|", code), ("LIST", 425))
        assert select.select([listener], [], [], 0)[0] == []


def test_active_mode_reaches_no_privileged_port(user):
    try:
        listener = socket.create_server((ELSEWHERE, 1023), reuse_port=True)
    except PermissionError:
        pytest.skip("needs the right to listen on a privileged port")
    with listener:
        refused(501, user.ftp(LENIENT, source=ELSEWHERE).sendport, *listener.getsockname())


def test_a_malformed_address_and_a_closed_port_fail_only_their_command(user):
    ftp = user.ftp(LENIENT, "off")
    ftp.expect(("PORT 127,0,0", 501), ("PORT a,b,c,d,e,f", 501), ("EPRT |1|", 501), ("EPRT |3|x|y|", 522))
    with socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        ftp.sendport(*deaf.getsockname())
        ftp.expect(("STOR f", 150))
        assert ftp.codes(1) == [425]
    assert user.files() == {}


def test_a_data_connection_or_handshake_that_never_comes_leaves_the_old_file(user):
    (user.home / "f").write_text("old")
    absent, silent, impatient = user.ftp(STRICT, "off"), user.ftp(STRICT), user.ftp()
    impatient.expect(("EPSV", 229), ("STOR g", 150), ("ABOR", 426))
    absent.expect(("EPSV", 229), ("STOR f", 150))
    with silent.dial(silent.makepasv()[1]):
        silent.expect(("APPE h", 150))
        assert absent.codes(1) + silent.codes(1) + impatient.codes(1) == [425, 425, 226]
    assert user.files() == {"f": 3}
    assert absent.read("f") == b"old"


def test_a_client_that_reads_nothing_and_floods_commands_takes_bounded_memory(cluster, user, endless):
    def memory():
        return int(re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{cluster.pids[0]}/status").read_text())[1]) * 1024

    ftp, before = user.ftp(via="off"), memory()
    with user.ftp().transfercmd(f"RETR {endless}"), ftp.transfercmd(f"RETR {endless}"):
        ftp.sock.settimeout(0.5)
        with pytest.raises(OSError):
            for _ in range(50_000):
                ftp.sock.sendall(b"HELP\r\n" * 700)
        assert memory() - before < 64 * MIB
        assert user.ftp().nlst() == [endless]


def test_a_closed_control_connection_ends_its_stalled_download(user, endless):
    with user.ftp().transfercmd(f"RETR {endless}") as data:
        user.await_logout()
        await_reset(data)


def test_names_with_line_breaks_forge_no_line(user):
    for name in ["a\r\n226 forged", "b\nc", "d\re", "plain"]:
        (user.home / name).mkdir()
    (user.home / "plain/link").symlink_to("../a\r\n226 forged")
    ftp = user.ftp()
    for verb in ["LIST", "NLST", "MLSD"]:
        assert len(ftp.read("", verb).splitlines()) == 1
        assert b"\n226" not in ftp.read("plain", verb)
    ftp.sock.sendall(b"MKD x\ry\r\nMKD x\nMKD y\r\nCWD plain/link\r\nPWD\r\nNOOP\r\n")
    assert ftp.codes(5) == [501, 501, 250, 257, 200]
    assert list(user.home.glob("[xy]*")) == []
