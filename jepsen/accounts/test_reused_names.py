"""A user or a role that gets an old name gets nothing else of its predecessor."""

import pytest
from support.automations import Automation, Receiver
from support.ftp_cluster import FtpCluster
from support.logins import get_token, new_admin
from support.processes import soon
from support.servers import ok
from support.tenants import Tenant


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    nodes = FtpCluster(tmp_path_factory.mktemp("names"))
    nodes.receiver = Receiver()
    yield from nodes.serve(nodes.receiver.section(), nodes=1)


def test_an_automation_serves_a_namesake_only_once_it_is_adopted(cluster, user):
    orders = Automation(user, "--call erp")
    assert orders.name in ok(cluster.rest("DELETE", f"users/{user.name}")).headers["flotilla-warning"]
    ok(cluster.rest("POST", "users", cluster.record(username=user.name)))

    orders.cli("update", "--min-size", "1")
    assert orders.status()["removed_users"] == [user.name]
    soon(lambda: cluster.metric("flotilla_automation_users_removed") == 1)
    user.client().write("early", b"order")
    soon(lambda: "/early" in cluster.cli("events", "--user", user.name))

    orders.cli("update", "--adopt-user", user.name)
    user.client().write("late", b"order")
    assert [call["file"] for call in orders.await_calls(1)] == ["/late"]
    assert orders.status()["removed_users"] == []


def test_no_tenant_takes_anothers_name_in_another_case(cluster, create):
    one = Tenant(cluster, create("roles"))
    other = Tenant(cluster, create("roles"))
    one.add(username="émile")

    assert "letter case" in other.rest("POST", "users", cluster.record(username="ÉMILE")).text
    one.add(username="Émile")


def test_a_new_role_does_not_read_the_history_of_an_earlier_one(cluster, create, user_with):
    role = create("roles")
    earlier = user_with(role=role)
    ok(cluster.rest("DELETE", f"users/{earlier.name}"))
    ok(cluster.rest("DELETE", f"roles/{role}"))

    ok(cluster.rest("POST", "roles", {"name": role}))
    later = user_with(role=role)
    token = get_token(cluster.admins[0], new_admin(cluster, role=role, permissions=["view_events"]))

    history = ok(cluster.rest("GET", "events", None, token.json()["access_token"])).text
    assert later.name in history
    assert earlier.name not in history
