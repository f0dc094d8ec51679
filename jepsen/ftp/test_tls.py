"""Tests what each TLS mode demands, session reuse, and the renewal of the certificate."""

import dataclasses
import io
import ssl

import pytest
from support.ftp_clients import PASSWORD, Ftp, refused
from support.ftp_cluster import STRICT, make_certificate
from support.processes import run, soon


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


def test_ftplibs_refused_upload_learns_of_the_exception(user):
    refused("522 .*ftp_tls_reuse", user.ftp(STRICT).storbinary, "STOR f", io.BytesIO(bytes(1 << 20)))

    assert user.files() == {}


def test_clients_that_reuse_meet_required_reuse_in_each_transfer(cluster, user, tmp_path):
    """Ruby and curl 7.88 do not read the ticket behind an upload, so that is their last transfer."""
    for folder in [tmp_path, user.home]:
        (folder / "f").write_bytes(content := bytes(range(256)) * 20_000)
    listener = cluster.listeners[STRICT]["required"]
    ruby = f"""tls = {{ca_file: "{cluster.certificate}"}}
        Net::FTP.open("{listener.host}", port: {listener.port}, ssl: tls) do |ftp|
        ftp.login("{user.name}", "{PASSWORD}")
        3.times {{ |n| ftp.getbinaryfile("f", "ruby#{{n}}") }}; ftp.putbinaryfile("f", "ruby") end"""
    php = f"""$ftp = ftp_ssl_connect("{listener.host}", {listener.port});
        ftp_login($ftp, "{user.name}", "{PASSWORD}"); ftp_pasv($ftp, true);
        foreach (["php0", "php1"] as $name) ftp_put($ftp, $name, "f") && ftp_get($ftp, $name, $name) || exit(1);"""
    run("ruby", "-rnet/ftp", "-e", ruby, cwd=tmp_path)
    run("php", "-r", php, cwd=tmp_path)
    user.lftp("put f -o lftp0; get lftp0; put f -o lftp1; get lftp1", STRICT, cwd=tmp_path)
    user.curl("curl", "-T", "f", node=STRICT, cwd=tmp_path)
    user.curl("{curl,ruby,php0,lftp0}", "-o", "curl-#1", node=STRICT, cwd=tmp_path)
    assert [file.read_bytes() == content for file in tmp_path.iterdir()] == [True] * 12


def test_a_renewed_certificate_is_served_without_a_reload_and_open_sessions_stay(cluster, user):
    before = user.ftp(reuse=True)
    make_certificate(cluster.certificate)
    for node in range(len(cluster.pids)):
        soon(lambda node=node: user.ftp(node))
    before.write("f", b"x")
    assert user.ftp(via="implicit").read("f") == b"x"
