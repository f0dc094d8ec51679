"""A tenant's admin reaches no files of other roles, and stays within its ceilings."""

import json

import pytest
from support.processes import CommandFailed
from support.servers import ok
from support.tenants import Tenant
from test_groups import primary


@pytest.fixture
def tenant(cluster, create):
    return Tenant(cluster, create("roles"))


def test_a_former_home_goes_to_another_role_only_while_it_is_empty(cluster, create, tenant):
    claim = tenant.add()
    ok(tenant.rest("DELETE", f"users/{claim['username']}"))
    group = create("groups", user_settings={"home_dir": f"{claim['home_dir']}/%username%"})
    member = cluster.record(role=create("roles"), groups=primary(group))
    ok(cluster.rest("POST", "users", member))
    client = cluster.client(member["username"])
    client.open("ledger", "w").close()
    client.leave()
    ok(cluster.rest("DELETE", f"users/{member['username']}"))

    assert tenant.rest("POST", "users", cluster.record(username=claim["username"])).status_code == 403
    assert "is not empty" in cluster.rest("POST", "users", member | {"role": tenant.role}).text
    confirmed = member | {"role": tenant.role, "home_dir": f"{claim['home_dir']}/{member['username']}"}
    assert "former home" in cluster.rest("POST", "users", confirmed).text


def test_a_folder_in_a_tenants_home_is_mounted_only_after_that_home_is_confirmed(cluster, create, tenant, user_with):
    claim, other = tenant.add(), user_with(role=create("roles"))
    folder = {"name": claim["username"], "mapped_path": f"{claim['home_dir']}/%role%"}
    assert claim["username"] in ok(cluster.rest("POST", "folders", folder)).headers["flotilla-warning"]
    with pytest.raises(CommandFailed, match="reaches"):
        cluster.cli("user", "mount", other.name, f"{folder['name']}=/team")

    cluster.cli("user", "update", claim["username"], "--home-dir", claim["home_dir"])
    cluster.cli("user", "mount", other.name, f"{folder['name']}=/team")
    [row] = [row for row in json.loads(cluster.cli("role", "overlaps")) if row["username"] == claim["username"]]
    assert row["intended"] and other.name in row["files"]


def test_ceilings_outlast_a_put_that_omits_them_and_keep_stored_files_counted(cluster, tenant):
    cluster.cli("role", "update", tenant.role, "--total-quota-size", "1KiB", "--total-sessions", 3)
    ok(cluster.rest("PUT", f"roles/{tenant.role}", {"description": "a plan"}))
    [dumped] = [role for role in cluster.get("dumpdata?output-data=1")["roles"] if role["name"] == tenant.role]
    assert (dumped["total_quota_size"], dumped["total_sessions"]) == (1024, 3)

    assert "ceiling" in tenant.rest("POST", "users", cluster.record(quota_size=1000)).text
    name = tenant.add(quota_size=1000, max_sessions=2)["username"]
    assert json.loads(cluster.cli("role", "show", tenant.role))["allotted_sessions"] == 2
    client = cluster.client(name)
    with client.open("kept", "w") as file:
        file.write(b"x" * 500)
    client.leave()
    assert "stores" in tenant.rest("DELETE", f"users/{name}").text


def test_a_tenant_does_not_keep_a_group_from_being_removed(cluster, create, tenant):
    group = create("groups")
    member = tenant.add()
    ok(cluster.rest("PUT", f"users/{member['username']}", member | {"groups": [{"name": group, "type": 3}]}))
    cluster.cli("group", "remove", group)
    assert not cluster.get(f"users/{member['username']}").get("groups")


def test_a_folder_with_a_quota_is_created_in_a_home_that_is_in_use(cluster, user_with):
    owner = user_with(quota_size=1000)
    owner.client().open("begun", "w").write(b"x")
    cluster.cli("folder", "add", owner.name, "--mapped-path", owner.home / "out", "--quota-size", 500)
