"""One-time codes of users and admins."""

import base64
import json

import pytest
from paramiko import AuthenticationException as Denied
from support.ftp_clients import PASSWORD
from support.logins import (
    CUT,
    TWO_STEPS,
    App,
    Console,
    Steps,
    enrol,
    ftp,
    get_token,
    new_admin,
    openssh,
    putty,
    reasons,
)
from support.processes import CommandFailed
from support.servers import ok

CLIENTS = {
    "openssh with a key": lambda user, code: openssh(user, code=code),
    "openssh with a password": lambda user, code: openssh(user, "PubkeyAuthentication=no", code=code),
    "putty": lambda user, code: putty(user, "-pw", code),
    "ftplib": lambda user, code: ftp(user, PASSWORD + code),
}


@pytest.mark.parametrize("logs_in", CLIENTS.values(), ids=CLIENTS)
def test_a_client_needs_an_unused_code(user, logs_in):
    code = enrol(user).code()
    assert [logs_in(user, given) for given in ["", code, code]] == [False, True, False]
    assert "used before" in reasons(user)


def test_one_code_on_three_nodes_at_once_opens_one_session(user, aside):
    app, lines = enrol(user), [Steps(user, node) for node in [0, 1, 2] * 2]
    assert [line.key() for line in lines] == [["keyboard-interactive"]] * 6
    code = app.code()
    attempts = [aside(line.answer, code) for line in lines]
    assert sum(isinstance(attempt.exception(), Denied) for attempt in attempts) == 5
    assert "used before" in reasons(user)
    assert [session["login_method"] for session in user.sessions()] == ["publickey+totp"]


def test_key_password_and_code_can_all_be_needed(user_with):
    user = user_with(filters={"denied_login_methods": [*TWO_STEPS, "publickey+keyboard-interactive"]})
    code = enrol(user).code()
    assert not openssh(user, password="wrong", code=code)
    assert openssh(user, code=code)


def test_wrong_codes_are_throttled_by_name_but_only_after_the_password(user):
    app = enrol(user)
    assert not any(ftp(user, "wrong" + "abcdef") for _ in range(5))
    user.curl("", "-u", f"{user.name}:{PASSWORD}{app.code()}")
    assert not any(ftp(user, PASSWORD + "abcdef") for _ in range(5))
    assert not openssh(user, code=app.code())
    assert "too many wrong" in reasons(user)
    assert openssh(user, code=enrol(user).totp.generate(app.step * 30).decode())


def test_the_rule_locks_out_a_user_without_a_secret(user_with):
    user = user_with(filters={"two_factor_protocols": ["SSH"]})
    assert not openssh(user, code="123456")
    assert "no secret" in reasons(user)
    assert not user.cluster.get(f"users/{user.name}/access")["allowed"]
    assert openssh(user, code=enrol(user, "--protocol", "SSH").code())
    assert ftp(user)


def test_a_secret_ends_sessions_stays_hidden_and_vanishes_with_its_user(cluster, user):
    client, path = user.client(2), f"users/{user.name}"
    secret = enrol(user).secret
    pytest.raises(CUT, client.listdir)
    record = cluster.get(path)
    assert record["filters"]["totp_config"] == {"enabled": True, "protocols": ["SSH", "FTP"]}
    assert json.loads(cluster.cli("user", "show", user.name))["filters"]["totp_config"]["protocols"] == ["SSH", "FTP"]
    ok(cluster.rest("PUT", path, record))
    ok(cluster.rest("PUT", path, cluster.record(username=user.name)))
    assert not ftp(user)
    shown = str([cluster.get("dumpdata?output-data=1"), cluster.get(f"events?username={user.name}"), cluster.log()])
    assert "totp_set" in shown and secret not in shown
    ok(cluster.rest("DELETE", path))
    assert "totp_config" in cluster.rest("POST", "loaddata", {"users": [record]}).json()["message"]
    ok(cluster.rest("POST", "users", cluster.record(username=user.name)))
    assert ftp(user)


def test_a_tenant_reaches_only_its_own_users_and_bad_secrets_are_refused(cluster, user_with, create):
    role, body = create("roles"), {"secret": base64.b32encode(bytes(20)).decode()}
    token = get_token(cluster.admins[0], new_admin(cluster, role=role, permissions=["edit_users"])).json()
    own, other = (f"users/{user.name}/totp" for user in [user_with(role=role), user_with()])
    assert [cluster.rest("PUT", path, body, token["access_token"]).status_code for path in [own, other]] == [200, 404]
    for bad in [{"secret": ""}, {"secret": "AAAAAAAA"}, {"secret": "ü" * 32}, {"protocols": ["ssh"]}]:
        assert cluster.rest("PUT", own, body | bad).status_code == 400


def test_no_password_login_of_an_admin_passes_without_a_code(cluster, tmp_path):
    name, (url, other, _) = new_admin(cluster), cluster.admins
    earlier = get_token(url, name).json()["access_token"]
    app = App(cluster.cli("admin", "totp", name))
    assert cluster.rest("GET", "version", token=earlier).status_code == 401
    assert Console(cluster, name).log_in().status_code == 401
    code = app.code()
    tries = [(url, ""), (url, code), (other, code)]
    assert [get_token(node, name, given).status_code for node, given in tries] == [401, 200, 401]

    (old := tmp_path / "old").write_text(PASSWORD)
    (new := tmp_path / "new").write_text("another password")
    change = ["admin", "change-password", name, "--current-password-file", old, "--password-file", new]
    pytest.raises(CommandFailed, cluster.cli, *change).match("one-time code")
    cluster.cli(*change, "--code", app.code())


def test_an_admin_who_is_locked_out_can_be_reset(cluster):
    name, url = new_admin(cluster), cluster.admins[0]
    cluster.cli("admin", "totp", name)
    assert [get_token(url, name, "abcdef").status_code for _ in range(6)] == [401] * 5 + [429]
    assert "totp_config" in cluster.cli("admin", "show", name)
    cluster.cli("admin", "totp", name, "--remove")
    assert "totp_config" not in cluster.cli("admin", "show", name)
    ok(get_token(url, name))


def test_an_admin_turns_codes_on_and_off_in_the_console(cluster):
    console = Console(cluster, new_admin(cluster))
    ok(console.log_in())
    app = App(page := console.page("account/totp"))
    for status_without_code in [401, 200]:
        right = {"current_password": PASSWORD, "code": app.code()}
        for wrong in right:
            assert console.submit(page, "account/totp", **right | {wrong: "wrong"}).status_code == 400
        for _repeated in range(2):
            ok(console.submit(page, "account/totp", **right))
        assert get_token(cluster.admins[1], console.name).status_code == status_without_code
        page = console.page("account/totp")


def test_the_console_sets_and_removes_the_secrets_of_others(cluster, user):
    console, other = (Console(cluster, new_admin(cluster)) for _ in range(2))
    ok(console.log_in())
    logins = {
        f"user/totp?name={user.name}": lambda code: ftp(user, PASSWORD + code),
        f"admins/totp?name={other.name}": lambda code: other.log_in(code).ok,
    }
    for path, logs_in in logins.items():
        ok(console.submit(page := console.page(path), path, confirmed="yes"))
        assert (logs_in(""), logs_in(App(page).code())) == (False, True)
        ok(console.submit(console.page(path), path, remove="yes", confirmed="yes"))
        assert logs_in("")
