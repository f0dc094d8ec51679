"""The steps that a test can take. Each changes a real source, tells the judge, and prints itself as a line of Python."""

import functools
from dataclasses import replace

from mixed_judge import Account, Judge
from mixed_sources import Row


def step(method):
    @functools.wraps(method)
    def printed(self, *arguments, **options):
        words = [*map(repr, arguments), *(f"{key}={value!r}" for key, value in options.items())]
        print(f"story.{method.__name__}({', '.join(words)})")
        return method(self, *arguments, **options)

    return printed


class Story:
    def __init__(self, site):
        self.site, self.judge, self.rows = site, Judge(site.waits_for_import), {}
        self.accounts = self.judge.accounts

    @step
    def add_person(self, name, *groups):
        self.site.add_person(name)
        for group in groups:
            self.site.ldap.set_member(name, group, True)
        self.accounts[name] = Account(ldap_groups=set(groups))

    @step
    def set_member(self, name, group, is_member):
        self.site.ldap.set_member(name, group, is_member)
        include(self.accounts[name].ldap_groups, group, is_member)

    @step
    def set_locked(self, name, is_locked):
        self.site.ldap.set_locked(name, is_locked)
        self.accounts[name].is_locked = is_locked

    @step
    def delete_ldap_group(self, group):
        self.site.ldap.delete_group(group)
        self.judge.ldap_groups.remove(group)
        for account in self.accounts.values():
            account.ldap_groups.discard(group)

    @step
    def add_ldap_group(self, group):
        self.site.ldap.add_group(group)
        self.judge.ldap_groups.add(group)

    @step
    def map_groups(self, *groups):
        self.site.configure(0, self.site.directory(groups))
        self.site.restart(0)
        self.judge.mapped_groups = set(groups)

    @step
    def write_row(self, name, **changes):
        row = replace(self.rows.get(name, Row()), **changes)
        self.rows[name] = replace(row, gives=frozenset(row.gives))
        self.site.write_row(name, self.rows[name])

    @step
    def delete_row(self, name):
        del self.rows[name]
        self.site.write_row(name, None)

    @step
    def run_round(self, overwritten=None):
        for line in self.site.run_round(*["--overwrite", overwritten] if overwritten else []).splitlines():
            if any(name in line.split() for name in self.accounts):
                print(f"# {line}")
        self.judge.read_table(self.rows, overwritten)

    @step
    def close(self, who, name):
        if self.is_accepted(who, name, self.site.set_status(who, name, is_open=False)):
            self.accounts[name].closed_by.add(who)

    @step
    def open(self, who, name):
        account = self.accounts[name]
        answer = self.site.set_status(who, name, is_open=True)
        if who == "admin" and (account.is_suspended or account.may_be_suspended) and not answer:
            print("# refused until an admin chooses a side")
            return

        is_accepted = self.is_accepted(who, name, answer)
        if who == "admin" and is_accepted:
            assert not account.is_suspended, "enabling has ended the suspension for a held field"
            account.open_as_admin()
        # The node may refuse a tenant only while another source has the account closed.
        elif is_accepted or account.closed_by == {"tenant"}:
            account.closed_by.discard("tenant")

    @step
    def set_restriction(self, who, name, restriction, is_set):
        account = self.accounts[name]
        sent = self.site.set_restriction(who, name, restriction, is_set)
        if self.is_accepted(who, name, sent is not None):
            include(account.edits, restriction, is_set)
            if account.closed_by == {"table"}:
                account.closed_by.add(who)

    def is_accepted(self, who, name, answer):
        if not answer:
            print("# refused")
        if who == "admin":
            assert answer == self.accounts[name].exists, "an admin can edit a user exactly if a source has created it"
        return answer

    @step
    def log_in(self, name, way="ftp"):
        found = self.site.log_in(name, way)
        print("# refused" if found is None else f"# {sorted(found)}")
        self.judge.check(name, found)
        return found


def include(members, member, is_included):
    if is_included:
        members.add(member)
    else:
        members.discard(member)
