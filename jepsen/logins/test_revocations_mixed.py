"""Gives each user several sources at once. Each field has one writer, in any order of steps.

A failed test prints its steps, which can be pasted into a test of their own.
"""

import contextlib
import os
import random

import pytest
from mixed_release import ROWS, restore
from mixed_sources import LDAP_GROUPS, WAYS, serving
from mixed_story import Story
from owned_story import OwnedStory
from support.directories import REFUSED, attempt, reason
from support.processes import CommandFailed
from support.servers import ok
from tables import line_of

GATE_SEED = 1165
FIRST_SEED = int(os.environ.get("FLOTILLA_SEED", "1"))
LONG_SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("FLOTILLA_SEEDS", "20")))
STEPS = 150
PEOPLE_AT_ONCE = 3
TABLE_GIVES = ["table-group", "table-rule", "common-group", "share"]


@pytest.fixture
def begin(tmp_path):
    """Starts LDAP and a node for one test, because a refused row or a deleted group concerns all users."""
    with contextlib.ExitStack() as stack:
        yield lambda waits_for_import=False: Story(stack.enter_context(serving(tmp_path, waits_for_import)))


@pytest.fixture(scope="module")
def story(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("shared")) as site:
        yield Story(site)


class RandomSteps:
    """Takes a story's steps by chance. It mostly undoes what keeps a user out, because a refusal hides all else."""

    def __init__(self, story, seed):
        self.story, self.random = story, random.Random(seed)
        self.weights = {
            self.log_in: 30,
            self.change_row: 22,
            self.run_round: 14,
            self.change_membership: 12,
            self.change_status: 9,
            self.change_restriction: 7,
            self.change_ldap_group: 4,
            self.add_person: 4,
            self.change_lock: 2,
        }

    def take(self):
        (step,) = self.random.choices(list(self.weights), self.weights.values())
        step()

    def chance(self, share):
        return self.random.random() < share

    def some(self, names):
        return [name for name in names if self.chance(0.4)]

    def somebody(self):
        return self.random.choice(list(self.story.accounts)[-PEOPLE_AT_ONCE:])

    def add_person(self):
        groups = {"staff", *self.some(LDAP_GROUPS)} if self.chance(0.8) else set()
        self.story.add_person(f"user{len(self.story.accounts)}", *sorted(groups & self.story.judge.ldap_groups))

    def run_round(self):
        # LDAP creates users only before the first round, so that round often waits.
        if self.story.judge.creates_users and self.chance(0.7):
            self.log_in()
        else:
            self.story.run_round(self.somebody() if self.chance(0.2) else None)

    def log_in(self):
        self.story.log_in(self.somebody(), self.random.choices(WAYS, [4, 1, 1])[0])

    def change_row(self):
        name = self.somebody()
        row = self.story.rows.get(name)
        if row is None:
            fields = {"is_open": self.chance(0.8), "is_refused": self.chance(0.3), "has_role": has_role(name)}
            self.story.write_row(name, gives=self.some(TABLE_GIVES), **fields)
        elif self.chance(0.1):
            self.story.delete_row(name)
        elif self.chance(0.2 if row.is_open else 0.6):
            self.story.write_row(name, is_open=not row.is_open)
        elif self.chance(0.6 if row.is_refused else 0.15):
            self.story.write_row(name, is_refused=not row.is_refused)
        else:
            self.story.write_row(name, gives=sorted(row.gives ^ {self.random.choice(TABLE_GIVES)}))

    def change_membership(self):
        name, group = self.somebody(), self.random.choice(LDAP_GROUPS)
        if group in self.story.judge.ldap_groups:
            self.story.set_member(name, group, group not in self.story.accounts[name].ldap_groups)
        else:
            self.story.add_ldap_group(group)

    def change_ldap_group(self):
        missing = sorted(set(LDAP_GROUPS) - self.story.judge.ldap_groups)
        if missing:
            self.story.add_ldap_group(self.random.choice(missing))
        else:
            self.story.delete_ldap_group(self.random.choice([*LDAP_GROUPS, "share"]))

    def change_lock(self):
        locked = [name for name, account in self.story.accounts.items() if account.is_locked]
        self.story.set_locked(locked[0] if locked else self.somebody(), not locked)

    def change_status(self):
        name = self.somebody()
        who = self.editor_of(name)
        if self.chance(0.7 if self.story.accounts[name].closed_by else 0.1):
            self.story.open(who, name)
        else:
            self.story.close(who, name)

    def change_restriction(self):
        name = self.somebody()
        who = self.editor_of(name)
        restriction = "tenant-rule" if who == "tenant" else self.random.choice(["admin-group", "admin-rule"])
        self.story.set_restriction(who, name, restriction, restriction not in self.story.accounts[name].edits)

    def editor_of(self, name):
        return "tenant" if has_role(name) and self.chance(0.5) else "admin"


class OwnedSteps(RandomSteps):
    def __init__(self, story, seed):
        super().__init__(story, seed)
        self.weights |= {story.undo_and_repeat: 5, self.take_over_and_back: 5}

    def run_round(self):
        self.story.run_round()

    def take_over_and_back(self):
        self.story.take_over_and_back(self.somebody(), self.random.choice(["admin-group", "admin-rule"]))


def has_role(name):
    return int(name.removeprefix("user")) % 2 == 1


def seeds():
    return [GATE_SEED, *(pytest.param(seed, marks=pytest.mark.long) for seed in LONG_SEEDS if seed != GATE_SEED)]


@pytest.mark.parametrize("seed", seeds())
def test_a_user_has_the_rights_that_its_fields_writers_gave_or_is_kept_out(begin, seed):
    story = begin(waits_for_import=seed % 2 == 0)
    steps = RandomSteps(story, seed)
    for _ in range(PEOPLE_AT_ONCE):
        steps.add_person()

    for _ in range(STEPS):
        steps.take()

    # At last every source lets everybody in. The restrictions of a user who was closed show only now.
    for group in sorted(set(LDAP_GROUPS) - story.judge.ldap_groups):
        story.add_ldap_group(group)
    for name in story.accounts:
        story.write_row(name, is_open=True, is_refused=False, has_role=has_role(name))
    story.run_round()
    for name, account in story.accounts.items():
        if account.is_suspended or account.may_be_suspended or account.writer == "ldap":
            story.run_round(name)
        if account.is_locked:
            story.set_locked(name, False)
        if "staff" not in account.ldap_groups:
            story.set_member(name, "staff", True)
        if account.closed_by:
            story.log_in(name)
            story.open("admin", name)
        assert story.log_in(name) is not None


@pytest.mark.parametrize("seed", seeds())
def test_with_both_switches_a_user_has_the_rights_of_its_row_or_is_kept_out(begin, seed):
    earlier = begin()
    steps = RandomSteps(earlier, seed)
    for _ in range(PEOPLE_AT_ONCE):
        steps.add_person()
    for _ in range(STEPS // 3):
        steps.take()

    story = OwnedStory(earlier)
    steps = OwnedSteps(story, seed)
    for _ in range(STEPS):
        steps.take()

    # At last every party lets everybody in, and the table takes the users that LDAP has created.
    for name in story.accounts:
        story.write_row(name, is_open=True, is_refused=False, has_role=has_role(name))
    story.run_round("--overwrite", "*")
    story.strangers.clear()
    for name, account in story.accounts.items():
        if account.is_locked:
            story.set_locked(name, False)
        story.open("admin", name)
        assert [story.log_in(name, way) for way in WAYS] == [story.rows[name].gives] * len(WAYS)


def test_a_missing_group_matches_nobody_and_a_lost_mapping_gives_nothing(begin):
    story = begin()
    story.add_person("stranger")
    story.add_person("reader", "staff", "share")
    story.add_person("member", "staff", "ldap-group")
    assert story.log_in("reader") == {"share"}

    story.delete_ldap_group("share")
    assert story.log_in("stranger") is None and story.log_in("reader") == set()
    assert story.log_in("member") == {"ldap-group"}

    story.map_groups("staff")
    assert story.log_in("member") == set()


def test_a_directory_creates_no_user_until_its_source_is_retired(begin):
    story = begin(waits_for_import=True)
    site = story.site
    for name in ["refused", "limited", "rowless"]:
        story.add_person(name, "staff")
    story.write_row("refused", is_open=False, is_refused=True)
    story.write_row("limited", gives=["table-rule"])
    assert story.log_in("limited") is None

    story.run_round()
    assert [story.log_in(name) for name in story.accounts] == [None, {"table-rule"}, None]
    pytest.raises(CommandFailed, site.cli, "import", "unfollow", "crm").match("rows without a user")

    story.write_row("refused", is_refused=False)
    story.run_round()
    site.cli("import", "unfollow", "crm")
    assert [site.log_in(name) for name in story.accounts] == [None, {"table-rule"}, set()]


def test_a_round_disables_a_directorys_user_until_its_row_overwrites_it(begin):
    story = begin()
    for name in ["former", "disabled", "limited"]:
        story.add_person(name, "staff", "ldap-group")
        story.log_in(name)
        story.write_row(name, is_open=name != "former", gives=["table-group", "table-rule"])
    story.close("admin", "disabled")

    story.run_round()
    assert [story.log_in(name) for name in story.accounts] == [None] * 3

    for name in story.accounts:
        story.run_round(name)
    assert [story.log_in(name) for name in story.accounts] == [None, None, {"table-group", "table-rule"}]


def test_a_directory_creates_no_user_whose_row_is_marked_as_deleted(begin):
    story = begin()
    site = story.site
    for name in ["gone", "left", "purged"]:
        story.add_person(name, "staff")
    story.log_in("gone")

    def import_rows(*deleted):
        table = site.folder / "leavers.csv"
        table.write_text("login,deleted\ncolleague,0\n" + "".join(f"{name},1\n" for name in deleted))
        options = ["--source", "leavers", "--field=deleted=deleted", "--checked-by", "corp"]
        site.cli("import", "csv", table, *options, "--plan", site.folder / "leavers.plan", "--apply")

    import_rows("gone", "Left", "purged")
    import_rows("gone", "Left")
    site.cli("import", "unfollow", "leavers")
    assert [attempt(site, name) for name in ["gone", "left", "LEFT"]] == [REFUSED] * 3
    assert "marked as deleted" in reason(site, "left")
    assert site.log_in("purged") == set()

    site.cli("import", "undo", "leavers", "--all")
    assert site.log_in("left") == set()


@pytest.mark.parametrize("is_removed", [False, True])
def test_a_directory_removes_its_groups_from_a_loaded_user(story, is_removed):
    site = story.site
    name = f"loaded{int(is_removed)}"
    story.add_person(name, "staff", "share")
    story.log_in(name)
    dump = site.get("dumpdata?output-data=1&scopes=users")
    dump["users"] = [user for user in dump["users"] if user["username"] == name]

    site.ldap.set_member(name, "share", False)
    assert site.log_in(name) == set()
    if is_removed:
        site.cli("user", "remove", name, "--may-return")
    ok(site.rest("POST", "loaddata", dump))

    assert site.log_in(name) == set()


def test_ldap_lifts_no_restriction_of_a_user_whom_an_admin_has_added(story):
    site = story.site
    story.add_person("added", "staff", "ldap-group")
    home = ["--home-dir", site.homes / "added"]
    site.cli("user", "add", "added", "--no-password", "--checked-by", "corp", "--group", "admin-group", *home)

    assert site.log_in("added") is None
    assert "would lift a limit" in site.get("users/added")["lockout"]

    site.cli("directory", "reset", "added")
    assert site.log_in("added") == {"ldap-group"}


def test_a_tenant_cannot_take_the_name_of_a_person_whom_ldap_would_admit(story):
    story.add_person("bob", "staff")
    site = story.site

    statuses = [site.tenant.rest("POST", "users", site.record(username=name)).status_code for name in ["bob", "Bob"]]

    assert all(400 <= status < 500 for status in statuses), statuses
    dry_run = site.tenant.rest("POST", "users/bob/preview?create=true", site.record(username="bob"))
    assert dry_run.status_code == statuses[0] and "is taken" in dry_run.text
    assert story.log_in("bob") == set()
    assert site.tenant.add(username="kiosk")["role"] == "tenant"


@pytest.mark.long
def test_the_first_round_after_an_upgrade_leaves_nobody_what_logins_have_widened(begin):
    site = begin().site
    restore(site)

    printed = site.run_round()

    # Those logins have also replaced the rows' keys, and the table has another key than in the backup.
    assert [site.log_in(name) for name in ROWS] == [None] * len(ROWS), printed
    assert "public_keys: held here" in line_of(printed, "unharmed")

    printed = site.run_round("--overwrite=*")

    rights = {"stripped": {"table-group"}, "created": {"table-rule"}, "unharmed": {"table-rule"}}
    assert {name: site.log_in(name) for name in ROWS} == dict.fromkeys(ROWS) | rights, printed
