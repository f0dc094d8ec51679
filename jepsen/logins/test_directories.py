"""Tests logins that SFTPGo's hooks, OpenLDAP and Tahoe's account server decide."""

import base64
import contextlib
import hmac
import json
import re
import socket
import stat
import threading
import time
from pathlib import Path
from types import SimpleNamespace

import bcrypt
import paramiko
import pytest
from hook_answers import SCRIPTS, play
from support.cluster import PROGRAM, Client
from support.directories import ACCEPTED, REFUSED, UNAVAILABLE, DirectoryCluster, OpenLdap, attempt, reason, whole
from support.ftp_clients import PASSWORD
from support.ftp_cluster import PASSWORD_HASH
from support.logins import TWO_STEPS, Console, new_admin, openssh, putty
from support.processes import CommandFailed, free_port, run, soon
from support.servers import Tahoe, ok, plain


@pytest.fixture(scope="module")
def ldap(tmp_path_factory):
    yield from OpenLdap(tmp_path_factory.mktemp("ldap")).serve()


@pytest.fixture(scope="module")
def gateway_port():
    """The nodes know only this port, so Tahoe-LAFS runs only for the tests that ask for it."""
    return free_port()


@pytest.fixture(scope="module")
def tahoe(tmp_path_factory, gateway_port):
    yield from Tahoe(tmp_path_factory.mktemp("tahoe")).serve(gateway_port)


@pytest.fixture(scope="module")
def nodes(tmp_path_factory, ldap, gateway_port):
    gateway = f"http://127.0.0.1:{gateway_port}"
    with contextlib.contextmanager(DirectoryCluster(tmp_path_factory.mktemp("own")).serve)(ldap, gateway) as nodes:
        for folder in ["inbox", "books"]:
            ok(nodes.rest("POST", "folders", {"name": folder, "mapped_path": str(nodes.files.folder / folder)}))
        ok(nodes.rest("POST", "groups", {"name": "staff", "user_settings": {"quota_size": 100}}))
        ok(nodes.rest("POST", "groups", {"name": "audit", "virtual_folders": [mount("books")]}))
        ok(nodes.rest("POST", "roles", {"name": "tenant"}))
        yield nodes


@pytest.fixture
def name(nodes):
    return nodes.record()["username"]


@pytest.fixture
def source(nodes, name):
    """A directory creates no user while an import names it, so each test retires its own."""
    yield name
    nodes.cli("import", "unfollow", name, "--force")


@pytest.fixture
def other_key(tmp_path):
    run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", tmp_path / "other")
    return tmp_path / "other"


def mount(folder, **more):
    return {"name": folder, "virtual_path": "/" + folder} | more


def bucket(name, **more):
    settings = {"endpoint": "http://127.0.0.1:1", "bucket": name, "access_key": "k", "access_secret": plain("s")}
    return {"provider": 1, "s3config": settings | more}


def log_in(nodes, name, password=PASSWORD, node=0):
    return Client.log_in(nodes.ports[node], name, password=password)


def await_cut(sftp):
    soon(lambda: not sftp.sock.transport.is_active(), 20)


def bare_key(nodes):
    return " ".join(nodes.public_key.split()[:2])


def test_a_url_vouches_for_a_user_whose_limits_hold(nodes, name):
    fields = {"groups": [{"name": "staff", "type": 1}], "virtual_folders": [mount("inbox")], "password": "open sesame"}
    user = whole(name, max_sessions=2, filters={"web_client": ["write-disabled"]}, **fields)
    nodes.answer("auth", name, lambda asked: user if asked["password"] == "open sesame" else {"username": ""})
    assert attempt(nodes, name) == REFUSED and not nodes.has_user(name)
    sftp = log_in(nodes, name, "open sesame")
    empty = dict.fromkeys(["public_key", "keyboard_interactive", "tls_cert"], "")
    asked = nodes.hooks.asked["auth", name]
    assert asked[-1] == {"username": name, "password": "open sesame", "ip": "127.0.0.1", "protocol": "SSH"} | empty
    sftp.write("f", b"x")
    assert (nodes.homes / name / "f").exists() and sorted(sftp.listdir()) == ["f", "inbox"]
    pytest.raises(OSError, sftp.write, "large", bytes(200))
    stored = nodes.get(f"users/{name}")
    log_in(nodes, name, "open sesame", node=1)
    assert attempt(nodes, name, "open sesame") == UNAVAILABLE
    assert nodes.get(f"logins/refused?username={name}")["logins"][0]["cause"] == "session_limit"
    assert (asked[-1]["protocol"], asked[-1]["user"]["max_sessions"]) == ("FTP", 2)
    assert nodes.get(f"users/{name}")["revision"] == stored["revision"]
    assert not stored["has_password"] and b"open sesame" not in nodes.all_written()
    for session in nodes.get("connections"):
        nodes.rest("DELETE", f"connections/{session['connection_id']}")
    await_cut(sftp)


def test_a_program_vouches_for_a_key_but_an_offer_writes_nothing(nodes, name, tmp_path):
    nodes.script("auth-program", name, f"echo '{json.dumps(whole(name))}'")
    (public := tmp_path / "only.pub").write_text(nodes.public_key)
    options = [public if word == str(nodes.key) else word for word in nodes.ssh_options()]
    offer = ["sftp", "-v", *options, "-o", "IdentityAgent=none", f"{name}@127.0.0.1"]
    pytest.raises(CommandFailed, run, *offer).match("Server accepts key")
    assert not nodes.has_user(name)
    nodes.sftp(name, "ls")
    facts = {"USERNAME": name, "IP": "127.0.0.1", "PROTOCOL": "SSH", "PUBLIC_KEY": bare_key(nodes) + "\n"}
    facts |= dict.fromkeys(["USER", "PASSWORD", "TLS_CERT", "KEYBOARD_INTERACTIVE"], "")
    assert nodes.variables("auth-program", name) == {f"SFTPGO_AUTHD_{key}": value for key, value in facts.items()}
    assert attempt(nodes, name, node=1) == UNAVAILABLE, "the second node lacks this directory"
    says_no = """echo '{"username": ""}'; exit 1"""
    for script, code in [("", UNAVAILABLE), (says_no, REFUSED), ("exit 1", UNAVAILABLE), ("yes", UNAVAILABLE)]:
        nodes.script("auth-program", name, script)
        assert attempt(nodes, name, "$(a) 'b") == code, script
    assert nodes.variables("auth-program", name)["SFTPGO_AUTHD_PASSWORD"] == "$(a) 'b"


@pytest.mark.parametrize("directory", ["auth", "auth-program"])
@pytest.mark.parametrize("nothing", ["", " \n"])
def test_an_empty_answer_leaves_a_key_to_the_stored_keys(nodes, name, other_key, directory, nothing):
    user = SimpleNamespace(cluster=nodes, name=name)
    nodes.says(directory, name, json.dumps(whole(name, public_keys=[nodes.public_key])))
    assert attempt(nodes, name) == ACCEPTED
    nodes.says(directory, name, nothing)
    assert not openssh(user, "PasswordAuthentication=no", key=other_key) and not putty(user, key=other_key)
    with paramiko.Transport(("127.0.0.1", nodes.ports[0])) as unannounced:
        unannounced.connect()
        foreign = paramiko.PKey.from_path(other_key)
        pytest.raises(paramiko.AuthenticationException, unannounced.auth_publickey, name, foreign)
    assert openssh(user, "PasswordAuthentication=no") and putty(user) and nodes.client(name).listdir() == []
    assert attempt(nodes, name, "checked by the hook") == (ACCEPTED if directory == "auth" else UNAVAILABLE)
    nodes.says(directory, name, json.dumps(whole(name)))
    assert attempt(nodes, name) == ACCEPTED
    nodes.says(directory, name, nothing)
    pytest.raises(paramiko.AuthenticationException, nodes.client, name)


def test_the_manuals_line_accepts_a_password_and_no_strangers_key(nodes, name, other_key):
    user = SimpleNamespace(cluster=nodes, name=name)
    nodes.says("auth-program", name, json.dumps(whole(name, public_keys=[nodes.public_key])))
    assert attempt(nodes, name) == ACCEPTED

    manual = (Path(__file__).parents[2] / "docs/directories.md").read_text()
    nodes.script("auth-program", name, re.search(r"### An empty answer.*?```sh\n(.*?)```", manual, re.DOTALL)[1])

    assert attempt(nodes, name) == ACCEPTED and openssh(user, "PasswordAuthentication=no")
    assert not openssh(user, "PasswordAuthentication=no", key=other_key)


@pytest.mark.parametrize(("directory", "steps"), SCRIPTS)
def test_each_answer_of_a_hook_has_its_effect(nodes, name, other_key, directory, steps):
    seen = play(nodes, directory, name, steps, other_key)
    assert [step for step, result in zip(steps, seen, strict=True) if result != step.here] == []


def test_answers_that_differ_in_their_keys_end_no_session_and_change_no_user(nodes, name, other_key):
    user, two_steps = SimpleNamespace(cluster=nodes, name=name), {"denied_login_methods": TWO_STEPS}
    listing = whole(name, public_keys=[nodes.public_key])
    nodes.answer("auth", name, lambda asked: listing if bare_key(nodes) in asked["public_key"] else whole(name))
    sftp, revision = nodes.client(name), nodes.get(f"users/{name}")["revision"]
    assert attempt(nodes, name) == ACCEPTED and openssh(user, "PasswordAuthentication=no", key=other_key)
    assert sftp.listdir() == [] and nodes.get(f"users/{name}")["revision"] == revision
    nodes.answer("auth", name, whole(name, public_keys=[]))
    assert attempt(nodes, name) == ACCEPTED
    await_cut(sftp)
    nodes.answer("auth", name, lambda asked: (listing if asked["public_key"] else whole(name)) | {"filters": two_steps})
    assert openssh(user) and openssh(user)


def test_a_hook_for_keys_gives_the_password_of_the_second_step(nodes, name):
    user = SimpleNamespace(cluster=nodes, name=name)
    nodes.answer("keys", name, whole(name, password=PASSWORD_HASH, filters={"denied_login_methods": TWO_STEPS}))
    assert openssh(user) and not openssh(user, password="wrong")
    nodes.answer("keys", name, lambda asked: asked["user"])
    assert openssh(user), nodes.directory("keys")


def test_spellings_are_one_user_if_the_hook_accepts_both(nodes, name, aside):
    # Without two letters in a row, upper case and title case are the same.
    name += "xy"
    spellings, together = [name, name.upper(), name.title()], threading.Barrier(3)

    def as_typed(asked):
        if "user" not in asked:
            together.wait(20)
        return whole(asked["username"])

    for typed in spellings:
        nodes.answer("auth", typed, as_typed)
    assert [login.result() for login in [aside(attempt, nodes, typed) for typed in spellings]] == [ACCEPTED] * 3
    (stored,) = filter(nodes.has_user, spellings)
    other = next(typed for typed in spellings if typed != stored)
    nodes.answer("auth", other, whole(other))
    nodes.answer("auth", stored, 403)
    assert attempt(nodes, other) == REFUSED
    nodes.answer("auth", stored, whole(other))
    assert attempt(nodes, stored) == ACCEPTED and not nodes.has_user(other)


def test_the_operator_gets_each_directorys_own_words(nodes, name, tmp_path):
    nodes.answer("auth", name, 403)
    noise = 'echo "no $SFTPGO_AUTHD_PASSWORD for $SFTPGO_AUTHD_USERNAME" >&2; yes x | head -c 999999 >&2'
    nodes.script("auth-program", name, noise)
    assert attempt(nodes, name, "a secret") == REFUSED
    assert reason(nodes, name).startswith("directory auth has refused the login; directory pre does not know this user")
    said = soon(lambda: next(line["stderr"] for line in nodes.log() if name in line.get("stderr", "")), 20)
    assert said.startswith(f"no *** for {name}\nx\nx") and len(said) <= 2048
    nodes.answer("auth", name, whole(name, public_keys=[nodes.public_key]))
    assert attempt(nodes, name) == ACCEPTED
    nodes.answer("auth", name, 403)
    pytest.raises(CommandFailed, nodes.sftp, name, "ls")
    soon(lambda: reason(nodes, name) == "directory auth has refused the login", 20)
    (password := tmp_path / "password").write_text("a new password")
    with pytest.raises(CommandFailed, match="change it there"):
        nodes.cli("user", "passwd", name, "--password-file", password)


def test_an_ssh_client_is_told_to_try_later(nodes, name):
    nodes.answer("auth", name, 503)
    pytest.raises(CommandFailed, nodes.sftp, name, "ls").match("try again later")
    nodes.answer("auth", name, 500)
    line = ["sshpass", "-p", PASSWORD, "ssh", "-oBatchMode=no", *nodes.ssh_options(), f"{name}@127.0.0.1"]
    said = str(pytest.raises(CommandFailed, run, *line).value)
    assert "try again later" in said and "denied" not in said


def test_an_empty_answer_counts_only_for_the_users_own_name(nodes, name):
    user = whole(name, public_keys=[nodes.public_key])
    nodes.answer("auth", name, user)
    assert attempt(nodes, name) == ACCEPTED
    # The hook answers with nothing about the name in capitals, which it does not know.
    nodes.answer("auth", name, lambda asked: b"" if asked["password"] == PASSWORD else 403)
    assert [attempt(nodes, name.upper(), "wrong"), attempt(nodes, name.upper())] == [REFUSED, ACCEPTED]
    pytest.raises(paramiko.AuthenticationException, nodes.client, name.upper())
    nodes.answer("auth", name.upper(), user)
    assert attempt(nodes, name.upper(), "right for this spelling") == ACCEPTED


def test_empty_answers_check_both_steps_of_a_login(nodes, name, other_key):
    user = whole(name, public_keys=[nodes.public_key], filters={"denied_login_methods": TWO_STEPS})
    partner, alias = (SimpleNamespace(cluster=nodes, name=typed) for typed in [name, "alias-" + name])
    nodes.answer("auth", alias.name, lambda asked: user if asked["public_key"] else b"")
    nodes.answer("auth", name, lambda asked: b"" if asked["password"] in ["", PASSWORD] else 403)
    assert openssh(alias) and not openssh(alias, password="wrong")
    assert openssh(partner) and not openssh(partner, key=other_key)


def test_the_manuals_search_finds_logins_by_a_key_that_is_not_stored(nodes, name, other_key):
    nodes.answer("auth", name, whole(name, public_keys=[nodes.public_key]))
    assert attempt(nodes, name) == ACCEPTED
    nodes.sftp(name, "ls")
    assert openssh(SimpleNamespace(cluster=nodes, name=name), "BindAddress=127.0.0.78", key=other_key)
    page = (Path(__file__).parents[2] / "docs/upgrade.md").read_text()
    search = re.search("flotilla events export --kind session_opened .*", page)[0]
    found = [json.loads(line)["details"] for line in run("bash", "-c", f". {nodes.folder}/env; {search}").splitlines()]
    assert [one["remote_address"].split(":")[0] for one in found if one["username"] == name] == ["127.0.0.78"]


def test_the_node_checks_credentials_against_a_pre_login_answer(nodes, name):
    def salted_anew(_):
        return whole(name, password=bcrypt.hashpw(b"pw", bcrypt.gensalt(4)).decode(), public_keys=[nodes.public_key])

    nodes.answer("pre", name, salted_anew)
    assert attempt(nodes, name) == REFUSED and not nodes.has_user(name)
    asked = nodes.hooks.asked["pre", name][-1]
    assert [asked[key] for key in ["id", "login_method", "ip", "protocol"]] == [0, "password", "127.0.0.1", "FTP"]
    sftp = log_in(nodes, name, "pw")

    def echo(asked):
        return {key: value for key, value in asked.items() if key not in ["ip", "login_method", "protocol"]}

    for answer in [salted_anew, 204, {"quota_files": 7}, echo]:
        nodes.answer("pre", name, answer)
        assert attempt(nodes, name, "pw") == ACCEPTED, nodes.directory("pre")
    assert sftp.listdir() == nodes.client(name).listdir() == [] and nodes.get(f"users/{name}")["quota_files"] == 7
    nodes.answer("pre", name, {"status": 0})
    assert attempt(nodes, name, "pw") == REFUSED
    await_cut(sftp)
    nodes.answer("pre", name, whole(name, password=PASSWORD_HASH))
    pytest.raises(paramiko.AuthenticationException, nodes.client, name)
    assert [attempt(nodes, name, "pw"), attempt(nodes, name)] == [REFUSED, ACCEPTED]
    nodes.answer("pre", name, 500)
    assert attempt(nodes, name) == UNAVAILABLE


def test_parallel_first_logins_through_a_pre_login_program_all_stay(nodes, name, aside):
    nodes.script("pre-program", name, f"echo '{json.dumps(whole(name, password='in the clear'))}'")
    clients = [login.result() for login in [aside(log_in, nodes, name, "in the clear") for _ in range(3)]]
    assert attempt(nodes, name, "in the clear") == ACCEPTED
    assert [sftp.listdir() for sftp in clients] == [[]] * 3
    facts = {key.removeprefix("SFTPGO_LOGIND_"): value for key, value in nodes.variables("pre-program", name).items()}
    assert json.loads(facts.pop("USER"))["id"] > 0
    assert facts == {"METHOD": "password", "IP": "127.0.0.1", "PROTOCOL": "FTP"}


def test_a_hook_for_new_users_is_not_needed_again(nodes, name):
    for answer in [whole(name, password=PASSWORD_HASH), 500]:
        nodes.answer("new", name, answer)
        assert attempt(nodes, name) == ACCEPTED
    assert len(nodes.hooks.asked["new", name]) == 1


def test_a_hook_can_be_limited_to_passwords_and_refuse_by_an_error(nodes, name):
    nodes.answer("curt", name, whole(name, public_keys=[nodes.public_key]))
    assert attempt(nodes, name) == ACCEPTED
    nodes.answer("curt", name, 500)
    assert attempt(nodes, name) == REFUSED and nodes.client(name).listdir() == []


def test_an_admins_edit_holds_until_the_user_is_handed_back(nodes, name):
    def after_a_login(size, files, code=ACCEPTED):
        nodes.answer("auth", name, whole(name, quota_size=size, quota_files=files))
        assert attempt(nodes, name) == code
        return [nodes.get(f"users/{name}")[field] for field in ["quota_size", "quota_files"]]

    assert after_a_login(10, 10) == [10, 10]
    nodes.cli("user", "update", name, "--quota-files", "3")
    assert after_a_login(20, 10) == [20, 3]
    assert json.loads(nodes.cli("directory", "list"))[0]["edited_users"][name] == ["quota_files"]

    after_a_login(20, 30, REFUSED)
    assert "quota_files: held here" in nodes.get(f"users/{name}")["lockout"]
    nodes.cli("directory", "reset", name)
    assert after_a_login(30, 30) == [30, 30]

    nodes.cli("user", "update", name, "--quota-files", "3")
    console = Console(nodes, new_admin(nodes))
    ok(console.log_in())
    page = console.page("directories")
    assert "quota_files" in page
    console.submit(page, "directories/reset", user=name)
    assert after_a_login(40, 40) == [40, 40]
    nodes.cli("user", "update", name, "--checked-by", "gone")
    assert attempt(nodes, name) == UNAVAILABLE and nodes.directory("gone")["state"] == "missing"


def test_a_hook_revokes_what_an_admin_gave_first(nodes, name):
    def after_a_login(*rights):
        nodes.answer("auth", name, whole(name, permissions={"/": rights}))
        assert attempt(nodes, name) == ACCEPTED
        return nodes.get(f"users/{name}")["permissions"]["/"]

    after_a_login("list")
    nodes.cli("user", "update", name, "--permission", "/=*")

    assert [after_a_login(right) for right in ["list", "*", "list"]] == [["*"], ["*"], ["list"]]


def test_a_key_that_an_admin_has_removed_stays_out_although_the_hook_gives_it(nodes, name):
    nodes.answer("auth", name, whole(name, public_keys=[nodes.public_key]))
    nodes.client(name).leave()

    ok(nodes.rest("PUT", f"users/{name}", nodes.get(f"users/{name}") | {"public_keys": []}))

    pytest.raises(paramiko.AuthenticationException, nodes.client, name)


@pytest.mark.parametrize("exempt_by", ["user", "group", "other hook"])
def test_an_imported_user_stays_exempt_from_its_hook(nodes, name, source, tmp_path, exempt_by):
    flag = "pre_login_disabled" if exempt_by == "other hook" else "external_auth_disabled"
    exemption = {"filters": {"hooks": {flag: True}}}
    group = {"name": name, "user_settings": exemption if exempt_by == "group" else {}}
    user = whole(name, password=PASSWORD_HASH, home_dir=str(nodes.homes / name), groups=[{"name": name, "type": 1}])
    dump = tmp_path / "dump.json"
    dump.write_text(json.dumps({"groups": [group], "users": [user if exempt_by == "group" else user | exemption]}))
    nodes.answer("auth", name, lambda asked: whole(name) if asked["password"] == "of the hook" else {"username": ""})

    options = ["--source", source, "--plan", tmp_path / "plan", "--checked-by", "auth", "--apply"]
    nodes.cli("import", "sftpgo", dump, *options)

    expected = [REFUSED, ACCEPTED] if exempt_by == "other hook" else [ACCEPTED, REFUSED]
    assert [attempt(nodes, name), attempt(nodes, name, "of the hook")] == expected


def test_an_exempt_row_takes_its_user_from_the_hook_that_has_created_it(nodes, name, source, tmp_path):
    given = whole(name, public_keys=[nodes.public_key], permissions={"/": ["*"], "/in": ["*"]})
    nodes.answer("auth", name, lambda asked: given if asked["password"] == "of the hook" else {"username": ""})
    assert attempt(nodes, name, "of the hook") == ACCEPTED

    row = whole(name, password=PASSWORD_HASH, home_dir=str(nodes.homes / name), permissions={"/": ["list"]})
    dump = tmp_path / "dump.json"
    dump.write_text(json.dumps({"users": [row | {"filters": {"hooks": {"external_auth_disabled": True}}}]}))
    options = ["--source", source, "--plan", tmp_path / "plan", "--checked-by", "auth", "--apply"]
    pytest.raises(CommandFailed, nodes.cli, "import", "sftpgo", dump, *options).match("Name it in --overwrite")
    nodes.cli("import", "sftpgo", dump, *options, "--overwrite", name)

    assert [attempt(nodes, name), attempt(nodes, name, "of the hook")] == [ACCEPTED, REFUSED]
    user = nodes.get(f"users/{name}")
    assert user["permissions"] == {"/": ["list"]} and not user.get("public_keys")


def test_a_later_exemption_leaves_the_user_only_its_row(nodes, name, source, tmp_path):
    user = whole(name, password=PASSWORD_HASH, home_dir=str(nodes.homes / name), permissions={"/": ["list"]})
    other = whole(name + "-other", home_dir=str(nodes.homes / f"{name}-other"))
    nodes.answer("auth", name, lambda asked: whole(name) if asked["password"] == "of the hook" else {"username": ""})

    def logins_after_import():
        dump = tmp_path / "dump.json"
        dump.write_text(json.dumps({"users": [user, other]}))
        options = ["--source", source, "--plan", tmp_path / "plan", "--checked-by", "auth", "--skip-refused", "--apply"]
        nodes.cli("import", "sftpgo", dump, *options)
        return [attempt(nodes, name), attempt(nodes, name, "of the hook")]

    assert logins_after_import() == [REFUSED, ACCEPTED]
    user["filters"] = {"hooks": {"external_auth_disabled": True, "check_password_disabled": True}}
    assert logins_after_import() == [ACCEPTED, REFUSED]
    assert nodes.get(f"users/{name}")["permissions"] == {"/": ["list"]}


def test_an_answer_reaches_only_what_its_section_allows(nodes, name):
    for fields, error in [
        ({"home_dir": str(nodes.homes)}, "home_below"),
        ({"home_dir": f"{nodes.homes}-other/x"}, "home_below"),
        ({"home_dir": f"{nodes.homes}/../demo"}, "home_dir"),
        ({"groups": [{"name": "audit", "type": 2}]}, "allowed_groups"),
        ({"virtual_folders": [mount("books")]}, "allowed_folders"),
        ({"virtual_folders": [mount("inbox", mapped_path=str(nodes.homes))]}, "an admin adds folders"),
        ({"role": "tenant"}, "allowed_roles"),
        ({"filesystem": bucket("other")}, "allowed_stores"),
        ({"filesystem": bucket("b", credentials="anonymous")}, "s3config.credentials"),
        ({"filters": {"unheard_of": 1}}, "unheard_of"),
    ]:
        nodes.answer("auth", name, whole(name, **fields))
        assert attempt(nodes, name) == UNAVAILABLE and error in nodes.directory("auth")["last_error"], fields
    for local in ["demo", "Demo"]:
        nodes.answer("auth", name, whole(local))
        assert attempt(nodes, name) == REFUSED
    assert attempt(nodes, "demo") == REFUSED and not nodes.hooks.asked["auth", "demo"] and not nodes.has_user(name)


def test_no_user_lands_in_the_home_of_another_tenant(nodes, name):
    claimed = nodes.record(role="tenant", home_dir=str(nodes.homes / name))
    ok(nodes.rest("POST", "users", claimed))
    for fields in [{}, {"home_dir": str(nodes.homes / name / "inside")}]:
        nodes.answer("auth", name, whole(name, **fields))
        assert attempt(nodes, name) == UNAVAILABLE and claimed["username"] in nodes.directory("auth")["last_error"]


def test_an_answer_that_demands_codes_lets_nobody_in_without_them(nodes, name):
    for enabled, code in [(False, ACCEPTED), (True, UNAVAILABLE)]:
        nodes.answer("auth", name, whole(name, filters={"totp_config": {"enabled": enabled}}))
        assert attempt(nodes, name) == code


def test_the_first_offer_of_a_key_is_judged_with_the_groups(nodes, name):
    nodes.cli("group", "update", "staff", "--allowed-ip", "127.0.0.0/8")
    nodes.answer("auth", name, whole(name, groups=[{"name": "staff", "type": 2}], filters={"allowed_ip": ["::2/128"]}))
    assert nodes.client(name).listdir() == []


def test_a_broken_directory_lets_nobody_in_and_bans_nobody(nodes, name):
    late, source = threading.Event(), "127.0.0.77"
    padded = json.dumps(whole(name)).encode() + b" " * 10_000_000
    nodes.answer("auth", name, whole(name))
    assert attempt(nodes, name) == ACCEPTED
    for answer in [lambda _: late.wait(60) and b"", lambda _: 1 / 0, padded, b"<html>", [], 204, 302, 500]:
        nodes.answer("auth", name, answer)
        assert attempt(nodes, name, source=source) == UNAVAILABLE
    late.set()
    pytest.raises(CommandFailed, nodes.sftp, name, "ls", "-o", f"BindAddress={source}")
    soon(lambda: nodes.get(f"logins/refused?username={name}")["logins"][0]["method"] == "publickey", 20)
    assert {one["cause"] for one in nodes.get(f"logins/refused?username={name}")["logins"]} == {"unavailable"}
    assert nodes.directory("auth")["state"] == "failing" and "500" in nodes.directory("auth")["last_error"]
    assert nodes.metric('flotilla_directory_answers_total{directory="auth",result="unavailable"}') >= 9
    nodes.answer("auth", name, b"")
    assert attempt(nodes, name, source=source) == ACCEPTED and nodes.directory("auth")["state"] == "ok"
    nodes.answer("auth", name, lambda asked: 403 if asked["password"] == "guess" else 500)
    line = socket.create_connection(("127.0.0.1", nodes.ports[0]), source_address=(source, 0))
    with paramiko.Transport(line) as guesser:
        guesser.connect()
        for password in ["guess", "breaks the hook"]:
            # paramiko's fallback to another method would race with the node's disconnect.
            pytest.raises(paramiko.SSHException, guesser.auth_password, name, password, fallback=False)
            assert nodes.hooks.asked["auth", name][-1]["password"] == password
    soon(lambda: source in str(nodes.get("logins/held")), 20)


def test_a_cached_answer_covers_only_the_accepted_password(nodes, name):
    nodes.answer("auth", name, whole(name, filters={"external_auth_cache_time": 600}))
    assert attempt(nodes, name) == ACCEPTED
    nodes.answer("auth", name, 500)
    assert [attempt(nodes, name), attempt(nodes, name, "other")] == [ACCEPTED, UNAVAILABLE]


def test_an_offer_that_is_accepted_only_to_be_signed_is_not_cached(nodes, name):
    user = whole(name, public_keys=[nodes.public_key], filters={"external_auth_cache_time": 600})
    nodes.answer("auth", name, user)
    assert attempt(nodes, name) == ACCEPTED
    nodes.answer("auth", name, user | {"status": 0})
    pytest.raises(paramiko.AuthenticationException, nodes.client, name)
    assert nodes.get(f"users/{name}")["status"] == 0


def test_a_cached_empty_answer_covers_only_a_key_that_is_still_stored(nodes, name, other_key):
    nodes.answer("auth", name, whole(name, public_keys=[nodes.public_key], filters={"external_auth_cache_time": 600}))
    assert attempt(nodes, name) == ACCEPTED
    nodes.answer("auth", name, b"")
    assert [nodes.client(name).listdir() for _ in range(2)] == [[], []] and len(nodes.hooks.asked["auth", name]) == 2
    nodes.cli("user", "update", name, "--key-file", other_key.with_suffix(".pub"))
    pytest.raises(paramiko.AuthenticationException, nodes.client, name)


def test_a_second_factor_holds_under_any_login_name(nodes, name):
    secret = b"twenty bytes of key."
    for typed in [name, "alias"]:
        nodes.answer("auth", typed, lambda asked: whole(name) if asked["password"] == PASSWORD else 403)
    assert attempt(nodes, "alias") == ACCEPTED
    codes = {"secret": base64.b32encode(secret).decode(), "protocols": ["SSH", "FTP"]}
    ok(nodes.rest("PUT", f"users/{name}/totp", codes))
    for typed in [name, "alias"]:
        assert attempt(nodes, typed) == REFUSED
        with paramiko.Transport(("127.0.0.1", nodes.ports[0])) as transport:
            transport.connect()
            assert transport.auth_password(typed, PASSWORD) == ["keyboard-interactive"]
    digest = hmac.digest(secret, int(time.time() // 30).to_bytes(8), "sha1")
    code = int.from_bytes(digest[digest[-1] % 16 :][:4]) % 2**31 % 10**6
    assert attempt(nodes, name, f"{PASSWORD}{code:06}") == ACCEPTED


@pytest.mark.parametrize("scheme", ["ldaps", "ldap"])
def test_ldap_gives_passwords_keys_and_groups(nodes, ldap, name, scheme):
    person = ldap.person(name, scheme, f"description: {bare_key(nodes)}", "description: not a key")
    group = ldap.add("cn=audit,o=test", "objectClass: groupOfNames", f"member: {person}")
    pytest.raises(paramiko.AuthenticationException, log_in, nodes, name, "")
    assert [attempt(nodes, name, "wrong"), attempt(nodes, name[:-1] + "*")] == [REFUSED] * 2
    sftp = log_in(nodes, name.upper())
    assert sftp.listdir() == ["books"] and nodes.has_user(name)
    pytest.raises(OSError, sftp.write, "large", bytes(200))
    assert attempt(nodes, name, node=1) == (ACCEPTED if scheme == "ldaps" else UNAVAILABLE)
    ldap.tool("ldapdelete", group)
    assert "books" not in nodes.sftp(name, "ls")
    await_cut(sftp)
    ldap.tool("ldapdelete", person)
    pytest.raises(paramiko.AuthenticationException, nodes.client, name)
    assert attempt(nodes, name) == REFUSED


def test_logins_return_after_the_ldap_server_was_dead_or_spoke_nonsense(nodes, ldap, name, aside):
    ldap.person(name, "ldap")
    assert attempt(nodes, name) == ACCEPTED
    ldap.kill("slapd")
    meanwhile = [attempt(nodes, name)]
    with socket.create_server(("127.0.0.1", int(ldap.urls["ldap"].rsplit(":")[-1]))) as impostor:
        for nonsense in [b"\x30\x00", b"\x30\x05\x02\x01\x01\x78\x00", bytes(10_000_000)]:
            login = aside(attempt, nodes, name)
            with impostor.accept()[0] as line, contextlib.suppress(ConnectionError):
                line.recv(1000)
                line.sendall(nonsense)
            meanwhile.append(login.result())
    ldap.launch()
    assert meanwhile == [UNAVAILABLE] * 4 and attempt(nodes, name) == ACCEPTED


@pytest.mark.parametrize(
    ("keys", "error"),
    [
        ("kind = 'ldap'", r"directory\[0\].home_below"),
        ("kind = 'tahoe'\nhook = '/bin/true'", r"directory\[0\].hook"),
        ("kind = 'pre-login'\nhook = '/no/such/hook'", "/no/such/hook"),
        ("kind = 'pre-login'\nallowed_group = []", "allowed_groups"),
    ],
)
def test_config_check_names_what_is_wrong(nodes, tmp_path, keys, error):
    file = tmp_path / "flotilla.toml"
    file.write_text((nodes.folder / "node1/flotilla.toml").read_text() + f"[[directory]]\nname = 'd'\n{keys}")
    pytest.raises(CommandFailed, run, PROGRAM, "config", "check", "--config", file).match(error)


def test_tahoes_account_server_gives_the_root(nodes, tahoe, name):
    name, root = name + "@example.com", tahoe.place()
    right = {"action": "authenticate", "email": name, "passwd": PASSWORD}
    nodes.answer("grid", name, lambda form: f"{root}\n".encode() if form == right else b"0")
    log_in(nodes, name).write("f", b"on the grid")
    revision = nodes.get(f"users/{name}")["revision"]
    assert run(*nodes.listeners[1]["required"].curl(name, "f")) == tahoe.ask("GET", f"/{root}/f").text == "on the grid"
    assert attempt(nodes, name, "wrong") == REFUSED
    assert nodes.get(f"users/{name}")["revision"] == revision and root.encode() not in nodes.all_written()
    nodes.answer("grid", name, b"")
    assert attempt(nodes, name) == UNAVAILABLE


@pytest.mark.parametrize("server", ["flotilla", "tahoe"])
def test_no_write_on_a_folder_works_as_in_tahoes_own_frontend(nodes, tahoe, name, server):
    if server == "tahoe":
        sftp = Client.log_in(tahoe.sftp, "own", pkey=paramiko.PKey.from_path(tahoe.folder / "node/key"))
    else:
        nodes.answer("grid", name, tahoe.place().encode())
        sftp = log_in(nodes, name)
    for folder in ["d", "d/sub"]:
        sftp.mkdir(folder)
    sftp.write("d/f", b"kept")
    sftp.chmod("d", 0o555)
    sftp.rename("d", "e")
    with contextlib.suppress(PermissionError):
        sftp.chmod("e", 0o755)
    assert [stat.S_IMODE(sftp.stat(path).st_mode) for path in ["e", "e/sub", "e/f"]] == [0o555, 0o555, 0o444]
    for path in ["e/f", "e/new", "e/sub/new"]:
        pytest.raises(PermissionError, sftp.write, path, b"new")
    for call in [(sftp.remove, "e/f"), (sftp.mkdir, "e/new"), (sftp.rmdir, "e/sub"), (sftp.rename, "e/f", "out")]:
        pytest.raises(OSError, *call)
    assert sftp.read("e/f") == b"kept" and "out" not in sftp.listdir()
