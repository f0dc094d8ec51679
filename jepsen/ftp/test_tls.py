"""Tests what each TLS mode demands, session reuse, and the reload of the certificate."""

import dataclasses
import os
import signal
import ssl

import pytest
from ftp_clients import PASSWORD, Ftp, refused
from ftp_cluster import STRICT, make_certificate
from processes import soon


def test_required_tls_refuses_a_plain_login_and_plain_data(cluster, user):
    ftp = Ftp(cluster.listeners[0]["required"])
    ftp.expect((f"USER {user.name}", 534), (f"PASS {PASSWORD}", 5), ("PBSZ 0", 503), ("PROT P", 503), ("AUTH X", 504))
    ftp.login(user.name, PASSWORD)
    ftp.expect(("AUTH TLS", 5), ("CCC", 5), ("PBSZ 0", 200), ("PROT S", 536))
    ftp.expect(("PROT C", 534))
    refused(521, ftp.write, "f", b"x")
    refused(521, ftp.nlst)
    assert user.files() == {}


def test_optional_tls_leaves_the_choice_and_a_plain_listener_offers_none(cluster, user):
    dataclasses.replace(cluster.listeners[0]["optional"], tls="off").log_in(user.name).write("f", b"x")
    ftp = user.ftp(via="optional")
    assert ftp.read("f") == b"x"
    ftp.prot_c()
    assert ftp.read("f") == b"x"
    plain = Ftp(cluster.listeners[0]["off"])
    plain.expect(("AUTH TLS", 5))
    assert "AUTH TLS" in ftp.ask("FEAT") and "AUTH" not in plain.ask("FEAT")


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3], ids=["1.2", "1.3"])
def test_required_reuse_takes_only_the_session_of_the_same_control_connection(cluster, user, version):
    ftp = user.ftp(STRICT, version=version, reuse=True)
    for name in "abc":
        ftp.write(name, b"x")
    ftp.reuse = False
    refused(522, ftp.write, "fresh", b"x")
    other = user.ftp(STRICT, version=version)
    data = other.dial(other.makepasv()[1])
    other.expect(("STOR foreign", 150))
    refused(522, other.finish, ftp.context.wrap_socket(data, server_hostname=ftp.host, session=ftp.sock.session))
    assert user.files() == {"a": 1, "b": 1, "c": 1}


def test_curl_and_lftp_meet_required_reuse(user):
    (user.home / "f").write_text("x")
    assert user.lftp("cat f; cat f; cat f", STRICT) == "xxx"
    assert user.curl("f", node=STRICT) == "x"


def test_a_reload_serves_the_new_certificate_and_keeps_open_sessions(cluster, user):
    before = user.ftp(reuse=True)
    make_certificate(cluster.certificate)
    pytest.raises(ssl.SSLCertVerificationError, user.ftp)
    for node, pid in enumerate(cluster.pids):
        os.kill(pid, signal.SIGHUP)
        soon(lambda node=node: user.ftp(node))
    before.write("f", b"x")
    assert user.ftp(via="implicit").read("f") == b"x"
