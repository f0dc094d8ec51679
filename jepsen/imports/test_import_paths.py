"""`import sftpgo` and `loaddata` give a dump's users the same rights, and those that they had in SFTPGo."""

import json
import random
from urllib.parse import urlencode

import pytest
from sftpgo_source import Sftpgo, mount
from support.ftp_cluster import FtpCluster
from support.processes import CommandFailed

READ = ["list", "download"]
DAY_MS = 86_400_000
# The fields that differ between two copies of a record.
OWN_FIELDS = {"id", "revision", "created_at", "updated_at", "last_quota_update", "used_quota_size", "used_quota_files"}


def by_import(old, **options):
    """Returns the plan's notes, or `None` if anything is refused."""
    words = [word for name, value in options.items() for word in ["--" + name.replace("_", "-"), value]]
    try:
        plan = old.plan(*words)
    except CommandFailed as error:
        assert "rows are refused" in str(error) or "new users wait" in str(error), error
        return None
    if any(verdict.startswith("refused") for verdict in plan.values()):
        return None
    old.apply()
    return json.dumps(plan)


def by_load(old, **options):
    named = {name.replace("_", "-"): value for name, value in options.items()}
    query = urlencode(named | {"home": f"/old={old.files}"})
    answer = old.cluster.rest("POST", f"loaddata?{query}", old.dump)
    assert answer.status_code in [200, 400], answer.text
    return answer.text if answer.ok else None


both_ways = pytest.mark.parametrize("move", [by_import, by_load])


@pytest.fixture
def old(cluster, tmp_path):
    return Sftpgo(cluster, tmp_path)


def fill(old, dice):
    """Makes an installation with members of several groups, quotas on mounts, and old and expired users."""
    folders = [old.folder("one"), old.folder("two"), old.folder("inner", "/old/homes/u0/in")]
    sizes = {folder["name"]: dice.choice([0, -1, 50]) for folder in folders}

    def mounts():
        chosen = zip(dice.sample(folders, dice.randrange(3)), dice.sample(["/a", "/b"], 2), strict=False)
        hidden = {"exposed_subpaths": ["/x"]} if dice.random() < 0.02 else {}
        return [mount(folder, path, dice.choice([0, sizes[folder["name"]]])) | hidden for folder, path in chosen]

    def settings():
        return {
            "permissions": {"/": dice.choice([["*"], READ]), dice.choice(["/a", "/b"]): dice.choice([["*"], READ])},
            "quota_size": dice.choice([0, 1000]),
            "total_data_transfer": dice.choice([0, 5]),
        }

    groups = [old.group(f"g{at}", *mounts(), expires_in=dice.choice([0, 30, 30_000]), **settings()) for at in range(3)]
    if dice.random() < 0.5:
        groups[2]["user_settings"]["home_dir"] = "/old/members/%username%"
    for at in range(4):
        ages = {"created_at": dice.randrange(1, 19_000) * DAY_MS, "expiration_date": dice.choice([0, 0, DAY_MS])}
        own = {"status": dice.randrange(2), "virtual_folders": mounts()} | ages | settings()
        old.user(f"u{at}", *dice.sample(groups, dice.randrange(4)), **own)
    schedule = {"hour": "2", "day_of_week": "*", "day_of_month": dice.choice(["1", "*"]), "month": "*"}
    purge = {"type": 8, "options": {"retention_config": {"folders": [{"path": "/in", "retention": 24}]}}}
    users = {"names": [{"pattern": "*u[12]", "inverse_match": dice.random() < 0.5}]}
    old.event_rule("nightly", 3, {"schedules": [schedule], "options": users}, purge, {"type": 7})
    if dice.random() < 0.1:
        old.event_rule("gate", 1, {"fs_events": ["pre-upload"]})


def records(old):
    """Returns the stored records without what tells one installation from another."""
    text = json.dumps([old.cluster.get(path) for path in old.stored()]).replace(old.name, "NAME")
    return json.loads(text, object_hook=lambda one: {name: one[name] for name in one.keys() - OWN_FIELDS})


@pytest.mark.parametrize("seeds", [range(6), pytest.param(range(6, 40), marks=pytest.mark.long)])
def test_random_dumps_give_the_same_records_both_ways(cluster, tmp_path, seeds):
    def result(move, seed):
        old, dice = Sftpgo(cluster, tmp_path), random.Random(seed)
        fill(old, dice)
        return move(old, group_order=dice.choice(["name", "listed"])) is not None, records(old)

    taken = 0
    for seed in seeds:
        imported = result(by_import, seed)
        assert imported == result(by_load, seed), f"seed {seed}"
        taken += imported[0]
    assert 2 * taken >= len(seeds)


@both_ways
def test_a_member_has_the_secondary_group_that_won_in_sftpgo(cluster, old, move):
    editors = old.group("editors", mount(old.folder("drafts"), "/client"), permissions={"/client": ["*"]})
    readers = old.group("readers", mount(old.folder("published"), "/client"), permissions={"/client": READ})
    base = old.group("base")
    ann, bob = old.user("ann", base, editors, readers), old.user("bob", base, readers, editors)
    assert move(old) is None
    old.dump["users"].pop()
    assert "secondary groups differ at /client" in move(old)
    old.user("bob", base, readers, editors)
    move(old, group_order="listed")
    cluster.client(bob).write("client/draft", b"x")
    with pytest.raises(PermissionError):
        cluster.client(ann).write("client/final", b"x")
    assert cluster.client(ann).listdir("client") == []


@both_ways
def test_usual_folders_move_in_and_work(cluster, old, move):
    shared, inner, linked = old.folder("shared"), old.folder("inner", "/old/homes/owner/in"), old.folder("linked")
    (old.files / "folders/real").mkdir(parents=True)
    (old.files / "folders/linked").symlink_to("real")
    owner = old.user("owner", quota_size=1000, virtual_folders=[mount(shared, "/s", -1), mount(inner, "/i", 20)])
    staff = old.group("staff", mount(inner, "/i", 20), mount(linked, "/l"), home_dir="/old/staff/%username%")
    guest = old.user("guest", staff, home_dir="/never/used")
    notes = move(old)
    assert all(text in notes for text in ["sum of its writers", "whose quota replaces", "symbolic link"]), notes
    for user, name in [(owner, "own"), (owner, "s/a"), (guest, "i/b"), (guest, "l/c")]:
        cluster.client(user).write(name, b"x" * 100)
    assert (old.files / "folders/real/c").exists()
    for user, name in [(owner, "s/big"), (guest, "i/big")]:
        with pytest.raises(OSError, match="(?i)quota"):
            cluster.client(user).write(name, b"x" * 950)


@both_ways
def test_a_link_that_a_user_may_have_made_is_not_followed(old, move):
    (old.files / "homes/ann").mkdir(parents=True)
    (old.files / "homes/ann/out").symlink_to("../bob")
    old.user("ann")
    old.user("office", virtual_folders=[mount(old.folder("out", "/old/homes/ann/out"), "/ann")])
    assert move(old) is None


@pytest.fixture(scope="module")
def hooked(tmp_path_factory):
    folder = tmp_path_factory.mktemp("hooked")
    section = f"""[[directory]]\nname = 'portal'\nkind = 'external-auth'\nhook = '/bin/false'
        failure_is_refusal = true\nhome_below = '{folder}/files'\n"""
    yield from FtpCluster(folder).serve(section, nodes=1)


@both_ways
def test_a_stored_credential_does_not_pass_the_login_hook(hooked, tmp_path, move):
    old = Sftpgo(hooked, tmp_path)
    ann = old.user("ann")
    assert move(old) is None
    move(old, checked_by="portal")
    stored = hooked.get(f"users/{ann}")
    assert (stored["filters"]["checked_by"], stored.get("has_password", False)) == ("portal", False)
    with pytest.raises(CommandFailed, match="Permission denied"):
        hooked.sftp(ann, "ls")
    old = Sftpgo(hooked, tmp_path)
    bob = old.user("bob")
    move(old, checked_by="")
    hooked.sftp(bob, "ls")
