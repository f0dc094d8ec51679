"""Tests that a sign-on cannot skip Swift, where Swift checks a user's password."""

import pytest
from support.cluster import Client
from support.servers import ok
from support.sign_on import SignOnCluster, Visitor, text_of


class PassingCluster(SignOnCluster):
    def portal_settings(self):
        return f"[stores.pass_through]\nswift.auth_url = '{self.swift.url}/auth/v1.0'\n"


@pytest.fixture
def cluster(swift, tmp_path):
    cluster = PassingCluster(tmp_path)
    cluster.swift = swift
    yield from cluster.serve(nodes=1)


def test_a_user_whose_password_swift_checks_cannot_sign_on(cluster):
    Client.log_in(cluster.ports[0], "passed:tester", password="testing").leave()
    cluster.cli("user", "update", "passed+tester", "--portal", "all")
    bound = ok(cluster.rest("PUT", "users/passed+tester/binding", {"name": "ann"})).json()

    with Visitor(cluster, "portal") as browser:
        response = browser.sign_on("ann", node=0)

        assert response.status_code == 403 and "can only be asked with a password" in text_of(response)
        assert "can only be asked with a password" in bound["warnings"][0] and not browser.is_in()
