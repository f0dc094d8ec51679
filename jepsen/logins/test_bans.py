"""Tests that bans and the block and safe lists hold on all nodes. Each test has its own addresses on loopback."""

import ftplib
import json
import socket

import paramiko
import pytest
from support.ftp_clients import PASSWORD, Ftp
from support.ftp_cluster import FtpCluster
from support.logins import enrol
from support.processes import CommandFailed, soon
from support.servers import ok

# One wrong password bans for longer than the tests take. On the last node it bans for five seconds.
PENALTIES = (
    "sftp.penalties = { exempt = ['127.0.0.1'], no_auth_seconds = 0, min_seconds = 1, auth_failed_seconds = %d }"
)
LISTENERS = {"off": {"tls": "off"}, "proxied": {"tls": "off", "proxy_protocol": "required"}}
PROXY = "127.0.0.2"
EVERYWHERE = {(node, protocol) for node in range(3) for protocol in ["SSH", "FTP"]}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    settings = [f"sftp.trusted_proxies = ['{PROXY}']\n{PENALTIES % seconds}" for seconds in [600, 600, 5]]
    nodes = FtpCluster(tmp_path_factory.mktemp("bans"))
    yield from nodes.serve(per_node=dict(enumerate(settings)), listeners=LISTENERS)


def connect(port, source):
    return socket.create_connection(("127.0.0.1", port), 30, (source, 0))


def is_greeted(port, source, header=""):
    with connect(port, source) as line:
        line.sendall(header.encode())
        try:
            return line.recv(4) in {b"SSH-", b"220 "}
        except ConnectionResetError:
            return False


def admitted(cluster, source):
    """Returns the nodes and protocols that greet a source."""
    ports = {"SSH": cluster.ports, "FTP": [listeners["off"].port for listeners in cluster.listeners]}
    return {(node, protocol) for node, protocol in EVERYWHERE if is_greeted(ports[protocol][node], source)}


def guess_over_ssh(user, source, node=0):
    with paramiko.Transport(connect(user.cluster.ports[node], source)) as transport:
        pytest.raises(paramiko.AuthenticationException, transport.connect, username=user.name, password="wrong")


def guess_over_ftp(user, source, node=0):
    with pytest.raises(CommandFailed, match="530"):
        user.curl("", "--interface", source, "-u", f"{user.name}:wrong", node=node, via="off")


def sftp(user, source):
    return user.cluster.sftp(user.name, "pwd", "-o", f"BindAddress={source}")


@pytest.mark.parametrize(("guess", "source"), [(guess_over_ssh, "127.0.1.1"), (guess_over_ftp, "127.0.1.2")])
def test_a_ban_holds_on_all_nodes_until_it_is_released(cluster, user, guess, source):
    guess(user, source, node=1)
    soon(lambda: not admitted(cluster, source))
    pytest.raises(CommandFailed, sftp, user, source)
    assert admitted(cluster, "127.0.1.3") == EVERYWHERE
    assert [held["node"] for held in cluster.get("logins/held")["addresses"] if held["address"] == source] == [2]
    assert source not in cluster.cli("events")

    cluster.cli("login", "release", source)
    assert admitted(cluster, source) == EVERYWHERE
    sftp(user, source)


def test_a_ban_ends_by_itself(cluster, user):
    guess_over_ftp(user, "127.0.2.1", node=2)
    soon(lambda: not admitted(cluster, "127.0.2.1"))
    soon(lambda: admitted(cluster, "127.0.2.1") == EVERYWHERE)


def test_safe_addresses_and_proxies_are_spared_but_not_the_clients_behind_a_proxy(cluster, user):
    cluster.cli("ban", "add", "127.0.3.1", "--safe")
    for source in ["127.0.3.1", PROXY, "127.0.3.2"]:
        guess_over_ftp(user, source)
    soon(lambda: not admitted(cluster, "127.0.3.2"))
    cluster.cli("ban", "remove", "127.0.3.1")
    assert admitted(cluster, "127.0.3.1") == EVERYWHERE
    assert {node for node, _ in admitted(cluster, PROXY)} == {1, 2}
    for client, expected in [("127.0.3.2", False), ("127.0.3.3", True)]:
        header = f"PROXY TCP4 {client} 127.0.0.1 4000 21\r\n"
        assert is_greeted(cluster.listeners[1]["proxied"].port, PROXY, header) == expected
    cluster.cli("ban", "add", "127.0.3.2", "--safe")
    assert admitted(cluster, "127.0.3.2") == EVERYWHERE


def test_a_ban_of_a_shared_address_stops_only_the_guessed_name(cluster, user_with):
    balancer, (guessed, other) = "127.0.8.1", [user_with(), user_with()]
    for user in [guessed, other]:
        sftp(user, balancer)
    for _ in range(3):
        guess_over_ssh(guessed, balancer)
    soon(lambda: balancer in cluster.cli("login", "held"))
    other.curl("", "--interface", balancer, via="off")
    sftp(guessed, balancer)
    pytest.raises(CommandFailed, guessed.curl, "", "--interface", balancer, via="off").match("530")
    assert "held_off" in guessed.refusals()
    guessed.curl("", via="off")


def test_a_spent_code_is_no_guess(cluster, user):
    source, code = "127.0.9.1", enrol(user).code()
    user.curl("", "--interface", source, "-u", f"{user.name}:{PASSWORD}{code}", via="off")
    with pytest.raises(CommandFailed, match="530"):
        user.curl("", "--interface", source, "-u", f"{user.name}:{PASSWORD}{code}", via="off")
    with paramiko.Transport(connect(cluster.ports[0], source)) as transport:
        transport.start_client()
        transport.auth_password(user.name, PASSWORD, fallback=False)
        pytest.raises(paramiko.AuthenticationException, transport.auth_interactive, user.name, lambda *_: [code])
    # This later ban shows that the node has shared what it held against the first address.
    guess_over_ssh(user, "127.0.9.2")
    soon(lambda: not admitted(cluster, "127.0.9.2"))
    assert admitted(cluster, source) == EVERYWHERE


def test_adding_one_protocol_lifts_no_block_of_the_other(cluster):
    for protocol in ["FTP", "SSH"]:
        cluster.cli("ban", "add", "127.0.10.0/24", "--protocol", protocol)
    assert not admitted(cluster, "127.0.10.1")
    with pytest.raises(CommandFailed, match="blocked for FTP"):
        cluster.cli("ban", "add", "127.0.10.0/24", "--safe", "--protocol", "SSH")
    assert not admitted(cluster, "127.0.10.1")


def test_a_block_ends_sessions_and_stops_new_logins_and_the_narrowest_entry_decides(cluster, user):
    session, waiting = user.ftp(1, "off", source="127.0.4.1"), Ftp(cluster.listeners[2]["off"], source="127.0.4.1")
    bystander = user.ftp(1, "off")
    cluster.cli("ban", "add", "127.0.4.9/24", "--description", "scanner")
    cluster.cli("ban", "add", "127.0.4.7", "--safe", "--protocol", "ssh")
    with waiting:
        pytest.raises(ftplib.error_perm, waiting.login, user.name, PASSWORD, secure=False)
    assert user.refusals() == {"blocked"}
    soon(lambda: [one["remote_address"].split(":")[0] for one in user.sessions()] == ["127.0.0.1"])
    pytest.raises((OSError, EOFError, ftplib.Error), session.pwd)
    assert bystander.pwd() == "/"
    assert ok(cluster.rest("DELETE", "logins/held/127.0.4.1")).json()["warnings"] == [
        "127.0.4.0/24 stays on the block list"
    ]
    assert not admitted(cluster, "127.0.4.1")
    assert admitted(cluster, "127.0.4.7") == {(node, "SSH") for node in range(3)}
    sftp(user, "127.0.4.7")
    listed = {entry["address"]: entry for entry in json.loads(cluster.cli("ban", "list"))}
    assert (listed["127.0.4.0/24"]["description"], listed["127.0.4.7"]["list"]) == ("scanner", "safe")
    assert "127.0.4.0/24" in cluster.cli("events", "--kind", "ip_list_entry_created")

    cluster.cli("ban", "remove", "127.0.4.0/24")
    assert admitted(cluster, "127.0.4.1") == EVERYWHERE


def test_sftpgos_lists_are_paged_dumped_and_loaded(cluster):
    for host in [1, 2, 10]:
        ok(cluster.rest("POST", "iplists/2", {"ipornet": f"127.0.5.{host}", "type": 2, "mode": 2}))
    for query, host in [("from=127.0.5.1/32&limit=1", 2), ("from=127.0.5.2/32&order=DESC", 1)]:
        assert [one["ipornet"] for one in cluster.get(f"iplists/2?filter=127.0.5.&{query}")] == [f"127.0.5.{host}/32"]
    path = "iplists/2/127.0.5.1%2F32"
    ok(cluster.rest("PUT", path, cluster.get(path) | {"protocols": 1}))
    dump = cluster.get("dumpdata?output-data=1&scopes=ip_lists")
    ok(cluster.rest("DELETE", path))
    assert (cluster.rest("GET", path).status_code, admitted(cluster, "127.0.5.1")) == (404, EVERYWHERE)
    ok(cluster.rest("POST", "loaddata", dump))
    soon(lambda: admitted(cluster, "127.0.5.1") == {(node, "FTP") for node in range(3)})


@pytest.mark.parametrize(("field", "value"), [("type", 1), ("protocols", 17), ("mode", 0), ("ipornet", "a")])
def test_an_entry_that_cannot_be_served_is_refused_by_name(cluster, field, value):
    good = {"ipornet": "127.0.6.1", "type": 2, "mode": 2}
    bad = good | {"ipornet": "127.0.6.2", field: value}
    for answer in [cluster.rest("POST", "iplists/2", bad), cluster.rest("POST", "loaddata", {"ip_lists": [good, bad]})]:
        assert (answer.status_code, answer.json()["field"]) == (400, field)
    assert cluster.get("iplists/2?filter=127.0.6.") == []


def test_bans_and_blocks_outlast_the_restart_of_their_node(cluster, user):
    cluster.cli("ban", "add", "127.0.7.2")
    guess_over_ssh(user, "127.0.7.1", node=1)
    soon(lambda: not admitted(cluster, "127.0.7.1"))
    cluster.restart(1)
    assert admitted(cluster, "127.0.7.1") == admitted(cluster, "127.0.7.2") == set()
    [host] = [host for host in cluster.get("defender/hosts") if host["ip"] == "127.0.7.1"]
    ok(cluster.rest("DELETE", f"defender/hosts/{host['id']}"))
    assert admitted(cluster, "127.0.7.1") == EVERYWHERE


def test_the_check_names_a_ban_with_and_without_the_address(user):
    cluster, source, question = user.cluster, "127.49.255.1", f"users/{user.name}/access"
    cluster.listeners[0]["off"].log_in(user.name, source=source).quit()
    with Ftp(cluster.listeners[1]["off"], source=source) as client:
        client.expect(("USER nobody", 331), ("PASS wrong", 530))
    soon(lambda: not admitted(cluster, source))
    findings = cluster.get(f"{question}?address={source}")["findings"]
    assert [one["source"] for one in findings if not one["allowed"]] == ["ban"]
    assert f"{source} is banned" in cluster.get(question)["warnings"][0]
