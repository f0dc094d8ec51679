"""One node with every source of accounts, and an account at each source from which access can be taken."""

import json
import uuid

from support.directories import Hooks, attempt, whole
from support.ftp_clients import PASSWORD
from support.ftp_cluster import PASSWORD_HASH
from support.logins import get_token, new_admin
from support.openid import Provider
from support.portal_cluster import PortalCluster
from support.servers import ok
from test_login_certificates import new_key

CONTENT = "the quarter's figures"
MOUNT = {"name": "share", "virtual_path": "/share"}
# The fields by which a user or a group restricts access to /share/file.
RESTRICTIONS = {
    "permission": {"permissions": {"/": ["*"], "/share": ["list"]}},
    "pattern": {"filters": {"file_patterns": [{"path": "/share", "denied_patterns": ["file*"]}]}},
    "address": {"filters": {"denied_ip": ["127.0.0.0/8"]}},
    "method": {"filters": {"denied_login_methods": ["password", "keyboard-interactive"]}},
    "ssh": {"filters": {"denied_protocols": ["SSH"]}},
    "ftp": {"filters": {"denied_protocols": ["FTP"]}},
    "http": {"filters": {"denied_protocols": ["HTTP"]}},
    "sharing": {"filters": {"web_client": ["shares-disabled"]}},
}
# The groups that give access. Each is named after the revocation that takes it away.
GRANTS = {
    "group": {"virtual_folders": [MOUNT]},
    "portal": {"user_settings": {"filters": {"portal": ["files", "links"]}}},
    "certificates": {"user_settings": {"filters": {"allow_certificates": True}}},
}
LDAP_SERVER = """
[directory.ldap]
url = '{ldap.urls[ldaps]}'
base_dn = 'ou=ldaps,o=test'
bind_dn = 'cn=admin,o=test'
bind_password_file = '{ldap.folder}/password'
filter = '(&(uid=%username%)(!(l=locked)))'
key_attribute = 'description'
"""
LDAP = """
[[directory]]
name = 'ldap'
kind = 'ldap'
recheck_seconds = 1
home_below = '{homes}'
ca_file = '{ldap.folder}/ldap.pem'
groups = [{groups}]
"""
HOOK = """
[[directory]]
name = '{kind}'
kind = '{kind}'
recheck_seconds = {seconds}
hook = '{url}/{kind}'
home_below = '{homes}'
allowed_groups = ['*']
allowed_folders = ['*']
allowed_roles = ['*']
"""
# It prints what its service has left in a file, and ends with 0 even if there is none.
PROGRAM_HOOK = """
[[directory]]
name = 'program'
kind = 'external-auth'
scope = 'password'
hook = '/bin/sh'
args = ['-c', 'cat {folder}/answer.$SFTPGO_AUTHD_USERNAME.$SFTPGO_AUTHD_PASSWORD 2>/dev/null; true']
home_below = '{homes}'
"""
CONSOLE_ADMINS = "admins = [{ claim = 'groups', value = 'it', admin = 'it' }]\n"
EXTERNAL_LOGIN_SECONDS = 600


def write_bind_password(ldap):
    (ldap.folder / "password").touch(0o600)
    (ldap.folder / "password").write_text("secret\n")


def modify(ldap, dn, verb, attribute, value):
    ldap.tool("ldapmodify", input=f"dn: {dn}\nchangetype: modify\n{verb}: {attribute}\n{attribute}: {value}\n")


class Node(PortalCluster):
    def section(self, node, listeners):
        portal = super().section(node, listeners) + f"public_url = '{self.url(node)}'\n"
        console = "[admin]\npublic_url = 'http://localhost:1'\n" + self.provider.settings("admin", self.folder)
        return portal + self.provider.settings("portal", self.folder) + console + CONSOLE_ADMINS

    def start(self, ldap, etc):
        self.provider = Provider()
        self.ldap, self.etc, self.hooks = ldap, etc, Hooks()
        self.homes, self.share = self.folder / "files/homes", self.folder / "files/share"
        write_bind_password(ldap)

        groups = [*GRANTS, *RESTRICTIONS]
        mappings = [
            f"{{name = '{name}', member_of = 'cn={name},o=test', primary = {json.dumps(name == 'certificates')}}}"
            for name in groups
        ]
        settings = (LDAP + LDAP_SERVER).format(homes=self.homes, ldap=ldap, groups=", ".join(mappings))
        for kind, seconds in [("pre-login", 1), ("external-auth", EXTERNAL_LOGIN_SECONDS)]:
            settings += HOOK.format(kind=kind, seconds=seconds, url=self.hooks.url, homes=self.homes)
        settings += PROGRAM_HOOK.format(folder=self.folder, homes=self.homes)
        super().start(nodes=1, per_node={0: settings + (etc / "flotilla.toml").read_text()})

        self.share.mkdir()
        (self.share / "file").write_text(CONTENT)
        self.records = {
            "roles": [{"name": "tenant"}],
            "folders": [{"name": name, "mapped_path": str(self.share.with_name(name))} for name in ["share", "extra"]],
            "groups": [{"name": name} | fields for name, fields in GRANTS.items()],
        }
        self.run_import([])
        for name, fields in (RESTRICTIONS | {"extra": {}}).items():
            ok(self.rest("POST", "groups", {"name": name, "user_settings": fields}))
        for name in groups:
            ldap.add(f"cn={name},o=test", "objectClass: groupOfNames", "member: o=test")

        self.authority = new_key(self.folder)
        self.cli("authority", "add", "staff", "--key-file", f"{self.authority}.pub")
        admin = new_admin(self, role="tenant", permissions=["view_events", "manage_automations", "edit_users"])
        self.tenant_token = lambda: get_token(self.admins[0], admin).json()["access_token"]

    def run_import(self, users, *words):
        # An import from which all users are missing disables nobody.
        other = whole("stays", home_dir=str(self.homes / "stays"), password=PASSWORD_HASH)
        dump = self.folder / "dump.json"
        dump.write_text(json.dumps(self.records | {"users": [other, *users]}))
        options = ["--plan", dump.with_suffix(".plan"), "--checked-by", "", "--group-order", "listed"]
        self.cli("import", "sftpgo", dump, *options, *words, "--skip-refused", "--apply")


class Account:
    """An account that reads /share/file by every way in. Each subclass has a `publish` that tells its source."""

    def __init__(self, node, is_system_user=False, has_own_mount=False):
        self.node, self.id = node, "u" + uuid.uuid4().hex[:12]
        self.name = self.SYSTEM_NAME if is_system_user else self.id
        self.groups = [name for name in GRANTS if not (has_own_mount and name == "group")]
        self.exists = True
        self.fields = whole(
            self.name,
            password=PASSWORD_HASH,
            public_keys=[node.public_key],
            home_dir=str(node.homes / self.name),
            virtual_folders=[MOUNT] * has_own_mount,
            role="tenant",
        )
        self.create()

    def create(self):
        self.publish()
        self.log_in()

    def log_in(self):
        return attempt(self.node, self.name)

    def record(self):
        groups = [{"name": name, "type": 1 if name == "certificates" else 2} for name in self.groups]
        return self.fields | {"groups": groups}

    def revoke(self, kind):
        changes = {
            "disabling": {"status": 0},
            "expiry": {"expiration_date": 1_600_000_000_000},
            "password": {"password": PASSWORD_HASH[:-8] + "a" * 7 + "."},
            "key": {"public_keys": []},
            "mount": {"virtual_folders": []},
        }
        if kind == "removal":
            self.exists = False
        elif kind in GRANTS:
            self.groups.remove(kind)
        else:
            self.fields |= (changes | RESTRICTIONS)[kind]
        self.publish()

    def edit_here(self):
        """Adds an entry to each list of the user, as an admin. None of them concerns /share/file."""
        user = self.node.get(f"users/{self.name}")
        user["groups"].append({"name": "extra", "type": 2})
        user["virtual_folders"] = [*user.get("virtual_folders", []), {"name": "extra", "virtual_path": "/extra"}]
        user["permissions"]["/extra"] = ["list"]
        user["public_keys"].append(self.node.authority.with_suffix(".pub").read_text())
        user["expiration_date"] = 4_000_000_000_000
        user["filters"] |= {
            "denied_ip": ["192.0.2.0/24"],
            "denied_protocols": ["DAV"],
            "denied_login_methods": ["publickey+password"],
            "web_client": ["mfa-disabled"],
            "file_patterns": [{"path": "/extra", "denied_patterns": ["*.exe"]}],
        }
        ok(self.node.rest("PUT", f"users/{self.name}", user))

    def close(self):
        self.node.rest("DELETE", f"users/{self.name}?may_return=true")


class ByAdmin(Account):
    SYSTEM_NAME = "sys"

    def create(self):
        ok(self.node.rest("POST", "users", self.record()))

    def publish(self):
        ok(self.node.rest("PUT" if self.exists else "DELETE", f"users/{self.name}", self.record()))


class Imported(Account):
    SYSTEM_NAME = "games"

    def create(self):
        self.node.run_import([self.record()], "--overwrite", self.name)

    def publish(self):
        self.node.run_import([self.record()] * self.exists)


class InLdap(Account):
    SYSTEM_NAME = "man"

    def create(self):
        self.dn = self.node.ldap.person(self.name, "ldaps", f"description: {self.node.public_key}")
        for group in self.groups:
            modify(self.node.ldap, f"cn={group},o=test", "add", "member", self.dn)
        if self.name == self.SYSTEM_NAME:
            self.node.cli("directory", "link", self.name)
        self.log_in()

    def revoke(self, kind):
        attributes = {"disabling": "l", "password": "userPassword", "key": "description"}
        if kind == "removal":
            self.exists = False
            self.node.ldap.tool("ldapdelete", self.dn)
        elif kind == "lock":
            modify(self.node.ldap, self.dn, "add", "pwdAccountLockedTime", "000001010000Z")
        elif kind == "leaving":
            # Whoever got in without a group would find this file in place of the mount.
            (self.node.homes / self.name / "share").mkdir(parents=True, exist_ok=True)
            (self.node.homes / self.name / "share/file").write_text(CONTENT)
            for group in self.groups:
                modify(self.node.ldap, f"cn={group},o=test", "delete", "member", self.dn)
        elif kind in attributes:
            modify(self.node.ldap, self.dn, "replace", attributes[kind], "locked")
        else:
            modify(self.node.ldap, f"cn={kind},o=test", "delete" if kind in GRANTS else "add", "member", self.dn)

    def close(self):
        super().close()
        if self.name == self.SYSTEM_NAME:
            for group in GRANTS | RESTRICTIONS:
                modify(self.node.ldap, f"cn={group},o=test", "replace", "member", "o=test")
            if self.exists:
                self.revoke("removal")


class ByPreLogin(Account):
    SYSTEM_NAME = "lp"

    def publish(self):
        self.node.hooks.answers["pre-login", self.name] = lambda _: self.record() if self.exists else 403


class ByExternalAuth(Account):
    SYSTEM_NAME = "mail"

    def publish(self):
        self.node.hooks.answers["external-auth", self.name] = self.answer

    def answer(self, asked):
        if "-cert-v01@openssh.com " in asked["public_key"]:
            is_right = True
        elif asked["public_key"]:
            is_right = any(key.startswith(asked["public_key"].strip()) for key in self.fields["public_keys"])
        else:
            is_right = (asked["password"], self.fields["password"]) == (PASSWORD, PASSWORD_HASH)
        return self.record() if self.exists and is_right else 403


# They have the order of the manual's columns.
SOURCES = {
    "admin": ByAdmin,
    "import": Imported,
    "ldap": InLdap,
    "pre-login": ByPreLogin,
    "external-auth": ByExternalAuth,
}
