"""Tests who gets into the portal, how logins end, and the changes to a user's own account."""

import json
import re
from base64 import b64encode

import paramiko
import pytest
import requests
from support.cluster import Client as Sftp
from support.ftp_clients import PASSWORD
from support.logins import App, enrol
from support.portal import STRICT, cluster, hook, user, user_with  # noqa: F401
from support.portal_cluster import Browser, Client, response_of
from support.processes import CommandFailed, run, soon
from support.servers import ok

# ruff: noqa: F811
NEW = "$2a$04$ looks like a hash"


def is_logged_in(browser):
    return "/login" not in browser.get("/account").url


def check(user, *words):
    """Returns whether `user check` allows the portal."""
    try:
        return json.loads(user.cluster.cli("user", "check", user.name, "--protocol", "HTTP", *words))["allowed"]
    except CommandFailed as refusal:
        assert '"allowed"' in str(refusal)
        return False


@pytest.mark.parametrize(
    ("filters", "pages"),
    [
        ({"portal": []}, None),
        ({"denied_protocols": ["HTTP"]}, None),
        ({"denied_login_methods": ["password"]}, None),
        ({"web_client": ["write-disabled"]}, None),
        ({"two_factor_protocols": ["SSH"]}, None),
        ({"portal": ["password"]}, []),
        ({"web_client": ["shares-disabled"]}, ["/browse/", "/files/", "/receipts"]),
        ({"denied_protocols": ["SSH", "FTP"]}, ["/browse/", "/files/", "/receipts", "/links"]),
    ],
)
def test_the_rule_and_its_denials_decide_what_a_user_may_do(user_with, filters, pages):
    user = user_with(filters=filters)
    browser = Browser(user.cluster)
    assert browser.log_in(user.name).ok == (pages is not None) == check(user)
    assert user.basic().get("/files/").ok == bool(pages) == check(user, "--permission", "list")
    if pages is not None:
        assert [page for page in ["/browse/", "/files/", "/receipts", "/links"] if browser.get(page).ok] == pages


def test_a_group_opens_the_portal_and_closes_it_again(user_with, cluster):
    user = user_with(filters={"portal": []})
    cluster.cli("group", "add", "web", "--portal", "Files")
    cluster.cli("user", "update", user.name, "--group", "web")
    browser = user.browser()
    cluster.cli("group", "update", "web", "--portal", "")
    cluster.cli("group", "update", "web", "--portal", "files")
    assert not is_logged_in(browser)


@pytest.mark.parametrize("end", ["logout", "kill", "password", "disable"])
def test_a_login_works_on_every_node_until_it_ends(user, end):
    browser, other = user.browser(), user.browser(node=1)
    copy = Browser(user.cluster, node=2)
    copy.cookies.update(browser.cookies)
    session = ok(copy.get("/files/")).headers["flotilla-session"]
    match end:
        case "logout":
            ok(browser.submit("/account", "/logout"))
        case "kill":
            user.cluster.cli("session", "kill", session)
        case "password":
            ok(
                user.cluster.rest(
                    "PUT", f"users/{user.name}", user.cluster.get(f"users/{user.name}") | {"password": "other"}
                )
            )
        case "disable":
            for word in ["--disable", "--enable"]:
                user.cluster.cli("user", "update", user.name, word)
    assert not is_logged_in(copy)
    assert is_logged_in(other) == (end in ["logout", "kill"])


def test_other_sites_and_other_tokens_change_nothing(user, cluster):
    browser = user.browser()
    token = re.search(r'name="csrf" value="(.*?)"', browser.get("/account").text)[1]
    form, own, foreign = {"csrf": token, "name": "a"}, {"flotilla-csrf": token}, {"sec-fetch-site": "same-site"}
    refused = [
        browser.post("/browse/?do=folder", data=form, headers=foreign),
        browser.post("/browse/?do=folder", data=form | {"csrf": "x"}),
        browser.put("/files/a", data=b"x"),
        browser.put("/files/a", data=b"x", headers=own | foreign),
        browser.post("/login", data={"username": user.name, "password": PASSWORD}, headers=foreign),
    ]
    assert [it.status_code for it in refused] == [403] * 5 and not list(user.home.iterdir())
    assert browser.put("/files/a", data=b"x", headers=own).status_code == 201
    assert "www-authenticate" not in Browser(cluster).get("/files/", headers={"accept": "*/*"}).headers
    assert (
        Browser(cluster)
        .submit("/login", username=user.name, password=PASSWORD, next="//elsewhere")
        .url.endswith("/browse/")
    )

    secret, admin = browser.share("/", "folder").removeprefix("/link/"), {"authorization": f"Bearer {cluster.token}"}
    for credential in [admin, {"authorization": f"Bearer {secret}"}]:
        assert Client(cluster).get("/files/", headers=credential).status_code == 401
    for path in ["/api/v2/users", "/api/v2/token", "/web/admin", "/metrics", "/api/v2/user/../users"]:
        assert Client(cluster).get(path, headers=admin).status_code == 404
    own_token = user.basic().get("/api/v2/user/token").json()["access_token"]
    assert cluster.rest("GET", "users", token=own_token).status_code == 401
    assert own_token.encode() not in cluster.all_written() and secret.encode() not in cluster.all_written()


def test_wrong_passwords_ban_an_address_but_unknown_cookies_and_links_do_not(user, cluster):
    def send(request, headers=""):
        with cluster.connect(STRICT, "127.0.0.7") as line:
            line.sendall(f"GET {request} HTTP/1.1\r\nhost: portal\r\n{headers}\r\n".encode())
            return response_of(line).status

    wrong = f"authorization: Basic {b64encode(f'{user.name}:wrong'.encode()).decode()}\r\n"
    assert send("/link/unknown") == 404 and send("/files/", "authorization: Bearer x.y\r\n") == 401
    assert send("/files/", wrong + "sec-fetch-site: cross-site\r\n") == 403
    assert send("/files/", wrong) == 401
    pytest.raises(OSError, send, "/login")
    soon(lambda: cluster.get("defender/hosts") != [])


def test_a_code_is_needed_once_and_a_password_alone_opens_nothing(user):
    app = enrol(user, "--protocol", "SSH")
    code = app.code()
    assert user.basic().get("/files/").status_code == 401 and not Browser(user.cluster).log_in(user.name).ok
    token = ok(user.basic().get("/api/v2/user/token", headers={"x-sftpgo-otp": code})).json()["access_token"]
    assert not Browser(user.cluster, node=1).log_in(user.name, code=code).ok
    assert Client(user.cluster, node=2).get("/files/", headers={"authorization": f"Bearer {token}"}).ok


def test_a_user_changes_its_password_keys_and_codes(user, tmp_path):
    browser = user.browser()
    run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", tmp_path / "key")
    key, as_putty = paramiko.PKey.from_path(tmp_path / "key"), run("ssh-keygen", "-e", "-f", tmp_path / "key.pub")
    assert browser.submit("/account?do=add-key", public_keys=as_putty, password="wrong").status_code == 403
    assert "private key" in browser.submit("/account?do=add-key", public_keys=(tmp_path / "key").read_text()).text
    ok(browser.submit("/account?do=add-key", public_keys=as_putty, password=PASSWORD))
    sftp = Sftp.log_in(user.cluster.ports[1], user.name, pkey=key)
    reset = user.cluster.rest(
        "PUT", f"users/{user.name}", user.cluster.get(f"users/{user.name}") | {"password": NEW[7:]}
    )
    assert "added in the portal stay valid" in reset.text

    browser = user.browser(password=NEW[7:])
    remove = re.findall(r'href="(\?do=remove-key[^"]*)"', browser.get("/account").text)[-1].replace("&amp;", "&")
    ok(browser.submit("/account" + remove, password=NEW[7:]))
    pytest.raises((OSError, EOFError, paramiko.SSHException), sftp.listdir)
    assert (
        browser.submit("/account?do=password", password=NEW[7:], new_password="short", again="short").status_code == 400
    )
    assert "is changed" in browser.submit("/account?do=password", password=NEW[7:], new_password=NEW, again=NEW).text

    browser = user.browser(password=NEW)
    app = App(browser.get("/account?do=codes").text)
    assert browser.submit("/account?do=codes", password=NEW, secret=app.secret, new_code="000000").status_code == 400
    ok(browser.submit("/account?do=codes", password=NEW, secret=app.secret, new_code=app.code()))
    assert not is_logged_in(browser) and not browser.log_in(user.name, NEW).ok
    user.browser(password=NEW, code=app.code())
    user.client().listdir()


def test_a_right_that_is_missing_cannot_be_used(user_with):
    user = user_with(filters={"portal": ["files"]})
    page = user.browser().submit("/account?do=password", password=PASSWORD, new_password=NEW, again=NEW)
    assert page.status_code == 403
    user.browser()


def test_a_node_without_a_quorum_asks_to_try_again(cluster, user):
    browser = user.browser()
    with cluster.paused(1), cluster.paused(2):
        soon(lambda: not requests.get(cluster.admins[0] + "/readyz").ok)
        for refusal in [user.basic().put("/files/a", data=b"x"), Browser(cluster).log_in(user.name)]:
            assert (refusal.status_code, refusal.headers["retry-after"]) == (503, "2")
    soon(lambda: browser.get("/files/", headers={"accept": "*/*"}).ok)


@pytest.mark.parametrize(("address", "start"), [("/files/a%20b", b"content"), ("/files/?zip=true", b"PK")])
def test_a_files_address_leads_to_the_file_after_the_login(user, address, start):
    (user.home / "a b").write_text("content")
    answer = Browser(user.cluster).submit(address, "/login", username=user.name, password=PASSWORD)
    assert answer.content.startswith(start)
