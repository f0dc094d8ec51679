"""Starts this program on the data of each release, and compares what it shows with what that release has shown."""

import shutil
import socket

import pytest
import requests
from installation import (
    FILES,
    FIXTURES,
    LARGE,
    NODES,
    PASSWORD,
    PROGRAM,
    TOP,
    admin_url,
    config,
    data,
    readiness,
    stored_files,
)
from support.processes import CommandFailed, run, soon

RELEASES = sorted(file.name.removesuffix(".tar.gz") for file in FIXTURES.iterdir())
# A restore ends these.
UNSAVED = {"links", "uploads", "automations"}


def differences(old, new, path=""):
    """Lists the values of `old` that `new` lacks. A later release may show more fields."""
    if isinstance(old, dict) and isinstance(new, dict):
        return [one for key in old for one in differences(old[key], new.get(key), f"{path}/{key}")]
    if isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        return [one for at, pair in enumerate(zip(old, new)) for one in differences(*pair, f"{path}/{at}")]
    return [] if old == new else [f"{path}: {old!r} became {new!r}"]


def without_job(records):
    """The waiting job may run at any time, and then changes its user's usage and its automation's counts."""
    kept = {kind: rows for kind, rows in records.items() if kind != "automations"}
    kept["users"] = [user for user in records["users"] if user["username"] != "joe"]
    kept["folders"] = [{key: row[key] for key in row if not key.startswith("used_")} for row in records["folders"]]
    return kept


def assert_records(site, expected, node=1):
    shown = site.records(expected, node)
    assert differences(without_job(expected), without_job(shown)) == [], f"broken promise: node {node} shows others"


def assert_logins(site, expected):
    names = {user["username"] for user in expected["records"]["users"]}
    for name in names & {"ann", "ivy", "ike", "dora"}:
        client = site.log_in(name, password=PASSWORD)
        assert client.sock.transport.get_remote_server_key().get_base64() == expected["host key"]

    assert site.log_in("ann").read("late.csv") == b"late"


def assert_newest_level(site, node=1):
    status = site.show("cluster status", node)
    assert {row["feature_level"] for row in status["nodes"]} == {status["feature_level"]}


def assert_history(site, expected):
    events = expected["events"]
    for node in NODES:
        assert site.events(node)[: len(events)] == events, f"broken promise: node {node} has another history"
        verify = f"events verify {data(node)} --head {len(events)}:{events[-1]}"
        assert soon(lambda verify=verify: site.show(verify))["first"] == 1

    export = TOP / "export.jsonl"
    if export.exists():
        # An export of 0.1.0 has no digest, which a comparison with the cluster needs.
        options = "--compare" if '"digest"' in export.read_text() else ""
        assert site.show(f"events verify {export} {options}")["head"].split(":")[1] in site.events()


@pytest.mark.parametrize("release", RELEASES)
def test_all_data_of_a_release_is_there(site, release):
    expected = site.unpack(release)
    files = expected["files"]

    site.launch(*NODES)
    site.await_ready(*NODES)

    assert_newest_level(site)
    for node in NODES:
        assert_records(site, expected["records"], node)
    usage = site.show("quota show ann")
    assert [usage[key] for key in ["used_size", "used_files"]] == [
        expected["usage"][key] for key in ["used_size", "used_files"]
    ]
    assert_history(site, expected)
    assert_logins(site, expected)

    if "link" in expected:
        assert requests.get(expected["link"] + "/early.csv").content == b"early"
        files["inbox/order.csv"] = files.pop("joe/order.csv")
    soon(lambda: stored_files() == files)

    if "imports" in expected["records"]:
        finish_upload(site)
        assert_edit_is_held(site, release)


def assert_edit_is_held(site, release):
    run_round = "import csv users.csv --source table --password-format all-clear --apply"
    site.cli(run_round)
    assert site.show("user show ivy")["description"] == "edited"

    if release.startswith("0.1.0"):
        # That release has not recorded the row of an edited user, so any difference may be a revocation.
        assert "older than the record of its row" in site.show("user show ivy")["lockout"]
    else:
        site.log_in("ivy", password=PASSWORD)
        table = TOP / "users.csv"
        table.write_text(table.read_text().replace(",first", ",changed"))
        site.cli(run_round)
        assert "description: held here" in site.show("user show ivy")["lockout"]

    site.cli(run_round + " --overwrite ivy")
    site.log_in("ivy", password=PASSWORD)


def finish_upload(site):
    client = site.log_in("ann", node=2)
    kept = client.stat("large.bin").st_size
    assert len(LARGE) // 4 < kept <= len(LARGE) // 2

    client.write("large.bin", LARGE[kept:], mode="a")
    assert (FILES / "ann/large.bin").read_bytes() == LARGE, "broken promise: the resumed upload is damaged"


@pytest.mark.parametrize("release", RELEASES)
def test_the_backup_of_a_release_is_restored(site, release):
    expected = site.unpack(release)
    key = shutil.move(data(1) / "identity/cluster.key", TOP)
    shutil.rmtree(data(1))

    run(PROGRAM, "backup", "restore", TOP / "backup", "--old-cluster-key-file", key, "--config", config(1))
    (FILES / ".flotilla/marker").unlink()
    site.launch(1)
    site.await_ready(1)

    assert_newest_level(site)
    assert_records(site, {kind: rows for kind, rows in expected["records"].items() if kind not in UNSAVED})
    assert site.events()[: len(expected["events"])] == expected["events"]
    assert_logins(site, expected)
    assert stored_files() == expected["files"]


@pytest.mark.parametrize("release", ["0.1.0-first", "0.4.0"])
def test_below_the_floor_nobody_serves_until_the_lost_member_is_removed(site, release):
    expected = site.unpack(release)

    site.launch(1, 2)
    advice = f"Install and start this release on node 3 (node3, {release.split('-')[0]})"
    for node in [1, 2]:
        soon(lambda node=node: advice in " ".join(readiness(node)["reasons"]))
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.0.0.1", 2020 + node))

    assert advice in " ".join(site.show("cluster status")["notes"])
    for line in ["user list", "user remove ann", "cluster token"]:
        with pytest.raises(CommandFailed, match="flotilla cluster remove ID"):
            site.cli(line)
    if release == "0.4.0":
        assert advice in requests.get(admin_url(1) + "/web/admin/login").text
    site.cli("backup save below-the-floor")
    assert stored_files() == expected["files"]

    site.cli("cluster remove 3")

    site.await_ready(1, 2)
    assert_newest_level(site)
    assert_records(site, expected["records"])
    assert_logins(site, expected)


def test_a_lone_survivor_of_an_old_cluster_is_recovered(site):
    expected = site.unpack("0.2.0")

    run(PROGRAM, "cluster", "recover", "--others-are-lost", "--config", config(1))
    site.launch(1)
    site.await_ready(1)

    assert_newest_level(site)
    # A recovery may have lost the revocation of a link, so it ends them all.
    expected["records"]["links"][0]["ended"] = "the cluster was restored or recovered"
    assert_records(site, expected["records"])
    assert_logins(site, expected)


def test_a_node_needs_no_other_upgraded_one_after_the_previous_release(site):
    site.unpack(RELEASES[-1])

    site.launch(1, 2)

    site.await_ready(1, 2)
    assert site.log_in("ann").read("late.csv") == b"late"
