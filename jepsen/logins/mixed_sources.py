"""One node whose users have several sources at once: a SQL table, OpenLDAP, an admin and a tenant.

Each restriction forbids uploads to the folder of its own name. So a login's transfers show which ones are in force.
"""

import contextlib
import ftplib
import json
import sqlite3
from dataclasses import dataclass

from revocation_sources import CONTENT, LDAP_SERVER, MOUNT, modify, write_bind_password
from support.cluster import PROGRAM, Client
from support.directories import OpenLdap
from support.ftp_clients import PASSWORD, Ftp
from support.ftp_cluster import FtpCluster
from support.logins import CUT
from support.processes import CommandFailed, run
from support.servers import ok
from support.tenants import Tenant

RESTRICTING_GROUPS = ["table-group", "ldap-group", "common-group", "admin-group"]
# These are entries in the user's own permissions.
RULES = ["table-rule", "admin-rule", "tenant-rule"]
RESTRICTIONS = frozenset(RESTRICTING_GROUPS + RULES)
# `staff` has only a session limit, and `share` only a mount.
LDAP_GROUPS = ["staff", "share", "ldap-group", "common-group"]
WAYS = ["ftp", "sftp by password", "sftp by key"]

MAPPINGS = {
    "staff": "primary = true, optional = true",
    "share": "optional = false",
    "ldap-group": "optional = false",
    "common-group": "optional = true",
}
DIRECTORY = """
[[directory]]
name = 'corp'
kind = 'ldap'
home_below = '{homes}'
ca_file = '{ldap.folder}/ldap.pem'
groups = [{groups}]
{more}
{server}
id_attribute = 'uid'
require_group = true
"""
COLUMNS = ["username", "home_dir", "status", "role", "permissions", "groups", "filters"]


@dataclass(frozen=True)
class Row:
    is_open: bool = True
    is_refused: bool = False
    """The row has a field that restricts nothing, and that no import accepts."""
    has_role: bool = False
    gives: frozenset = frozenset()
    """Groups, and `table-rule`."""


class Ldap(OpenLdap):
    def start(self):
        super().start()
        write_bind_password(self)
        for group in LDAP_GROUPS:
            self.add_group(group)

    def add_group(self, group):
        self.add(f"cn={group},o=test", "objectClass: groupOfNames", "member: o=test")

    def delete_group(self, group):
        self.tool("ldapdelete", f"cn={group},o=test")

    def set_member(self, name, group, is_member):
        modify(self, f"cn={group},o=test", "add" if is_member else "delete", "member", f"uid={name},ou=ldaps,o=test")

    def set_locked(self, name, is_locked):
        modify(self, f"uid={name},ou=ldaps,o=test", "replace", "l", "locked" if is_locked else "open")


class Site(FtpCluster):
    def start(self, ldap, waits_for_import=False, nodes=1):
        self.ldap, self.waits_for_import, self.homes = ldap, waits_for_import, self.folder / "files/corp"
        settings = "[sftp]\ndurability = 'none'\nfile_events = false\n"
        per_node = dict.fromkeys(range(nodes), self.directory(LDAP_GROUPS))
        super().start(settings, nodes=nodes, per_node=per_node, listeners={"off": {"tls": "off"}})

        share = self.folder / "files/share"
        share.mkdir()
        (share / "file").write_text(CONTENT)
        ok(self.rest("POST", "folders", {"name": "share", "mapped_path": str(share)}))
        ok(self.rest("POST", "groups", {"name": "share", "virtual_folders": [MOUNT]}))
        ok(self.rest("POST", "groups", {"name": "staff", "user_settings": {"max_sessions": 100}}))
        for group in RESTRICTING_GROUPS:
            ok(self.rest("POST", "groups", {"name": group, "user_settings": {"permissions": {f"/{group}": ["list"]}}}))
        ok(self.rest("POST", "roles", {"name": "tenant"}))
        self.tenant = Tenant(self, "tenant")

        self.url_file = self.folder / "crm.url"
        self.url_file.touch(0o600)
        self.url_file.write_text(f"sqlite:{self.folder}/crm.db\n")
        self.sql(f"CREATE TABLE partners ({', '.join(map(json.dumps, COLUMNS))})")
        # A round fails if all rows are missing or refused.
        self.write_row("stays", Row())

    def directory(self, mapped):
        groups = [f"{{name = '{group}', member_of = 'cn={group},o=test', {MAPPINGS[group]}}}" for group in mapped]
        more = "after_import = 'crm'" if self.waits_for_import else ""
        server = LDAP_SERVER.format(ldap=self.ldap)
        return DIRECTORY.format(homes=self.homes, ldap=self.ldap, groups=", ".join(groups), more=more, server=server)

    def add_person(self, name):
        self.ldap.person(name, "ldaps", f"description: {self.public_key}")

    def sql(self, statement, *values):
        with contextlib.closing(sqlite3.connect(self.folder / "crm.db", isolation_level=None)) as database:
            database.execute("PRAGMA synchronous = OFF")
            database.execute(statement, values)

    def write_row(self, name, row):
        """Replaces a user's row. `None` deletes it."""
        self.sql("DELETE FROM partners WHERE username = ?", name)
        if row is None:
            return

        permissions = {"/": ["*"]} | {f"/{rule}": ["list"] for rule in row.gives.intersection(RULES)}
        groups = [{"name": group, "type": 2} for group in sorted(row.gives.difference(RULES))]
        filters = {"additional_emails": ["office@example.com"]} if row.is_refused else {}
        cells = [name, str(self.homes / name), int(row.is_open), "tenant" if row.has_role else ""]
        self.sql(
            "INSERT INTO partners VALUES (?, ?, ?, ?, ?, ?, ?)",
            *cells,
            *map(json.dumps, [permissions, groups, filters]),
        )

    def import_words(self):
        source = ["--source", "crm", "--url-file", self.url_file, "--table", "partners", "--checked-by", "corp"]
        fields = [*(f"--field={column}={column}" for column in COLUMNS), f"--set=public_keys={self.public_key}"]
        applying = ["--plan", self.folder / "crm.plan", "--skip-refused", "--disable-at-most", 100, "--apply"]
        connection = ["--endpoint", self.admins[0], "--token-file", self.folder / "admin.token"]
        return ["import", "sql", *source, *fields, *applying, *connection]

    def run_round(self, *options):
        """Returns all that the command prints."""
        return run("sh", "-c", '"$@" 2>&1', "sh", PROGRAM, *self.import_words(), *options)

    def set_status(self, who, name, is_open):
        """Returns whether the node accepts the change from `who`, which is `admin` or `tenant`."""
        token = self.folder / "editor.token"
        token.touch(0o600)
        token.write_text(self.tenant.token if who == "tenant" else self.token)
        change = ["user", "update", name, "--enable" if is_open else "--disable"]
        try:
            run(PROGRAM, *change, "--endpoint", self.admins[0], "--token-file", token)
        except CommandFailed:
            return False
        return True

    def set_restriction(self, who, name, restriction, is_set):
        """Edits one entry of the record that `who` is shown, as a script does. Returns it, if the node accepts it."""
        rest = self.tenant.rest if who == "tenant" else self.rest
        shown = rest("GET", f"users/{name}")
        if not shown.ok:
            return None

        user = shown.json()
        user["groups"] = [group for group in user.get("groups", []) if group["name"] != restriction]
        user["permissions"].pop(f"/{restriction}", None)
        if is_set and restriction in RULES:
            user["permissions"][f"/{restriction}"] = ["list"]
        elif is_set:
            user["groups"].append({"name": restriction, "type": 2})
        return user if rest("PUT", f"users/{name}", user).ok else None

    def log_in(self, name, way="ftp"):
        """Returns the restrictions that stop an upload, and `share` if its file can be read. `None` is a refusal."""
        client = self.connect(name, way)
        if client is None:
            return None

        try:
            for folder in RESTRICTIONS:
                (self.homes / name / folder).mkdir(exist_ok=True)
            found = {folder for folder in RESTRICTIONS if is_denied(client.write, f"/{folder}/file", b"x")}
            return found if is_denied(client.read, "/share/file") else found | {"share"}
        finally:
            client.leave()

    def connect(self, name, way):
        if way == "ftp":
            client = Ftp(self.listeners[0]["off"])
            client.ask(f"USER {name}")
            if client.ask(f"PASS {PASSWORD}").startswith("230"):
                return client
            client.close()
            return None

        # The node hangs up on a client that it tells to try again later.
        with contextlib.suppress(*CUT):
            return self.client(name) if way == "sftp by key" else Client.log_in(self.ports[0], name, password=PASSWORD)
        return None


@contextlib.contextmanager
def serving(folder, waits_for_import=False):
    """Runs LDAP and a node, and yields the `Site`."""
    for name in ["ldap", "site"]:
        (folder / name).mkdir()
    with (
        contextlib.contextmanager(Ldap(folder / "ldap").serve)() as ldap,
        contextlib.contextmanager(Site(folder / "site").serve)(ldap, waits_for_import) as site,
    ):
        yield site


def is_denied(transfer, *arguments):
    try:
        transfer(*arguments)
    except (ftplib.error_perm, PermissionError, FileNotFoundError):
        return True
    return False
