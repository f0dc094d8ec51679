"""A cluster whose nodes serve the portal over TLS, and clients for it."""

import contextlib
import hashlib
import html
import http.client
import re
import socket
import ssl
from base64 import b64encode

import requests

from support.ftp_clients import PASSWORD
from support.ftp_cluster import FtpCluster, FtpUser
from support.processes import run, soon


def sha256(data):
    return hashlib.sha256(data).hexdigest()


class PortalCluster(FtpCluster):
    def section(self, node, listeners):
        (port,) = self.reserved.block(1)
        self.portals = [*getattr(self, "portals", []), port]
        files = f"certificate_file = '{self.certificate}', key_file = '{self.certificate.with_suffix('.key')}'"
        portal = f"[portal]\nlisten = [{{ address = '127.0.0.1:{port}' }}]\ntls = {{ {files} }}\n"
        return super().section(node, listeners) + portal

    def url(self, node=0):
        return f"https://127.0.0.1:{self.portals[node]}"

    def connect(self, node=0, source="127.0.0.1"):
        """Returns a TLS socket, for requests that no library would send."""
        plain = socket.create_connection(("127.0.0.1", self.portals[node]), 30, (source, 0))
        return ssl.create_default_context(cafile=self.certificate).wrap_socket(plain, server_hostname="127.0.0.1")


def response_of(line):
    response = http.client.HTTPResponse(line)
    response.begin()
    response.read()
    return response


def hidden_fields(page):
    return [
        (name, html.unescape(value)) for name, value in re.findall(r'type="hidden" name="(\w+)" value="(.*?)"', page)
    ]


class Client(requests.Session):
    """Takes paths in place of addresses. `node` can change between requests."""

    def __init__(self, cluster, node=0):
        super().__init__()
        self.cluster, self.node, self.trust_env, self.verify = cluster, node, False, str(cluster.certificate)

    def request(self, method, path, **options):
        return super().request(method, self.cluster.url(self.node) + path, **options)

    def leave(self):
        self.close()


class Browser(Client):
    """Sends the headers of a browser, and posts forms with their hidden fields."""

    def __init__(self, cluster, node=0):
        super().__init__(cluster, node)
        self.headers.update({"sec-fetch-site": "same-origin", "accept": "text/html"})

    def submit(self, path, action=None, **fields):
        return self.post(action or path, data=dict(hidden_fields(self.get(path).text)) | fields)

    def log_in(self, name, password=PASSWORD, code=""):
        return self.submit("/login", username=name, password=password, code=code)

    def share(self, path, kind, **fields):
        """Makes a link, and returns its path."""
        usual = {"days": "1", "name": "Owner", "max_uses": "5", "max_size": "1 MiB"}
        page = self.submit(f"/share{path}?kind={kind}", **usual | fields)
        assert page.ok, page.text
        return re.search(r"/link/\w+", page.text)[0]


class PortalUser(FtpUser):
    def __init__(self, cluster, store=None, filters=None, **fields):
        super().__init__(cluster, store or cluster.files, filters={"portal": ["all"]} | (filters or {}), **fields)

    def basic(self, node=0):
        self.clients.append(Client(self.cluster, node))
        self.clients[-1].auth = (self.name, PASSWORD)
        return self.clients[-1]

    def script(self, node=0):
        """Returns a client with a bearer token."""
        client = self.basic(node)
        client.headers["authorization"] = f"Bearer {client.get('/api/v2/user/token').json()['access_token']}"
        client.auth = None
        return client

    def browser(self, node=0, **login):
        self.clients.append(Browser(self.cluster, node))
        page = self.clients[-1].log_in(self.name, **login)
        assert page.ok and "/login" not in page.url, page.text
        return self.clients[-1]

    def https(self, path, *words, node=0):
        """Runs curl."""
        options = ["-sS", "--fail-with-body", "--noproxy", "*", "--cacert", self.cluster.certificate]
        return run("curl", *options, "-u", f"{self.name}:{PASSWORD}", *words, self.cluster.url(node) + path)

    def raw(self, request, headers="", body=b"", node=0):
        """Sends a request as it is given, and returns the socket."""
        line, credential = self.cluster.connect(node), b64encode(f"{self.name}:{PASSWORD}".encode()).decode()
        head = f"{request} HTTP/1.1\r\nhost: portal\r\nauthorization: Basic {credential}\r\n{headers}\r\n"
        line.sendall(head.encode() + body)
        return line

    @contextlib.contextmanager
    def uploading(self, name, data, sent, tag="t", node=0):
        """Sends the first bytes of an upload, and waits until the node has them. The connection then breaks."""
        headers = f"content-length: {len(data)}\r\nupload-tag: {tag}\r\n"
        with self.raw(f"PUT /files/{name}", headers, data[:sent], node) as line:
            soon(lambda: any(one["size"] == sent for it in self.sessions() for one in it.get("active_transfers", [])))
            yield line

    def stored(self):
        return {file.name: file.read_bytes() for file in self.home.iterdir() if file.is_file()}
