"""A real mail server, a receiver of calls, and a cluster that is configured for both."""

import email
import email.policy
import json
import socket
import ssl
import uuid

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult

from support.ftp_cluster import make_certificate
from support.processes import soon
from support.proxy import Proxy

MAIL_PASSWORD = "the mail password"


class MailServer:
    """Requires STARTTLS and a login. `answers` lists what an address gets instead of 250; `None` drops the line."""

    def __init__(self, folder):
        self.certificate, self.password = folder / "smtp.pem", folder / "smtp.password"
        self.mails, self.answers, self.greetings = [], {}, []
        self.logins, self.accepts_logins = 0, True
        make_certificate(self.certificate, "-addext", "basicConstraints=CA:FALSE")
        self.password.touch(0o600)
        self.password.write_text(MAIL_PASSWORD + "\n")
        with socket.create_server(("127.0.0.1", 0)) as probe:
            self.port = probe.getsockname()[1]
        self.start()

    def start(self):
        tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        tls.load_cert_chain(self.certificate, self.certificate.with_suffix(".key"))
        options = {"tls_context": tls, "require_starttls": True, "auth_required": True, "authenticator": self.log_in}
        self.server = Controller(self, "127.0.0.1", self.port, server_hostname="localhost", **options)
        self.server.start()

    def log_in(self, server, session, envelope, mechanism, login):
        self.logins += 1
        return AuthResult(success=self.accepts_logins and login.password == MAIL_PASSWORD.encode(), handled=False)

    async def handle_DATA(self, server, session, envelope):
        (address,) = envelope.rcpt_tos
        self.greetings.append(session.host_name)
        answer = (self.answers.get(address) or ["250 OK"]).pop(0)
        if answer in ["250 OK", None]:
            self.mails.append((address, email.message_from_bytes(envelope.content, policy=email.policy.default)))
        if answer is None:
            server.transport.abort()
        return answer or "451 unheard"

    def to(self, address):
        return [mail for recipient, mail in self.mails if recipient == address]

    def await_mail(self, address, count=1):
        soon(lambda: len(self.to(address)) >= count, 40)
        return self.to(address)[count - 1]

    def section(self):
        return f"""
            [mail]
            server = 'localhost:{self.port}'
            ca_file = '{self.certificate}'
            username = 'flotilla'
            password_file = '{self.password}'
            from = 'Flotilla <sftp@example.com>'
            allowed_domains = ['example.com']
        """


class Receiver(Proxy):
    def __init__(self):
        super().__init__(None)
        self.calls, self.statuses, self.usual = [], {}, self.take

    def take(self, request):
        call = json.loads(request.body)
        status = self.statuses.get(call["automation"], 200)
        self.calls += [call] * (status == 200)
        return status, {}, b""

    def section(self, name="erp"):
        return f"[[receiver]]\nname = '{name}'\nhook = '{self.url}'\nroles = ['red']\n"


def address():
    return f"{uuid.uuid4().hex[:12]}@example.com"


class Automation:
    """An automation of one user, added on the command line. It needs a cluster with a `receiver`."""

    def __init__(self, user, options, on="arrival"):
        self.cluster, self.name = user.cluster, "a" + uuid.uuid4().hex[:12]
        wait = ["--after", "1s"] if on == "arrival" and "--after" not in options else []
        self.cli("add", "--on", on, "--user", user.name, *wait, *options.split())

    def cli(self, verb, *words):
        return json.loads(self.cluster.cli("automation", verb, self.name, *words) or "null")

    def status(self):
        return self.cluster.get(f"automations/{self.name}")["status"]

    def calls(self):
        return [call for call in self.cluster.receiver.calls if call["automation"] == self.name]

    def await_calls(self, count):
        """Returns the calls once there are this many and nothing is owed."""
        soon(lambda: len(self.calls()) >= count and self.status()["owed"] == 0, 60)
        return self.calls()

    def await_problem(self, text):
        soon(lambda: text in self.status()["problem"], 30)
