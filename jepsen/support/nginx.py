"""nginx with the shipped example, before the portal of three nodes."""

import socket
import ssl
from base64 import b64encode
from pathlib import Path

from support.ftp_clients import PASSWORD
from support.portal_cluster import response_of
from support.processes import Processes, free_port, soon

EXAMPLE = Path(__file__).parents[2] / "deploy/nginx/portal.conf"


class Nginx(Processes):
    def start(self, cluster, upstreams, source):
        self.cluster, self.port = cluster, free_port()
        site = EXAMPLE.read_text()
        for old, new in [
            *((f"10.0.0.{node + 1}:8443", f"127.0.0.1:{port}") for node, port in enumerate(upstreams)),
            ("listen 443", f"listen 127.0.0.1:{self.port}"),
            ("files.example.com", "localhost"),
            ("/etc/nginx/portal", cluster.certificate.with_suffix("")),
            ("/etc/ssl/certs/ca-certificates.crt", cluster.certificate),
            ("/var/log/nginx", self.folder),
            ("proxy_http_version", f"proxy_bind {source}; proxy_http_version"),
        ]:
            assert old in site
            site = site.replace(old, str(new))

        kinds = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        folders = "".join(f"{kind}_temp_path {self.folder}/{kind};" for kind in kinds)
        main = f"daemon off; master_process off; pid {self.folder}/pid; events {{}} http {{ access_log off; {folders}"
        (self.folder / "nginx.conf").write_text(f"{main}\n{site}}}")
        self.spawn("nginx", "/usr/sbin/nginx", "-e", "stderr", "-c", self.folder / "nginx.conf")
        soon(lambda: self.connect().close())

    def connect(self, source="127.0.0.1"):
        plain = socket.create_connection(("127.0.0.1", self.port), 30, (source, 0))
        context = ssl.create_default_context(cafile=self.cluster.certificate)
        return context.wrap_socket(plain, server_hostname="127.0.0.1")

    def send(self, request, user, source="127.0.0.1", password=PASSWORD, headers=""):
        line, credential = self.connect(source), b64encode(f"{user.name}:{password}".encode()).decode()
        line.sendall(f"{request} HTTP/1.1\r\nhost: a\r\nauthorization: Basic {credential}\r\n{headers}\r\n".encode())
        return line

    def status(self, *request, **options):
        with self.send(*request, **options) as line:
            return response_of(line).status
