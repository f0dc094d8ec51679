"""Tests the portal where it meets a directory, OpenSSH, a reload and a drain."""

import os
import signal

import pytest
import requests
from support.cluster import MIB
from support.directories import OpenLdap
from support.ftp_clients import PASSWORD
from support.ftp_cluster import make_certificate
from support.portal_cluster import Browser, Client, PortalCluster, PortalUser, response_of, sha256
from support.processes import soon
from support.servers import ok
from support.sftp_requests import fsync

DATA = os.urandom(8 * MIB)


@pytest.fixture(scope="module")
def ldap(tmp_path_factory):
    yield from OpenLdap(tmp_path_factory.mktemp("ldap")).serve()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, ldap):
    folder, password = tmp_path_factory.mktemp("portal"), ldap.folder / "password"
    password.touch(0o600)
    password.write_text("secret\n")
    settings = f"""
        history.checksums = true
        [[directory]]
        name = 'ldap'
        kind = 'ldap'
        home_below = '{folder}/files/outside'
        ca_file = '{ldap.folder}/ldap.pem'
        groups = [{{ name = 'web', primary = true }}]
        [directory.ldap]
        url = '{ldap.urls["ldaps"]}'
        base_dn = 'ou=ldaps,o=test'
        bind_dn = 'cn=admin,o=test'
        bind_password_file = '{password}'
    """
    yield from PortalCluster(folder).serve(per_node=dict.fromkeys(range(3), settings))


def test_a_directory_keeps_the_password_and_decides_about_links(cluster, ldap):
    cluster.cli("group", "add", "web", "--portal", "all", "--permission", "/=*")
    entry, browser = ldap.person("partner", "ldaps"), Browser(cluster)
    assert not browser.log_in("partner", "wrong").ok
    ok(browser.log_in("partner"))
    new = "a new long password"
    assert (
        "directory holds" in browser.submit("/account?do=password", password=PASSWORD, new_password=new, again=new).text
    )
    link = browser.share("/", "drop")
    ok(Client(cluster, node=1).put(link + "/a", data=b"x"))
    ldap.tool("ldapdelete", entry)
    assert Client(cluster, node=2).put(link + "/b", data=b"x").status_code == 404


def test_an_upload_by_openssh_has_a_checksum(cluster, tmp_path):
    user = PortalUser(cluster)
    (tmp_path / "a").write_bytes(DATA)
    cluster.sftp(user.name, f"put {tmp_path}/a")
    user.await_logout()
    assert [event.get("sha256") for event in user.events("kind=upload")] == [sha256(DATA)]


@pytest.mark.parametrize("change", ["times", "handle", "program"])
def test_a_file_that_has_changed_since_fsync_has_no_checksum(cluster, change):
    user = PortalUser(cluster)
    client = user.client()
    file = client.open("a", "w", 0)
    file.write(b"one")
    fsync(file)

    if change == "times":
        file.utime((1, 1))
    elif change == "handle":
        client.write("a", b"two", "r+")
    else:
        (user.home / "a").write_bytes(b"longer")
    fsync(file)
    client.finish(file)

    user.await_logout()
    expected = sha256(b"one") if change == "times" else None
    assert {event.get("sha256") for event in user.events("kind=upload")} == {expected}


def test_a_reload_changes_the_certificate_and_a_drain_lets_an_upload_end(cluster):
    user = PortalUser(cluster)
    with user.uploading("a", DATA, MIB, node=2) as upload:
        make_certificate(cluster.certificate)
        os.kill(cluster.pids[2], signal.SIGHUP)
        soon(lambda: cluster.connect(2).close())
        os.kill(cluster.pids[2], signal.SIGTERM)
        soon(lambda: not requests.get(cluster.admins[2] + "/readyz").ok)
        upload.sendall(DATA[MIB:])
        assert response_of(upload).status == 201
    assert user.stored() == {"a": DATA}
