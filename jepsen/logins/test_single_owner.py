"""Tests the two switches that give a user one owner: `--owns-users` and `credentials_only`."""

import json
import uuid

import bcrypt
import pytest
from ldap_recipes import CREDENTIALS_ONLY, OPENLDAP, ExampleLdap
from support.cluster import Client
from support.directories import ACCEPTED, REFUSED, attempt, reason
from support.ftp_clients import PASSWORD
from support.logins import CUT
from support.processes import run, soon
from support.servers import ok
from support.tenants import Tenant
from tables import TableNode, line_of

CONFLICT = 4
CLEAR = ["--password-format", "clear"]
RECIPE = CREDENTIALS_ONLY.replace("[directory.ldap]", "recheck_seconds = 1\n[directory.ldap]")


@pytest.fixture(scope="module")
def ldap(tmp_path_factory):
    yield from ExampleLdap(tmp_path_factory.mktemp("ldap")).serve(has_overlays=False)


@pytest.fixture(scope="module")
def node(tmp_path_factory, ldap):
    yield from TableNode(tmp_path_factory.mktemp("node")).serve(RECIPE, ldap)


@pytest.fixture
def name():
    """It names both a source and its first user."""
    return "u" + uuid.uuid4().hex[:12]


def refusal(answer):
    assert answer.status_code == 400, answer.text
    return answer.text


def test_only_the_source_changes_its_users(node, name):
    ok(node.rest("POST", "roles", {"name": name}))
    tenant = Tenant(node, name)
    row = {"username": name, "password": PASSWORD, "role": name, "filters": {"portal": ["files", "password", "codes"]}}
    row |= dict.fromkeys(["quota_size", "quota_files", "max_sessions", "public_keys", "home_dir", "description"], "")
    node.imports(name, [row], *CLEAR, "--owns-users", "--apply")
    shown = node.get(f"users/{name}")
    owns = f"the import {name} owns"

    for words in [
        ["user", "update", name, "--quota-size", "1GiB"],
        ["user", "update", name, "--quota-size", "1GiB", "--disable"],
        ["user", "update", name, "--quota-size", "1GiB", "--dry-run"],
        ["user", "key", "add", name, node.key.with_suffix(".key.pub")],
        ["user", "setup", name, "--password"],
        ["user", "remove", name],
        ["move", "start", name, "--home-dir", node.files.folder / "elsewhere"],
    ]:
        node.key.with_suffix(".key.pub").write_text(node.public_key)
        assert owns in node.command(*words, code=2), words
    for rest in [node.rest, tenant.rest]:
        assert owns in refusal(rest("PUT", f"users/{name}", shown | {"max_sessions": 1}))
        assert owns in refusal(rest("PUT", f"users/{name}/password", {"password": "another password"}))
        assert owns in refusal(rest("DELETE", f"users/{name}"))
    unchecked = {"filters": {"checked_by": ""}}
    dump = {"users": [node.record(**unchecked), shown | unchecked | {"description": "loaded"}]}
    assert owns in refusal(node.rest("POST", "loaddata", dump))
    assert not node.rest("GET", f"users/{dump['users'][0]['username']}").ok

    ok(node.rest("PUT", f"users/{name}", shown))
    node.command("user", "setup", name, "--codes")
    node.command("user", "totp", name)
    node.command("user", "totp", name, "--remove")
    assert node.get(f"users/{name}")["revision"] == shown["revision"]

    node.imports(name, [row | {"quota_files": 7}], *CLEAR, "--apply")
    assert (node.show(name)["quota_files"], node.show(name)["owned_by_import"]) == (7, name)


def test_each_party_enables_only_what_it_has_disabled(node, name):
    ok(node.rest("POST", "roles", {"name": name}))
    tenant = Tenant(node, name)
    hashed = bcrypt.hashpw(PASSWORD.encode(), bcrypt.gensalt(4)).decode()

    def run_round(status):
        row = {"username": name, "password": hashed, "status": status, "role": name}
        return node.imports(name, [row], "--owns-users", "--apply")

    run_round(1)
    node.command("user", "update", name, "--disable", token=tenant.token)
    assert "1 unchanged" in run_round(1) and attempt(node, name) == REFUSED
    node.command("user", "update", name, "--enable", token=tenant.token)
    session = Client.log_in(node.ports[0], name, password=PASSWORD)
    assert "1 unchanged" in run_round(1) and session.listdir() == [], "a round leaves the upgraded hash"

    run_round(0)
    assert "keeps it out" in node.command("user", "update", name, "--enable", code=2)
    ok(node.rest("PUT", f"users/{name}", node.get(f"users/{name}")))
    assert node.show(name)["disabled_by"] == ["an admin", f"the import {name}"]
    assert f"disabled by an admin and the import {name}" in node.command("user", "check", name)

    run_round(1)
    node.command("import", "undo", name, "--all")
    assert attempt(node, name) == REFUSED
    node.command("user", "update", name, "--enable")
    assert attempt(node, name) == ACCEPTED


@pytest.mark.parametrize("is_owned_first", [True, False])
def test_a_row_closes_a_user_whom_an_admin_has_disabled_before(node, name, is_owned_first):
    changes = {
        "stays": {},
        "gone": None,
        "deleted": {"deleted": 1},
        "refused": {"status": 0, "quota_files": "many"},
        "replaced": {"created_at": 2},
    }
    same = {"public_keys": node.public_key, "status": 1, "deleted": 0, "quota_files": 0, "created_at": 1}
    rows = {case: {"username": f"{name}-{case}"} | same for case in changes}
    node.imports(name, list(rows.values()), "--apply", *["--owns-users"] * is_owned_first)
    for case in changes:
        node.cli("user", "update", f"{name}-{case}", "--disable")

    changed = [rows[case] | change for case, change in changes.items() if change is not None]
    node.imports(name, changed, "--owns-users", "--skip-refused", "--apply")

    for case in changes:
        node.command("user", "update", f"{name}-{case}", "--enable", code=0 if case == "stays" else 2)
        assert node.admits_key(f"{name}-{case}") == (case == "stays")

    node.imports(name, list(rows.values()), "--apply")
    assert not node.admits_key(f"{name}-gone")
    node.command("user", "update", f"{name}-gone", "--enable")
    assert node.admits_key(f"{name}-gone")


def test_the_switch_lists_no_edit_that_the_row_has_too(node, name):
    row = {"username": name, "password": PASSWORD, "max_sessions": 0, "quota_files": 10}
    row["filters"] = {"portal": ["files", "password"]}
    node.imports(name, [row], *CLEAR, "--apply")
    node.cli("user", "update", name, "--max-sessions", "1", "--quota-files", "20")
    node.cli("user", "setup", name, "--password")

    plan = node.imports(name, [row | {"max_sessions": 1}], *CLEAR, "--owns-users")
    assert line_of(plan, name).endswith("drops the edit of quota_files") and "--cancel" in line_of(plan, name)

    node.imports(name, [row | {"max_sessions": 1, "quota_files": 20}], *CLEAR, "--owns-users", "--apply")
    node.cli("user", "setup", name, "--cancel")
    assert attempt(node, name) == ACCEPTED


def test_the_switch_lists_the_edits_and_needs_consent(node, name):
    users = {edit: f"{name}-{edit}" for edit in ["none", "grant", "limit", "password", "key", "closed", "gone"]}
    same = {"password": PASSWORD, "public_keys": node.public_key, "quota_files": 10, "max_sessions": 0, "read_only": 0}
    rows = [{"username": user} | same for user in users.values()]
    node.imports(name, rows, *CLEAR, "--apply")
    node.cli("user", "update", users["grant"], "--quota-files", "20")
    node.cli("user", "update", users["limit"], "--permission", "/=list")
    node.cli("user", "update", users["gone"], "--max-sessions", "1")
    node.cli("user", "update", users["closed"], "--disable")
    ok(node.rest("PUT", f"users/{users['password']}/password", {"password": "another password"}))
    ok(node.rest("PUT", f"users/{users['key']}", node.get(f"users/{users['key']}") | {"public_keys": []}))

    plan = node.imports(name, rows[:-1], *CLEAR, "--owns-users", "--apply", code=CONFLICT)
    assert "drops the edits of 5 users, and LIFTS restrictions of 4" in plan
    assert line_of(plan, users["grant"]).endswith("drops the edit of quota_files")
    for edit, field in [("limit", "permissions"), ("password", "password"), ("key", "public_keys")]:
        assert line_of(plan, users[edit]).endswith(f"drops the edit of {field}, and LIFTS the restriction by {field}")
    assert "restriction by max_sessions" in plan
    assert node.show(users["grant"])["quota_files"] == 20 and "owned_by_import" not in node.show(users["none"])

    # The consent does not cover an edit that comes after the plan.
    assert "--drop-edits" in node.imports(name, rows[:-1], *CLEAR, "--owns-users")
    node.command("import", "apply", f"{name}.plan", code=CONFLICT)
    node.cli("user", "update", users["none"], "--max-sessions", "1")
    assert users["none"] in node.command("import", "apply", f"{name}.plan", "--drop-edits", code=CONFLICT)
    assert "owned_by_import" not in node.show(users["none"])

    node.imports(name, rows[:-1], *CLEAR, "--owns-users", "--drop-edits", "--apply")
    assert "6 unchanged" in node.imports(name, rows[:-1], *CLEAR, "--apply")
    node.imports(name, rows, *CLEAR, "--apply")
    for edit, user in users.items():
        shown = node.show(user)
        assert (shown["quota_files"], shown["max_sessions"], shown["permissions"]) == (10, 0, {"/": ["*"]})
        assert (attempt(node, user) == ACCEPTED) == node.admits_key(user) == (edit != "closed")


def test_an_undo_of_the_switch_brings_the_edits_back_for_good(node, name):
    rows = [{"username": name, "password": PASSWORD, "max_sessions": 0}]
    node.imports(name, rows, *CLEAR, "--apply")
    node.cli("user", "update", name, "--max-sessions", "1")
    node.imports(name, rows, *CLEAR, "--owns-users", "--drop-edits", "--apply")

    node.command("import", "undo", name)
    node.imports(name, rows, *CLEAR, "--apply")

    assert node.show(name)["max_sessions"] == 1


def test_the_switch_keeps_no_missing_user_with_edits(node, name):
    users = [name, f"{name}-plain", f"{name}-edited"]
    rows = [{"username": user, "password": PASSWORD, "groups": []} for user in users]
    node.imports(name, rows, *CLEAR, "--apply")
    node.cli("user", "update", f"{name}-edited", "--group", "auditors")

    node.imports(name, rows[:1], *CLEAR, "--owns-users", "--drop-edits", "--missing", "keep", "--apply")

    assert [attempt(node, row["username"]) for row in rows] == [ACCEPTED, ACCEPTED, REFUSED]


@pytest.mark.parametrize("status", [0, 1])
def test_an_undo_gives_an_owned_user_the_status_of_its_earlier_row(node, name, status):
    row = {"username": name, "public_keys": node.public_key, "status": status, "quota_files": 1}
    node.imports(name, [row], "--owns-users", "--apply")
    node.cli("user", "update", name, "--disable")
    node.imports(name, [row | {"status": 1, "quota_files": 2}], "--apply")
    node.cli("user", "update", name, "--enable")

    node.command("import", "undo", name)

    assert node.show(name)["quota_files"] == 1 and node.admits_key(name) == bool(status)
    node.command("user", "update", name, "--enable", code=0 if status else 2)


def test_an_earlier_plan_takes_no_user_back(node, name):
    row = {"username": name, "public_keys": node.public_key, "quota_files": 1}
    node.imports(name, [row], "--owns-users", "--apply")
    node.imports(name, [row | {"quota_files": 2}])
    node.command("user", "take-over", name)

    node.command("import", "apply", f"{name}.plan", code=CONFLICT)

    assert "owned_by_import" not in node.show(name)


def test_an_undo_restores_a_takeover_and_the_next_round_says_so(node, name):
    rows = [{"username": name, "public_keys": node.public_key}]
    node.imports(name, rows, "--owns-users", "--apply")
    node.command("user", "take-over", name)
    node.imports(name, rows, "--overwrite", name, "--apply")

    node.command("import", "undo", name)

    assert "revokes nothing" in line_of(node.imports(name, rows, "--apply"), name)


@pytest.mark.parametrize("quota_files", [1, 2])
def test_an_earlier_plan_makes_no_retired_source_the_owner(node, name, quota_files):
    row = {"username": name, "public_keys": node.public_key, "quota_files": 1}
    node.imports(name, [row], "--owns-users", "--apply")
    node.cli("user", "update", name, "--disable")
    node.imports(name, [row | {"quota_files": quota_files}])
    node.command("import", "unfollow", name)

    node.command("import", "apply", f"{name}.plan", code=0 if quota_files == 1 else CONFLICT)

    assert "owned_by_import" not in node.show(name) and not node.admits_key(name)


def test_a_plan_names_a_later_edit_although_its_source_is_the_owner_by_now(node, name):
    rows = [{"username": user, "password": PASSWORD, "max_sessions": 0} for user in [name, f"{name}-edited"]]
    node.imports(name, rows, *CLEAR, "--apply")
    node.imports(name, rows, *CLEAR, "--owns-users", "--plan", f"{name}.earlier")
    node.cli("user", "update", f"{name}-edited", "--max-sessions", "1")
    node.imports(name, rows[:1], *CLEAR, "--owns-users", "--drop-edits", "--apply")

    assert f"{name}-edited" in node.command("import", "apply", f"{name}.earlier", code=CONFLICT)
    assert node.show(name)["owned_by_import"] == name


def test_an_import_without_users_says_that_its_source_is_no_owner(node, name):
    ok(node.rest("POST", "users", node.record(username=name, filters={"checked_by": ""})))

    printed = node.imports(name, [{"username": name, "password": PASSWORD}], *CLEAR, "--owns-users", "--apply")

    assert "repeat --owns-users" in printed and name not in node.cli("import", "list")


def test_a_takeover_ends_the_rows_say_and_unfollow_ends_that_of_all_rows(node, name):
    ok(node.rest("POST", "roles", {"name": name}))
    closed, other = f"{name}-closed", f"{name}-other"

    def run_round(status, *options):
        rows = [(name, status), (closed, 0), (other, 1)]
        same = {"password": PASSWORD, "role": name, "max_sessions": 0}
        rows = [{"username": user, "status": status} | same for user, status in rows]
        return node.imports(name, rows, *CLEAR, "--apply", *options)

    run_round(1, "--owns-users")
    assert Tenant(node, name).rest("DELETE", f"users/{name}/owner").status_code == 403
    assert "no longer revokes" in node.command("user", "take-over", name)
    assert "stays disabled" in ok(node.rest("DELETE", f"users/{closed}/owner")).headers["Flotilla-Warning"]
    node.cli("user", "update", name, "--max-sessions", "5")

    assert "revokes nothing" in line_of(run_round(0), name)
    assert [attempt(node, user) for user in [name, closed]] == [ACCEPTED, REFUSED]
    run_round(0, "--overwrite", name)
    assert attempt(node, name) == REFUSED and node.show(name)["max_sessions"] == 0

    assert "no longer owns" in node.command("import", "unfollow", name)
    node.cli("user", "update", other, "--max-sessions", "5")
    kinds = node.command("events", "--kind", "import_owns_users", "--kind", "import_released_users", "-o", "json")
    assert kinds.count(name) >= 2


def test_the_directory_checks_passwords_and_presence_and_stores_only_the_link(node, ldap, name):
    person, stranger, absent = ldap.person(name, f"sshPublicKey: {node.public_key}"), f"{name}-new", f"{name}-absent"
    ldap.person(stranger)
    rows = [{"username": user, "home_dir": node.home(user, "orders.csv"), "public_keys": ""} for user in [name, absent]]
    plan = node.imports(name, rows, "--checked-by", "corp", "--owns-users", "--apply")
    assert "does not know this user" in line_of(plan, absent) and f"keep these users out: {absent}\n" in plan
    before = node.get(f"users/{name}")["revision"]

    assert attempt(node, name, "wrong") == REFUSED and node.listing(name) == ["orders.csv"]
    assert attempt(node, stranger) == REFUSED and not node.rest("GET", f"users/{stranger}").ok
    assert not node.admits_key(name) and node.get(f"users/{name}")["revision"] == before

    node.imports(name, [row | {"public_keys": node.public_key} for row in rows], "--checked-by", "corp", "--apply")
    assert node.admits_key(name) and not node.admits_key(absent)

    person = ldap.rename(person, f"old.{name}")
    ldap.person(name)
    assert attempt(node, name) == REFUSED and "another entry" in reason(node, name)
    session = Client.log_in(node.ports[0], f"old.{name}", password=PASSWORD)
    assert session.listdir() == ["orders.csv"]

    ldap.replace(person, "shadowExpire", "20000")
    soon(lambda: name not in [one["username"] for one in node.get("connections")])
    pytest.raises(CUT, session.listdir)
    assert attempt(node, f"old.{name}") == REFUSED and not node.admits_key(f"old.{name}")


def test_groups_and_keys_from_the_directory_keep_a_user_out_until_an_admin_decides(tmp_path, ldap, name):
    for node in TableNode(tmp_path).serve(OPENLDAP, ldap):
        node.cli("group", "update", "partners", "--home-dir", node.files.folder / "team/%username%", "--quota-files", 9)
        adopted, dropped = f"{name}-adopted", f"{name}-dropped"
        for user in [adopted, dropped]:
            ldap.person(user, f"sshPublicKey: {node.public_key}")
            node.client(user).write("orders.csv", b"x")

        node.configure(0, node.localize(RECIPE, ldap))
        node.restart(0)
        assert attempt(node, dropped) == REFUSED and "user take-over" in reason(node, dropped)
        assert not node.admits_key(adopted)

        node.command("user", "take-over", adopted)
        assert node.admits_key(adopted) and node.groups(adopted) == ["partners"]
        assert "nothing to reset" in node.command("directory", "reset", adopted, code=2)

        # A table that arrives later closes the users that LDAP has created, until it may replace them.
        rows = [{"username": dropped, "home_dir": node.show(dropped)["effective"]["home_dir"]}]
        plan = node.imports(name, rows, "--checked-by", "corp", "--owns-users", "--apply")
        assert "a directory has created the user" in line_of(plan, dropped)

        node.imports(name, rows, "--checked-by", "corp", "--owns-users", "--overwrite", "*", "--apply")
        assert node.listing(dropped) == ["orders.csv"] and node.groups(dropped) == [] and not node.admits_key(dropped)

        # The undo brings back the key, which LDAP could no longer revoke.
        node.command("import", "undo", name)
        assert not node.admits_key(dropped)


def test_a_lookup_creates_no_user_whom_a_directory_is_to_check(tmp_path, ldap, name):
    answer = tmp_path / "answer.json"
    lookup = f"[[directory]]\nname = '{name}'\nkind = 'pre-login'\nhook = '/bin/cat'\nargs = ['{answer}']\n"
    lookup += "new_users_only = true\nhome_below = '/srv/flotilla/corp'\n"

    def is_created(node, user, **fields):
        row = {"username": user, "status": 1, "permissions": {"/": ["*"]}, "public_keys": [node.public_key]}
        answer.write_text(json.dumps(row | fields))
        return node.admits_key(user)

    for node in TableNode(tmp_path).serve(lookup + RECIPE, ldap):
        assert is_created(node, "plain") and not is_created(node, "checked", filters={"checked_by": "corp"})

        rows = [{"username": name, "public_keys": node.public_key}]
        node.imports(name, rows, "--checked-by", "corp", "--missing", "keep", "--apply")
        assert not is_created(node, "later")


@pytest.mark.parametrize(
    ("old", "new", "key"),
    [
        ("base_dn", "require_group = true\nbase_dn", "ldap.require_group"),
        ("base_dn", "key_attribute = 'sshPublicKey'\nbase_dn", "ldap.key_attribute"),
        ("ca_file", "groups = [{name = 'partners'}]\nca_file", "groups"),
        ("ca_file", "after_import = 'crm'\nca_file", "after_import"),
        ("ca_file", "home_below = '/srv/flotilla'\nca_file", "home_below"),
        ('"ldap"', '"external-auth"\nhook = "/bin/true"', "credentials_only"),
    ],
)
def test_the_switch_is_refused_beside_a_setting_that_it_would_ignore(node, ldap, tmp_path, old, new, key):
    run("cp", node.folder / "node1/flotilla.toml", tmp_path)
    (tmp_path / "conf.d").mkdir()
    (tmp_path / "conf.d/corp.toml").write_text(node.localize(RECIPE.replace(old, new), ldap))

    assert f"directory[0].{key}" in node.command("config", "check", "--config", tmp_path / "flotilla.toml", code=1)
