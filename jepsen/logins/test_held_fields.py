"""Tests that a source writes only the fields that it maps, and what becomes of an edit of those."""

import json
import uuid

import pytest
from ldap_recipes import CREDENTIALS_ONLY, ExampleLdap
from support.directories import ACCEPTED, REFUSED, attempt
from support.ftp_clients import PASSWORD
from support.processes import soon
from support.servers import ok
from tables import TableNode, line_of

CONFLICT = 4
CLEAR = ["--password-format", "clear"]
OTHER_PASSWORD = "another long password"


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    for ldap in ExampleLdap(tmp_path_factory.mktemp("ldap")).serve(has_overlays=False):
        yield from TableNode(tmp_path_factory.mktemp("node")).serve(CREDENTIALS_ONLY, ldap)


@pytest.fixture
def name():
    """It names both a source and its first user."""
    return "u" + uuid.uuid4().hex[:12]


def set_password(node, name, password=OTHER_PASSWORD):
    return ok(node.rest("PUT", f"users/{name}/password", {"password": password}))


def test_the_table_owns_the_settings_while_partners_own_their_passwords(node, name):
    stays = {"username": f"{name}-stays", "quota_files": 1, "status": 1}
    row = stays | {"username": name}
    node.imports(name, [row, stays], "--owns-users", "--apply")

    set_password(node, name)
    assert "owns" in node.command("user", "update", name, "--quota-files", 900, code=2)

    node.imports(name, [row | {"quota_files": 2}, stays], "--overwrite", "*", "--apply")
    assert attempt(node, name, OTHER_PASSWORD) == ACCEPTED and node.show(name)["quota_files"] == 2

    node.imports(name, [row | {"status": 0}, stays], "--apply")
    assert attempt(node, name, OTHER_PASSWORD) == REFUSED


def test_a_new_column_needs_a_plan_and_rounds_go_on_revoking(node, name):
    leaver = f"{name}-leaver"
    rows = [{"username": user, "status": 1, "public_keys": node.public_key} for user in [name, leaver]]
    node.imports(name, rows, "--owns-users", "--apply")
    set_password(node, name)

    rows = [rows[0] | {"password": PASSWORD}, rows[1] | {"status": 0, "password": PASSWORD}]
    assert "now writes password" in node.imports(name, rows, *CLEAR, "--apply", code=CONFLICT)
    assert attempt(node, name, OTHER_PASSWORD) == ACCEPTED and not node.admits_key(leaver)

    assert "password" in line_of(node.imports(name, rows, *CLEAR), name)
    node.command("import", "apply", f"{name}.plan")
    node.imports(name, rows, *CLEAR, "--apply")
    assert [attempt(node, name, password) for password in [OTHER_PASSWORD, PASSWORD]] == [REFUSED, ACCEPTED]


@pytest.mark.parametrize("choice", ["overwrite", "take-over"])
def test_a_changed_held_field_suspends_its_user_and_delays_no_other_row(node, name, choice):
    row = {"username": name, "password": PASSWORD, "quota_files": 1, "max_sessions": 1}
    node.imports(name, [row], *CLEAR, "--apply")
    assert "quota_files: this value is now held" in node.command("user", "update", name, "--quota-files", 9)
    assert "held" not in node.command("user", "update", name, "--description", "a bakery")

    node.imports(name, [row | {"max_sessions": 2}], *CLEAR, "--apply")
    shown = node.show(name)
    assert (shown["quota_files"], shown["max_sessions"], shown["held_fields"]) == (9, 2, ["quota_files"])
    assert {"source": name, "name": name, "fields": ["quota_files"]} in json.loads(node.cli("import", "held"))

    rows = [row | {"quota_files": 3}, row | {"username": f"{name}-new"}]
    assert "suspend" in line_of(node.imports(name, rows, *CLEAR), name) and attempt(node, name) == ACCEPTED
    for _ in range(2):
        node.imports(name, rows, *CLEAR, "--apply")
        assert [attempt(node, one["username"]) for one in rows] == [REFUSED, ACCEPTED]
    soon(lambda: node.metric("flotilla_import_suspended_users") >= 1, 30)

    assert "held here" in node.command("user", "update", name, "--enable", code=2)

    if choice == "take-over":
        node.command("user", "take-over", name)
    node.imports(name, rows, *CLEAR, "--apply", *["--overwrite", name] * (choice == "overwrite"))

    shown = node.show(name)
    assert attempt(node, name) == ACCEPTED
    assert (shown["quota_files"], shown["description"]) == (3 if choice == "overwrite" else 9, "a bakery")


def test_the_same_password_on_both_sides_is_no_longer_held(node, name):
    node.imports(name, [{"username": name, "password": PASSWORD}], *CLEAR, "--apply")
    set_password(node, name)

    node.imports(name, [{"username": name, "password": OTHER_PASSWORD}], *CLEAR, "--apply")
    assert attempt(node, name, OTHER_PASSWORD) == ACCEPTED

    node.imports(name, [{"username": name, "password": PASSWORD}], *CLEAR, "--apply")
    assert [attempt(node, name, password) for password in [OTHER_PASSWORD, PASSWORD]] == [REFUSED, ACCEPTED]


def test_a_row_beside_a_deleted_one_of_its_name_gets_no_former_password(node, name):
    stays = {"username": f"{name}-stays", "deleted": 0, "email": "first@example.com"}
    row = stays | {"username": name}
    node.imports(name, [row, stays], "--apply")
    set_password(node, name)

    rows = [row | {"deleted": 1}, row | {"email": "second@example.com"}, stays]
    for _ in range(2):
        assert "a deleted row has the same name" in node.imports(name, rows, "--skip-refused", "--apply")
        assert attempt(node, name, OTHER_PASSWORD) == REFUSED

    for options in [["--same-user", name], []]:
        node.imports(name, rows, "--apply", *options)
        assert attempt(node, name, OTHER_PASSWORD) == ACCEPTED


def test_a_refused_row_suspends_the_user_whose_held_key_it_has_lost(node, name, tmp_path):
    rows = [{"username": user, "public_keys": node.public_key, "quota_files": 1} for user in [name, f"{name}-stays"]]
    node.imports(name, rows, "--apply")
    ok(node.rest("PUT", f"users/{name}", node.get(f"users/{name}") | {"public_keys": [f"{node.public_key} renamed"]}))

    rows[0] |= {"public_keys": "", "quota_files": "many"}
    node.imports(name, rows, "--skip-refused", "--apply")

    assert not node.admits_key(name)
    assert "changes nothing" in node.imports(name, rows, "--skip-refused", "--apply")


@pytest.mark.parametrize("case", ["no date", "closed first", "same date", "same user"])
def test_a_new_row_of_a_former_name_inherits_nothing(node, name, case):
    stays = {"username": f"{name}-stays", "status": 1} | ({"created_at": 7} if case == "same date" else {})
    row = stays | {"username": name}
    node.imports(name, [row, stays], "--owns-users", "--apply")
    set_password(node, name)
    node.cli("user", "update", name, "--group", "auditors")
    ok(node.rest("PUT", f"users/{name}", node.get(f"users/{name}") | {"public_keys": [node.public_key]}))

    if case == "closed first":
        node.imports(name, [row | {"status": 0}, stays], "--apply")
    node.imports(name, [stays], "--apply")
    assert "changes nothing" in node.imports(name, [stays], "--apply")
    plan = node.imports(name, [row, stays], "--apply", *["--same-user", name] * (case == "same user"))

    is_same = case.startswith("same")
    assert ("is a new user" in plan) != is_same and node.show(name)["status"] == 1
    inherited = [attempt(node, name, OTHER_PASSWORD) == ACCEPTED, node.admits_key(name), bool(node.groups(name))]
    assert inherited == [is_same] * 3


def test_a_plan_shows_both_values_and_warns_of_wider_access(node, name):
    row = {"username": name, "allowed_ip": "192.0.2.0/24", "quota_files": 1}
    node.imports(name, [row], "--apply")

    plan = node.imports(name, [row | {"allowed_ip": "", "quota_files": 2}])

    assert "access gets wider: all addresses are allowed" in line_of(plan, name)
    for printed in [plan, node.command("import", "show", f"{name}.plan")]:
        assert "quota_files: 1 -> 2" in printed and "192.0.2.0/24 -> (none)" in printed
