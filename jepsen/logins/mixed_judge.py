"""Says what a login may do, from what each writer has said. It knows nothing of the node's records.

A user has the rights that its fields' writers gave, or it is kept out. The table's word counts from the next round on.
The word of LDAP, an admin or a tenant counts at once.
"""

from dataclasses import dataclass, field

from mixed_sources import LDAP_GROUPS, RESTRICTIONS, RULES, Row

FIELDS = ["permissions", "groups"]


def part(names, of_field):
    """Returns those of the restrictions and groups that lie in one field of a user."""
    return frozenset(name for name in names if (name in RULES) == (of_field == "permissions"))


@dataclass
class Account:
    writer: str | None = None
    """Who has created the user: `table` or `ldap`."""
    closed_by: set = field(default_factory=set)
    edits: set = field(default_factory=set)
    """The restrictions that an admin or a tenant has set. No source gives these, so their fields are held."""
    ldap_groups: set = field(default_factory=set)
    is_locked: bool = False

    gives: frozenset = frozenset()
    """What the writer has given, as far as it has arrived."""
    may_give: frozenset = frozenset()
    """What a refused row may or may not have changed."""
    owed: frozenset = frozenset()
    """What a refused row has changed to the user's loss. The user must have that change, or be suspended."""
    is_gone: bool = False
    is_suspended: bool = False
    may_be_suspended: bool = False
    """A held field or a refused row may keep a right that the writer has taken away."""

    @property
    def exists(self):
        return self.writer is not None

    def is_held(self, name):
        return bool(part(self.edits, name))

    def follow(self, now):
        """Takes the writer's values into the fields that are not held. Returns whether a held one has changed."""
        is_disputed = False
        for name in FIELDS:
            changed = part(self.gives ^ now, name)
            if self.is_held(name):
                is_disputed |= bool(changed - self.may_give)
                self.may_be_suspended |= bool(part(self.may_give, name))
            else:
                self.gives ^= changed
                self.may_give -= part(self.may_give, name)
        return is_disputed

    def read(self, row: Row | None, overwrites=False):
        """Takes the table's word from a round."""
        is_imported = row is not None and not row.is_refused
        if is_imported and (self.writer is None or self.is_gone or overwrites):
            self.writer, self.is_gone, self.edits = "table", False, set()

        if self.writer == "ldap" and row:
            self.closed_by.add("table")
        if self.writer != "table":
            return

        self.is_gone |= row is None
        if row is None or not row.is_open:
            self.closed_by.add("table")
        elif is_imported:
            self.closed_by.discard("table")

        if is_imported:
            self.may_be_suspended, self.owed = False, frozenset()
            self.is_suspended = self.follow(row.gives)
        elif row:
            # Such a row takes rights away, and gives none.
            changed = self.gives ^ row.gives
            self.owed = frozenset(name for name in changed if (name in RESTRICTIONS) == (name in row.gives))
            self.may_give |= changed
            self.may_be_suspended, self.is_suspended = bool(self.may_give), False

    def open_as_admin(self):
        """An admin may let in a user whom a refused row suspends. The next round decides again."""
        self.closed_by.clear()
        self.may_be_suspended = False
        self.owed = frozenset()


class Judge:
    def __init__(self, waits_for_import):
        self.accounts = {}
        self.ldap_groups = set(LDAP_GROUPS)
        self.mapped_groups = set(LDAP_GROUPS)
        self.creates_users = not waits_for_import

    def read_table(self, rows, overwritten=None):
        self.creates_users = False
        for name, account in self.accounts.items():
            account.read(rows.get(name), name == overwritten)

    def why_ldap_refuses(self, account):
        if account.is_locked:
            return "the entry is locked"
        if not account.ldap_groups & self.mapped_groups:
            return "no group matches"
        if "staff" in self.mapped_groups - account.ldap_groups:
            return "the primary group does not match"
        if account.writer != "table" and "ldap-group" in self.mapped_groups - self.ldap_groups:
            return "LDAP lacks a group that restricts, and is not optional"
        return None if account.exists or self.creates_users else "LDAP creates no user"

    def check(self, name, found):
        """Asserts that the result of `Site.log_in` is the one that the writers have decided."""
        account = self.accounts[name]
        why = f"it is closed by {sorted(account.closed_by)}" if account.closed_by else self.why_ldap_refuses(account)
        if why is None and account.writer != "table":
            account.writer = "ldap"
            account.is_suspended |= account.follow(frozenset(account.ldap_groups & self.mapped_groups))
        if why is None and account.is_suspended:
            why = "its source has changed a held field"

        if found is None:
            assert why or account.may_be_suspended, f"{name} is refused, although all writers allow the login"
            return
        assert why is None, f"{name} has logged in, although {why}"

        expected = ((account.gives ^ account.owed) | account.edits) - {"staff"}
        wrong = (found ^ expected) - (account.may_give - account.owed)
        assert not wrong, f"{name} has {sorted(found)}, and its writers gave {sorted(expected)}"
