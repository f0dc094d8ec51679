"""Tests the bindings by which people sign on to the portal, and that each restriction of their users holds."""

import json
import re
from pathlib import Path

import pytest
import requests
from support.directories import whole
from support.ftp_cluster import PASSWORD_HASH
from support.logins import Console, get_token, new_admin
from support.portal_cluster import PortalUser, hidden_fields, response_of
from support.processes import CommandFailed, soon
from support.servers import ok
from support.sign_on import SHORT, bound, cluster, new_name, text_of, visitor  # noqa: F401

# ruff: noqa: F811
ALL_METHODS = ["password", "publickey", "keyboard-interactive", "publickey+password", "publickey+keyboard-interactive"]


def bindings(cluster):
    return {one["username"]: one for one in json.loads(cluster.cli("sign-on", "list"))}


def csrf_of(browser):
    return dict(hidden_fields(ok(browser.get("/account")).text))["csrf"]


def upload(browser, name, data):
    return browser.put(f"/files/{name}", data=data, headers={"flotilla-csrf": csrf_of(browser), "accept": "*/*"})


def begin_upload(user, browser, node=0):
    """Sends half of a file, and returns the socket once the node has that."""
    cookies = "; ".join(f"{cookie.name}={cookie.value}" for cookie in browser.cookies)
    head = f"cookie: {cookies}\r\nflotilla-csrf: {csrf_of(browser)}\r\nsec-fetch-site: same-origin"

    line = user.cluster.connect(node)
    line.sendall(f"PUT /files/slow HTTP/1.1\r\nhost: portal\r\n{head}\r\ncontent-length: 8\r\n\r\nhalf".encode())
    soon(lambda: any(session.get("active_transfers") for session in user.sessions()), 20)
    return line


def ends_well(line):
    with line:
        try:
            line.sendall(b"rest")
            return response_of(line).status == 201
        except OSError:
            return False


def assert_refused(browser, person, reason, **how):
    response = browser.sign_on(person, **how)
    assert response.status_code == 403 and reason in text_of(response), response.text
    assert not browser.is_in()


def test_an_equal_name_grants_nothing_and_creates_nobody(cluster, visitor):
    for name in [PortalUser(cluster).name, new_name()]:
        assert_refused(visitor("portal"), name, f"no user is bound to the name {name}")
    assert not cluster.rest("GET", f"users/{name}").ok


def test_a_bound_person_gets_the_users_files_and_the_history_says_how(cluster, visitor, bound):
    user = bound()
    revision = cluster.get(f"users/{user.name}")["revision"]
    browser = visitor("portal").enter(user.person.upper())

    assert upload(browser, "order", b"pay").status_code == 201

    assert user.stored() == {"order": b"pay"}
    assert [event["method"] for event in user.events("kind=session_opened")] == ["sign-on"]
    assert cluster.get(f"users/{user.name}")["revision"] == revision
    assert "?do=" not in browser.get("/account").text


def test_the_first_login_pins_the_person_until_the_user_is_bound_again(cluster, visitor, bound):
    user = bound()
    first = visitor("portal").enter(user.person, token={"sub": "first" + user.name})
    assert bindings(cluster)[user.name]["subject"] == "first" + user.name

    visitor("portal").enter("a new name", token={"sub": "first" + user.name})
    assert_refused(visitor("portal"), user.person, "has used it first")

    cluster.cli("sign-on", "bind", user.name, user.person)
    assert first.is_in()
    assert_refused(visitor("portal"), user.person, "has used it first")

    cluster.cli("sign-on", "bind", user.name, user.person, "--again")
    assert not first.is_in()
    visitor("portal").enter(user.person)
    assert_refused(first, user.person, "has used it first", token={"sub": "first" + user.name})


def make_link(browser):
    ok(upload(browser, "order", b"x"))
    made = browser.submit("/share/order?kind=file", days="1", name="Ann", max_uses="5")
    return re.search(r"/link/\w+", ok(made).text)[0]


@pytest.mark.parametrize("method", ["DELETE", "PUT"])
def test_a_leavers_link_ends_with_the_binding(cluster, visitor, bound, method):
    user = bound()
    link = make_link(visitor("portal").enter(user.person))
    ok(visitor("portal").get(link))

    answer = ok(cluster.rest(method, f"users/{user.name}/binding", {"name": new_name()})).json()

    assert not visitor("portal").get(link).ok
    assert answer["warnings"][0] == f"the links of {user.name} have ended (1)"
    assert "sign-on" in json.loads(cluster.cli("link", "list", user.name))[0]["ended"]


def test_a_repeated_binding_keeps_the_links(cluster, visitor, bound):
    user = bound()
    link = make_link(visitor("portal").enter(user.person))

    request = {"name": user.person.upper(), "again": True}
    answer = ok(cluster.rest("PUT", f"users/{user.name}/binding", request)).json()

    assert visitor("portal").get(link).ok and "stay open (1)" in answer["warnings"][0]


def test_the_removal_of_an_unused_binding_warns_of_what_stays(cluster, visitor, bound):
    user = bound(password=PASSWORD_HASH)
    link = make_link(user.browser())

    links, password = ok(cluster.rest("DELETE", f"users/{user.name}/binding")).json()["warnings"]

    assert visitor("portal").get(link).ok
    assert "stay open (1)" in links and "still has a password" in password


def test_a_name_has_one_user(cluster, bound):
    one, other = bound(), bound()
    pytest.raises(CommandFailed, cluster.cli, "sign-on", "bind", other.name, one.person.upper()).match(one.name)
    assert bindings(cluster)[other.name]["name"] == other.person


@pytest.mark.parametrize(
    "words, reason",
    [
        ("sign-on unbind USER", "no user is bound"),
        ("sign-on bind USER USER", "no user is bound"),
        ("user remove USER", "no user is bound"),
        ("user update USER --disable", "disabled"),
        ("user update USER --denied-ip 127.0.0.0/8", "may not come from"),
        ("user update USER --denied-protocol HTTP", "may not use HTTP"),
        ("user setup USER --password", "setup"),
        ("user setup USER --codes", "setup"),
        ("user totp USER", "one-time code"),
        ("user totp USER --protocol SSH", "one-time code"),
        ("user update USER --two-factor-protocol SSH", "one-time code"),
        ("user update USER --checked-by auth", "directory"),
        ("user update USER --checked-by grid", "directory"),
        ("user update USER --denied-login-method password --denied-login-method publickey", "any login method"),
        ("user update USER --denied-login-method " + " --denied-login-method ".join(ALL_METHODS), "any login method"),
        ("user update USER --denied-login-method " + " --denied-login-method ".join(ALL_METHODS[:3]), "a key and then"),
    ],
)
def test_a_restriction_ends_the_login_with_its_transfer_and_refuses_the_next(cluster, visitor, bound, words, reason):
    user = bound(password=PASSWORD_HASH)
    browser = visitor("portal").enter(user.person)
    line = begin_upload(user, browser)

    cluster.cli(*words.replace("USER", user.name).split())

    assert not ends_well(line) and not browser.is_in()
    assert_refused(browser, user.person, reason)
    access = cluster.rest("GET", f"users/{user.name}/access?protocol=HTTP&method=sign-on&address=127.0.0.1")
    if words != "sign-on bind USER USER":
        assert not access.json().get("allowed")


def test_binding_warns_of_an_obstacle_and_the_list_shows_it(cluster):
    user = PortalUser(cluster)
    cluster.cli("user", "totp", user.name)

    answer = ok(cluster.rest("PUT", f"users/{user.name}/binding", {"name": user.name})).json()

    assert "one-time code" in answer["warnings"][0] and "one-time code" in bindings(cluster)[user.name]["obstacle"]


def test_a_user_without_passwords_signs_on_and_the_check_agrees(cluster, visitor, bound):
    user = bound(filters={"denied_login_methods": ["password"]})

    assert visitor("portal").enter(user.person).is_in()
    assert cluster.get(f"users/{user.name}/access?protocol=HTTP")["allowed"]
    assert not cluster.get(f"users/{user.name}/access?protocol=FTP")["allowed"]
    assert "only with the protocol HTTP" in str(cluster.get(f"users/{user.name}/access")["warnings"])


def test_the_quota_and_the_session_limit_hold(visitor, bound):
    user = bound(quota_size=10, max_sessions=1)
    browser = visitor("portal").enter(user.person)
    assert upload(browser, "large", bytes(11)).status_code == 507

    line = begin_upload(user, browser)
    assert visitor("portal").enter(user.person).get("/browse/", node=1).status_code == 429
    assert ends_well(line)


def test_an_expired_login_lets_its_transfer_finish_and_keeps_its_form(visitor, bound):
    user = bound()
    browser = visitor("portal").enter(user.person, node=SHORT)
    kept = requests.utils.dict_from_cookiejar(browser.cookies)
    form = {"csrf": csrf_of(browser), "name": "<new>"}
    line = begin_upload(user, browser)

    soon(lambda: browser.get("/account", cookies=kept).status_code == 303, 20)
    assert ends_well(line) and user.stored() == {"slow": b"halfrest"}
    assert "/web/oidc/login?next=%2Faccount" in browser.get("/login?next=/account").headers["refresh"]

    page = browser.post("/browse/?do=folder", data=form)
    assert page.status_code == 401 and "in a new tab" in page.text
    browser.enter(user.person)
    for _ in range(2):
        page = browser.post("/browse/?do=folder", data=hidden_fields(page.text))
    assert (user.home / "<new>").is_dir()


def test_a_new_user_of_the_same_name_inherits_no_binding(cluster, visitor, bound):
    user = bound()
    visitor("portal").enter(user.person)
    record = cluster.record(username=user.name, filters={"portal": ["all"]})

    ok(cluster.rest("DELETE", f"users/{user.name}"))
    ok(cluster.rest("POST", "users", record))

    assert_refused(visitor("portal"), user.person, "no user is bound")


def test_a_put_and_a_dump_neither_write_nor_drop_a_binding(cluster, bound):
    user = bound()
    ok(cluster.rest("PUT", f"users/{user.name}", cluster.get(f"users/{user.name}") | {"description": "edited"}))

    assert bindings(cluster)[user.name]["name"] == user.person
    dump = json.dumps(cluster.get("dumpdata?output-data=1"))
    assert user.person not in dump and "bindings for sign-on" in dump


def test_a_user_that_an_import_owns_is_bound_and_stays_so(cluster, visitor, tmp_path):
    name = new_name()
    record = whole(name, password=PASSWORD_HASH, home_dir=str(cluster.folder / "files" / name))

    def run_import(**changes):
        (tmp_path / "dump.json").write_text(json.dumps({"users": [record | changes]}))
        options = ["--plan", tmp_path / "plan", "--web-access", "--owns-users", "--checked-by", "", "--apply"]
        cluster.cli("import", "sftpgo", tmp_path / "dump.json", *options)

    run_import()
    cluster.cli("sign-on", "bind", name, name)
    browser = visitor("portal").enter(name)
    run_import(description="changed")
    assert browser.is_in() and bindings(cluster)[name]["subject"] == f"id-{name}"

    run_import(status=0)
    assert_refused(browser, name, "disabled")


def test_a_tenant_sees_and_removes_only_its_own_bindings_and_makes_none(cluster, visitor, bound, create):
    role = create("roles")
    user, other = bound(role=role), bound()
    browser = visitor("portal").enter(user.person)
    admin = new_admin(cluster, role=role, permissions=["view_users", "edit_users"])
    token = get_token(cluster.admins[0], admin).json()["access_token"]
    console = Console(cluster, admin)
    console.log_in()

    def call(method, path, body=None):
        return cluster.rest(method, path, body, token)

    assert [one["name"] for one in call("GET", "bindings").json()] == [user.person]
    assert call("GET", f"users/{user.name}").json()["sign_on"] == user.person
    assert user.person in console.page(f"user?name={user.name}")
    assert "can still sign on" in call("PUT", f"users/{user.name}/password", {"password": new_name()}).text

    for name in ["a", user.person]:
        assert call("PUT", f"users/{user.name}/binding", {"name": name}).status_code == 403
    assert call("DELETE", f"users/{other.name}/binding").status_code == 404
    ok(call("DELETE", f"users/{user.name}/binding"))
    assert not browser.is_in() and other.name in bindings(cluster)


def test_a_person_who_moves_to_another_user_does_not_land_in_the_former(cluster, visitor, bound):
    former, later = bound(), bound()
    same_person = {"sub": f"id-{former.person}"}
    visitor("portal").enter(former.person)

    assert_refused(visitor("portal"), later.person, "one must be unbound", token=same_person)

    cluster.cli("sign-on", "unbind", former.name)
    assert upload(visitor("portal").enter(later.person, token=same_person), "order", b"x").ok
    assert later.stored() == {"order": b"x"}


@pytest.mark.parametrize(
    "line",
    [
        "USER,#N/A",
        "USER,,a note",
        "USER,'ann@acme.example'",
        "USER,ann@acme.example.",
        "USER,Ann <ann@acme.example>",
        "USER,mailto:ann@acme.example",
        'USER,"ann@acme.example, bob@acme.example"',
        "nobody,ann@acme.example",
    ],
)
def test_one_bad_line_keeps_a_whole_file_from_binding(cluster, tmp_path, line):
    first, second = PortalUser(cluster), PortalUser(cluster)
    file = tmp_path / "names.csv"
    file.write_text(f"user,name\n{first.name},{new_name()}\n{line.replace('USER', second.name)}\n")

    pytest.raises(CommandFailed, cluster.cli, "sign-on", "bind", "--file", file).match("line 3")

    assert not {first.name, second.name} & bindings(cluster).keys()


def test_a_file_of_another_encoding_needs_its_name(cluster, tmp_path):
    user, name = PortalUser(cluster), f"j\u00f6rg-{new_name()}"
    file = tmp_path / "names.csv"
    file.write_text(f"{user.name};{name}\n", encoding="windows-1252")

    pytest.raises(CommandFailed, cluster.cli, "sign-on", "bind", "--file", file).match("--encoding windows-1252")
    cluster.cli("sign-on", "bind", "--file", file, "--encoding", "windows-1252")

    assert cluster.get(f"users/{user.name}")["sign_on"] == name


def test_the_console_shows_and_changes_a_binding(cluster, bound):
    user = bound()
    console = Console(cluster, new_admin(cluster))
    console.log_in()
    path = f"user/binding?name={user.name}"
    assert user.person in console.page(f"user?name={user.name}")

    page = console.submit(console.page(path), path, name=f" <b>{user.person} ")
    assert f"&lt;b&gt;{user.person}" in page.text and bindings(cluster)[user.name]["name"] == f"<b>{user.person}"

    console.submit(console.page(path), path, remove="yes")
    assert user.name not in bindings(cluster)


def test_a_file_binds_its_new_lines_and_leaves_the_others_pinned(cluster, visitor, bound, tmp_path):
    old, new = bound(), PortalUser(cluster)
    browser = visitor("portal").enter(old.person)
    file = tmp_path / "names.csv"
    file.write_text(f"{old.name};{old.person.upper()}\r\n{new.name};Z\u00fc {new.name}\r\n", "utf-16")

    cluster.cli("sign-on", "bind", "--file", file)

    assert browser.is_in() and bindings(cluster)[old.name]["subject"] == f"id-{old.person}"
    assert visitor("portal").enter(f"Z\u00fc {new.name}").is_in()

    cluster.cli("sign-on", "bind", "--file", file, "--again")
    assert visitor("portal").enter(old.person, token={"sub": "of a new registration"}).is_in()


def test_a_file_takes_no_account_from_a_person_who_has_signed_on(cluster, visitor, bound, tmp_path):
    new, old = PortalUser(cluster), bound()
    browser = visitor("portal").enter(old.person)
    file = tmp_path / "names.csv"
    file.write_text(f"{new.name},{new_name()}\n{old.name},{new_name()}\n")

    pytest.raises(CommandFailed, cluster.cli, "sign-on", "bind", "--file", file).match("--again")

    assert browser.is_in() and new.name not in bindings(cluster)


def test_the_manuals_command_adds_a_user_who_only_signs_on(cluster, visitor):
    manual = (Path(__file__).parents[2] / "docs/sign-on.md").read_text()
    words = re.search(r"flotilla (user add .*--sign-on.*)", manual)[1].split()

    cluster.cli(*words)

    assert visitor("portal").enter(words[words.index("--sign-on") + 1]).is_in()
