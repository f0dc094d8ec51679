"""Tests imported users whose LDAP server also gives groups and keys, and creates users."""

import json
import uuid

import pytest
from ldap_recipes import BASE, OPENLDAP, ExampleLdap
from support.directories import ACCEPTED, REFUSED, UNAVAILABLE, attempt, reason
from support.processes import run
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
        node.cli("import", "unfollow", name)


def set_member(ldap, group, person, action="add"):
    ldap.change(f"cn={group},ou=groups,{BASE}", "changetype: modify", f"{action}: member", f"member: {person}")


def test_a_group_replaces_no_imported_home_and_a_round_names_whom_it_has_moved(node, ldap, name):
    moved = f"{name}-moved"
    for user in [name, moved]:
        set_member(ldap, "team", ldap.person(user))
    node.listing(moved)
    (node.files.folder / "team/salaries.csv").touch()
    rows = [{"username": user, "home_dir": node.home(user, "orders.csv")} for user in [name, moved]]

    plan = node.imports(name, rows, *CHECKED)
    assert "group team counts as a secondary one" in line_of(plan, name)
    assert [node.listing(user) for user in [name, moved]] == [["orders.csv"], ["salaries.csv"]]

    plan = node.imports(name, rows, *CHECKED)
    assert f"its home is {node.files.folder}/team" in line_of(plan, moved)
    assert f"replaced the imported home of {moved}\n" in plan
    assert [node.listing(user) for user in [name, moved]] == [["orders.csv"], ["salaries.csv"]]


def test_a_retired_source_hands_over_the_groups_that_restrict_nothing(node, ldap, name):
    member = f"{name}-member"
    ldap.person(name)
    person = ldap.person(member)
    set_member(ldap, "audit", person)
    groups = [{"name": "auditors", "type": 2}, {"name": "office", "type": 2}]
    plan = node.imports(name, [{"username": user, "groups": groups} for user in [name, member]], *CHECKED)
    assert "can never remove them from the users who have them from the import: auditors, office." in plan

    assert "auditors, office" in node.command("import", "unfollow", name)
    plan = json.loads(node.cli("import", "unfollow", name, "--groups-to-directory"))
    assert [(one["group"], one["verdict"]) for one in plan] == [("auditors", "hand over"), ("office", "keep")] * 2
    assert node.listing(name) == node.listing(member) == ["books"]

    node.command("import", "unfollow", name, "--groups-to-directory", "--apply")
    assert [node.listing(user) for user in [name, member]] == [[], ["books"]]
    set_member(ldap, "audit", person, "delete")
    assert node.listing(member) == [] and node.groups(member) == node.groups(name) == ["office", "partners"]


def test_a_person_can_leave_a_primary_group_that_was_handed_over(node, ldap, name):
    person = ldap.person(name)
    set_member(ldap, "audit", person)
    node.imports(name, [{"username": name, "groups": [{"name": "auditors", "type": 1}]}], *CHECKED)
    assert node.listing(name) == ["books"]
    node.command("import", "unfollow", name, "--groups-to-directory", "--apply")

    set_member(ldap, "audit", person, "delete")

    assert node.listing(name) == []


def test_a_round_leaves_a_later_user_of_a_deleted_rows_name(node, name):
    stays = {"username": f"{name}-stays", "public_keys": node.public_key}
    node.imports(name, [stays, stays | {"username": name}], "--apply")
    node.imports(name, [stays], "--apply")
    node.cli("user", "remove", name)
    ok(node.rest("POST", "users", node.record(username=name)))

    node.imports(name, [stays], "--apply")

    assert node.admits_key(name)


def test_the_directory_removes_only_the_keys_that_it_has_had(node, ldap, name, tmp_path):
    keys = {key: tmp_path / key for key in ["row", "next", "entry", "both"]}
    for file in keys.values():
        run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", file)
    lines = {key: file.with_suffix(".pub").read_text().strip() for key, file in keys.items()}

    def working():
        return [key for key, file in keys.items() if node.admits_key(name, file)]

    person = ldap.person(name)
    node.imports(name, [{"username": name, "public_keys": [lines["row"], lines["both"]]}], *CHECKED)
    assert working() == ["row", "both"]
    ldap.replace(person, "sshPublicKey", lines["entry"], lines["both"])
    assert working() == ["row", "entry", "both"]
    node.imports(name, [{"username": name, "public_keys": [lines["next"], lines["both"]]}], *CHECKED)
    assert working() == ["next", "entry", "both"]
    ldap.replace(person, "sshPublicKey")
    assert working() == ["next"]


def test_the_plan_and_the_refused_logins_say_why_the_directory_keeps_a_user_out(node, ldap, name):
    absent, misspelled = f"{name}-absent", f"{name}-misspelled"
    set_member(ldap, "office", ldap.person(name))
    rows = [
        {"username": name, "checked_by": "corp", "allowed_ip": "127.0.0.1"},
        {"username": absent, "checked_by": "corp"},
        {"username": misspelled, "checked_by": "crop"},
    ]

    plan = node.imports(name, rows, "--apply")

    assert "lift a limit on allowed_ip" in line_of(plan, name)
    assert "does not know this user" in line_of(plan, absent) and "no directory crop" in line_of(plan, misspelled)
    assert attempt(node, name) == UNAVAILABLE and "lift a limit on allowed_ip" in reason(node, name)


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

    assert [attempt(node, typed) for typed in [name, closed, removed]] == [REFUSED, REFUSED, UNAVAILABLE]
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


def test_a_reset_clears_the_edits_that_grant_and_names_the_others(node, ldap, name):
    set_member(ldap, "office", ldap.person(name))
    node.listing(name)
    granting = {
        "virtual_folders": [{"name": "books", "virtual_path": "/books"}],
        "public_keys": [node.public_key],
        "filters": {"checked_by": "corp", "allowed_ip": ["192.0.2.0/24"], "portal": ["files"]},
    }
    groups = [*node.get(f"users/{name}")["groups"], {"name": "auditors", "type": 2}, {"name": "barred", "type": 2}]
    restricting = {"permissions": {"/": ["list"]}, "quota_files": 5, "groups": groups}
    ok(node.rest("PUT", f"users/{name}", node.get(f"users/{name}") | granting | restricting))

    printed = node.command("directory", "reset", name)

    assert "denied_protocols, permissions, quota_files: edits that restrict stay" in printed
    assert node.listing(name) == [] and not node.admits_key(name) and attempt(node, name) == REFUSED
    shown = node.show(name)["effective"]
    assert (shown["filters"]["allowed_ip"], shown["filters"].get("portal", [])) == (["127.0.0.0/8"], [])
    assert (shown["permissions"], shown["quota_files"]) == ({"/": ["list"]}, 5)


def test_the_table_opens_a_user_who_got_a_role_while_it_was_closed(node, name):
    ok(node.rest("POST", "roles", {"name": name}))
    row = {"username": name, "public_keys": node.public_key}
    node.imports(name, [row | {"status": 0}], "--apply")
    node.cli("user", "update", name, "--role", name)

    node.imports(name, [row | {"status": 1}], "--apply")

    assert node.admits_key(name)


def test_a_directory_that_would_change_an_owned_user_refuses_it(node, ldap, name):
    ldap.person(name)

    plan = node.imports(name, [{"username": name}], "--owns-users", *CHECKED)

    assert "set credentials_only" in line_of(plan, name)
    assert attempt(node, name) == REFUSED and node.groups(name) == []
