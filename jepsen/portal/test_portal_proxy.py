"""Tests the portal behind the shipped nginx example, and what its downloads tell receipts and automations."""

import contextlib
import csv
import os

import pytest
from support.automations import Automation, Receiver
from support.cluster import MIB
from support.ftp_clients import PASSWORD
from support.ftp_cluster import make_certificate
from support.nginx import Nginx
from support.portal import user, user_with  # noqa: F401
from support.portal_cluster import Client, PortalCluster, response_of
from support.processes import run, soon
from support.servers import ok

# ruff: noqa: F811
PROXY, OUTER_PROXY = "127.0.0.5", "127.0.0.6"
DATA = os.urandom(32 * MIB)


class ChainCluster(PortalCluster):
    """The portal's certificate has two intermediates, as public authorities issue them."""

    def section(self, node, listeners):
        chain = self.folder / "chain.pem"
        if node == 0:
            self.issue(chain)
        section = super().section(node, listeners)
        before, portal = section.split("[portal]")
        return before + "[portal]" + portal.replace(str(self.certificate.with_suffix("")), str(chain.with_suffix("")))

    def issue(self, chain):
        issuer, certificates = self.certificate, []
        for file in [self.folder / "upper.pem", self.folder / "lower.pem", chain]:
            signing = ["-CA", issuer, "-CAkey", issuer.with_suffix(".key")]
            make_certificate(file, "-subj", f"/CN={file.stem}", *signing)
            certificates.insert(0, file.read_text())
            issuer = file
        chain.write_text("".join(certificates))


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    cluster = ChainCluster(tmp_path_factory.mktemp("portal"))
    cluster.receiver = Receiver()
    settings = f"""
        portal = {{ trusted_proxies = ['{PROXY}', '{OUTER_PROXY}'], proxy_header = 'x-forwarded-for' }}
        sftp.penalties = {{ exempt = ['127.0.0.1', '{PROXY}'], auth_failed_seconds = 300 }}
        {cluster.receiver.section()}
    """
    yield from cluster.serve(per_node=dict.fromkeys(range(3), settings))


@pytest.fixture(scope="module")
def nginx(tmp_path_factory, cluster):
    yield from Nginx(tmp_path_factory.mktemp("nginx")).serve(cluster, cluster.portals, PROXY)


@pytest.fixture(scope="module")
def outer_nginx(tmp_path_factory, cluster, nginx):
    yield from Nginx(tmp_path_factory.mktemp("outer")).serve(cluster, [nginx.port] * 3, OUTER_PROXY)


def test_address_rules_see_the_client_behind_two_proxies(user_with, outer_nginx):
    denying = user_with(filters={"denied_ip": ["127.0.0.21/32"]})
    assert outer_nginx.status("GET /files/", denying, "127.0.0.22") == 200
    assert outer_nginx.status("GET /files/", denying, "127.0.0.21") == 401

    allowing = user_with(filters={"allowed_ip": ["127.0.0.0/29", "127.0.0.23/32"]})
    forged = f"x-forwarded-for: 127.0.0.23, {OUTER_PROXY}\r\n"
    assert outer_nginx.status("GET /files/", allowing, "127.0.0.23") == 200
    assert outer_nginx.status("GET /files/", allowing, "127.0.0.24", headers=forged) == 401


def health(cluster, node):
    with cluster.connect(node, source=PROXY) as line:
        line.sendall(b"GET /readyz HTTP/1.1\r\nhost: portal\r\n\r\n")
        return response_of(line).status


def test_a_proxy_checks_a_nodes_health_without_naming_a_client(cluster):
    soon(lambda: health(cluster, 0) == 200)


@pytest.mark.long
def test_nginx_passes_over_a_node_that_is_not_ready(cluster, nginx, user):
    cluster.configure(2, f"[[storage]]\nname = 'absent'\npath = '{cluster.folder}/absent/files'\n", "x-absent")
    try:
        cluster.restart(2, until=lambda: soon(lambda: health(cluster, 2) == 503))
        assert {nginx.status("GET /readyz", user, f"127.0.2.{last}") for last in range(1, 30)} == {200}
    finally:
        cluster.configure(2, "", "x-absent")
        cluster.restart(2)


def test_a_revocation_on_all_nodes_leaves_the_portal_open_for_others(user_with, nginx):
    owner, other = user_with(), user_with()
    link = owner.browser().share("/", "drop", max_uses="100", max_size="64 MiB")

    with contextlib.ExitStack() as stack:
        guests = []
        while len({session["node"] for session in owner.sessions() if session.get("active_transfers")}) < 3:
            guests.append(stack.enter_context(nginx.connect(f"127.0.1.{len(guests) + 1}")))
            head = f"PUT {link}/{len(guests)} HTTP/1.1\r\nhost: a\r\ncontent-length: {MIB}\r\n\r\n"
            guests[-1].sendall(head.encode() + DATA[: MIB // 2])
            soon(lambda: sum(bool(session.get("active_transfers")) for session in owner.sessions()) == len(guests))

        (made,) = ok(owner.cluster.rest("GET", f"links/{owner.name}")).json()
        owner.cluster.cli("link", "revoke", owner.name, made["id"])
        for guest in guests:
            with contextlib.suppress(OSError):
                guest.recv(1)

    assert nginx.status("GET /files/", other) == 200


def test_address_rules_and_bans_see_the_client_behind_nginx(user_with, nginx):
    user = user_with(filters={"denied_ip": ["127.0.0.11/32"]})
    forged = "x-forwarded-for: 127.0.0.1\r\n"
    assert nginx.status("GET /files/", user, "127.0.0.11", headers=forged) == 401

    assert nginx.status("GET /files/", user, "127.0.0.12", password="wrong") == 401
    assert [nginx.status("GET /files/", user, source) for source in ["127.0.0.12", "127.0.0.13"]] == [403, 200]
    soon(lambda: any("127.0.0.13" in str(event) for event in user.events()))


def test_only_a_named_proxy_is_believed_and_it_must_name_its_client(user_with, cluster):
    user = user_with(filters={"allowed_ip": ["192.0.2.1/32"]})
    assert user.basic().get("/files/", headers={"x-forwarded-for": "192.0.2.1"}).status_code == 401
    soon(lambda: any("forwarded address is ignored" in line.get("message", "") for line in cluster.log()))

    with cluster.connect(source=PROXY) as line:
        line.sendall(b"GET /login HTTP/1.1\r\nhost: portal\r\n\r\n")
        assert response_of(line).status == 400


def test_nginx_buffers_neither_direction(user, nginx):
    with nginx.send("PUT /files/a%20%25b", user, headers=f"content-length: {len(DATA)}\r\n") as line:
        line.sendall(DATA[: 2 * MIB])
        user.await_bytes()
        line.sendall(DATA[2 * MIB :])
        assert response_of(line).status == 201
    assert user.stored() == {"a %b": DATA}

    with nginx.send("GET /files/a%20%25b", user) as line:
        user.await_bytes()
        user.cluster.cli("user", "update", user.name, "--disable")
        assert sum(map(len, iter(lambda: line.recv(MIB), b""))) < len(DATA)


def results(user):
    rows = csv.DictReader(user.script().get("/receipts.csv").text.splitlines())
    return [row["result"] for row in reversed(list(rows)) if row["action"] == "Download"]


def test_a_look_at_the_last_bytes_fires_no_automation_but_a_resumed_download_does(user):
    for name in ["looked", "resumed"]:
        (user.home / name).write_bytes(DATA)
    fetched, client = Automation(user, "--call erp", on="download"), user.basic()

    for wanted in ["-1", f"{len(DATA) - 1}-"]:
        assert client.get("/files/looked", headers={"range": f"bytes={wanted}"}).content == DATA[-1:]
    with user.client().open("looked") as file:
        file.seek(len(DATA) - 9)
        file.read(9)
    soon(lambda: results(user) == ["Last part"] * 3)

    with client.get("/files/resumed", stream=True) as broken:
        part = broken.raw.read(MIB)
    assert part + user.basic(node=1).get("/files/resumed", headers={"range": f"bytes={MIB}-"}).content == DATA
    assert [call["virtual_path"] for call in fetched.await_calls(1)] == ["/resumed"]

    ok(client.get("/files/resumed", headers={"range": "bytes=-1"}))
    soon(lambda: len(results(user)) == 6)
    ok(client.get("/files/looked"))
    assert [call["virtual_path"] for call in fetched.await_calls(2)] == ["/resumed", "/looked"]
    assert results(user)[-1] == "Sent"


def test_a_short_resume_fires_with_the_files_size_once_the_node_learns_of_the_break(user):
    (user.home / "a").write_bytes(bytes(20_000))
    fetched = Automation(user, "--call erp --min-size 20000", on="download")

    silent = user.client()
    handle = silent.open("a")
    handle.read(10_000)
    ok(user.basic(node=1).get("/files/a", headers={"range": "bytes=10000-"}))
    soon(lambda: results(user) == ["Last part"])
    silent.leave()

    assert [(call["status"], call["file_size"]) for call in fetched.await_calls(1)] == [(1, 20_000)]


@pytest.mark.long
@pytest.mark.parametrize("tls", ["off", "required"])
def test_each_parallel_download_of_lftp_fires_once(user, tmp_path, tls):
    fetched, names = Automation(user, "--call erp", on="download"), [f"/f{number}" for number in range(8)]
    listener = user.cluster.listeners[0][tls]

    for name in names:
        (user.home / name[1:]).write_bytes(DATA)
        script = f"set ssl:verify-certificate no; pget {name}; quit"
        run("lftp", "-u", f"{user.name},{PASSWORD}", "-p", listener.port, "-e", script, "127.0.0.1", cwd=tmp_path)

    assert sorted(call["virtual_path"] for call in fetched.await_calls(8)) == names


@pytest.mark.long
def test_after_a_nodes_death_a_resume_fires_and_a_look_does_not(user):
    for name in ["looked", "resumed"]:
        (user.home / name).write_bytes(DATA)
    fetched = Automation(user, "--call erp", on="download")

    with user.basic(node=1).get("/files/resumed", stream=True) as broken:
        broken.raw.read(MIB)
        user.cluster.restart(1)
    for name, wanted in [("looked", "-65557"), ("resumed", f"{MIB}-")]:
        ok(user.basic().get(f"/files/{name}", headers={"range": f"bytes={wanted}"}))

    # The other call says that events may be missing.
    assert [call["virtual_path"] for call in fetched.await_calls(2) if call.get("virtual_path")] == ["/resumed"]


def test_a_scripts_tokens_end_no_browsers_login(user):
    browser, client = user.browser(), user.basic()
    tokens = [ok(client.get("/api/v2/user/token")).json()["access_token"] for _ in range(65)]

    assert "/login" not in browser.get("/account").url
    answers = [Client(user.cluster).get("/files/", headers={"authorization": f"Bearer {it}"}) for it in tokens[:2]]
    assert [it.status_code for it in answers] == [401, 200]


def test_a_right_password_without_its_code_earns_no_ban(user, nginx):
    user.cluster.cli("user", "totp", user.name)

    def refusal(password):
        with nginx.send("GET /files/", user, "127.0.0.14", password) as line:
            answer = response_of(line)
            return answer.status, answer.headers["flotilla-error"]

    right = {refusal(PASSWORD) for _ in range(5)}
    assert right == {refusal("wrong")} and refusal(PASSWORD)[0] == 403
