"""Logins on a cluster of their own: the banner, the first prompt, the grace time, a new cluster key and a restore."""

import socket
import uuid

import pytest
import requests
from paramiko import AuthenticationException as Denied
from support.cluster import NO_CLOUD, PROGRAM
from support.ftp_clients import PASSWORD
from support.ftp_cluster import FtpCluster, FtpUser
from support.logins import App, Console, Steps, enrol, get_token, new_admin, openssh
from support.processes import run, soon
from support.servers import ok

SETTINGS = '[sftp]\nkeyboard_interactive = true\nlogin_banner = "Only für partners\\n220 really"\n'
PROMPTS = "PreferredAuthentications=keyboard-interactive"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    hasty = {1: "[sftp]\nlogin_grace_seconds = 3\n"}
    yield from FtpCluster(tmp_path_factory.mktemp("logins")).serve(SETTINGS, per_node=hasty)


def test_clients_get_the_banner(user, capfd):
    assert openssh(user, "LogLevel=INFO")
    assert "220 really" in capfd.readouterr().err
    (line := Steps(user)).key()
    assert line.get_banner().decode() == "Only für partners\r\n220 really\r\n"
    assert user.ftp().welcome == "220-Only für partners\n220-220 really\n220 Flotilla is ready"
    user.lftp("ls")


def test_a_prompt_takes_the_password_and_then_the_code(user):
    assert openssh(user, PROMPTS)
    code, line = enrol(user).code(), Steps(user)
    pytest.raises(Denied, line.answer, code)
    assert line.answer(PASSWORD, code) == []
    assert line.prompts == ["Password: ", "Password: ", "Authentication code: "]


@pytest.mark.parametrize("denied", ["password", "password-over-SSH", "keyboard-interactive"])
def test_a_prompt_is_no_way_around_a_denied_password(user_with, denied):
    assert not openssh(user_with(filters={"denied_login_methods": [denied]}), PROMPTS)


def test_a_further_denied_method_opens_nothing(user_with, create):
    group = create("groups", user_settings={"filters": {"denied_login_methods": ["publickey+keyboard-interactive"]}})
    locked = user_with(filters={"denied_login_methods": ["publickey", "password"]}, groups=[{"name": group, "type": 2}])
    assert not openssh(locked)
    two_steps = user_with(filters={"denied_login_methods": ["publickey", "password", "publickey+password"]})
    assert not openssh(two_steps, PROMPTS)
    assert openssh(two_steps)


def test_a_right_first_step_extends_the_grace_time(cluster, user):
    app, line = enrol(user), Steps(user, 1)
    line.key()
    with socket.create_connection(("127.0.0.1", cluster.ports[1])) as later:
        later.sendall(b"SSH-2.0-silent\r\n")
        later.makefile("rb").read()
    assert line.answer(app.code()) == []


@pytest.fixture
def doomed(tmp_path):
    yield from FtpCluster(tmp_path).serve()


def test_secrets_survive_a_new_cluster_key_and_a_restore(doomed):
    old, new, url = doomed.folder / "node1", doomed.folder / "restored", doomed.admins[0]
    user, admin, key_file = FtpUser(doomed, doomed.files), new_admin(doomed), old / "data/identity/cluster.key"
    users_app, admins_app = enrol(user), App(doomed.cli("admin", "totp", admin))
    first_keys = set(key_file.read_text().split())
    doomed.cli("cluster", "remove", 3)
    assert openssh(user, code=users_app.code())

    new.mkdir()
    doomed.cli("backup", "save", new / "backup")
    (new / "key").touch(0o600)
    (new / "key").write_text("\n".join(set(key_file.read_text().split()) - first_keys))
    doomed.running["dev"].terminate()
    doomed.running["dev"].wait()
    config = (old / "flotilla.toml").read_text().replace(str(old), str(new))
    (new / "toml").write_text(config.replace((doomed.folder / "cluster.uuid").read_text().strip(), str(uuid.uuid4())))
    run(PROGRAM, "backup", "restore", new / "backup", "--old-cluster-key-file", new / "key", "--config", new / "toml")
    doomed.spawn("restored", PROGRAM, "serve", "--config", new / "toml", **NO_CLOUD)
    soon(lambda: get_token(url, admin).status_code == 401)
    ok(get_token(url, admin, admins_app.code()))


@pytest.mark.long
def test_without_a_quorum_a_password_alone_gives_no_read_only_login(doomed):
    plain, enrolled = (Console(doomed, new_admin(doomed)) for _ in range(2))
    doomed.cli("admin", "totp", enrolled.name)
    with doomed.paused(1), doomed.paused(2):
        soon(lambda: not requests.get(doomed.admins[0] + "/readyz").ok)
        assert (plain.log_in().status_code, enrolled.log_in().status_code) == (200, 503)
