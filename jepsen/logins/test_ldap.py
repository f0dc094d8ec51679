"""Runs the manual's LDAP recipes, and tests who a user is when entries and groups change."""

import base64
import contextlib
import json
import os
import shutil
import socket
import time
from pathlib import Path
from types import SimpleNamespace

import paramiko
import pytest
from ldap_recipes import ACTIVE_DIRECTORY, BASE, OPENLDAP, ExampleLdap, RecipeNode, SambaDomain
from support.cluster import Client
from support.directories import ACCEPTED, REFUSED, UNAVAILABLE, attempt, reason
from support.ftp_clients import PASSWORD
from support.logins import App, openssh
from support.processes import CommandFailed, run
from support.servers import ok

# The directory `more` has the entries with a `host`, and knows them by their `l`.
MORE = """
[[directory]]
name = "more"
kind = "ldap"
home_below = "/srv/flotilla/more"
ca_file = "/etc/flotilla/ldap-ca.pem"
timeout_seconds = 2
groups = [
  { name = "everybody" },
  { name = "remote", member_of = 'CN=Staff\\, remote, ou=groups,dc=example,dc=com' },
  { name = "hidden", member_of = "cn=hidden,ou=groups,dc=example,dc=com" },
  { name = "remote", member_of = "cn=gone,ou=groups,dc=example,dc=com", optional = true },
]
[directory.ldap]
url = "%silent%"
fallback_urls = ["ldaps://ldap2.example.com"]
bind_dn = "cn=flotilla,dc=example,dc=com"
bind_password_file = "/etc/flotilla/ldap.password"
base_dn = "dc=example,dc=com"
filter = "(host=%username%)"
username_attribute = "host"
id_attribute = "l"
"""


def serving(server, *arguments):
    return contextlib.contextmanager(server.serve)(*arguments)


@pytest.fixture(scope="module")
def ldap(tmp_path_factory):
    yield from ExampleLdap(tmp_path_factory.mktemp("plain")).serve(has_overlays=False)


@pytest.fixture(scope="module")
def node(tmp_path_factory, ldap):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        more = MORE.replace("%silent%", f"ldaps://127.0.0.1:{silent.getsockname()[1]}")
        for node in RecipeNode(tmp_path_factory.mktemp("node")).serve(OPENLDAP + more, ldap):
            ok(node.rest("POST", "groups", {"name": "everybody"}))
            yield node


@pytest.fixture
def name(node):
    return node.record()["username"]


def log_in(node, name, password=PASSWORD):
    return Client.log_in(node.ports[0], name, password=password)


def new_key(file):
    run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", file)
    return file.with_suffix(".pub").read_text()


def test_the_recipe_gives_passwords_keys_and_groups_without_overlays(node, ldap, name, tmp_path):
    keys = f"not a key\n{new_key(tmp_path / 'first')}{node.public_key}"
    person = ldap.person(name, f"sshPublicKey:: {base64.b64encode(keys.encode()).decode()}")
    (found,) = json.loads(node.cli("directory", "check", name))
    assert (found["result"], found["is_new"], found["groups"], len(found["keys"])) == ("found", True, ["partners"], 2)
    assert "shows no group cn=audit" in str(found["notes"]) and not node.rest("GET", f"users/{name}").ok
    assert attempt(node, name, "wrong") == REFUSED and node.client(name).listdir() == []
    assert "shows no group cn=audit" in str([line for line in node.log() if line.get("username") == name])
    ldap.group("audit", person)
    assert log_in(node, name).listdir() == ["books"]


def test_only_an_admins_lock_stops_a_key(tmp_path_factory):
    with (
        serving(ExampleLdap(tmp_path_factory.mktemp("ppolicy")), True) as ldap,
        serving(RecipeNode(tmp_path_factory.mktemp("node")), OPENLDAP, ldap) as node,
    ):
        ldap.group("audit", person := ldap.person("ann", f"sshPublicKey: {node.public_key}"))
        assert [attempt(node, "ann", password) for password in ["wrong", "wrong", PASSWORD]] == [REFUSED] * 3
        assert node.client("ann").listdir() == ["books"]
        ldap.replace(person, "pwdAccountLockedTime", "20200101000000Z")
        assert attempt(node, "ann") == ACCEPTED, "the lockout has run out"
        ldap.replace(person, "pwdAccountLockedTime", "000001010000Z")
        pytest.raises(paramiko.AuthenticationException, node.client, "ann")
        assert "its entry is locked" in node.check("ann")["reason"]
        ldap.kill("slapd")
        pytest.raises(CommandFailed, node.sftp, "ann", "ls").match("try again later")


@pytest.mark.long
@pytest.mark.skipif(os.getuid() != 0 or not shutil.which("samba-tool"), reason="it needs root and Samba")
def test_the_recipe_for_active_directory(tmp_path_factory):
    with (
        serving(SambaDomain(tmp_path_factory.mktemp("samba"))) as domain,
        serving(RecipeNode(tmp_path_factory.mktemp("node")), ACTIVE_DIRECTORY, domain) as node,
    ):
        password, person = "Anns-password-1", f"CN=Ann,CN=Users,{BASE}"
        domain.tool("user", "create", "Ann", password)
        domain.replace(person, "altSecurityIdentities", node.public_key, "X509:<I>CN=CA<S>CN=Ann")
        assert attempt(node, "ann", password) == REFUSED and "no member_of matches" in reason(node, "ann")
        domain.replace(f"CN=SFTP,CN=Users,{BASE}", "member", person)
        log_in(node, "ann", password).write("f", b"x")
        assert attempt(node, "ANN", "wrong") == REFUSED and node.check("ann")["primary_group"] == "partners"
        domain.replace(person, "sAMAccountName", "jones")
        assert node.client("jones").listdir() == ["f"] and node.check("jones")["username"] == "Ann"
        domain.tool("user", "disable", "jones")
        pytest.raises(paramiko.AuthenticationException, node.client, "jones")
        assert attempt(node, "jones", password) == REFUSED


def test_the_code_and_the_disabling_hold_under_every_name_of_an_entry(node, ldap, name):
    person = ldap.person(name)
    assert attempt(node, name) == ACCEPTED
    app = App(node.cli("user", "totp", name))

    def next_steps(typed):
        with paramiko.Transport(("127.0.0.1", node.ports[0])) as client:
            client.connect()
            return client.auth_password(typed, PASSWORD)

    ldap.replace(person, "uid", name, f"a.{name}")
    assert next_steps(name) == next_steps(f"a.{name}") == ["keyboard-interactive"]
    ldap.replace(person, "uid", name.upper())
    assert next_steps(name) == next_steps(name.upper()) == ["keyboard-interactive"]
    ldap.rename(person, f"new.{name}")
    assert next_steps(f"new.{name}") == ["keyboard-interactive"]
    assert [attempt(node, f"new.{name}", PASSWORD + code) for code in ["", app.code()]] == [REFUSED, ACCEPTED]
    node.cli("user", "update", name, "--disable")
    pytest.raises(paramiko.AuthenticationException, next_steps, f"new.{name}")
    assert [user["username"] for user in node.get("users") if name in user["username"].lower()] == [name]


def test_a_new_entry_gets_an_old_name_only_from_an_admin(node, ldap, name):
    first = ldap.person(name)
    log_in(node, name).write("private", b"x")
    ldap.rename(first, f"old.{name}")
    ldap.person(name)
    assert attempt(node, name) == REFUSED and "another entry" in reason(node, name)
    assert log_in(node, f"old.{name}").listdir() == ["private"]
    ok(node.rest("DELETE", f"users/{name}?may_return=true"))
    assert attempt(node, name) == REFUSED
    node.cli("directory", "link", name)
    assert [log_in(node, typed).listdir() for typed in [name, f"old.{name}"]] == [["private"], []]
    with pytest.raises(CommandFailed, match="delete that user"):
        node.cli("directory", "link", name, "--login", f"old.{name}")


def test_a_record_without_a_link_goes_to_the_entry_that_had_it(node, ldap, name):
    def entry(typed):
        """Adds an entry without an id, and a user that belongs to its directory."""
        dn = ldap.person(typed, f"host: {typed}", below=BASE)
        ok(node.rest("POST", "users", node.record(username=typed, filters={"checked_by": "more"})))
        node.cli("directory", "reset", typed)
        assert attempt(node, typed) == UNAVAILABLE and "shows no id" in node.check(typed)["reason"]

        home = Path(node.get(f"users/{typed}")["home_dir"])
        home.mkdir(parents=True)
        (home / typed).touch()
        return dn

    ldap.replace(entry(name), "l", "1")
    ldap.replace(f"uid={name},{BASE}", "host", name, f"a.{name}")
    assert log_in(node, f"a.{name}").listdir() == [name]
    ldap.replace(f"uid={name},{BASE}", "host", f"b.{name}")
    assert log_in(node, f"b.{name}").listdir() == [name]

    twin, later = entry(f"c.{name}"), entry(f"d.{name}")
    ldap.replace(later, "l", "2")
    ldap.replace(later, "createTimestamp", time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + 3600)))
    assert attempt(node, f"d.{name}") == REFUSED and "another entry" in reason(node, f"d.{name}")
    ldap.change(later, "changetype: delete")
    ldap.replace(twin, "l", "3")
    ldap.replace(twin, "host", f"c.{name}", f"d.{name}")
    assert attempt(node, f"c.{name}") == REFUSED and "one entry for the users" in reason(node, f"c.{name}")
    node.cli("directory", "link", f"d.{name}")
    assert log_in(node, f"c.{name}").listdir() == [f"d.{name}"]


def test_a_group_that_may_restrict_is_never_dropped(node, ldap, name):
    person = ldap.person(name, f"host: {name}", f"l: {name}", below=BASE)
    ok(node.rest("POST", "groups", {"name": "remote", "user_settings": {"filters": {"denied_protocols": ["FTP"]}}}))
    assert attempt(node, name) == UNAVAILABLE and "shows no group CN=Staff" in node.check(name)["reason"]
    remote = ldap.group(r"Staff\2C remote", person)
    assert attempt(node, name) == REFUSED and node.check(name)["groups"] == ["everybody", "remote"]
    ldap.replace(remote, "member", BASE)
    assert attempt(node, name) == ACCEPTED
    ldap.group("hidden", person)
    ok(node.rest("POST", "groups", {"name": "hidden", "user_settings": {"max_sessions": 1}}))
    assert attempt(node, name) == UNAVAILABLE and "nor the members of cn=hidden" in node.check(name)["reason"]
    ok(node.rest("DELETE", "groups/hidden"))


def test_the_first_login_can_use_a_certificate(node, ldap, name, tmp_path):
    authority, key, user = tmp_path / "authority", tmp_path / "key", SimpleNamespace(cluster=node, name=name)
    for file in [authority, key]:
        new_key(file)
    node.cli("authority", "add", "staff", "--key-file", authority.with_suffix(".pub"))
    ldap.person(name)
    for principal in ["somebody", name]:
        assert not node.rest("GET", f"users/{name}").ok
        run("ssh-keygen", "-s", authority, "-I", "test", "-n", principal, key.with_suffix(".pub"))
        assert openssh(user, "PreferredAuthentications=publickey", key=key) == (principal == name)
    assert name not in str([line for line in node.log() if line.get("sender") == "connection_failed"])


def test_the_check_shows_an_answer_that_apply_would_refuse(node, ldap, name):
    ldap.person(name)
    log_in(node, name).open("ledger", "w").close()
    node.cli("role", "add", name)
    node.cli("user", "update", name, "--role", name)
    node.cli("user", "remove", name, "--may-return")
    assert attempt(node, name) == UNAVAILABLE
    assert "former home" in node.get(f"directories/names/{name}")[0]["reason"]


def test_a_user_who_would_return_without_its_codes_is_not_removed(node, ldap, name):
    ldap.person(name)
    assert attempt(node, name) == ACCEPTED
    node.cli("user", "totp", name)

    for words in [[], ["--dry-run"]]:
        pytest.raises(CommandFailed, node.cli, "user", "remove", name, *words).match("--disable")
    assert node.rest("DELETE", f"users/{name}").status_code == 409

    assert attempt(node, name) == REFUSED
