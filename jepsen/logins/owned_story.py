"""Goes on with a story after both switches are set: `credentials_only` and `--owns-users`.

The judge needs no history. A user has the rights of the row that the last round read, or is kept out.
"""

import json

from mixed_sources import RESTRICTIONS, Row
from mixed_story import Story, step
from revocation_sources import LDAP_SERVER

DIRECTORY = """
[[directory]]
name = 'corp'
kind = 'ldap'
credentials_only = true
ca_file = '{ldap.folder}/ldap.pem'
{server}
id_attribute = 'uid'
"""


class OwnedStory(Story):
    def __init__(self, earlier: Story) -> None:
        self.site, self.judge, self.rows, self.accounts = earlier.site, earlier.judge, earlier.rows, earlier.accounts
        self.read_rows: dict[str, Row] = {}
        """The rows that the last round read."""
        self.takeovers = 0

        ldap = self.site.ldap
        server = LDAP_SERVER.format(ldap=ldap).replace("key_attribute = 'description'\n", "")
        self.site.configure(0, DIRECTORY.format(ldap=ldap, server=server))
        self.site.restart(0)
        self.run_round("--owns-users", "--drop-edits")

        # Of the earlier story, only the closed accounts and the users without a row still count.
        self.strangers = set()
        for name, account in self.accounts.items():
            account.closed_by.discard("table")
            if self.exists(name) and "owned_by_import" not in json.loads(self.site.cli("user", "show", name)):
                self.strangers.add(name)

    def exists(self, name: str) -> bool:
        return self.site.rest("GET", f"users/{name}").ok

    @step
    def run_round(self, *options: str) -> None:
        self.site.run_round(*options)
        self.read_rows = dict(self.rows)

    @step
    def undo_and_repeat(self) -> None:
        """The undo may end the ownership and bring edits back, so the next round asks for it again."""
        self.site.cli("import", "undo", "crm")
        for name, account in self.accounts.items():
            if account.closed_by:
                assert self.site.log_in(name) is None, "an undo opens nothing that an admin or a tenant has closed"

        self.run_round("--owns-users", "--drop-edits")

    @step
    def take_over_and_back(self, name: str, restriction: str) -> None:
        row = self.rows.get(name)
        if name in self.strangers or not self.exists(name) or row is None or row.is_refused:
            return

        self.site.cli("user", "take-over", name)
        was_closed = not self.is_open_in_table(name)
        found = self.log_in(name)
        if was_closed and found is None:
            self.accounts[name].closed_by.add("admin")

        assert self.site.set_restriction("admin", name, restriction, is_set=True), "an admin can edit its own user"
        self.run_round("--overwrite", name)

        # An undo of that run would restore the takeover, which the judge does not know. So another run follows it.
        self.takeovers += 1
        self.site.write_row(f"added{self.takeovers}", Row())
        self.run_round()

    @step
    def close(self, who: str, name: str) -> None:
        if self.site.set_status(who, name, is_open=False):
            self.accounts[name].closed_by.add(who)

    @step
    def open(self, who: str, name: str) -> None:
        closed_by = self.accounts[name].closed_by
        if self.site.set_status(who, name, is_open=True):
            closed_by -= {"admin", "tenant"} if who == "admin" else {"tenant"}
            row = self.read_rows.get(name)
            assert name in self.strangers or (row is not None and row.is_open), "only the table opens what it closed"
        elif who == "admin" and name not in self.strangers:
            assert not self.is_open_in_table(name), "an admin can enable a user whom its row admits"

    @step
    def set_restriction(self, who: str, name: str, restriction: str, is_set: bool) -> None:
        if name in self.strangers or not self.exists(name):
            return

        # A user whose row is refused is suspended with its earlier edits. Setting one of them again would be no change.
        user = json.loads(self.site.cli("user", "show", name))
        is_new = f"/{restriction}" not in user.get("effective", user)["permissions"]
        assert not self.site.set_restriction(who, name, restriction, is_new), "nobody else edits an owned user"

    def is_open_in_table(self, name: str) -> bool:
        row = self.read_rows.get(name)
        return row is not None and row.is_open and not row.is_refused

    @step
    def log_in(self, name: str, way: str = "ftp") -> set[str] | None:
        found = self.site.log_in(name, way)
        print("# refused" if found is None else f"# {sorted(found)}")

        account, row = self.accounts[name], self.read_rows.get(name)
        is_kept_out = account.is_locked or account.closed_by or name in self.strangers
        if found is None:
            assert is_kept_out or not self.is_open_in_table(name), "nothing keeps this user out"
        elif is_kept_out or row is None or not row.is_open:
            raise AssertionError("this user should be kept out")
        elif row.is_refused:
            # Such a row takes rights away, and gives none.
            assert found >= row.gives & RESTRICTIONS and ("share" in row.gives or "share" not in found)
            assert found <= {"table-group", "table-rule", "common-group", "share"}
        else:
            assert found == row.gives
        return found
