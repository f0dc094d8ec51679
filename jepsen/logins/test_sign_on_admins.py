"""Tests which admin a person signs on as, what the history says, and how that access ends."""

import json
import re
import subprocess

import pytest
import requests
from support.cluster import PROGRAM
from support.logins import Console, new_admin
from support.processes import CommandFailed, free_port, run, soon
from support.servers import ok
from support.sign_on import CONSOLE_URL, SHORT, START, cluster, make_secret, new_name, text_of, visitor  # noqa: F401

# ruff: noqa: F811
IT = {"groups": ["staff", "it"]}
CHANGING = {"access": {"roles": ["changing"]}}


@pytest.fixture
def changing(cluster):
    """An admin without a password, whom the claims of CHANGING lead to."""
    cluster.cli("admin", "add", "changing", "--no-password", "--permission", "*")
    yield "changing"
    cluster.rest("DELETE", "admins/changing")


def actors(cluster, kind, name):
    return [event["actor"] for event in cluster.get(f"events?kind={kind}&limit=1000")["events"] if name in str(event)]


@pytest.mark.parametrize(
    "claims, admin",
    [
        ({"groups": ["desk"]}, "helpdesk"),
        ({"groups": "desk"}, "helpdesk"),
        ({"groups": ["desk", "it"]}, "root"),
        ({"email": "boss@example.com", "email_verified": True}, "root"),
    ],
)
def test_the_first_matching_line_gives_that_admins_permissions(cluster, visitor, claims, admin):
    name = new_name()
    browser = visitor("console").enter(name, token=claims)

    assert browser.get("/web/admin/admins").status_code == (200 if admin == "root" else 403)
    assert actors(cluster, "admin_logged_in", name) == [f"admin {admin} ({name})"]


@pytest.mark.parametrize(
    "name, claims, reason",
    [
        ("root", {}, "whose sub is id-root, and the claim groups is missing"),
        ("helpdesk", {"groups": ["Desk", "desks"]}, "the claim groups has no value that is admitted"),
        ("ann", {"email": "boss@example.com", "email_verified": False}, "email_verified is not true"),
        ("ann", CHANGING, "admin changing does not exist"),
    ],
)
def test_no_match_refuses_and_creates_nobody(cluster, visitor, name, claims, reason):
    browser = visitor("console")
    response = browser.sign_on(name, token=claims)

    assert response.status_code == 403 and reason in text_of(response)
    assert not browser.is_in() and not cluster.rest("GET", "admins/changing").ok


def test_an_admins_role_limits_the_person(cluster, visitor, changing, create):
    role = create("roles")
    names = [
        ok(cluster.rest("POST", "users", cluster.record(**own))).json()["username"] for own in [{"role": role}, {}]
    ]
    browser = visitor("console").enter("ann", token=CHANGING)

    cluster.cli("admin", "update", changing, "--role", role, "--permission", "view_users")

    assert [name in browser.get(browser.home).text for name in names] == [True, False]


@pytest.mark.parametrize(
    "words, reason",
    [
        (["update", "changing", "--disable"], "disabled"),
        (["update", "changing", "--allowed-ip", "192.0.2.0/24"], "this address"),
        (["totp", "changing"], "one-time code"),
        (["remove", "changing"], "does not exist"),
    ],
)
def test_a_change_of_the_admin_ends_the_login_and_refuses_the_next(cluster, visitor, changing, words, reason):
    browser = visitor("console").enter("ann", token=CHANGING)
    assert browser.is_in()

    cluster.cli("admin", *words)

    assert not browser.is_in()
    response = browser.sign_on("ann", token=CHANGING)
    assert response.status_code == 403 and reason in response.text


def test_a_person_who_gives_its_own_admin_codes_is_logged_out_too(cluster, visitor, changing):
    browser = visitor("console").enter("ann", token=CHANGING)
    (token,) = [cookie.value for cookie in browser.cookies if re.fullmatch(r"flotilla-\w+", cookie.name)]

    ok(cluster.rest("PUT", "admins/changing/totp", {"secret": "GEZDGNBVGY3TQOJQ"}, token))

    assert not browser.is_in()


def test_a_login_ends_by_itself_and_the_next_page_passes_through_the_provider(visitor):
    browser = visitor("console").enter("ann", token=IT, node=SHORT)
    kept = requests.utils.dict_from_cookiejar(browser.cookies)

    # The cookie's own age must not be all that ends it.
    soon(lambda: browser.get(browser.home, cookies=kept).status_code == 303, 20)

    login = browser.get(browser.get(browser.home).headers["location"])
    assert login.headers["refresh"] == f"0; url={CONSOLE_URL}{START}?next=%2Fweb%2Fadmin%2Fusers"
    browser.begin()
    assert "refresh" not in browser.get(browser.login).headers


def test_a_logout_does_not_lead_back_to_the_provider(visitor):
    browser = visitor("console").enter("ann", token=IT)

    browser.submit("/web/admin/account", "/web/admin/logout")

    assert not browser.is_in() and "refresh" not in browser.get(browser.login).headers


def test_the_history_names_the_person_behind_a_token_and_a_key_and_one_command_revokes_them(cluster, visitor):
    name, other, users = new_name(), new_name(), [cluster.record() for _ in range(3)]
    browser = visitor("console").enter(name, token=IT)
    colleague = visitor("console").enter(other, token=IT)
    key = make_secret(browser, "key", name="deploy", admin="root")
    request = {"name": name, "permissions": ["*"]}
    token = ok(cluster.rest("POST", "tokens", request, key)).json()["token"]
    renamed = visitor("console").enter(f"{name}.new", token=IT | {"sub": f"id-{name}"})

    # An edit by somebody else leaves the key its maker's.
    ok(cluster.rest("PUT", f"apikeys/{key.split('.')[0]}", {"name": "edited", "scope": 1, "admin": "root"}))
    for secret, user in zip([key, token, cluster.token], users, strict=True):
        ok(cluster.rest("POST", "users", user, secret))

    made_by = [actors(cluster, "user_created", user["username"])[0] for user in users]
    assert made_by == [f"admin root ({name})", f"admin token {name} ({name})", "admin token admin"]
    logins = ok(cluster.rest("GET", "events?kind=admin_logged_in&limit=1000")).text
    assert logins.count(f'"id-{name}"') == 2
    listed = json.loads(cluster.cli("sign-on", "tokens", name.upper()))
    assert sorted(one["kind"] for one in listed) == ["api_key", "login", "login", "standing"]

    assert len(json.loads(cluster.cli("sign-on", "tokens", name, "--revoke"))) == 4

    assert [cluster.rest("GET", "users", token=secret).status_code for secret in [key, token]] == [401, 401]
    assert [one.is_in() for one in [browser, renamed, colleague]] == [False, False, True]
    pytest.raises(CommandFailed, cluster.cli, "sign-on", "tokens", name, "--revoke").match("has no token")


def test_a_persons_join_token_is_revoked_with_the_rest(cluster, visitor, tmp_path):
    name = new_name()
    browser = visitor("console").enter(name, token=IT)
    page = ok(browser.submit("/web/admin/cluster", "/web/admin/cluster/add"))
    token = re.search(r'id="join-token"[^>]*>(.*?)<', page.text)[1]

    revoked = json.loads(cluster.cli("sign-on", "tokens", name, "--revoke"))

    assert sorted(one["kind"] for one in revoked) == ["join", "login"]
    config = tmp_path / "flotilla.toml"
    node = f"node.data = '{tmp_path}/data'\npeers.listen = '127.0.0.1:{free_port()}'\n"
    config.write_text(node + f"storage = [{{ name = 'files', path = '{cluster.folder}/files' }}]")
    joined = subprocess.run([PROGRAM, "join", token, "--config", config], capture_output=True, text=True, check=False)
    assert joined.returncode != 0 and "join token is not known" in joined.stderr
    assert not (tmp_path / "data/cluster.key").exists()


def test_a_password_login_names_no_person(cluster):
    name = new_admin(cluster)
    ok(Console(cluster, name).log_in())
    assert actors(cluster, "admin_logged_in", name) == [f"admin {name}"]


def test_a_person_is_told_when_a_token_ends_and_only_an_operator_keeps_it(cluster, visitor, changing):
    name = new_name()
    browser = visitor("console").enter(name, token=CHANGING)
    assert "within 24 hours" in browser.get("/web/admin/admins/token/new").text
    assert "flotilla token keep key:" in browser.submit("/web/admin/admins/key/new", name=name, admin="root").text

    key = make_secret(browser, "key", name=name, admin="root")
    made = ok(cluster.rest("POST", "tokens", {"name": name, "permissions": ["*"]}, key))
    assert f"flotilla token keep {name}" in made.headers["Flotilla-Warning"]
    token = made.json()["token"]

    (cluster.folder / name).touch(0o600)
    (cluster.folder / name).write_text(token)
    own = ["--endpoint", cluster.admins[0], "--token-file", cluster.folder / name]
    pytest.raises(CommandFailed, run, PROGRAM, "token", "keep", name, *own).match("a sign-on cannot keep")

    cluster.cli("token", "keep", name)
    cluster.cli("admin", "remove", changing)

    assert [cluster.rest("GET", "users", token=secret).status_code for secret in [key, token]] == [401, 200]
    assert [one["expires_at"] for one in cluster.get("tokens") if one["name"] == name] == [0]


def test_the_consoles_history_names_the_person_of_a_sign_on(visitor):
    name = new_name()
    browser = visitor("console").enter(name, token=IT)

    soon(lambda: re.search(rf"\({name}\)(<[^>]*>)* logged in", browser.get("/web/admin/history").text), 10)


def test_user_info_is_asked_only_if_it_can_change_the_admin(cluster, visitor):
    """AD FS refuses every call of UserInfo."""
    cluster.provider.refuses_user_info = True
    try:
        visitor("console").enter("ann", token=IT)
        response = visitor("console").sign_on("bob", token={"email": "boss@example.com", "email_verified": True})
    finally:
        cluster.provider.refuses_user_info = False

    assert response.status_code == 403 and "for the sub id-bob, the claim groups is missing" in text_of(response)
