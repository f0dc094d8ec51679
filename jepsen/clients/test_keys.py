"""Tests keys and passwords that the SSH library would not take by itself."""

import os

import bcrypt
import paramiko
import pytest
from machine import make_key
from support.ftp_clients import PASSWORD
from support.servers import ok
from test_defaults import BATCH, PPK, PUTTY, variables


def update(server, **fields):
    path = f"users/{server.user}"
    ok(server.cluster.rest("PUT", path, server.cluster.get(path) | fields))


def use_rsa_key(machine, server, bits):
    machine.key = make_key(machine.home / "rsa", "-t", "rsa", "-b", bits)
    update(server, public_keys=[machine.key.with_suffix(".pub").read_text()])


def test_putty_logs_in_although_its_rsa_signature_is_short(machine, flotilla):
    """With 2050 bits, about one signature in three begins with a zero byte, which PuTTY leaves out."""
    use_rsa_key(machine, flotilla, 2050)
    logins = f"{PPK} for _ in $(seq 25); do echo pwd | psftp {PUTTY} -noagent -i key.ppk $LOGIN; done"
    assert machine.run(logins, **variables(machine, flotilla)).count("Remote directory is") == 25


def test_an_rsa_key_that_came_out_one_bit_short_logs_in(machine, flotilla):
    use_rsa_key(machine, flotilla, 2047)
    assert machine.sftp(flotilla).returncode == 0


def test_a_key_of_an_unknown_type_does_not_end_the_login(machine, server):
    make = "puttygen -t ed448 -o other.ppk --new-passphrase /dev/null"
    machine.run(f"{make}; {BATCH} psftp {PUTTY} -i other.ppk -pw $PASSWORD $LOGIN", **variables(machine, server))
    machine.assert_copied(server)


def test_a_password_in_latin_1_logs_in(machine, flotilla):
    password = b"Gr\xfc\xdfe-aus-K\xf6ln"
    update(flotilla, password=bcrypt.hashpw(password, bcrypt.gensalt(4)).decode())
    machine.run(f"{BATCH} sshpass -e sftp {flotilla.login}", SSHPASS=os.fsdecode(password))
    machine.assert_copied(flotilla)


def test_paramiko_gets_a_second_try_on_one_connection(flotilla):
    with paramiko.Transport((flotilla.address, 22)) as line:
        line.start_client()
        pytest.raises(paramiko.AuthenticationException, line.auth_password, flotilla.user, "a typing error")
        assert line.auth_password(flotilla.user, PASSWORD) == []
