"""After a round, nobody has a right that the source has taken away, unless an admin has granted it since.

`rights_at_source` computes the rights from the dump alone. `user check` says which rights a user has here.
"""

import json
import os
import random

import paramiko
import pytest
from sftpgo_source import Sftpgo, mount
from support.cluster import PROGRAM
from support.ftp_cluster import FtpCluster
from support.processes import CommandFailed, soon
from support.servers import ok

ADDRESSES = ["127.0.0.1", "127.0.0.3", "127.0.0.4"]
OPERATIONS = ["download", "upload"]
# Each folder is checked with one file name.
PLACES = {"/": "a.csv", "/in": "b.exe"}
SHARES = ["/one", "/two"]
KINDS = ["address", "ftp", "permission", "name", "mount"]
HARMLESS = {"additional_emails": ["b@example.com"]}
RESTRICTING = {"require_password_change": True}
MIN_ROUNDS = 6
MAX_ROUNDS = 60
MIN_CHECKED = 11


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    yield from FtpCluster(tmp_path_factory.mktemp("node")).serve(nodes=1)


@pytest.fixture
def old(node, tmp_path):
    source = Sftpgo(node, tmp_path)
    source.user("bystander")
    return source


def settings_of(record):
    return record.get("user_settings", record)


def path_of(record):
    return f"users/{record['username']}" if "username" in record else f"groups/{record['name']}"


def edit(node, record, change):
    stored = node.get(path_of(record))
    change(stored)
    ok(node.rest("PUT", path_of(record), stored))


def listed(old):
    return next(row for row in json.loads(old.cluster.cli("import", "list")) if row["source"] == old.name)


def is_suspended(node, name):
    return node.get(f"users/{name}").get("lockout", "").startswith("suspended")


def with_groups(old, user):
    groups = {group["name"]: group for group in old.dump["groups"]}
    return [user] + [groups[one["name"]] for one in user.get("groups", [])]


def rights_at_source(old, user):
    """All groups are secondary: lists are joined, the first entry for a path wins, and only the user decides on /."""
    allowed, denied, permissions, patterns, mounts = [], [], {}, {}, {}
    for record in reversed(with_groups(old, user)):
        filters = settings_of(record).get("filters", {})
        allowed += filters.get("allowed_ip", [])
        denied += filters.get("denied_protocols", [])
        permissions |= settings_of(record).get("permissions", {})
        patterns |= {one["path"]: one["denied_patterns"] for one in filters.get("file_patterns", [])}
        mounts |= {one["virtual_path"]: one for one in record.get("virtual_folders", [])}

    rights = {("address", one) for one in ADDRESSES if not allowed or f"{one}/32" in allowed}
    rights |= {("mount", path) for path in mounts}
    if "FTP" not in denied:
        rights.add(("ftp",))
    for folder, file in PLACES.items():
        held = permissions.get(folder, permissions["/"])
        rights |= {("permission", folder, one) for one in OPERATIONS if one in held or "*" in held}
        if "*" + file[1:] not in patterns.get(folder, patterns.get("/", [])):
            rights.add(("name", folder))
    return rights


def rights_here(node, name):
    def check(query):
        return node.get(f"users/{name}/access?{query}")

    def allows(answer, kind):
        return all(one.get("allowed") for one in answer["findings"] if one["check"] == kind)

    addresses = [one for one in ADDRESSES if allows(check(f"address={one}"), "login")]
    if not addresses:
        return set()

    rights = {("address", one) for one in addresses}
    client = f"address={addresses[0]}"
    if allows(check(f"{client}&protocol=FTP"), "login"):
        rights.add(("ftp",))
    for folder, file in PLACES.items():
        for operation in OPERATIONS:
            answer = check(f"{client}&folder={folder}&permission={operation}&file={file}")
            if allows(answer, "permission"):
                rights.add(("permission", folder, operation))
            if allows(answer, "pattern"):
                rights.add(("name", folder))
    for path in SHARES:
        if any(one["check"] == "mount" for one in check(f"{client}&folder={path}")["findings"]):
            rights.add(("mount", path))
    return rights


def change(draw, old, record, kind):
    """Changes one kind of right in a user or a group, in either direction."""

    def some(items):
        return [item for item in items if draw.random() < 0.5]

    settings = settings_of(record)
    filters = settings.setdefault("filters", {})
    folder = draw.choice(list(PLACES)) if "username" in record else "/in"
    if kind == "address":
        filters["allowed_ip"] = [f"{one}/32" for one in some(ADDRESSES)]
    elif kind == "ftp":
        filters["denied_protocols"] = some(["FTP"])
    elif kind == "permission":
        settings["permissions"] = (settings.get("permissions") or {}) | {folder: ["list", *some(OPERATIONS)]}
    elif kind == "name":
        filters["file_patterns"] = [{"path": folder, "denied_patterns": ["*.bat", *some(["*.csv", "*.exe"])]}]
    elif kind == "mount":
        record["virtual_folders"] = some(map(mount, old.dump["folders"], SHARES))
    elif kind == "groups" and "username" in record:
        record["groups"] = [{"name": group["name"], "type": 2} for group in some(old.dump["groups"])]
    elif kind == "unserved" and not filters.pop("additional_emails", None):
        filters |= HARMLESS


def is_unserved(record):
    return "additional_emails" in settings_of(record).get("filters", {})


@pytest.mark.parametrize("number", [0, *(pytest.param(at, marks=pytest.mark.long) for at in range(1, 20))])
def test_random_revocations_arrive_whatever_was_edited(node, old, number):
    seed = f"{os.environ.get('FLOTILLA_SEED', '1')}/{number}"
    draw = random.Random(seed)
    for name in ["one", "two"]:
        old.folder(name)
        old.group(name)
    names = [old.user(f"u{at}") for at in range(8)]
    users = dict(zip(names, old.dump["users"][1:], strict=True))
    records = [*old.dump["groups"], *users.values()]
    for record in records:
        for kind in ["groups", *draw.sample(KINDS, 2)]:
            change(draw, old, record, kind)
    options = ["--apply", "--group-order", "listed"]
    old.plan(*options)

    revoked = {name: set() for name in names}
    # The kinds of rights that an admin has edited, by record.
    edited = {path_of(record): set() for record in records}
    faults = []
    checked = 0
    for round_number in range(MAX_ROUNDS):
        # Suspended users prove nothing, so the rounds go on until enough revocations are checked.
        if round_number >= MIN_ROUNDS and checked >= MIN_CHECKED:
            break

        for record in draw.sample(records, 3):
            kind = draw.choice([*KINDS, "groups"])
            edit(node, record, lambda stored, kind=kind: change(draw, old, stored, kind))
            edited[path_of(record)] |= set(KINDS) if kind == "groups" else {kind}

        before = {name: rights_at_source(old, user) for name, user in users.items()}
        refused = {name for name, user in users.items() if any(map(is_unserved, with_groups(old, user)))}
        for record in draw.choices(records, k=14):
            change(draw, old, record, draw.choice([*KINDS, "groups", "unserved"]))
        old.plan(*options)

        for name, user in users.items():
            given = rights_at_source(old, user)
            held = rights_here(node, name)
            own = with_groups(old, user)
            kinds = set().union(*(edited[path_of(one)] for one in own + with_groups(old, node.get(path_of(user)))))
            # An edit may have granted again what an earlier round took, or what a refused row never gave.
            taken = before[name] - given
            revoked[name] = {right for right in revoked[name] - given | taken if right[0] not in kinds}
            forbidden = revoked[name] if name in refused else revoked[name] | taken
            checked += len(forbidden) if held else 0
            if held & forbidden:
                faults.append(f"round {round_number}: {name} keeps {sorted(held & forbidden)}")
            if not kinds and not any(map(is_unserved, own)) and held != given:
                faults.append(f"round {round_number}: {name} has no edit, and differs in {sorted(held ^ given)}")
    assert not faults, "\n".join([f"broken promise P3, seed {seed}", *faults])
    assert checked >= MIN_CHECKED, "the test proves nothing if all users are suspended"

    everything = names + [f"group:{group['name']}" for group in old.dump["groups"]]
    old.plan(*options, "--without=filters.additional_emails", *(f"--overwrite={name}" for name in everything))
    for name, user in users.items():
        assert rights_here(node, name) == rights_at_source(old, user), seed
    assert listed(old)["suspended"] == 0


@pytest.mark.parametrize("unserved", [{}, HARMLESS])
def test_a_revocation_arrives_beside_held_fields_and_suspends_for_a_held_one(node, old, unserved):
    staff = old.group("staff", mount(old.folder("one"), "/one"))
    ann = old.user("ann", staff, filters={"allowed_ip": ["127.0.0.1/32", "127.0.0.4/32"]})
    row = old.dump["users"][-1]
    old.move_in()
    node.cli("group", "update", staff["name"], "--portal", "files")
    node.cli("user", "update", ann, "--max-sessions", 9)
    before = rights_here(node, ann)
    client = node.client(ann)

    staff.update(virtual_folders=[], user_settings={"filters": unserved})
    row["filters"] = {"allowed_ip": ["127.0.0.1/32"]} | unserved
    old.plan("--apply")
    assert rights_here(node, ann) == before - {("mount", "/one"), ("address", "127.0.0.4")}
    soon(lambda: not client.sock.transport.is_active(), 10)
    assert node.client(ann).listdir() == []
    assert node.get(path_of(staff))["user_settings"]["filters"]["portal"] == ["files"]
    assert node.get(path_of(row))["max_sessions"] == 9

    edit(node, row, lambda stored: stored["filters"]["allowed_ip"].append("127.0.0.3/32"))
    old.plan("--apply")
    assert not is_suspended(node, ann)

    row["filters"]["allowed_ip"] = ["127.0.0.4/32"]
    old.plan("--apply")
    assert is_suspended(node, ann)


@pytest.mark.parametrize("kind", ["group", "folder"])
def test_a_changed_held_field_of_a_record_suspends_only_those_who_have_it(node, old, kind):
    folder = old.folder("one", description="first")
    staff = old.group("staff", mount(folder, "/one")) | {"description": "first"}
    old.dump["groups"] = [staff]
    record = staff if kind == "group" else folder
    path = f"{kind}s/{record['name']}"
    ann = old.user("ann", staff)
    old.move_in()
    ok(node.rest("PUT", path, node.get(path) | {"description": "edited"}))
    assert old.plan("--apply").get("ann") is None

    record["description"] = "second"
    bob = old.user("bob")
    for _ in range(2):
        assert "held here" in old.plan("--apply")["ann"]
        assert [is_suspended(node, name) for name in [ann, bob]] == [True, False]
        assert node.get(path)["description"] == "edited"

    old.plan("--apply", f"--overwrite={kind}:{record['name']}")
    assert not is_suspended(node, ann) and node.get(path)["description"] == "second"


def test_a_member_is_kept_out_before_the_group_that_it_leaves_gets_wider(node, old):
    staff = old.group("staff")
    ann, bob = old.user("ann", staff), old.user("bob", staff)
    old.move_in()
    client = node.client(bob)

    staff["virtual_folders"] = [mount(old.folder("one"), "/one")]
    old.dump["users"][-2]["groups"] = []
    old.plan("--apply")

    lines = node.cli("events", "export").splitlines()
    suspended = next(at for at, line in enumerate(lines) if ann in line and "suspended" in line)
    widened = max(at for at, line in enumerate(lines) if staff["name"] in line and "/one" in line and bob not in line)
    assert suspended < widened, "broken promise P3: the leaver had the group's new folder"
    assert [node.client(ann).listdir(), client.listdir()] == [[], ["one"]]


def test_a_field_that_leaves_the_mapping_lifts_no_restriction_before_a_plan(node, old):
    ann = old.user("ann", filters={"denied_protocols": ["FTP"]})
    old.move_in()
    before = rights_here(node, ann)

    old.dump["users"][-1]["filters"]["allowed_ip"] = ["127.0.0.1/32", "127.0.0.3/32"]
    pytest.raises(CommandFailed, old.plan, "--apply", "--without=filters.denied_protocols").match("no longer writes")

    assert rights_here(node, ann) == before - {("address", "127.0.0.4")}


def test_rights_that_sftpgo_lacks_stay_in_a_group_without_former_values(node, old):
    staff = old.group("staff")
    ann = old.user("ann", staff)
    row = old.dump["users"][-1]
    old.move_in()

    edit(node, row, lambda stored: stored.update(groups=[]))
    ok(node.rest("DELETE", path_of(staff)))
    filters = {"allow_certificates": True, "ftp_data_addresses": ["127.0.0.3/32"]}
    ok(node.rest("POST", "groups", {"name": staff["name"], "user_settings": {"filters": filters}}))
    edit(node, row, lambda stored: stored.update(groups=row["groups"]))
    old.plan("--apply")

    assert not is_suspended(node, ann)


def test_a_folder_that_has_moved_no_longer_shows_its_old_files(node, old):
    folder = old.folder("one")
    ann = old.user("ann", old.group("staff", mount(folder, "/one")), virtual_folders=[mount(folder, "/two")])
    old.move_in()
    node.client(ann).write("one/a.csv", b"figures")

    folder["mapped_path"] += "-new"
    old.plan("--apply")
    assert node.client(ann).listdir() == []

    old.move_in()
    client = node.client(ann)
    assert client.listdir("one") == client.listdir("two") == []


def test_an_edit_that_hides_a_groups_revocation_suspends_until_it_is_dropped(node, old):
    staff = old.group("staff", permissions={"/in": ["*"]})
    ann = old.user("ann", staff)
    old.move_in()
    edit(node, old.dump["users"][-1], lambda stored: stored["permissions"].update({"/in": ["upload"]}))

    staff["user_settings"]["permissions"]["/in"] = ["list"]
    with pytest.raises(CommandFailed, match="--disable-at-most"):
        old.plan("--apply", "--disable-at-most=0")
    assert not is_suspended(node, ann)
    for _ in range(2):
        old.plan("--apply")
        assert is_suspended(node, ann)

    old.plan("--apply", "--overwrite", ann)
    assert rights_here(node, ann) == rights_at_source(old, old.dump["users"][-1])


@pytest.mark.parametrize("refused", ["group", "row"])
@pytest.mark.parametrize("right", [("permission", "/in", "download"), ("name", "/in")])
def test_a_groups_new_entry_gives_nothing_that_a_refused_row_denies(node, old, refused, right):
    def denies(path, *patterns):
        return {"path": path, "denied_patterns": list(patterns)}

    staff = old.group("staff")
    ann = old.user("ann", staff, permissions={"/": ["list"]}, filters={"file_patterns": [denies("/", "*.exe")]})
    bob = old.user("bob", staff, permissions={"/": ["list"]}, filters={"file_patterns": [denies("/", "*.exe")]})
    rows = old.dump["users"][-2:]
    old.move_in()
    assert right not in rights_here(node, ann)

    if right[0] == "permission":
        staff["user_settings"] = {"permissions": {"/in": ["list", "download"]}, "filters": {}}
        rows[0]["permissions"]["/in"] = ["list"]
    else:
        staff["user_settings"] = {"filters": {"file_patterns": [denies("/in", "*.bat")]}}
        rows[0]["filters"]["file_patterns"].append(denies("/in", "*.exe"))
    unserved = [staff["user_settings"]] if refused == "group" else rows
    for record in unserved:
        record["filters"] |= HARMLESS

    for _ in range(2):
        old.plan("--apply")
        assert right not in rights_here(node, ann)
        assert not is_suspended(node, bob)

    for record in unserved:
        del record["filters"]["additional_emails"]
    old.plan("--apply")
    assert rights_here(node, ann) == rights_at_source(old, rows[0])


@pytest.mark.parametrize("case", ["later round", "same round", "edited group"])
def test_a_user_who_returns_keeps_no_right_that_its_group_has_lost(node, old, case):
    staff = old.group("staff", permissions={"/in": ["*"]})
    ann, bob = (old.user(name, staff, created_at=1_000) for name in ["ann", "bob"])
    rows = old.dump["users"]
    old.move_in()
    edit(node, rows[1], lambda stored: stored["permissions"].update({"/in": ["upload"]}))
    node.cli("user", "update", bob, "--max-sessions", 9)
    if case == "edited group":
        node.cli("group", "update", staff["name"], "--portal", "files")

    old.dump["users"] = rows[:1]
    if case == "later round":
        old.plan("--apply")
    staff["user_settings"]["permissions"]["/in"] = ["list"]
    old.plan("--apply")
    assert listed(old)["suspended"] == 0

    old.dump["users"] = rows
    old.plan("--apply")
    assert is_suspended(node, ann)
    assert rights_here(node, bob) == rights_at_source(old, rows[2])


def test_a_groups_revocation_arrives_again_after_an_undone_overwrite(node, old):
    staff = old.group("staff", mount(old.folder("one"), "/one"))
    ann = old.user("ann", staff)
    old.move_in()
    node.cli("group", "update", staff["name"], "--portal", "files")

    staff["virtual_folders"] = []
    old.plan("--apply", f"--overwrite=group:{staff['name']}")
    old.undo()
    old.plan("--apply")

    assert node.client(ann).listdir() == []
    assert node.get(path_of(staff))["user_settings"]["filters"]["portal"] == ["files"]


def test_a_users_revocation_arrives_again_after_an_undone_overwrite(node, old):
    ann = old.user("ann", virtual_folders=[mount(old.folder("one"), "/one")])
    old.move_in()
    node.cli("user", "update", ann, "--portal", "files")

    old.dump["users"][-1]["virtual_folders"] = []
    old.plan("--apply", f"--overwrite={ann}")
    old.undo()
    old.plan("--apply")

    assert node.client(ann).listdir() == []
    assert node.get(f"users/{ann}")["filters"]["portal"] == ["files"]


def test_hooks_and_a_limit_on_shares_close_only_the_links(node, old):
    ann = old.user("ann")
    old.move_in()

    old.dump["users"][-1]["filters"] = {"hooks": {"check_password_disabled": True}, "max_shares_expiration": 3}
    old.plan("--apply")

    assert not is_suspended(node, ann)
    assert node.get(f"users/{ann}")["filters"]["web_client"] == ["shares-disabled"]


def test_an_unserved_restriction_suspends_only_the_sources_users_until_a_clean_round(node, old):
    staff = old.group("staff")
    ann, bob = old.user("ann", staff), old.user("bob", staff)
    old.move_in()
    local = node.record(groups=[{"name": staff["name"], "type": 1}])
    ok(node.rest("POST", "users", local))
    client = node.client(ann)

    staff["user_settings"] = {"filters": RESTRICTING}
    old.plan("--apply")
    with pytest.raises(paramiko.SSHException):
        node.client(ann)
    soon(lambda: not client.sock.transport.is_active(), 10)
    assert node.client(local["username"]).listdir() == []
    assert listed(old)["suspended"] == 2
    dumped = {user["username"]: user["status"] for user in node.get("dumpdata?output-data=1")["users"]}
    assert (dumped[ann], dumped[local["username"]]) == (0, 1)
    soon(lambda: node.metric("flotilla_import_suspended_users") >= 2, 30)

    node.cli("user", "update", ann, "--max-sessions", 9)
    assert is_suspended(node, ann)
    node.cli("user", "update", ann, "--enable")
    assert not is_suspended(node, ann)
    old.plan("--apply")
    assert is_suspended(node, ann)

    node.cli("user", "update", bob, "--disable")
    staff["user_settings"] = {}
    old.plan("--apply")
    assert node.client(ann).listdir() == []
    assert rights_here(node, bob) == set()
    assert listed(old)["suspended"] == 0


def test_an_edited_group_follows_its_source_after_an_undone_overwrite(node, old):
    staff = old.group("staff", mount(old.folder("one"), "/one"), mount(old.folder("two"), "/two"))
    ann = old.user("ann", staff)
    old.move_in()
    node.cli("group", "update", staff["name"], "--portal", "files")
    old.plan("--apply", f"--overwrite=group:{staff['name']}")
    old.undo()

    for path in reversed(SHARES):
        assert ("mount", path) in rights_here(node, ann)
        staff["virtual_folders"] = staff["virtual_folders"][:-1]
        [verdict] = old.plan("--apply").values()
        assert verdict.startswith("change")
        assert ("mount", path) not in rights_here(node, ann)

    assert node.get(path_of(staff))["user_settings"]["filters"]["portal"] == ["files"]
    assert node.client(ann).listdir() == []


def test_unfollow_fails_while_a_run_is_open(node, old):
    table = old.work / "many.csv"
    table.write_text("login\n" + "".join(f"{old.name}-{number}\n" for number in range(3000)))
    node.cli("import", "csv", table, "--source", old.name, "--plan", old.plan_file)
    connection = ["--endpoint", node.admins[0], "--token-file", node.folder / "admin.token"]
    node.spawn("interrupted", PROGRAM, "import", "apply", old.plan_file, *connection)
    soon(lambda: old.name in node.cli("import", "list"), 30)
    node.kill("interrupted")
    assert listed(old)["phase"] == "staging"

    pytest.raises(CommandFailed, node.cli, "import", "unfollow", old.name)

    old.undo()
    node.cli("import", "unfollow", old.name)


@pytest.mark.long
def test_a_stopped_import_raises_an_alert_and_suspends_nobody(node, old):
    ann = old.user("ann")
    connection = ["--endpoint", node.admins[0], "--token-file", node.folder / "admin.token"]
    options = ["--source", old.name, "--home", f"/old={old.files}", "--apply", "--every=1s"]
    node.spawn("import", PROGRAM, "import", *old.write(), *options, *connection)
    soon(lambda: "users created" in (node.folder / "import.log").read_text(), 30)
    assert listed(old)["phase"] == "done"

    node.kill("import")
    soon(lambda: node.metric("flotilla_imports_stopped") == 1, 160)
    assert listed(old)["phase"] == "stopped"
    assert node.client(ann).listdir() == []

    node.cli("import", "unfollow", old.name)
    assert listed(old)["phase"] == "done"


@pytest.mark.parametrize("case", ["new date", "new role"])
def test_a_new_row_under_an_old_name_inherits_nothing(node, old, case):
    first, second = (old.add("roles", name)["name"] for name in ["first", "second"])
    ann = old.user("ann", role=first)
    row = old.dump["users"][-1]
    old.move_in()
    node.cli("user", "update", ann, "--max-sessions", 9)

    if case == "new date":
        # The cluster learns the date in a round that changes nothing.
        row["created_at"] = 1_000
        old.plan("--apply")
        row.update(created_at=2_000, home_dir="/old/homes/new")
    else:
        old.dump["users"].remove(row)
        old.plan("--apply")
        old.dump["users"].append(row | {"role": second, "home_dir": "/old/homes/new"})

    for options in [[], ["--overwrite", ann]]:
        assert "a new user of this name" in old.plan("--apply", *options)["ann"]
        here = node.get(f"users/{ann}")
        assert (here["status"], here["role"], here["home_dir"]) == (0, first, f"{old.files}/homes/ann")

    ok(node.rest("DELETE", f"users/{ann}"))
    assert old.plan("--apply")["ann"].startswith("conflict"), "broken promise P3: a removed user comes back by itself"
    assert old.plan("--apply", "--overwrite", ann)["ann"].startswith("create")
    assert node.get(f"users/{ann}")["max_sessions"] == 0


def test_a_new_date_is_accepted_only_for_the_named_user(node, old):
    names = [old.user(name, created_at=1_000) for name in ["same", "replaced", "refused"]]
    old.move_in()

    for row in old.dump["users"][-3:]:
        row["created_at"] = 2_000
    old.dump["users"][-1]["filters"] = {"additional_emails": ["other@example.com"]}

    for options in [["--same-user", names[0]], []]:
        old.plan("--apply", *options)
        assert [node.get(f"users/{name}")["status"] for name in names[:2]] == [1, 0]
        assert listed(old)["suspended"] == 1


def test_a_restored_source_with_a_refused_row_disables_nobody(node, old):
    names = [old.user(name) for name in ["taken", "refused"]]
    for row in old.dump["users"]:
        row["created_at"] = 1_000
    old.move_in()

    for row in old.dump["users"]:
        row["created_at"] = 2_000
    old.dump["users"][-1]["filters"] = {"additional_emails": ["other@example.com"]}

    pytest.raises(CommandFailed, old.plan, "--apply").match("Is it the right table")
    for options in [["--same-user", "*"], []]:
        old.plan("--apply", *options)
        assert [node.get(f"users/{name}")["status"] for name in names] == [1, 1]
        assert listed(old)["suspended"] == 0


def test_a_follower_names_shared_homes_and_fails_for_a_lost_allow_list(node, old):
    old.move_in()
    old.user("lodger", home_dir="/old/homes/bystander")
    connection = ["--endpoint", node.admins[0], "--token-file", node.folder / "admin.token"]
    options = ["--source", old.name, "--home", f"/old={old.files}", "--apply", "--every=1s"]
    node.spawn(old.name, PROGRAM, "import", *old.write(), *options, *connection)
    try:
        soon(lambda: f"note: {old.name}-lodger: " in (node.folder / f"{old.name}.log").read_text(), 20)

        old.dump["ip_lists"].append({"type": 1, "ipornet": "192.0.2.1/32", "mode": 1, "protocols": 0})
        old.write()
        soon(lambda: "--without ip_lists" in listed(old)["failure"], 20)
    finally:
        node.kill(old.name)
