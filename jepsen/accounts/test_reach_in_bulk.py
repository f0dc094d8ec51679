"""Imports and dumps say whose files become reachable, and a back office gets the files that it collects."""

import json
import subprocess

import pytest
from support.automations import Automation
from support.cluster import PROGRAM
from support.ftp_cluster import FtpCluster
from support.logins import Console, new_admin
from support.processes import soon
from support.servers import ok
from support.virtual_folders import Share


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    yield from FtpCluster(tmp_path_factory.mktemp("bulk")).serve(nodes=1)


def plan(cluster, folder, **sections):
    dump = folder / f"{folder.name}.json"
    dump.write_text(json.dumps({"version": 16} | sections))
    return cluster.cli("import", "sftpgo", dump, "--plan", folder / "plan")


def load(cluster, *users):
    return ok(cluster.rest("POST", "loaddata", {"version": 16, "users": users})).text


def warnings_of(cluster, *words):
    line = [PROGRAM, *words, "--endpoint", cluster.admins[0], "--token-file", cluster.folder / "admin.token"]
    return subprocess.run(line, capture_output=True, text=True, timeout=60, check=True).stderr


def test_a_plan_names_the_owner_of_a_home(cluster, user, tmp_path):
    assert f"those of {user.name}" in plan(cluster, tmp_path, users=[cluster.record(home_dir=str(user.home))])


def test_a_plan_names_whom_a_changed_group_reaches(cluster, user, tmp_path):
    users = [cluster.record(groups=[{"name": "staff", "type": 1}])]
    assert "can reach" not in plan(cluster, tmp_path, users=users, groups=[{"name": "staff"}])
    cluster.cli("import", "apply", tmp_path / "plan")

    moved = {"name": "staff", "user_settings": {"home_dir": str(user.home)}}
    assert f"those of {user.name}" in plan(cluster, tmp_path, users=users, groups=[moved])


def test_a_plan_compares_its_new_rows(cluster, user, tmp_path):
    top = f"{user.home}-new"
    paths = {"orders": f"{top}/ann/in", "own": f"{top}-own/%username%", "news": f"{top}-news"}
    folders = [{"name": name, "mapped_path": path} for name, path in paths.items()]
    orders, own, news = ({"name": name, "virtual_path": f"/{name}"} for name in paths)
    groups = [{"name": "apart", "virtual_folders": [own, news | {"read_only": True}]}]
    member = {"groups": [{"name": "apart", "type": 2}]}
    users = [
        cluster.record(home_dir=f"{top}/ann", **member),
        cluster.record(home_dir=f"{top}/bob", **member),
        cluster.record(home_dir=top),
        cluster.record(virtual_folders=[orders | {"read_only": True}]),
    ]

    text = plan(cluster, tmp_path, users=users, groups=groups, folders=folders)
    assert json.loads(text)["counts"]["create"] == 4
    assert f"its home {top} contains the files of other rows, such as row 1" in text
    assert f"it mounts {top}/ann/in, where other rows may have files, such as row 1" in text
    assert text.count("other rows") == 2


def test_a_plan_and_a_dump_warn_of_a_former_home(cluster, user, tmp_path):
    user.client().write("order", b"order")
    ok(cluster.rest("DELETE", f"users/{user.name}"))

    later = cluster.record(home_dir=str(user.home))
    said = [plan(cluster, tmp_path, users=[later]), load(cluster, later)]
    assert ["may hold files" in text for text in said] == [True, True]


def test_the_console_asks_before_new_members_share_a_folder(cluster, create, user_with):
    group = create("groups", virtual_folders=[Share(cluster).at()])
    names = ", ".join(sorted(user_with().name for _ in range(2)))
    console = Console(cluster, new_admin(cluster))
    ok(console.log_in())

    question = console.submit(console.page(f"group?name={group}"), "group/members", users=names, kind="Secondary")
    assert not ok(cluster.rest("GET", f"groups/{group}")).json().get("users")
    assert f"those of {names}" in question.text


def test_a_dump_warns_of_a_namesakes_files(cluster, create, user_with):
    mounts = [Share(cluster, place="archive/%username%").at()]
    earlier = user_with(role=create("roles"), virtual_folders=mounts)
    earlier.client().write("shared/order", b"order")
    ok(cluster.rest("DELETE", f"users/{earlier.name}"))

    later = cluster.record(username=earlier.name, home_dir=f"{earlier.home}-2", virtual_folders=mounts)
    assert f"archive/{earlier.name}, which may hold files" in load(cluster, later)


def test_a_dump_says_that_warnings_are_left_out(cluster, user):
    assert "left out" in load(cluster, *[cluster.record(home_dir=str(user.home)) for _ in range(6)])


def test_a_back_office_that_shares_the_home_gets_a_renamed_file(cluster, user_with):
    inbox = Share(cluster)
    partner = user_with(permissions={"/": ["list", "upload", "rename"]})
    ok(cluster.rest("POST", "users", cluster.record(home_dir=str(partner.home), virtual_folders=[inbox.at()])))
    Automation(partner, f"--name *.csv --move-to folder:{inbox.name}")

    client = partner.client()
    client.write("order.tmp", b"order")
    client.rename("order.tmp", "order.checked")
    client.rename("order.checked", "order.csv")
    soon((inbox.path / "order.csv").exists, 10)


@pytest.mark.parametrize(("name", "target"), [("named", "folder:named/%username%"), ("seen", "/m/%username%")])
def test_an_automation_names_the_readers_of_a_target_that_its_user_has_mounted(cluster, user, name, target):
    cluster.cli("folder", "add", name, "--mapped-path", f"{user.home}-{name}")
    cluster.cli("group", "add", name, "--mount", f"{name}=/m", "--permission", "/m=list,download")
    cluster.cli("user", "add", f"{name}-reader", "--no-password", "--group", name)
    cluster.cli("user", "update", user.name, "--group", name)
    options = [name, "--on", "arrival", "--user", user.name, "--copy-to", target]

    for flags in [["--dry-run"], []]:
        output = warnings_of(cluster, "automation", "add", *options, *flags)
        assert f"{name}-reader can reach all files in {user.home}-{name}, among them those of {user.name}" in output

    assert "can reach" not in warnings_of(cluster, "automation", "update", name, "--min-size", "1B")
