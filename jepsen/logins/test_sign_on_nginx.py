"""Tests sign-on to the portal behind the shipped nginx example."""

import pytest
import requests
from support.nginx import Nginx
from support.portal_cluster import PortalUser
from support.servers import ok
from support.sign_on import CALLBACK, STAFF, START, SignOnCluster, come_from

PROXY = "127.0.0.5"


class ProxiedCluster(SignOnCluster):
    def portal_settings(self):
        return f"trusted_proxies = ['{PROXY}']\nproxy_header = 'x-forwarded-for'\n"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    yield from ProxiedCluster(tmp_path_factory.mktemp("sign-on")).serve()


@pytest.fixture(scope="module")
def nginx(tmp_path_factory, cluster):
    yield from Nginx(tmp_path_factory.mktemp("nginx")).serve(cluster, [*cluster.portals[:2], cluster.portals[0]], PROXY)


def test_a_login_ends_on_any_node_and_the_rules_see_the_browsers_address(cluster, nginx):
    def get(source, path, **options):
        come_from(browser, source)
        return browser.get(f"https://127.0.0.1:{nginx.port}{path}", allow_redirects=False, **options)

    def sign_on(source):
        """nginx chooses the node by the address, so most sources end on another node than that of the start."""
        answer = cluster.provider.authorize(get("127.0.0.20", START).headers["location"], "ann", token=STAFF)
        return get(source, CALLBACK, params=answer).status_code

    user = PortalUser(cluster, password=None, filters={"denied_ip": ["127.0.0.21/32"]})
    ok(cluster.rest("PUT", f"users/{user.name}/binding", {"name": "ann"}))
    browser = requests.Session()
    browser.trust_env = False
    browser.verify = str(cluster.certificate)

    assert sign_on("127.0.0.21") == 403
    for number in range(22, 42):
        assert sign_on(f"127.0.0.{number}") == 303
    assert get("127.0.0.22", "/browse/").status_code == 200
