"""Tests that an operator replaces the host keys without an alarm at any client."""

import json
import shutil

import pytest
from support.processes import CommandFailed, soon
from test_algorithms import clients


def keys(server):
    return json.loads(server.cluster.cli("host-key", "list"))


def known(machine):
    return {line.split()[2] for line in machine.known_hosts.read_text().splitlines()}


def published(server):
    return {key["public_key"].split()[1] for key in keys(server)}


def visit(machine, server, *options):
    """Logs in with a strict check of the host key, and returns what the operator then sees of the client."""
    done = machine.sftp(server, "StrictHostKeyChecking=yes", *options)
    assert (done.returncode, done.stderr) == (0, "")
    return clients(server)[0]["has_next_key"]


def test_openssh_learns_the_next_keys_and_forgets_the_retired_ones(machine, flotilla_with):
    server = flotilla_with(nodes=2)
    server.cluster.cli("host-key", "add", "--type", "rsa")
    visit(machine, server)
    old = published(server)
    assert known(machine) == old

    server.cluster.cli("host-key", "add")
    assert [key["state"] for key in keys(server)] == ["in use"] * 3 + ["announced"] * 3
    for seen in ["fetched", "yes"]:
        pytest.raises(CommandFailed, server.cluster.cli, "host-key", "retire").match(server.user)
        assert visit(machine, server, "HostKeyAlgorithms=rsa-sha2-256") == seen
    server.cluster.cli("host-key", "retire")
    assert len(published(server) - old) == len(keys(server)) == 3
    soon(lambda: server.account.client(1).sock.transport.get_remote_server_key().get_base64() in published(server))
    visit(machine, server)
    assert known(machine) == published(server)


def test_a_client_that_keeps_no_key_holds_up_the_retirement(machine, flotilla_with):
    """A container starts with the same `known_hosts` each time, and other clients never ask."""
    server, image = flotilla_with(), machine.home / "image"
    shutil.copy(machine.known_hosts, image)
    server.cluster.cli("host-key", "add")
    for _ in range(3):
        shutil.copy(image, machine.known_hosts)
        assert visit(machine, server) == "fetched"
    server.account.client()
    assert [client["has_next_key"] for client in clients(server)] == ["no", "fetched"]
    pytest.raises(CommandFailed, server.cluster.cli, "host-key", "retire").match(server.user)

    server.cluster.cli("host-key", "retire", "--force")
    shutil.copy(image, machine.known_hosts)
    assert "HAS CHANGED" in machine.sftp(server).stderr


def test_an_announced_key_can_be_withdrawn_but_the_last_key_stays(machine, flotilla_with):
    server = flotilla_with()
    before = keys(server)
    server.cluster.cli("host-key", "add", "--type", "ed25519")
    pytest.raises(CommandFailed, server.cluster.cli, "host-key", "add")
    visit(machine, server)
    server.cluster.cli("host-key", "retire", keys(server)[-1]["fingerprint"])
    assert keys(server) == before
    everything = [key["fingerprint"] for key in before]
    pytest.raises(CommandFailed, server.cluster.cli, "host-key", "retire", "--force", *everything)
    assert keys(server) == before
