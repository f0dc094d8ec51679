"""Azurite, behind a proxy that answers what it lacks, as Microsoft's REST reference describes it.

Like Azure, the proxy has the account in its host's name and not in its paths.
"""

import base64
import hashlib
import http.client
import os
import re
import uuid
from datetime import UTC, datetime, timedelta
from urllib.parse import urlsplit

from azure.storage.blob import BlobServiceClient, generate_account_sas, generate_container_sas

from support.processes import TOOLS, Processes, free_port, soon
from support.proxy import Proxy
from support.servers import install, plain

ACCOUNT = "partners"
CONTAINER = "box"
HOST = f"{ACCOUNT}.blob.localhost"
# The mocks of Entra issue tokens that begin with this.
TOKEN = "token-for-"
SOURCE_HEADERS = ("x-ms-copy-source", "x-ms-source-", "authorization", "content-length", "host")


def refusal(status, code):
    return status, {"x-ms-error-code": code}, f"<Error><Code>{code}</Code></Error>".encode()


def tomorrow():
    return datetime.now(UTC) + timedelta(days=1)


class Azurite(Processes):
    key = base64.b64encode(b"the key of the tests' account".ljust(64)).decode()

    def start(self):
        install("azurite")

        self.address = f"127.0.0.1:{free_port()}"
        self.bare_url = f"http://{self.address}"
        options = ["--blobHost", "127.0.0.1", "--blobPort", self.address.split(":")[1], "--location", self.folder]
        options += ["--disableTelemetry", "--skipApiVersionCheck", "--silent"]
        program = TOOLS / "azurite/node_modules/.bin/azurite-blob"
        self.spawn("azurite", program, *options, AZURITE_ACCOUNTS=f"{ACCOUNT}:{self.key}")

        keys = {"account_name": ACCOUNT, "account_key": self.key}
        service = BlobServiceClient(f"{self.bare_url}/{ACCOUNT}", keys, retry_total=0, use_env_settings=False)
        self.box = soon(lambda: service.create_container(CONTAINER))
        self.own_sas = generate_account_sas(ACCOUNT, self.key, "sco", "rwdlact", tomorrow())

        proxy = Proxy(self.bare_url)
        proxy.usual = self.answer
        self.url = proxy.url

    def place(self):
        return uuid.uuid4().hex

    def filesystem(self, place, url, **more):
        address = {"endpoint": url, "account_name": ACCOUNT, "container": CONTAINER}
        keys = {} if "credentials" in more else {"account_key": plain(self.key)}
        return {"provider": 3, "azblobconfig": address | keys | {"key_prefix": place + "/"} | more}

    def sas(self, permission="rwdlt"):
        return generate_container_sas(ACCOUNT, CONTAINER, self.key, permission=permission, expiry=tomorrow())

    def blob(self, place, name):
        return self.box.get_blob_client(f"{place}/{name}")

    def put(self, place, name, data, **options):
        self.blob(place, name).upload_blob(data, overwrite=True, **options)

    def sizes(self, place):
        blobs = self.box.list_blobs(place + "/", include=["metadata", "uncommittedblobs"])
        files = [blob for blob in blobs if "hdi_isfolder" not in (blob.metadata or {})]
        return {blob.name.removeprefix(place + "/"): blob.size for blob in files}

    def ask(self, method, path, headers=None, body=None, is_signed=False):
        """Sends a request to Azurite itself. Unless it is signed already, it gets all rights."""
        if not is_signed:
            path += ("&" if "?" in path else "?") + self.own_sas

        connection = http.client.HTTPConnection(self.address, timeout=120)
        connection.request(method, path, body, (headers or {}) | {"host": HOST})
        said = connection.getresponse()
        headers = {name.lower(): value for name, value in said.getheaders() if name.lower() != "transfer-encoding"}
        return said.status, headers, said.read()

    def answer(self, request):
        if (authorization := request.headers["authorization"] or "").startswith("Bearer "):
            if not authorization.startswith("Bearer " + TOKEN):
                return refusal(401, "InvalidAuthenticationInfo")
            del request.headers["authorization"]
            request.path += ("&" if "?" in request.path else "?") + self.own_sas

        # Azurite gives another code for this.
        md5 = request.headers["content-md5"]
        if md5 and base64.b64decode(md5) != hashlib.md5(request.body).digest():
            return refusal(400, "Md5Mismatch")

        request.headers.replace_header("host", HOST)
        if not request.headers["x-ms-copy-source"]:
            return request.forward()
        if not request.headers["x-ms-blob-type"] and "blockid" not in request.path:
            return self.copy_blob(request)

        # Azurite checks an account key, and then answers 404, because the source's URL names this proxy.
        # It checks a SAS at the write below.
        if "sig=" not in request.path and (said := request.forward())[0] != 404:
            return said
        return self.put_from_url(request)

    def copy_blob(self, request):
        """Names the account in the source's URL, because Azurite looks for it in the path behind an IP address."""
        headers = {name: value for name, value in request.headers.items() if not name.startswith(SOURCE_HEADERS)}
        headers["x-ms-copy-source"] = f"http://{HOST}{urlsplit(request.headers['x-ms-copy-source']).path}"
        return self.ask("PUT", request.path, headers)

    def put_from_url(self, request):
        """Answers Put Blob From URL and Put Block From URL. The source needs credentials of its own."""
        source = urlsplit(request.headers["x-ms-copy-source"])
        has_token = (request.headers["x-ms-copy-source-authorization"] or "").startswith("Bearer " + TOKEN)
        wanted = {name: request.headers[f"x-ms-source-{name}"] for name in ["range", "if-match"]}
        wanted = {name: value for name, value in wanted.items() if value}

        status, _, content = self.ask("GET", f"{source.path}?{source.query}", wanted, is_signed=not has_token)
        if status >= 300:
            return refusal(status, "CannotVerifyCopySource")

        headers = {name: value for name, value in request.headers.items() if not name.startswith(SOURCE_HEADERS)}
        return self.ask("PUT", request.path, headers, content, is_signed="sig=" in request.path)


class Hierarchical:
    """An account with a hierarchical namespace. Folders are real: they come with their entries, and outlive them."""

    def __init__(self, azurite):
        self.azurite = azurite
        proxy = Proxy(azurite.bare_url)
        proxy.usual = self.answer
        self.url = proxy.url

    def __getattr__(self, name):
        return getattr(self.azurite, name)

    def is_folder(self, path):
        return self.ask("HEAD", path)[1].get("x-ms-meta-hdi_isfolder") == "true"

    def answer(self, request):
        path = urlsplit(request.path).path
        if "comp=list" in request.path:
            status, headers, body = self.azurite.answer(request)
            body = with_real_folders(body.decode()).encode() if "delimiter=" in request.path else body
            return status, headers | {"content-length": len(body)}, body

        if path.endswith("/"):
            return refusal(400, "InvalidUri")
        if request.command == "DELETE" and self.is_folder(path):
            return self.delete_folder(request, path)

        said = self.azurite.answer(request)
        if request.command == "PUT" and said[0] < 300:
            self.make_parents(path)
        return said

    def make_parents(self, path):
        marker = {"x-ms-blob-type": "BlockBlob", "x-ms-meta-hdi_isfolder": "true", "if-none-match": "*"}
        while (path := os.path.dirname(path)) != f"/{CONTAINER}":
            self.ask("PUT", path, marker, b"")

    def delete_folder(self, request, path):
        prefix = path.removeprefix(f"/{CONTAINER}/")
        listing = self.ask("GET", f"/{CONTAINER}?restype=container&comp=list&prefix={prefix}/")[2]

        if request.headers["x-ms-delete-snapshots"]:
            return refusal(400, "FeatureNotYetSupportedForHierarchicalNamespaceAccounts")
        if b"<Blob>" in listing:
            return refusal(409, "DirectoryIsNotEmpty")
        return self.ask("DELETE", path)


def with_real_folders(listing):
    """Turns the markers in a listing into prefixes, each only once."""

    def replace(blob):
        if "hdi_isfolder" not in blob[0]:
            return blob[0]
        prefix = f"<BlobPrefix><Name>{blob[1]}/</Name></BlobPrefix>"
        return "" if prefix in listing else prefix

    return re.sub("<Blob><Name>(.*?)</Name>.*?</Blob>", replace, listing)
