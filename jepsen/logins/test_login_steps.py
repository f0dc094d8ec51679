"""Denied methods, logins in two steps, and TLS for one user."""

import pytest
from paramiko import AuthenticationException as Denied
from support.ftp_clients import PASSWORD
from support.logins import TWO_STEPS, Steps, ftp, openssh, putty
from support.processes import CommandFailed


@pytest.mark.parametrize("closed", ["publickey+password", "publickey+keyboard-interactive"])
def test_clients_give_a_key_and_then_the_password(user_with, closed):
    user = user_with(filters={"denied_login_methods": [*TWO_STEPS, closed]})
    assert openssh(user)
    assert putty(user, "-pw", PASSWORD)
    assert not openssh(user, password="wrong")
    assert not openssh(user, "PubkeyAuthentication=no")
    assert not ftp(user)


def test_steps_count_only_in_their_order_and_may_come_from_a_group(user_with, create):
    denied = [*TWO_STEPS, "publickey+keyboard-interactive"]
    group = create("groups", user_settings={"filters": {"denied_login_methods": denied}})
    user = user_with(groups=[{"name": group, "type": 2}])
    line = Steps(user)
    pytest.raises(Denied, line.password)
    assert line.key() == ["password"]
    pytest.raises(Denied, line.key)
    pytest.raises(Denied, line.answer, PASSWORD)
    assert user.sessions() == []
    assert line.password() == []
    assert [session["login_method"] for session in user.sessions()] == ["publickey+password"]


def test_a_change_of_the_user_between_the_steps_starts_the_login_again(cluster, user_with):
    user = user_with(filters={"denied_login_methods": TWO_STEPS})
    line = Steps(user)
    line.key()
    cluster.cli("user", "update", user.name, "--denied-ip", "192.0.2.1")
    pytest.raises(Denied, line.password)
    pytest.raises(Denied, line.password)
    assert line.key() == ["password", "keyboard-interactive"]
    assert line.answer(PASSWORD) == []


def test_password_over_ssh_leaves_ftp_and_keys_open(user_with):
    user = user_with(filters={"denied_login_methods": ["password-over-SSH"]})
    line = Steps(user)
    pytest.raises(Denied, line.password)
    assert line.key() == []
    assert ftp(user)


def test_no_prompt_begins_a_login_by_default(user):
    assert pytest.raises(Denied, Steps(user).answer, PASSWORD).value.allowed_types == ["publickey", "password"]


def test_a_user_can_need_tls_for_control_and_data(user_with):
    user = user_with(filters={"ftp_security": 1})
    assert not ftp(user)
    assert user.refusals() == {"tls"}
    user.curl("", via="optional")
    user.curl("", via="implicit")
    user.ftp(via="optional").expect(("PROT C", 534))
    pytest.raises(CommandFailed, user.curl, "", "--no-ssl-reqd", "--ftp-ssl-control", via="optional")
