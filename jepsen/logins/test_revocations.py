"""Crosses each source of accounts with each kind of revocation and each way in. The manual's table is the judge.

Each case has an account of its own, because one way in could store the directory's answer for all the others.
"""

import contextlib
import json
import os
import random
import time
from datetime import datetime
from pathlib import Path

import bcrypt
import pytest
from revocation_sources import EXTERNAL_LOGIN_SECONDS, SOURCES, ByExternalAuth, ByPreLogin, InLdap, Node, modify
from revocation_ways import LOGIN, WAYS, logged_in, with_token
from support.directories import ACCEPTED, REFUSED, UNAVAILABLE, OpenLdap, attempt, reason, whole
from support.ftp_clients import PASSWORD
from support.portal_cluster import Client
from support.processes import soon
from support.servers import ok
from support.sign_on import Visitor, make_secret, new_name

MANUAL = Path(__file__).parents[2] / "docs/revocation.md"
ROWS = [line.strip("| ").split(" | ") for line in MANUAL.read_text().split("\n\n")[1].splitlines()[2:]]
DELAYS = {row: dict(zip(SOURCES, cells, strict=True)) for row, *cells in ROWS}
OLD_PASSWORD = "a session, browser or token whose password has changed"
# It is below the 10 s after which an idle session of the portal ends by itself.
RECHECK_WAIT = 8


def delay_of(source, kind, way):
    row = WAYS[way].row
    delay = DELAYS[OLD_PASSWORD if kind == "password" and row != LOGIN else row][source]
    # A hook's refusal is not stored. An import only disables a missing user, whose jobs still run.
    if kind == "removal" and (delay == "next login" or (source, way) == ("import", "automation")):
        return "never"
    return delay


def cases():
    """Returns the whole cross. The gate runs the known faults and one seeded case of each way in."""
    seeded = random.Random(os.environ.get("FLOTILLA_SEED", "1"))
    cross = [
        (source, kind, way, "unedited")
        for source in SOURCES
        for way in WAYS
        for kind in WAYS[way].revocations
        # LDAP has no expiry, and gives mounts only through groups.
        if delay_of(source, kind, way) not in ["no links", "no sign-on"]
        and not (source == "ldap" and kind in ["expiry", "mount"])
        and (source == "ldap" or kind not in ["lock", "leaving"])
    ]
    # An edit decides what is stored, so one way in is enough for each source and kind.
    ways = {(source, kind): way for source, kind, way, _ in seeded.sample(cross, len(cross)) if source != "admin"}
    cross += [(source, kind, way, "edited") for (source, kind), way in ways.items()]

    gate = [
        ("ldap", "group", "link", "unedited"),
        ("ldap", "removal", "browser", "unedited"),
        ("ldap", "group", "ftp", "edited"),
        ("ldap", "lock", "sftp by key", "unedited"),
        ("ldap", "lock", "link", "unedited"),
        ("ldap", "leaving", "sftp by password", "unedited"),
        ("ldap", "password", "browser", "unedited"),
        ("ldap", "password", "session by password", "unedited"),
        ("external-auth", "removal", "sftp by certificate", "unedited"),
        *(seeded.choice([case for case in cross if case[2] == way]) for way in WAYS),
    ]
    return [pytest.param(*case, marks=[] if case in gate else pytest.mark.long) for case in sorted({*cross, *gate})]


@pytest.fixture(scope="module")
def ldap(tmp_path_factory):
    yield from OpenLdap(tmp_path_factory.mktemp("ldap")).serve()


@pytest.fixture(scope="module")
def node(tmp_path_factory, ldap, etc):
    yield from Node(tmp_path_factory.mktemp("node")).serve(ldap, etc)


@pytest.fixture
def stack():
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.mark.parametrize(("source", "kind", "way", "edit"), cases())
def test_a_revocation_arrives_when_the_manual_says(node, stack, source, kind, way, edit):
    if way == "sshd" and os.geteuid() != 0:
        pytest.skip("only root can act as another system user")
    account = SOURCES[source](node, is_system_user=way == "sshd", has_own_mount=kind == "mount")
    stack.callback(account.close)
    if edit == "edited":
        account.edit_here()
    is_open = WAYS[way].prepare(account, stack)
    assert is_open(), "the way was never open"

    account.revoke(kind)

    delay = delay_of(source, kind, way)
    if delay in ["next login", "never"]:
        assert is_open(), "the revocation has come sooner than the manual says"
        account.log_in()
    elif delay in ["recheck", "recheck, if set"]:
        with contextlib.suppress(AssertionError):
            soon(lambda: not is_open(), RECHECK_WAIT)
    else:
        assert delay in ["at once", "next round"]
    assert is_open() == (delay == "never"), f"the manual says: {delay}"


def test_a_silent_program_accepts_no_password(node):
    name = new_name()
    answer = node.folder / f"answer.{name}.right"
    answer.write_text(json.dumps(whole(name)))
    assert attempt(node, name, "right") == ACCEPTED

    answer.unlink()

    assert [attempt(node, name, password) for password in ["right", "any"]] == [UNAVAILABLE] * 2
    soon(lambda: any("empty_answer_accepts" in line.get("error", "") for line in node.log()))


@pytest.mark.parametrize("kind", ["token", "key"])
@pytest.mark.parametrize("change", ["remove it", "update it --disable", "update it --permission view_status"])
def test_a_persons_token_ends_within_a_day_and_with_its_admin(node, stack, kind, change):
    for admin in ["it", "other"]:
        node.cli("admin", "add", admin, "--no-password", "--permission", "*")
        stack.callback(node.rest, "DELETE", f"admins/{admin}")
    person = new_name()
    browser = stack.enter_context(Visitor(node, "console")).enter(person, node=0, token={"groups": ["it"]})

    key = make_secret(browser, "key", name=person, admin="other")
    request = {"name": person, "permissions": ["*"]}
    secret = key if kind == "key" else ok(node.rest("POST", "tokens", request, key)).json()["token"]
    ok(node.rest("GET", "users?limit=1", token=secret))
    ends = [token["expires_at"] / 1000 for token in json.loads(node.cli("sign-on", "tokens", person))]

    node.cli("admin", *change.split())

    assert node.rest("GET", "users?limit=1", token=secret).status_code == 401
    assert all(0 < end <= time.time() + 86_400 for end in ends)


def test_a_leaver_of_the_primary_group_is_refused_although_it_is_in_other_groups(node):
    account = InLdap(node)
    assert account.log_in() == ACCEPTED

    modify(node.ldap, "cn=certificates,o=test", "delete", "member", account.dn)

    assert account.log_in() == REFUSED


def test_a_new_password_in_ldap_ends_only_the_logins_of_the_old_one(node, stack):
    account = InLdap(node)
    has_old_token, has_key_session = (WAYS[way].prepare(account, stack) for way in ["token", "session by key"])
    assert has_old_token()

    modify(node.ldap, account.dn, "replace", "userPassword", PASSWORD)
    has_new_token = WAYS["token"].prepare(account, stack)

    soon(lambda: not has_old_token(), RECHECK_WAIT)
    assert has_new_token() and has_key_session()


def test_an_outage_pauses_logins_and_links_and_ends_nothing(node, ldap, stack):
    account = InLdap(node)
    token, leaving, guest = with_token(account, stack), with_token(account, stack), Client(node)
    link = logged_in(account, stack).share("/share", "folder", max_uses="")
    has_session = WAYS["session by key"].prepare(account, stack)

    def statuses():
        return [token.get("/files/share/file").status_code, guest.get(f"{link}/file").status_code]

    # Only the rechecks of open sessions ask about this user.
    idle = InLdap(node)
    has_idle_session = WAYS["ftp session"].prepare(idle, stack)
    ldap.kill("slapd")
    try:
        soon(lambda: statuses() == [503, 503], RECHECK_WAIT)
        soon(lambda: sum(idle.name in line.get("error", "") for line in node.log()) >= 2, RECHECK_WAIT)
        assert has_session() and has_idle_session()
        ok(leaving.get("/api/v2/user/logout"))
    finally:
        ldap.launch()

    soon(lambda: statuses() == [200, 200], RECHECK_WAIT)
    assert leaving.get("/receipts.csv").status_code == 401


def test_a_recheck_follows_the_entry_and_not_its_name(node, ldap, stack):
    account = InLdap(node)
    has_token, has_link = (WAYS[way].prepare(account, stack) for way in ["token", "link"])
    ldap.tool("ldapmodrdn", "-r", account.dn, f"uid=new.{account.name}")
    ldap.person(account.name, "ldaps")
    account.dn = account.dn.replace("uid=", "uid=new.")
    assert has_token() and has_link()

    account.revoke("disabling")
    soon(lambda: not has_token() and not has_link(), RECHECK_WAIT)
    assert not has_token()

    modify(node.ldap, account.dn, "delete", "l", "locked")
    assert has_link() and not has_token()


def test_a_recheck_repeats_the_login_and_takes_a_new_salt_for_no_change(node, stack):
    account = ByPreLogin(node)
    node.hooks.answers["pre-login", account.name] = lambda _: (
        account.record() | {"password": bcrypt.hashpw(PASSWORD.encode(), bcrypt.gensalt(4)).decode()}
    )
    client = stack.enter_context(node.listeners[0]["off"].log_in(account.name, source="127.0.0.9"))
    asked = node.hooks.asked["pre-login", account.name]
    asked.clear()

    soon(lambda: len(asked) >= 3, RECHECK_WAIT)

    assert [asked[-1][key] for key in ["ip", "protocol", "login_method"]] == ["127.0.0.9", "FTP", "password"]
    assert client.pwd() == "/"


def test_a_hook_that_cannot_be_asked_again_ends_the_sessions_of_a_refused_user(node, stack):
    account = ByExternalAuth(node)
    node.cli("user", "update", account.name, "--allowed-ip", "127.0.0.1/32")
    has_session = WAYS["session by key"].prepare(account, stack)

    account.fields["filters"] = {"allowed_ip": ["192.0.2.0/24"]}
    assert account.log_in() == REFUSED
    soon(lambda: not has_session())

    account.fields["filters"] = {}
    node.cli("directory", "reset", account.name)
    assert account.log_in() == ACCEPTED


def test_a_user_is_refused_if_nothing_remains_of_an_edited_allow_list(node):
    account = ByPreLogin(node)
    node.cli("user", "update", account.name, "--allowed-ip", "127.0.0.1/32")
    assert account.log_in() == ACCEPTED

    account.fields["filters"] = {"allowed_ip": ["192.0.2.0/24"]}

    assert account.log_in() == REFUSED and "directory reset" in reason(node, account.name)


@pytest.mark.parametrize("has_other_edits", [False, True])
def test_ldap_revokes_what_an_admin_gave_first(node, has_other_edits):
    account = InLdap(node)
    path = f"users/{account.name}"
    granted = {field: node.get(path)[field] for field in ["groups", "public_keys"]}

    def change_in_ldap(verb):
        modify(node.ldap, "cn=group,o=test", verb, "member", account.dn)
        modify(node.ldap, account.dn, verb, "description", node.public_key)
        return account.log_in()

    assert change_in_ldap("delete") == ACCEPTED
    ok(node.rest("PUT", path, node.get(path) | granted))
    if has_other_edits:
        account.edit_here()
        assert change_in_ldap("add") == REFUSED and "held here" in node.get(path)["lockout"]
        node.cli("directory", "reset", account.name)
    else:
        assert change_in_ldap("add") == ACCEPTED
    assert change_in_ldap("delete") == ACCEPTED

    user = node.get(path)
    assert {one["name"] for one in user["groups"]} == {"portal", "certificates"}
    assert not user.get("public_keys")


def test_a_hook_closes_an_account_again_that_an_admin_has_enabled(node):
    account = ByPreLogin(node)
    for _ in range(2):
        account.revoke("disabling")
        assert account.log_in() == REFUSED

        account.fields["status"] = 1
        node.cli("user", "update", account.name, "--enable")
        assert account.log_in() == ACCEPTED


@pytest.mark.parametrize("kind", ["disabling", "group", "permission", "key"])
def test_a_revocation_in_an_invalid_answer_ends_sessions(node, stack, kind):
    account = ByPreLogin(node)
    has_session = WAYS["session by key"].prepare(account, stack)

    account.groups.append("unknown")
    account.revoke(kind)

    soon(lambda: not has_session(), RECHECK_WAIT)


def test_an_invalid_answer_ends_no_session_until_it_may_restrict(node, stack):
    account = ByPreLogin(node)
    has_session = WAYS["session by key"].prepare(account, stack)

    account.groups.append("unknown")
    asked = node.hooks.asked["pre-login", account.name]
    asked.clear()
    soon(lambda: len(asked) >= 2, RECHECK_WAIT)
    assert has_session()

    account.fields["filters"] = {"require_password_change": True}
    soon(lambda: not has_session(), RECHECK_WAIT)


def set_permissions(node, account, permissions):
    path = f"users/{account.name}"
    ok(node.rest("PUT", path, node.get(path) | {"permissions": {"/": ["*"]} | permissions}))


def test_a_user_is_suspended_while_a_held_field_hides_a_new_groups_restriction(node, stack):
    account = ByPreLogin(node)
    set_permissions(node, account, {"/share": ["list", "download"]})
    has_session = WAYS["session by key"].prepare(account, stack)

    account.groups.append("permission")
    assert account.log_in() == REFUSED
    assert "permissions: held here" in node.get(f"users/{account.name}")["lockout"]
    soon(lambda: not has_session(), RECHECK_WAIT)

    node.cli("directory", "reset", account.name)
    assert account.log_in() == ACCEPTED
    set_permissions(node, account, {"/share": ["list", "download"]})
    assert WAYS["session by key"].prepare(account, stack)()


def test_an_edit_that_hides_a_restriction_does_not_keep_the_account_open(node):
    account = ByPreLogin(node)
    set_permissions(node, account, {"/share": ["list", "download"]})

    account.groups.append("permission")
    for status in [0, 1]:
        account.fields["status"] = status
        assert account.log_in() == REFUSED
        assert node.get(f"users/{account.name}")["status"] == status

    assert "held here" in node.get(f"users/{account.name}")["lockout"]


def test_a_hook_that_needs_a_credential_gives_short_logins_and_no_links(node, stack):
    account = ByExternalAuth(node)
    pytest.raises(AssertionError, logged_in(account, stack).share, "/share", "folder").match("no links")
    expires = datetime.fromisoformat(with_token(account, stack).issued["expires_at"])
    assert expires.timestamp() <= time.time() + EXTERNAL_LOGIN_SECONDS
