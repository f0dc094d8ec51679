"""Says what a login may do, from what each source has said. It knows nothing of the node's records.

The table's word counts from the next round on. The word of LDAP, an admin or a tenant counts at once.
"""

from dataclasses import dataclass, field

from mixed_sources import LDAP_GROUPS, RESTRICTIONS, Row


@dataclass
class Account:
    exists: bool = False
    """A round or a login has created the user."""
    closed_by: set = field(default_factory=set)
    edits: set = field(default_factory=set)
    """The restrictions that an admin or a tenant has set."""
    ldap_groups: set = field(default_factory=set)
    is_locked: bool = False

    row: Row | None = None
    """The row that the last round read."""
    imported: Row | None = None
    """The last row that a round read and did not refuse."""
    was_open_in_table: bool = True
    table_surely_gives: frozenset = frozenset()
    table_possibly_gives: frozenset = frozenset()
    table_may_refuse: bool = False
    """The rules allow both a login and its refusal, until a round imports an open row."""

    def read(self, row):
        """Takes the table's word from a round."""
        before, self.row = self.row, row
        if row and not row.is_refused:
            self.exists, self.imported = True, row
        if not self.exists or not (row or before or self.imported):
            return

        if row and row.is_open:
            self.closed_by.discard("table")
        elif row is None and self.imported is None:
            # The table has dropped a row that it never got in, so only the directory speaks of this user.
            self.closed_by.discard("table")
            self.table_surely_gives = frozenset()
        elif self.was_open_in_table:
            self.closed_by.add("table")
        self.was_open_in_table = bool(row and row.is_open) or not (row or self.imported)

        if row is None or not row.is_open:
            # A round may close the account again after an admin has opened it.
            self.table_may_refuse = True
        elif row.is_refused:
            # A round suspends the user if it cannot apply a change, and a refused row need not open an account.
            self.table_may_refuse |= self.imported is None or row.gives != self.imported.gives
        else:
            self.table_may_refuse = False

        if row and row.is_refused:
            # What the row takes away must arrive, and what it gives need not.
            self.table_surely_gives = row.gives & (RESTRICTIONS | self.table_surely_gives)
            self.table_possibly_gives = row.gives | (RESTRICTIONS & self.table_possibly_gives)
        elif row:
            self.table_surely_gives = self.table_possibly_gives = row.gives

    def open_as_admin(self):
        self.closed_by.clear()
        self.table_may_refuse = False
        # This also lifts a suspension, which has stood in for the restrictions of a refused row.
        self.table_surely_gives &= self.imported.gives if self.imported else frozenset()


class Judge:
    def __init__(self, waits_for_import):
        self.accounts = {}
        self.ldap_groups = set(LDAP_GROUPS)
        self.mapped_groups = set(LDAP_GROUPS)
        self.why_nobody_is_created = "the first round is still to come" if waits_for_import else None
        self.may_create_nobody = False

    def read_table(self, rows):
        for name, account in self.accounts.items():
            account.read(rows.get(name))

        refused = [account for account in self.accounts.values() if account.row and account.row.is_refused]
        lacks_user = any(not account.exists for account in refused)
        self.why_nobody_is_created = "a refused row has no user" if lacks_user else None
        self.may_create_nobody = any(account.imported is None for account in refused)

    def why_refused(self, account):
        """Returns why a login must fail, or `None`."""
        if account.closed_by:
            return f"the account is closed by: {', '.join(sorted(account.closed_by))}"
        if account.is_locked:
            return "the entry is locked"
        if not account.ldap_groups & self.mapped_groups:
            return "no group matches"
        if "staff" in self.mapped_groups - account.ldap_groups:
            return "the primary group does not match"
        if "ldap-group" in self.mapped_groups - self.ldap_groups:
            return "LDAP lacks a group that restricts, and is not optional"
        return None if account.exists else self.why_nobody_is_created

    def check(self, name, found):
        """Asserts that the result of `Site.log_in` is one that the sources allow."""
        account = self.accounts[name]
        why = self.why_refused(account)
        if found is None:
            is_in_doubt = account.table_may_refuse if account.exists else self.may_create_nobody
            assert why or is_in_doubt, f"{name} is refused, although all sources allow the login"
            return

        assert why is None, f"{name} has logged in, although {why}"
        account.exists = True

        others_give = account.edits | (account.ldap_groups & self.mapped_groups) - {"staff"}
        lost = (others_give | account.table_surely_gives) - found
        assert not lost, f"{name} lacks {sorted(lost)}, which a source gives"
        kept = found - others_give - account.table_possibly_gives
        assert not kept, f"{name} has {sorted(kept)}, which no source gives"
