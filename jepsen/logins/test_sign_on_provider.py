"""Breaks each check of a provider's answer in turn, at both sites."""

import json
import os
import subprocess
import time

import pytest
from support.cluster import PROGRAM
from support.logins import Console, new_admin
from support.openid import CLIENT_ID, SECRET, Provider, new_rsa_key, reply
from support.processes import soon
from support.proxy import Hold, answer, reset
from support.sign_on import CALLBACK, STAFF, START, bound, cluster, come_from, text_of, visitor  # noqa: F401

# ruff: noqa: F811
DESK = {"groups": ["desk"]}


@pytest.fixture(params=["console", "portal"])
def browser(request, visitor, bound):
    """A browser whose `attempt` signs a person on who has all rights to."""
    browser = visitor(request.param)
    browser.person = bound().person
    browser.attempt = lambda token={}, **how: browser.sign_on(browser.person, token=DESK | token, **how)
    return browser


def assert_refused(browser, response, status, reason):
    assert response.status_code == status, response.text
    assert "Use single sign-on" in response.text and 'name="password"' in response.text
    assert not browser.is_in()
    soon(lambda: reason in browser.cluster.refusal()["reason"], 10)


@pytest.mark.parametrize("alg", ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA"])
def test_a_login_begins_on_one_node_ends_on_another_and_counts_on_all(browser, alg):
    assert browser.attempt(alg=alg).status_code == 303

    assert [browser.is_in(node) for node in range(3)] == [True] * 3
    assert not [cookie for cookie in browser.cookies if cookie.name.endswith("-attempt")]


@pytest.mark.parametrize(
    "how, reason",
    [
        ({"token": {"iss": "http://127.0.0.1:1"}}, "issuer"),
        ({"token": {"aud": "another"}}, "audience"),
        ({"token": {"aud": [CLIENT_ID, "another"]}}, "audience"),
        ({"token": {"aud": None}}, "aud"),
        ({"token": {"azp": "another"}}, "azp"),
        ({"token": {"exp": int(time.time()) - 1}}, "expired"),
        ({"token": {"nonce": "of another login"}}, "nonce"),
        ({"token": {"nonce": None}}, "nonce"),
        ({"token": {"sub": None}}, "sub"),
        ({"token": {"sub": ""}}, "sub"),
        ({"token": {"sub": "s" * 256}}, "sub"),
        ({"key": new_rsa_key()}, "signature"),
        ({"alg": "none"}, "not allowed"),
        ({"alg": "HS256"}, "not allowed"),
        ({"query": {"iss": "http://127.0.0.1:1"}}, "another issuer"),
        ({"token": {"exp": "never"}}, "invalid type"),
    ],
)
def test_an_answer_that_fails_a_check_logs_nobody_in(browser, how, reason):
    assert_refused(browser, browser.attempt(**how), 503, reason)


@pytest.mark.parametrize(
    "token, reason",
    [
        ({"tenant": None}, "the claim tenant is missing"),
        ({"tenant": "Ours"}, "the claim tenant has no value that is admitted"),
        ({"preferred_username": None}, "the claim preferred_username is missing"),
        ({"preferred_username": "ann\u202e"}, "invisible"),
        ({"preferred_username": "ann\nroot"}, "invisible"),
        ({"preferred_username": "a" * 129}, "128 bytes"),
    ],
)
def test_a_refusal_names_the_claim_to_the_person_and_in_the_log(cluster, browser, token, reason):
    response = browser.attempt(token)

    assert_refused(browser, response, 403, reason)
    assert reason in text_of(response) and "operator" in response.text
    line = cluster.refusal()
    assert line["subject"] == f"id-{browser.person}" and "groups" in line["claims"].split()
    assert "desk" not in json.dumps(line)


def test_a_second_audience_is_accepted_if_the_token_was_issued_to_this_client(browser):
    assert browser.attempt(token={"aud": [CLIENT_ID, "project"], "azp": CLIENT_ID}).status_code == 303


def test_the_fields_that_decide_nothing_may_have_any_type(cluster, browser):
    odd = {"amr": "pwd", "address": "Main Street", "email": ["ann@example.com"], "phone_number": 5, "iat": "now"}
    cluster.provider.more_token_fields = {"expires_in": "3599", "scope": ["openid"], "token_type": 1}
    try:
        assert browser.attempt(odd | {"tenant": None}, info=odd | STAFF).status_code == 303

        cluster.provider.more_token_fields = {"access_token": None}
        assert browser.attempt().status_code == 303
    finally:
        cluster.provider.more_token_fields = {}


def test_an_applications_own_key_at_entra_counts(cluster, browser):
    assert browser.attempt(key=cluster.provider.own_key).status_code == 303


def test_user_info_about_another_person_logs_nobody_in(browser):
    response = browser.attempt({"tenant": None}, info=STAFF | {"sub": "another"})
    assert_refused(browser, response, 403, "the claim tenant is missing, and UserInfo has failed")


def test_after_a_logout_the_provider_must_ask_until_somebody_has_signed_on(browser):
    browser.attempt()
    assert "prompt=" not in browser.begin()
    browser.attempt()

    root = "/web/admin" if browser.site == "console" else ""
    browser.submit(f"{root}/account", f"{root}/logout")
    assert ["prompt=login" in browser.begin() for _ in range(2)] == [True, True]

    browser.attempt()
    assert "prompt=" not in browser.begin()


def test_missing_claims_come_from_user_info(browser):
    claims = DESK | STAFF | {"preferred_username": browser.person}
    assert browser.attempt(dict.fromkeys(claims), info=claims).status_code == 303


def test_the_answer_to_another_browsers_login_logs_nobody_in(cluster, browser, visitor):
    theirs = cluster.provider.authorize(visitor(browser.site).begin(), browser.person, token=DESK | STAFF)
    assert_refused(browser, browser.get(CALLBACK, params=theirs, node=1), 400, "no cookie")
    assert_refused(browser, browser.get(CALLBACK, params={"code": theirs["code"]}, node=1), 400, "no cookie")

    own = cluster.provider.authorize(browser.begin(), browser.person, token=DESK | STAFF)
    assert_refused(browser, browser.get(CALLBACK, params=theirs, node=1), 400, "state")
    assert theirs["code"] in cluster.provider.grants

    assert browser.get(CALLBACK, params=own).status_code == 303


def test_a_stolen_code_is_useless_without_its_verifier(cluster, browser, visitor):
    stolen = cluster.provider.authorize(visitor(browser.site).begin(), browser.person, token=DESK | STAFF)
    assert_refused(browser, browser.attempt(query={"code": stolen["code"]}), 400, "refuses the code")


def test_a_providers_error_stays_text(browser):
    said = {"code": "", "error": "access_denied", "error_description": "<img src=x>" + "a" * 3000}
    response = browser.attempt(query=said)

    assert_refused(browser, response, 403, "access_denied <img src=x>")
    assert "&lt;img src=x&gt;" in response.text and "<img" not in response.text and "a" * 1001 not in response.text


@pytest.mark.parametrize(
    "fault, reason",
    [
        (reset, "no whole answer"),
        (answer(500), "request for a token"),
        (lambda _: (307, {"location": "/token"}, b""), "request for a token"),
        (lambda _: reply(200, {"access_token": "a", "token_type": "Bearer"}), "id_token"),
        (lambda _: reply(200, {"access_token": "a" * (2 << 20)}), "too long"),
        (lambda _: reply(401, {"error": "invalid_client"}), "check client_id and its secret"),
    ],
)
def test_a_broken_answer_is_refused(cluster, browser, fault, reason):
    cluster.provider.server.once("POST /token", fault)
    assert_refused(browser, browser.attempt(), 503, reason)


def test_a_provider_that_hangs_stops_no_other_login(cluster, visitor, aside):
    held = cluster.provider.server.once("POST /token", Hold())
    browser = visitor("console")
    waiting = aside(browser.sign_on, "ann", node=0, token=DESK)
    held.wait()

    assert Console(cluster, new_admin(cluster)).log_in().ok
    assert waiting.result().status_code == 503
    soon(lambda: "no answer within 5 s" in cluster.refusal(0)["reason"], 10)
    held.released.set()


def test_a_new_signing_key_is_fetched_at_once(cluster, browser):
    assert browser.attempt().status_code == 303
    cluster.provider.rsa_key = new_rsa_key()
    assert browser.attempt().status_code == 303


def test_only_pages_of_the_site_follow_a_login(cluster, browser):
    def after(wanted):
        query = cluster.provider.authorize(browser.begin(next=wanted), browser.person, token=DESK | STAFF)
        return browser.get(CALLBACK, params=query).headers["location"]

    assert after(browser.home + "?a=b;c%20d") == browser.home + "?a=b;c%20d"
    for wanted in ["https://example.com/", "//example.com", "/\\example.com", browser.home + "?" + "a" * 700]:
        assert after(wanted) in ["/", "/web/admin"]


def test_no_secret_of_a_login_is_written_down(cluster, browser):
    query = cluster.provider.authorize(browser.begin(), browser.person, token=DESK | STAFF)
    id_token = cluster.provider.grants[query["code"]][1]
    assert browser.get(CALLBACK, params=query).status_code == 303

    written = cluster.all_written().replace(SECRET.encode() + b"\n", b"", 1)
    for secret in [SECRET, query["code"], id_token.split(".")[2], *cluster.provider.tokens]:
        assert secret.encode() not in written


def test_only_wrong_codes_count_as_guesses(cluster, browser):
    come_from(browser, "127.0.0.71" if browser.site == "console" else "127.0.0.72")
    for _ in range(10):
        assert browser.attempt({"tenant": None}).status_code == 403
    assert browser.attempt().status_code == 303

    def is_held_off():
        try:
            return "too many failed logins" in browser.attempt(query={"code": "a guess"}).text.lower()
        except (OSError, AssertionError):
            return True

    assert any(is_held_off() for _ in range(10))


def test_a_node_starts_and_serves_while_its_provider_is_down(cluster, visitor):
    cluster.provider.server.usual = reset
    try:
        cluster.restart(1)
        response = visitor("console").get(START, node=1)
    finally:
        cluster.provider.server.usual = cluster.provider.answer

    assert response.status_code == 503 and 'name="password"' in response.text
    assert cluster.provider.issuer not in response.text
    soon(lambda: visitor("console").sign_on("ann", token=DESK).status_code == 303, 10)


def check(folder, provider, **keys):
    admin = "[admin]\npublic_url = 'https://admin.example.com/'\n" + provider.settings("admin", folder, **keys)
    file = folder / "flotilla.toml"
    file.write_text(f"node.data = '{folder}'\nstorage = [{{ name = 'files', path = '{folder}' }}]\n{admin}")
    return subprocess.run([PROGRAM, "sign-on", "check", "--config", file], capture_output=True, text=True, check=False)


@pytest.mark.parametrize("metadata", [{}, {"token_endpoint_auth_methods_supported": ["client_secret_post"]}])
def test_the_check_prints_the_address_to_register(tmp_path, metadata):
    provider = Provider()
    provider.metadata = metadata

    done = check(tmp_path, provider)

    assert done.returncode == 0 and "https://admin.example.com/web/oidc/redirect" in done.stdout


@pytest.mark.parametrize(
    "metadata, keys, reason",
    [
        ({}, {"client_id": "another"}, "invalid_client"),
        ({}, {"issuer": "http://127.0.0.1:1"}, "Connection refused"),
        ({"issuer": "http://127.0.0.1:1/"}, {}, "unexpected issuer"),
        ({"id_token_signing_alg_values_supported": ["HS256"]}, {}, "no signing key"),
        ({"authorization_endpoint": "javascript:alert(1)"}, {}, "HTTPS"),
        ({"token_endpoint": "http://provider.invalid/token"}, {}, "HTTPS"),
        ({"jwks_uri": "http://provider.invalid/keys"}, {}, "HTTPS"),
    ],
)
def test_the_check_names_a_fault_and_still_prints_the_address(tmp_path, metadata, keys, reason):
    provider = Provider()
    provider.metadata = metadata

    done = check(tmp_path, provider, **keys)

    assert done.returncode == 1 and reason in done.stderr
    assert "https://admin.example.com/web/oidc/redirect" in done.stderr


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a folder away")
def test_the_check_reads_the_secret_as_the_services_user(tmp_path):
    os.chown(tmp_path, 4242, 4242)

    done = check(tmp_path, Provider())

    assert done.returncode == 1 and "client_secret_file" in done.stderr and "Permission denied" in done.stderr
