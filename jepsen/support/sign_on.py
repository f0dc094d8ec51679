"""A cluster whose console and portal have sign-on, and a browser for each. The last node gives short logins."""

import html
import re
import uuid

import pytest
import requests

from support.directories import Hooks
from support.openid import Provider
from support.portal_cluster import PortalCluster, PortalUser, hidden_fields
from support.processes import soon
from support.servers import ok

SHORT = 2
CONSOLE_URL = "http://localhost:1"
START, CALLBACK = "/web/oidc/login", "/web/oidc/redirect"
STAFF = {"tenant": "ours"}
ADMINS = """
admins = [
  { claim = "groups", value = "it", admin = "root" },
  { claim = "groups", value = "desk", admin = "helpdesk" },
  { claim = "access.roles", value = "changing", admin = "changing" },
  { claim = "email", value = "Boss@example.com", admin = "root" },
]
"""
DIRECTORIES = """
[[directory]]
name = "auth"
kind = "external-auth"
hook = "{url}/auth"
home_below = "{homes}"

[[directory]]
name = "grid"
kind = "tahoe"
hook = "{url}/grid"
gateway = "http://127.0.0.1:1"
"""


def new_name():
    return "p" + uuid.uuid4().hex[:12]


class SignOnCluster(PortalCluster):
    def start(self, nodes=3):
        self.provider = Provider()
        directories = DIRECTORIES.format(url=Hooks().url, homes=self.folder / "files/outside")
        penalties = "[sftp.penalties]\nexempt = ['127.0.0.1']\nauth_failed_seconds = 300\n"
        super().start(directories + penalties, nodes)

        for name, permissions in [("root", ["*"]), ("helpdesk", ["view_users", "edit_users"])]:
            ok(self.rest("POST", "admins", {"username": name, "permissions": permissions, "password": new_name()}))

    def section(self, node, listeners):
        text = super().section(node, listeners) + f"public_url = '{self.url(0)}'\n" + self.portal_settings()
        more = {"login_seconds": 5} if node == SHORT else {}
        required = "require = { tenant = 'ours' }\n"

        text += self.provider.settings("portal", self.folder, **more) + required
        text += f"[admin]\npublic_url = '{CONSOLE_URL}'\n"
        return text + self.provider.settings("admin", self.folder, **more) + required + ADMINS

    def portal_settings(self):
        return ""

    def refusal(self, node=1):
        """Returns a node's last log line about a refused sign-on."""
        return soon(lambda: [line for line in self.log(node) if line.get("sender") == "sign_on"][-1], 10)


class Visitor(requests.Session):
    """A browser at one site. It follows no redirect, so that each request can go to another node."""

    def __init__(self, cluster, site):
        super().__init__()
        self.cluster, self.site, self.trust_env, self.verify = cluster, site, False, str(cluster.certificate)
        self.headers.update({"sec-fetch-site": "same-origin", "accept": "text/html"})
        self.home = "/web/admin/users" if site == "console" else "/browse/"
        self.login = "/web/admin/login" if site == "console" else "/login"

    def request(self, method, path, node=0, **options):
        base = self.cluster.admins[node] if self.site == "console" else self.cluster.url(node)
        return super().request(method, base + path, **options | {"allow_redirects": False})

    def begin(self, node=0, **query):
        begun = self.get(START, params=query, node=node)
        assert begun.status_code == 303, begun.text
        return begun.headers["location"]

    def sign_on(self, name, node=1, query=None, **how):
        """Begins on the first node, and returns the callback's response from another."""
        how["token"] = STAFF | how.get("token", {})
        answer = self.cluster.provider.authorize(self.begin(), name, **how)
        return self.get(CALLBACK, params=answer | (query or {}), node=node)

    def enter(self, name, **how):
        response = self.sign_on(name, **how)
        assert response.status_code == 303, response.text
        return self

    def is_in(self, node=0):
        return self.get(self.home, node=node).status_code == 200

    def submit(self, path, action=None, **fields):
        return self.post(action or path, data=dict(hidden_fields(ok(self.get(path)).text)) | fields)

    def leave(self):
        self.close()


def make_secret(browser, kind, **fields):
    """Makes a token or an API key in the console, and returns its secret."""
    page = ok(browser.submit(f"/web/admin/admins/{kind}/new", **fields))
    return re.search(r'id="secret"[^>]*>(.*?)<', page.text)[1]


def come_from(browser, address):
    for adapter in browser.adapters.values():
        adapter.init_poolmanager(1, 1, source_address=(address, 0))


def text_of(response):
    return html.unescape(response.text)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    yield from SignOnCluster(tmp_path_factory.mktemp("sign-on")).serve()


@pytest.fixture
def visitor(cluster):
    made = []
    yield lambda site: made.append(Visitor(cluster, site)) or made[-1]
    for browser in made:
        browser.leave()
    assert cluster.provider.server.rules == [], "a fault was never made"


@pytest.fixture
def bound(cluster):
    """Makes a user without a password, who is bound to the name in its `person`."""
    made = []

    def make(**fields):
        user = PortalUser(cluster, **{"password": None} | fields)
        user.person = new_name()
        ok(cluster.rest("PUT", f"users/{user.name}/binding", {"name": user.person}))
        made.append(user)
        return user

    yield make
    for user in made:
        user.leave()
