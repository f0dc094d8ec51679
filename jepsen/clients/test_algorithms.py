"""Tests old algorithms and compression, and what the operator sees of them."""

import json

import pytest
from support.cluster import PROGRAM
from support.processes import soon
from test_keys import update, use_rsa_key

OLD = """[sftp]
kex_algorithms = ["+diffie-hellman-group14-sha1,diffie-hellman-group1-sha1,diffie-hellman-group-exchange-sha1"]
ciphers = ["+aes128-cbc,aes192-cbc,aes256-cbc,3des-cbc"]
macs = ["+hmac-sha1,hmac-sha1-etm@openssh.com"]
signature_algorithms = ["+ssh-rsa"]
"""
# OpenSSH's option, the field that shows its result, and the algorithms.
WEAK = [
    ("KexAlgorithms", "kex", [f"diffie-hellman-{group}-sha1" for group in ["group14", "group1", "group-exchange"]]),
    ("Ciphers", "cipher", ["aes128-cbc", "aes192-cbc", "aes256-cbc", "3des-cbc"]),
    ("MACs", "mac", ["hmac-sha1", "hmac-sha1-etm@openssh.com"]),
    ("HostKeyAlgorithms", "host_key_algorithm", ["ssh-rsa"]),
    ("PubkeyAcceptedAlgorithms", "signature", ["ssh-rsa"]),
]
EACH = [(f"{option}={name}", field, name) for option, field, names in WEAK for name in names]


def clients(server, *words):
    return json.loads(server.cluster.cli("login", "clients", "--user", server.user, *words))


def test_a_weak_algorithm_is_refused_by_default_and_the_refusal_names_its_setting(machine, flotilla):
    use_rsa_key(machine, flotilla, 2048)
    for option, field, name in EACH:
        assert machine.sftp(flotilla, option, "Ciphers=aes128-ctr").returncode != 0, option
        # OpenSSH does not even offer a key whose signature the server has not listed.
        if field != "signature":
            soon(lambda name=name: f'"+{name}" in sftp.' in str(flotilla.cluster.get("logins/refused")), 10)


def test_each_weak_algorithm_can_be_allowed_and_the_operator_sees_who_uses_it(machine, flotilla_with):
    server = flotilla_with(OLD)
    server.cluster.cli("host-key", "add", "--type", "rsa")
    use_rsa_key(machine, machine.meet(server, "rsa"), 2048)
    for option, field, name in EACH:
        done = machine.sftp(server, option, "Ciphers=aes128-ctr")
        assert done.returncode == 0, done.stderr
        assert [client[field] for client in clients(server, "--uses", name)] == [name]
        soon(lambda field=field, name=name: name in [event.get(field) for event in server.account.events()], 10)
    assert machine.sftp(server).returncode == 0
    assert all(clients(server, "--uses", name) == [] for _, _, name in EACH)

    done = machine.attempt(f"{PROGRAM} config check --config {server.cluster.folder}/node1/flotilla.toml")
    assert done.returncode == 0
    assert all(name in done.stdout + done.stderr for _, _, name in EACH)


def test_a_session_shows_its_algorithms(flotilla):
    transport = flotilla.account.client().sock.transport
    (session,) = flotilla.account.sessions()
    shown = [session["ssh"][field] for field in ["cipher", "host_key_algorithm", "signature"]]
    assert shown == [transport.local_cipher, transport.host_key_type, "ssh-ed25519"]
    assert transport.local_cipher in flotilla.cluster.cli("session", "list", "--user", flotilla.user)


@pytest.mark.parametrize(("setting", "method"), [("", "zlib@openssh.com"), ("sftp.compression = false\n", "")])
def test_compression_outlasts_new_key_exchanges_and_can_be_turned_off(machine, flotilla_with, setting, method):
    server = flotilla_with(f"[sftp]\n{setting.removeprefix('sftp.')}")
    assert machine.sftp(server, "RekeyLimit=32K").returncode == 0
    assert [client["compression"] for client in clients(server)] == [method]


def test_a_client_with_compression_reads_why_it_is_refused(machine, flotilla):
    update(flotilla, max_sessions=1)
    flotilla.account.client()
    assert "has 1 of 1 sessions" in machine.sftp(flotilla).stderr
