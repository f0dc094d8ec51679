"""Tests imported users whose LDAP server gives groups and keys to its own users."""

import json
import uuid

import pytest
from ldap_recipes import BASE, OPENLDAP, ExampleLdap
from support.directories import ACCEPTED, REFUSED, attempt, reason
from support.processes import soon
from support.servers import ok
from tables import TableNode, line_of

CHECKED = ["--checked-by", "corp", "--apply"]
MAPPED = {
    "team": ({"home_dir": "%files%/team", "quota_files": 9}, "true"),
    "writers": ({"permissions": {"/": ["list", "download", "upload"]}}, "true"),
    "office": ({"filters": {"allowed_ip": ["127.0.0.0/8"]}}, "false"),
    "barred": ({"filters": {"denied_protocols": ["FTP"]}}, "false"),
}
GROUPS = "".join(
    f'{{ name = "{group}", primary = {is_primary}, member_of = "cn={group},ou=groups,{BASE}" }},\n'
    for group, (_, is_primary) in MAPPED.items()
)
RECIPE = OPENLDAP.replace("groups = [\n", f"groups = [\n{GROUPS}").replace(
    "(uid=%username%)", "(|(uid=%username%)(mail=%username%))"
)


@pytest.fixture(scope="module")
def ldap(tmp_path_factory):
    for server in ExampleLdap(tmp_path_factory.mktemp("ldap")).serve(has_overlays=False):
        for group in [*MAPPED, "audit"]:
            server.group(group, BASE)
        yield server


@pytest.fixture(scope="module")
def node(tmp_path_factory, ldap):
    for node in TableNode(tmp_path_factory.mktemp("node")).serve(RECIPE, ldap):
        for group, (settings, _) in MAPPED.items():
            settings = json.loads(json.dumps(settings).replace("%files%", str(node.files.folder)))
            ok(node.rest("POST", "groups", {"name": group, "user_settings": settings}))
        yield node


@pytest.fixture
def name(node):
    """It names both a source and its first user. The source is retired afterwards, so it holds LDAP back no longer."""
    name = "u" + uuid.uuid4().hex[:12]
    yield name
    if name in node.cli("import", "list"):
        node.cli("import", "unfollow", name, "--force")


def set_member(ldap, group, person, action="add"):
    ldap.change(f"cn={group},ou=groups,{BASE}", "changetype: modify", f"{action}: member", f"member: {person}")


def test_the_directory_only_checks_an_imported_user(node, ldap, name):
    person = ldap.person(name, f"sshPublicKey: {node.public_key}")
    for group in ["team", "audit"]:
        set_member(ldap, group, person)
    ldap.person(f"{name}-rowless")

    plan = node.imports(name, [{"username": name, "home_dir": node.home(name, "orders.csv")}], *CHECKED)
    revision = node.get(f"users/{name}")["revision"]

    assert "only checks the credentials" in plan
    assert node.listing(name) == ["orders.csv"] and not node.admits_key(name) and node.groups(name) == []
    assert node.get(f"users/{name}")["revision"] == revision
    assert attempt(node, f"{name}-rowless") == REFUSED and "creates no user" in reason(node, f"{name}-rowless")


def test_a_retired_source_hands_over_its_users_unless_that_lifts_a_limit_or_moves_a_home(node, ldap, name):
    member, limited, moved = (f"{name}-{case}" for case in ["member", "limited", "moved"])
    people = {user: ldap.person(user) for user in [name, member, limited, moved]}
    set_member(ldap, "audit", people[member])
    set_member(ldap, "team", people[moved])
    groups = {name: "auditors", member: "auditors", limited: "office", moved: "auditors"}
    rows = [{"username": user, "groups": [{"name": group, "type": 2}]} for user, group in groups.items()]
    node.imports(name, rows, *CHECKED)

    node.command("import", "unfollow", name)

    assert [node.listing(user) for user in [name, member]] == [[], ["books"]]
    assert attempt(node, limited) == attempt(node, moved) == REFUSED
    assert "allowed_ip" in node.show(limited)["lockout"] and "home_dir" in node.show(moved)["lockout"]

    node.command("user", "take-over", limited)
    node.command("directory", "reset", moved)
    assert attempt(node, limited) == attempt(node, moved) == ACCEPTED
    assert [node.groups(user) for user in [limited, moved]] == [["office"], ["partners", "team"]]


def test_a_round_leaves_a_later_user_of_a_deleted_rows_name(node, name):
    stays = {"username": f"{name}-stays", "public_keys": node.public_key}
    node.imports(name, [stays, stays | {"username": name}], "--apply")
    node.imports(name, [stays], "--apply")
    node.cli("user", "remove", name)
    ok(node.rest("POST", "users", node.record(username=name)))

    node.imports(name, [stays], "--apply")

    assert node.admits_key(name)


def test_the_plan_says_why_the_directory_keeps_a_user_out(node, ldap, name):
    absent, misspelled = f"{name}-absent", f"{name}-misspelled"
    rows = [
        {"username": absent, "checked_by": "corp"},
        {"username": misspelled, "checked_by": "crop"},
    ]

    plan = node.imports(name, rows, "--apply")

    assert "does not know this user" in line_of(plan, absent) and "no directory crop" in line_of(plan, misspelled)


def test_a_row_becomes_read_only_in_one_round(node, ldap, name):
    set_member(ldap, "writers", ldap.person(name))
    node.imports(name, [{"username": name, "read_only": 0}], *CHECKED)
    assert attempt(node, name) == ACCEPTED

    node.imports(name, [{"username": name, "read_only": 1}], *CHECKED)

    assert attempt(node, name) == ACCEPTED and node.show(name)["permissions"] == {"/": ["list", "download"]}


def test_no_other_name_of_an_entry_leads_past_its_row(node, ldap, name):
    closed, removed = f"{name}-closed", f"{name}-removed"
    for user in [name, closed]:
        ldap.person(user, f"mail: {user}@example.com")
    ldap.person(removed)
    rows = [{"username": f"{user}@example.com", "status": int(user == name)} for user in [name, closed]]
    node.imports(name, [*rows, {"username": removed.upper(), "status": 1}], *CHECKED)
    node.imports(name, rows, *CHECKED)
    node.cli("user", "remove", removed.upper())

    assert [attempt(node, typed) for typed in [name, closed, removed]] == [REFUSED] * 3
    assert [attempt(node, typed) for typed in [f"{name}@example.com", name]] == [ACCEPTED] * 2
    assert not any(node.rest("GET", f"users/{user}").ok for user in [name, closed, removed])


def test_a_closed_and_refused_row_disables_the_user_of_the_directory_in_its_column(node, ldap, name):
    ldap.person(name)
    assert attempt(node, name) == ACCEPTED
    rows = [{"username": f"{name}-stays", "status": 1}, {"username": name, "status": 0, "quota_files": "many"}]

    node.imports(name, [row | {"checked_by": "corp"} for row in rows], "--skip-refused", "--apply")

    assert attempt(node, name) == REFUSED


def test_an_expired_entry_is_refused(node, ldap, name):
    person = ldap.person(name, "shadowExpire: 99999", f"sshPublicKey: {node.public_key}")
    assert attempt(node, name) == ACCEPTED

    ldap.replace(person, "shadowExpire", "20000")

    assert attempt(node, name) == REFUSED and "expired" in reason(node, name) and not node.admits_key(name)


def test_a_put_without_groups_leaves_the_groups_with_which_ldap_restricts(node, ldap, name):
    set_member(ldap, "barred", ldap.person(name))
    node.listing(name)
    user = node.get(f"users/{name}")
    del user["groups"]

    ok(node.rest("PUT", f"users/{name}", user))
    assert attempt(node, name) == REFUSED

    ok(node.rest("PUT", f"users/{name}", user | {"groups": []}))
    assert attempt(node, name) == ACCEPTED


def test_an_edit_of_the_directorys_groups_is_held_until_an_admin_chooses(node, ldap, name):
    taken = f"{name}-taken"
    for user in [name, taken]:
        person = ldap.person(user)
        set_member(ldap, "office", person)
        node.listing(user)
        assert "held" not in node.command("user", "update", user, "--quota-files", 5)

        groups = [*node.get(f"users/{user}")["groups"], {"name": "auditors", "type": 2}]
        answer = ok(node.rest("PUT", f"users/{user}", node.get(f"users/{user}") | {"groups": groups}))
        assert "groups: this value is now held against the directory corp" in answer.headers["Flotilla-Warning"]
        assert node.listing(user) == ["books"] and node.show(user)["held_fields"] == ["groups"]

        set_member(ldap, "office", person, "delete")
        assert attempt(node, user) == REFUSED and "suspended by the directory corp" in node.show(user)["lockout"]
    soon(lambda: node.metric("flotilla_import_suspended_users") >= 2, 30)

    node.command("directory", "reset", name)
    node.command("user", "take-over", taken)

    assert [node.listing(user) for user in [name, taken]] == [[], ["books"]]
    assert (node.groups(name), node.show(name)["quota_files"]) == (["partners"], 5)


def test_the_table_opens_a_user_who_got_a_role_while_it_was_closed(node, name):
    ok(node.rest("POST", "roles", {"name": name}))
    row = {"username": name, "public_keys": node.public_key}
    node.imports(name, [row | {"status": 0}], "--apply")
    node.cli("user", "update", name, "--role", name)

    node.imports(name, [row | {"status": 1}], "--apply")

    assert node.admits_key(name)
