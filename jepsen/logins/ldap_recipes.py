"""The LDAP recipes of the manual, the servers that they are written for, and a node that follows one."""

import re
from pathlib import Path

from support.ftp_clients import PASSWORD
from support.ftp_cluster import FtpCluster, make_certificate
from support.processes import Processes, free_port, run, soon
from support.servers import ok

MANUAL = (Path(__file__).parents[2] / "docs/directories.md").read_text()
OPENLDAP, ACTIVE_DIRECTORY = re.findall(r"```toml\n(.*?)```", MANUAL, re.DOTALL)[:2]
CREDENTIALS_ONLY = re.search(r"## A table whose passwords LDAP checks.*?```toml\n(.*?)```", MANUAL, re.DOTALL)[1]
BASE, SERVICE_PASSWORD = "dc=example,dc=com", "Service-password-1"
SLAPD = """include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/nis.schema
attributetype ( 1.3.6.1.4.1.24552.500.1.1.1.13 NAME 'sshPublicKey' SYNTAX 1.3.6.1.4.1.1466.115.121.1.40 )
modulepath /usr/lib/ldap
moduleload back_mdb
{modules}
TLSCertificateFile {folder}/ldap-ca.pem
TLSCertificateKeyFile {folder}/ldap-ca.key
database mdb
dbnosync
suffix {base}
rootdn cn=admin,{base}
rootpw secret
directory {folder}
access to dn.exact="cn=hidden,ou=groups,{base}" attrs=member by * none
access to * by dn.exact="cn=flotilla,{base}" read by anonymous auth
{overlays}
"""
OVERLAYS = f"overlay memberof\noverlay ppolicy\nppolicy_default cn=policy,{BASE}"


class LdapServer(Processes):
    def change(self, dn, *lines):
        """Adds an entry, unless the lines name another change."""
        login = ["-x", "-H", self.url, "-o", "tls_reqcert=never", *self.admin]
        run("ldapmodify", "-a", *login, input="\n".join([f"dn: {dn}", *lines, ""]))
        return dn

    def replace(self, dn, attribute, *values):
        self.change(dn, "changetype: modify", f"replace: {attribute}", *(f"{attribute}: {one}" for one in values))


class ExampleLdap(LdapServer):
    admin = ("-D", f"cn=admin,{BASE}", "-w", "secret", "-e", "relax")

    def start(self, has_overlays):
        self.url = f"ldaps://127.0.0.1:{free_port()}"
        make_certificate(self.folder / "ldap-ca.pem")
        modules, overlays = ("moduleload memberof\nmoduleload ppolicy", OVERLAYS) if has_overlays else ("", "")
        (self.folder / "conf").write_text(
            SLAPD.format(folder=self.folder, base=BASE, modules=modules, overlays=overlays)
        )
        self.spawn("slapd", "/usr/sbin/slapd", "-d0", "-f", "conf", "-h", self.url)
        soon(lambda: self.change(BASE, "objectClass: domain"), 20)
        for unit in ["people", "groups"]:
            self.change(f"ou={unit},{BASE}", "objectClass: organizationalUnit")
        self.change(f"cn=flotilla,{BASE}", "objectClass: person", "sn: service", f"userPassword: {SERVICE_PASSWORD}")
        if has_overlays:
            policy = ["pwdAttribute: userPassword", "pwdLockout: TRUE", "pwdMaxFailure: 2", "pwdLockoutDuration: 3600"]
            self.change(f"cn=policy,{BASE}", "objectClass: device", "objectClass: pwdPolicy", *policy)

    def person(self, name, *lines, below=f"ou=people,{BASE}"):
        classes = ["objectClass: account", "objectClass: extensibleObject"]
        return self.change(f"uid={name},{below}", *classes, f"userPassword: {PASSWORD}", *lines)

    def group(self, name, member):
        return self.change(f"cn={name},ou=groups,{BASE}", "objectClass: groupOfNames", f"member: {member}")

    def rename(self, dn, name):
        self.change(dn, "changetype: modrdn", f"newrdn: uid={name}", "deleteoldrdn: 1")
        return f"uid={name},ou=people,{BASE}"


class SambaDomain(LdapServer):
    """It needs root, because its ports are fixed."""

    url, admin = "ldaps://127.0.0.1", ("-D", "Administrator@example.com", "-w", SERVICE_PASSWORD)

    def start(self):
        make_certificate(self.folder / "ldap-ca.pem")
        self.conf = self.folder / "etc/smb.conf"
        options = {"interfaces": "127.0.0.1", "bind interfaces only": "yes", "server services": "ldap"}
        options |= {
            f"tls {key}": self.folder / f"ldap-ca.{end}" for key, end in [("certfile", "pem"), ("keyfile", "key")]
        }
        options |= {"tls cafile": self.folder / "ldap-ca.pem", "log file": self.folder / "log"}
        options |= dict.fromkeys(["pid directory", "ncalrpc dir"], self.folder / "run")
        options |= {"xattr_tdb:file": self.folder / "xattr.tdb", "vfs objects": "dfs_samba4 acl_xattr xattr_tdb"}
        domain = [
            "--realm=EXAMPLE.COM",
            "--domain=EXAMPLE",
            "--host-name=dc1",
            "--host-ip=127.0.0.1",
            "--dns-backend=NONE",
        ]
        settings = [f"--option={key}={value}" for key, value in options.items()]
        run(
            "samba-tool",
            "domain",
            "provision",
            f"--targetdir={self.folder}",
            f"--adminpass={SERVICE_PASSWORD}",
            *domain,
            *settings,
        )
        self.tool("user", "create", "flotilla", SERVICE_PASSWORD)
        self.spawn("samba", "/usr/sbin/samba", "-i", "-M", "single", "-s", self.conf, *settings)
        soon(lambda: self.change(f"CN=SFTP,CN=Users,{BASE}", "objectClass: group"), 60)

    def tool(self, *words):
        run("samba-tool", *words, "-s", self.conf, "-H", self.folder / "private/sam.ldb")


class RecipeNode(FtpCluster):
    """Only the recipe's hosts and paths are replaced. Its first server is down."""

    def localize(self, recipe, server):
        (password := server.folder / "ldap.password").write_text(SERVICE_PASSWORD)
        password.chmod(0o600)
        recipe = re.sub(r"ldaps://\w+1\.example\.com", f"ldaps://127.0.0.1:{free_port()}", recipe)
        recipe = re.sub(r"ldaps://\w+2\.example\.com", server.url, recipe)
        recipe = recipe.replace("/etc/flotilla", str(server.folder))
        return recipe.replace("/srv/flotilla", str(self.folder / "files"))

    def start(self, recipe, server):
        directory = self.localize(recipe, server)
        super().start("[sftp.penalties]\nexempt = ['127.0.0.1']\n", nodes=1, per_node={0: directory})
        ok(self.rest("POST", "folders", {"name": "books", "mapped_path": str(self.files.folder / "books")}))
        settings = {"filters": {"allow_certificates": True}}
        ok(self.rest("POST", "groups", {"name": "partners", "user_settings": settings}))
        books = {"name": "books", "virtual_path": "/books"}
        ok(self.rest("POST", "groups", {"name": "auditors", "virtual_folders": [books]}))

    def check(self, name):
        return self.get(f"directories/names/{name}")[-1]
