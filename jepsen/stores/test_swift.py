"""Tests the Swift features that users of sftp-cloudfs rely on."""
import getpass
import json
import os
import socket

import paramiko
import pytest
import requests

from support.cluster import Client
from support.processes import TOOLS, Processes, free_port, run, soon
from support.proxy import Proxy, answer
from support.servers import Swift, ok


@pytest.mark.parametrize("hides", [True, False])
def test_its_large_files_and_folders_are_read_renamed_and_removed(swift, user_on, hides):
    user = user_on(swift, {"hide_part_dir": hides}, quota_size=1000)
    swift.ask("PUT", user.place + "/folder", content_type="application/directory")
    for number, part in enumerate([b"one ", b"two"]):
        swift.put(user.place, f"big.part/{number:06}", part)
    swift.ask("PUT", user.place + "/big", x_object_manifest=user.place + "/big.part")
    sftp = user.client()
    assert {one.filename: one.st_size for one in sftp.listdir_attr()} == {"big": 7, "folder": 0} | ({} if hides else {"big.part": 0})
    assert sftp.read("big") == b"one two"
    sftp.rename("big", "moved")
    sftp.rmdir("folder")
    assert sftp.read("moved") == b"one two"
    user.assert_holds({"moved": 7})


def test_a_copy_that_swift_takes_and_does_not_store_is_made_again(swift, user_on):
    user = user_on(swift)
    user.proxy.once(r"PUT \S*/f\?multipart", answer(202))
    user.client().write("f", b"x")
    user.assert_holds({"f": 1})


def test_containers_of_one_policy_are_the_top_folders(swift, user_on):
    swift.ask("PUT", "golden", account="policy")
    sftp = user_on(swift, {"username": "policy:tester", "key_prefix": "", "storage_policy": "tin"}).client()
    sftp.mkdir("box")
    sftp.write("box/f", b"x")
    assert sftp.listdir() == ["box"] and swift.ask("HEAD", "box", account="policy").headers["x-storage-policy"] == "tin"
    pytest.raises(OSError, sftp.write, "f", b"x").match("outside a container")
    pytest.raises(FileNotFoundError, sftp.write, "golden/f", b"x")
    ok(swift.ask("PUT", "golden/secret", account="policy"))
    pytest.raises(FileNotFoundError, sftp.read, "golden/secret")
    pytest.raises(FileNotFoundError, sftp.rename, "golden/secret", "box/s")
    pytest.raises(FileNotFoundError, sftp.mkdir, "golden/d")
    assert sftp.listdir("box") == ["f"]
    with socket.create_connection(("127.0.0.1", swift.cache)) as tokens:
        tokens.sendall(b"flush_all\r\n")
        tokens.recv(9)
    sftp.remove("box/f")
    sftp.rmdir("box")


def test_swift_checks_the_password_and_the_cluster_the_limits(swift, cluster_with):
    service = Proxy(swift.url)
    cluster = cluster_with(f"[stores.pass_through]\nmax_sessions = 1\nquota_size = 10\nswift.auth_url = '{service.url}/auth/v1.0'")

    def log_in(node, name="passed:tester", password="testing"):
        return Client.log_in(cluster.ports[node], name, password=password)
    pytest.raises(paramiko.AuthenticationException, log_in, 0, "demo")
    assert service.seen == [], "an ordinary user's password stays in the cluster"
    pytest.raises(paramiko.AuthenticationException, log_in, 0, password="wrong")
    sftp = log_in(0)
    assert [headers["x-forwarded-for"] for line, headers in service.seen if "/auth/" in line] == ["127.0.0.1"] * 2
    sftp.mkdir("box")
    sftp.write("box/f", bytes(10))
    pytest.raises(OSError, sftp.write, "box/g", b"x").match("quota")
    pytest.raises((paramiko.SSHException, EOFError), log_in, 1)
    sftp.leave()
    # paramiko's reader keeps the socket open for up to 0.1 s more.
    soon(lambda: cluster.rest("GET", "connections").json() == [])
    assert log_in(1).read("box/f") == bytes(10)
    ok(cluster.rest("PUT", "users/passed+tester", cluster.rest("GET", "users/passed+tester").json() | {"status": 0}))
    pytest.raises(paramiko.AuthenticationException, log_in, 2)
    assert b"testing" not in cluster.all_written()


def test_keystone_2_gives_the_endpoint_of_a_region_and_type(swift, user_on):
    """No Keystone serves version 2 any more, so this one is a stand-in."""
    def tokens(request):
        assert json.loads(request.body)["auth"] == {"tenantName": "test", "passwordCredentials": {"username": "a.b", "password": "testing"}}
        token = {"id": swift.ask("HEAD", "").request.headers["x-auth-token"], "tenant": {"name": "test"}}
        endpoints = [{"region": "north", "internalURL": "none"}, {"region": "south", "publicURL": "none", "internalURL": swift.url + "/v1/AUTH_test"}]
        catalog = [{"type": "object-store", "endpoints": []}, {"type": "files", "endpoints": endpoints}]
        return 200, {}, json.dumps({"access": {"token": token, "user": {"name": "a.b"}, "serviceCatalog": catalog}}).encode()
    user = user_on(swift, {"auth_version": 2, "username": "test#a.b", "tenant_separator": "#", "region": "south",
                           "service_type": "files", "endpoint_type": "internalURL"})
    user.proxy.usual = tokens
    user.client().write("f", b"x")
    assert user.files() == {"f": 1}


class Keystone(Processes):
    SERVE = ("import sys, wsgiref.simple_server as web; port = int(sys.argv.pop()); from keystone.wsgi.api import application;"
             "web.make_server('127.0.0.1', port, application).serve_forever()")

    def start(self):
        port, conf, me = free_port(), self.folder / "keystone.conf", getpass.getuser()
        self.url, self.swift = f"http://127.0.0.1:{port}/v3", Swift(self.folder)
        keys = "".join(f"[{name}]\nkey_repository = {self.folder}/keys\n" for name in ["fernet_tokens", "fernet_receipts"])
        conf.write_text(f"[database]\nconnection = sqlite:///{self.folder}/db\n{keys}")
        urls = f"--bootstrap-region-id south --bootstrap-public-url {self.url} --bootstrap-internal-url {self.url}"
        for step in ["db_sync", f"fernet_setup --keystone-user {me} --keystone-group {os.getgid()}", f"bootstrap --bootstrap-password testing {urls}"]:
            run(TOOLS / "keystone/bin/keystone-manage", "--config-file", conf, *step.split())
        self.spawn("keystone", TOOLS / "keystone/bin/python", "-c", self.SERVE, port, OS_KEYSTONE_CONFIG_FILES=str(conf))
        self.swift.running = self.running
        self.swift.start(f"[filter:authtoken]\nuse = egg:keystonemiddleware#auth_token\nauth_url = {self.url}\nwww_authenticate_uri = {self.url}\n"
                         "cache = swift.cache\ndelay_auth_decision = yes\n"
                         "auth_type = password\nusername = admin\npassword = testing\nproject_name = admin\nuser_domain_id = default\nproject_domain_id = default\n")
        admin = {"name": "admin", "domain": {"id": "default"}}
        auth = {"identity": {"methods": ["password"], "password": {"user": admin | {"password": "testing"}}}, "scope": {"project": admin}}
        token = {"x-auth-token": soon(lambda: requests.post(self.url + "/auth/tokens", json={"auth": auth}).headers["x-subject-token"])}
        service = requests.post(self.url + "/services", json={"service": {"type": "object-store"}}, headers=token).json()["service"]
        endpoint = {"service_id": service["id"], "interface": "public", "region_id": "south", "url": self.swift.url + "/v1/AUTH_%(project_id)s"}
        ok(requests.post(self.url + "/endpoints", json={"endpoint": endpoint}, headers=token))


@pytest.fixture
def keystone(tmp_path):
    yield from Keystone(tmp_path).serve()


@pytest.mark.long
@pytest.mark.skipif("KEYSTONE" not in os.environ, reason="KEYSTONE=1 installs it, which takes minutes")
def test_all_spellings_of_a_keystone_3_user_are_one_record(keystone, cluster_with):
    cluster = cluster_with(f"[stores.pass_through.swift]\nauth_url = '{keystone.url}'\nauth_version = 3\nregion = 'south'", 1)
    pytest.raises(paramiko.AuthenticationException, Client.log_in, cluster.ports[0], "admin.admin", password="wrong")
    one, other = (Client.log_in(cluster.ports[0], name, password="testing") for name in ["admin.admin", "admin@Default.admin@default"])
    one.mkdir("box")
    one.write("box/f", b"x")
    assert other.read("box/f") == b"x"
    assert [user["username"] for user in cluster.rest("GET", "users").json()] == ["admin.admin", "demo"]
