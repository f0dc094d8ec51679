"""Tests that a data connection must reuse its TLS session by default, and which clients need the exception."""

import pytest
from support.ftp_clients import PASSWORD, refused
from support.ftp_cluster import FtpCluster
from support.processes import CommandFailed, run

OPTIONAL = {"ftp_tls_reuse": "optional"}


class DefaultCluster(FtpCluster):
    def section(self, node, listeners):
        return super().section(node, listeners).replace("require_reuse = false\n", "")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    yield from DefaultCluster(tmp_path_factory.mktemp("reuse")).serve(nodes=1)


def test_ftplib_is_refused_with_the_name_of_the_exception(user):
    refused("522 .*ftp_tls_reuse", user.ftp().write, "f", b"x")

    assert user.files() == {}


def test_ftplib_works_with_the_exception_of_its_user_or_its_group(user_with, create):
    groups = [{"name": create("groups", user_settings={"filters": OPTIONAL}), "type": 1}]

    for user in [user_with(filters=OPTIONAL), user_with(groups=groups)]:
        ftp = user.ftp()
        ftp.write("f", b"x")
        assert ftp.read("f") == b"x"

    strict_member = user_with(groups=groups, filters={"ftp_tls_reuse": "required"})
    refused(522, strict_member.ftp().write, "f", b"x")


def curl(user, minor, folder):
    # Without --fail-early, curl's exit code is that of its last file.
    user.curl("", "--fail-early", "--tls-max", f"1.{minor}", "-T", "{a,b,c}", cwd=folder)


def lftp(user, minor, folder):
    user.lftp(f"set ssl:priority NORMAL:-VERS-ALL:+VERS-TLS1.{minor}; mput a b c", cwd=folder)


def ruby(user, minor, folder):
    listener = user.cluster.listeners[0]["required"]
    script = f"""tls = {{ca_file: "{listener.certificate}", max_version: :TLS1_{minor}}}
        Net::FTP.open("{listener.host}", port: {listener.port}, ssl: tls) do |ftp|
        ftp.login("{user.name}", "{PASSWORD}"); %w[a b c].each {{ |name| ftp.putbinaryfile(name) }} end"""
    run("ruby", "-rnet/ftp", "-e", script, cwd=folder)


@pytest.fixture
def folder(tmp_path):
    for name in "abc":
        (tmp_path / name).write_bytes(bytes(100_000))
    return tmp_path


@pytest.mark.parametrize(("client", "minor"), [(lftp, 2), (lftp, 3), (curl, 2), (ruby, 2)])
def test_these_clients_upload_several_files_without_the_exception(user, folder, client, minor):
    client(user, minor, folder)

    assert user.files() == dict.fromkeys("abc", 100_000)


@pytest.mark.parametrize("client", [curl, ruby])
def test_these_clients_need_the_exception_for_several_uploads_with_tls_1_3(user, folder, client):
    """They do not read the ticket that follows an upload, so their next transfer has none."""
    pytest.raises(CommandFailed, client, user, 3, folder)

    user.cluster.cli("user", "update", user.name, "--ftp-tls-reuse", "optional")
    client(user, 3, folder)
    assert user.files() == dict.fromkeys("abc", 100_000)
