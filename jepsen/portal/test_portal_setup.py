"""Tests the guided setup, in which a partner changes its first password and sets up one-time codes."""

import ftplib
import json

import paramiko
import pytest
from support.cluster import Client as Sftp
from support.ftp_clients import PASSWORD
from support.logins import CUT, App, enrol
from support.portal import cluster, hook, user, user_with  # noqa: F401
from support.portal_cluster import Browser, Client
from support.processes import CommandFailed, soon
from support.servers import ok

# ruff: noqa: F811
NEW = "a new long password"


def demand(user, *words):
    user.cluster.cli("user", "setup", user.name, *words)


def begin(user, **login):
    browser = Browser(user.cluster)
    page = ok(browser.log_in(user.name, **login))
    assert page.url.endswith("/setup")
    return browser, page.text


def by_password(user, password):
    return Sftp.log_in(user.cluster.ports[1], user.name, password=password)


def test_a_first_password_opens_only_its_own_change_and_keys_keep_working(user):
    by_key, earlier, earlier_browser = user.client(), by_password(user, PASSWORD), user.browser()
    demand(user, "--password")
    soon(lambda: pytest.raises(CUT, earlier.listdir))
    assert "/login" in earlier_browser.get("/account").url
    assert by_key.listdir() == user.client(node=2).listdir() == []

    pytest.raises(paramiko.AuthenticationException, by_password, user, PASSWORD)
    pytest.raises(ftplib.error_perm, user.ftp)
    assert {user.basic().get(path).status_code for path in ["/files/", "/api/v2/user/token"]} == {401}
    assert user.refusals() == {"setup_needed"}
    checks = [user.cluster.cli("user", "check", user.name, "--method", method) for method in ["password", "publickey"]]
    assert [json.loads(check)["allowed"] for check in checks] == [False, True]
    assert "must first change the password" in checks[0]

    browser, _ = begin(user)
    pages = ["/", "/browse/", "/files/", "/receipts.csv", "/links", "/account", "/share/?kind=drop"]
    assert {browser.get(page).url.rpartition("/")[2] for page in pages} == {"setup"}
    (cookie,) = browser.cookies
    assert Client(user.cluster).get("/files/", headers={"authorization": f"Bearer {cookie.value}"}).status_code == 403

    refused = [browser.submit("/setup", new_password=new, again=again) for new, again in [("short",) * 2, (NEW, "x")]]
    assert [it.status_code for it in refused] == [400, 400]
    assert "is set up" in browser.submit("/setup", new_password=NEW, again=NEW).text
    assert by_password(user, NEW).listdir() == []
    assert user.browser(password=NEW).get("/setup").url.endswith("/browse/")

    demand(user, "--password")
    browser, _ = begin(user, password=NEW)
    assert "must differ" in browser.submit("/setup", new_password=NEW, again=NEW).text


def test_a_partner_who_must_have_codes_sets_them_up_once(user_with):
    user = user_with(filters={"two_factor_protocols": ["SSH"]})
    assert not Browser(user.cluster).log_in(user.name).ok
    with pytest.raises(CommandFailed, match="ask for them too"):
        demand(user, "--password")

    demand(user, "--password", "--codes")
    assert "one-time codes" in json.loads(user.cluster.cli("user", "show", user.name))["pending_setup"]
    (browser, page), (rival, _) = begin(user), begin(user)
    app, passwords = App(page), {"new_password": NEW, "again": NEW}
    assert browser.submit("/setup", secret=app.secret, new_code="000000", **passwords).status_code == 400
    ok(browser.submit("/setup", secret=app.secret, new_code=app.code(), **passwords))

    assert "/login" in rival.get("/setup").url
    assert not rival.log_in(user.name, NEW).ok
    user.browser(password=NEW, code=app.code())
    with pytest.raises(CommandFailed, match="has a secret already"):
        demand(user, "--codes")

    user.cluster.cli("user", "totp", user.name, "--remove")
    assert not rival.log_in(user.name, NEW).ok


def test_a_password_alone_never_replaces_codes(user):
    demand(user, "--password", "--codes")
    browser, _ = begin(user)
    app = enrol(user)
    assert "/login" in browser.get("/setup").url and not browser.log_in(user.name).ok

    browser, page = begin(user, code=app.code())
    assert "secret" not in page
    ok(browser.submit("/setup", new_password=NEW, again=NEW))
    user.browser(password=NEW, code=app.code())


def test_a_cancelled_setup_leaves_no_login_without_a_code(user_with):
    user = user_with(filters={"two_factor_protocols": ["HTTP"]})
    demand(user, "--codes")
    browser, _ = begin(user)
    assert by_password(user, PASSWORD).listdir() == []

    demand(user, "--cancel")
    assert "/login" in browser.get("/receipts").url and not browser.log_in(user.name).ok
    soon(lambda: [it["kind"] for it in user.events() if "setup" in it["kind"]] != [])


def test_a_setup_needs_the_portals_right_for_it(user_with):
    user = user_with(filters={"portal": ["files"]})
    for task in ["password", "codes"]:
        with pytest.raises(CommandFailed, match=f"lacks the right {task}"):
            demand(user, f"--{task}")


def test_a_setup_that_cannot_be_finished_is_refused_or_named(user):
    demand(user, "--password")
    closed = {"status": 1, "permissions": {"/": ["*"]}, "filters": {"portal": ["all"], "denied_protocols": ["HTTP"]}}

    assert "cannot be finished" in ok(user.cluster.rest("PUT", f"users/{user.name}", closed)).text
    with pytest.raises(CommandFailed, match="HTTP is denied"):
        demand(user, "--password")


def test_a_user_whom_an_import_owns_enrols_codes_and_changes_nothing_else(cluster, tmp_path):
    name = cluster.record()["username"]
    filters = {"portal": ["files", "password", "keys", "codes"]}
    row = {"username": name, "password": PASSWORD, "status": 1, "permissions": {"/": ["*"]}, "filters": filters}
    (tmp_path / "dump.json").write_text(json.dumps({"users": [row]}))
    options = ["--source", name, "--plan", tmp_path / "plan", "--password-format", "clear", "--owns-users", "--apply"]
    cluster.cli("import", "sftpgo", tmp_path / "dump.json", *options)

    browser = Browser(cluster)
    ok(browser.log_in(name))
    page = browser.get("/account").text
    assert "?do=codes" in page and "?do=password" not in page and "?do=add-key" not in page

    answer = browser.submit("/account?do=password", password=PASSWORD, new_password=NEW, again=NEW)
    assert answer.status_code == 400 and f"the import {name} owns" in answer.text
