"""A real OpenLDAP, an operator's hooks, and a cluster that asks them all."""

import contextlib
import email
import email.policy
import json
import shlex
import threading
from collections import defaultdict
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlsplit

from support.ftp_clients import PASSWORD, Ftp
from support.ftp_cluster import FtpCluster, make_certificate
from support.processes import Processes, free_port, run, soon

SLAPD = """include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
modulepath /usr/lib/ldap
moduleload back_mdb
moduleload memberof
moduleload ppolicy
TLSCertificateFile {folder}/ldap.pem
TLSCertificateKeyFile {folder}/ldap.key
security tls=1
allow bind_anon_dn
database mdb
dbnosync
suffix o=test
rootdn cn=admin,o=test
rootpw secret
directory {folder}
access to * by users read by anonymous auth
overlay memberof
overlay ppolicy
"""
# It saves its environment, and runs the script that a test has left for the user.
PROGRAM = r"""#!/bin/sh
name=${SFTPGO_AUTHD_USERNAME:-$(echo "$SFTPGO_LOGIND_USER" | sed 's/.*"username":"\([^"]*\)".*/\1/')}
script="$SCRIPTS/$1.$name"
if [ -f "$script" ]; then env -0 > "$script.env"; . "$script"; fi
"""


ACCEPTED, UNAVAILABLE, REFUSED = "230", "421", "530"


def attempt(nodes, name, password=PASSWORD, node=0, source=None):
    """Returns the reply code of an FTP login."""
    with contextlib.closing(Ftp(nodes.listeners[node]["off"], source=source)) as ftp:
        ftp.ask(f"USER {name}")
        return ftp.ask(f"PASS {password}")[:3]


def whole(name, **fields):
    return {"username": name, "status": 1, "permissions": {"/": ["*"]}} | fields


def reason(nodes, name):
    """Returns why the last login under a name was refused."""
    return soon(lambda: nodes.get(f"logins/refused?username={name}")["logins"][0]["reason"], 20)


class OpenLdap(Processes):
    """It demands TLS. Like Active Directory, it takes an empty password as an anonymous bind."""

    def start(self):
        self.urls = {scheme: f"{scheme}://127.0.0.1:{free_port()}" for scheme in ["ldaps", "ldap"]}
        make_certificate(self.folder / "ldap.pem")
        (self.folder / "slapd.conf").write_text(SLAPD.format(folder=self.folder))
        self.launch()
        self.add("o=test", "objectClass: organization")
        for scheme in self.urls:
            self.add(f"ou={scheme},o=test", "objectClass: organizationalUnit")

    def launch(self):
        self.spawn("slapd", "/usr/sbin/slapd", "-d0", "-f", "slapd.conf", "-h", " ".join(self.urls.values()))
        soon(lambda: self.tool("ldapwhoami"), 20)

    def tool(self, name, *words, **options):
        login = ["-x", "-H", self.urls["ldaps"], "-o", "tls_reqcert=never", "-D", "cn=admin,o=test", "-w", "secret"]
        return run(name, *login, *words, **options)

    def add(self, dn, *lines):
        self.tool("ldapadd", input="\n".join([f"dn: {dn}", *lines, ""]))
        return dn

    def person(self, name, unit, *lines):
        classes = ["objectClass: account", "objectClass: simpleSecurityObject"]
        return self.add(f"uid={name},ou={unit},o=test", *classes, f"userPassword: {PASSWORD}", *lines)


class Hooks(ThreadingHTTPServer):
    """Serves the HTTP directories. `answers` maps a directory and a name to a function from question to answer."""

    request_queue_size = 64

    def __init__(self):
        super().__init__(("127.0.0.1", 0), HookHandler)
        self.url, self.answers, self.asked = f"http://127.0.0.1:{self.server_port}", {}, defaultdict(list)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, *_):
        """A node hangs up on an answer that is late or long."""


class HookHandler(BaseHTTPRequestHandler):
    def do_POST(self):
        url, body = urlsplit(self.path), self.rfile.read(int(self.headers["content-length"]))
        directory = url.path[1:]
        question = self.form(body) if directory == "grid" else json.loads(body) | dict(parse_qsl(url.query))
        key = directory, question.get("username") or question["email"]
        self.server.asked[key].append(question)
        answer = self.server.answers.get(key, lambda _: b"0" if directory == "grid" else b"")(question)
        status, body = (answer, b"") if isinstance(answer, int) else (200, answer)
        self.send_response_only(status)
        self.end_headers()
        self.wfile.write(body if isinstance(body, bytes) else json.dumps(body).encode())

    def form(self, body):
        head = f"Content-Type: {self.headers['content-type']}\r\n\r\n".encode()
        parts = email.message_from_bytes(head + body, policy=email.policy.HTTP).iter_parts()
        return {part.get_param("name", header="content-disposition"): part.get_content() for part in parts}


class ScriptedHooks:
    """Sets the answers of a server's `hooks`, and of the programs that read its `scripts`."""

    def answer(self, directory, name, answer):
        self.hooks.answers[directory, name] = answer if callable(answer) else lambda _: answer

    def script(self, directory, name, text):
        (self.scripts / f"{directory}.{name}").write_text(text)

    def says(self, directory, name, text):
        """Makes a URL or a program answer with `text`."""
        if directory.endswith("-program"):
            self.script(directory, name, f"printf %s {shlex.quote(text)}")
        else:
            self.answer(directory, name, text.encode())


class DirectoryCluster(FtpCluster, ScriptedHooks):
    """Two nodes. The second lacks the programs, and does not trust the certificate of the StartTLS server."""

    def start(self, ldap, gateway):
        self.hooks, self.homes, self.scripts = Hooks(), self.folder / "files/outside", ldap.folder
        program, environment, password = (self.scripts / name for name in ["hook", "environment", "password"])
        for file, text in [(program, PROGRAM), (environment, f"SCRIPTS={self.scripts}\n"), (password, "secret\n")]:
            file.write_text(text)
            file.chmod(0o700)

        def section(name, kind, **keys):
            keys = {"name": name, "kind": kind, "home_below": self.homes} | keys
            return "[[directory]]\n" + "".join(f"{key} = {json.dumps(one, default=str)}\n" for key, one in keys.items())

        def web(name, kind, **keys):
            return section(name, kind, hook=f"{self.hooks.url}/{name}", **keys)

        def local(name, kind):
            return section(name, kind, hook=program, args=[name], env_file=environment)

        def server(scheme, ca_file=ldap.folder / "ldap.pem"):
            return section(scheme, "ldap", ca_file=ca_file) + (
                "groups = [{name = 'staff', primary = true}, {name = 'audit', member_of = 'CN=audit, o=test'}]\n"
                f"[directory.ldap]\nurl = '{ldap.urls[scheme]}'\nbase_dn = 'ou={scheme},o=test'\n"
                f"bind_dn = 'cn=admin,o=test'\nbind_password_file = '{password}'\nkey_attribute = 'description'\n"
            )

        allowed = {"allowed_groups": ["staff"], "allowed_folders": ["inbox"]}
        allowed["allowed_stores"] = ["http://127.0.0.1:1/b"]
        both = web("auth", "external-auth", timeout_seconds=2, **allowed) + web("pre", "pre-login")
        both += web("new", "pre-login", new_users_only=True) + web("grid", "tahoe", gateway=gateway)
        both += web("keys", "external-auth", scope="publickey")
        both += web("curt", "external-auth", scope="password", failure_is_refusal=True) + server("ldaps")
        first = both + server("ldap") + local("auth-program", "external-auth") + local("pre-program", "pre-login")
        second = both + server("ldap", self.folder / "ftps.pem")
        penalties = "[sftp.penalties]\nexempt = ['127.0.0.1']\nauth_failed_seconds = 60\nno_auth_seconds = 60\n"
        super().start(penalties, nodes=2, per_node={0: first, 1: second})

    def variables(self, directory, name):
        """Returns the SFTPGo variables of a program's last run for a user."""
        lines = (self.scripts / f"{directory}.{name}.env").read_text().split("\0")
        return dict(line.split("=", 1) for line in lines if line.startswith("SFTPGO_"))

    def directory(self, name):
        return next(one for one in self.get("directories") if one["name"] == name)

    def has_user(self, name):
        return self.rest("GET", f"users/{name}").ok
