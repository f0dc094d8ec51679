"""Upgrades a cluster of the last release one node at a time, while a table is followed and LDAP gives groups."""

import json
import sys
from pathlib import Path

import pytest
import support.cluster
from support.processes import run, soon

sys.path.append(str(Path(__file__).parent.parent / "logins"))
from mixed_sources import LDAP_GROUPS, Ldap, Row, Site

NODES = range(3)


@pytest.fixture
def site(tmp_path, released, monkeypatch):
    run("ip", "link", "set", "lo", "up")
    monkeypatch.setattr(support.cluster, "PROGRAM", str(released))
    for name in ["ldap", "site"]:
        (tmp_path / name).mkdir()

    for ldap in Ldap(tmp_path / "ldap").serve():
        yield from Site(tmp_path / "site").serve(ldap, nodes=len(NODES))


@pytest.mark.long
def test_a_rolling_upgrade_gives_no_right_and_loses_no_revocation(site, programs, monkeypatch):
    def rights(*names):
        return [site.log_in(name) for name in names]

    site.restarts = list(site.restarts)

    def upgrade(node):
        config = site.folder / f"node{node + 1}/flotilla.toml"
        config.write_text(config.read_text().replace("revoke_as_sftpgo = false\n", ""))
        site.restarts[node] = site.restarts[node].replace(str(programs[1]), str(programs[2]))
        site.restart(node, signal=15)

    def follow(program):
        site.spawn("import", program, *site.import_words(), "--every", "1s")

    leavers = [f"leaver{node}" for node in NODES]
    mixed = ["edited", "member", "untouched"]
    for name in [*leavers, *mixed, "dormant"]:
        site.add_person(name)
        site.write_row(name, Row(gives=frozenset(["share"])))
        for group in set(LDAP_GROUPS) - {"share", "common-group"}:
            site.ldap.set_member(name, group, True)

    follow(programs[1])
    soon(lambda: site.rest("GET", "users/dormant").ok)
    assert site.set_restriction("admin", "edited", "admin-rule", is_set=True)
    given = {"share", "ldap-group"}
    before = [given | {"admin-rule"}, given, given]
    assert rights(*mixed) == before and rights(*leavers) == [given] * len(NODES)
    homes = {user["username"]: user["home_dir"] for user in site.get("users")}

    monkeypatch.setattr(support.cluster, "PROGRAM", str(programs[2]))
    held = {row["name"]: row["fields"] for row in json.loads(site.cli("import", "held")) if row["source"] == "crm"}
    assert (held["edited"], held["member"]) == (["permissions", "groups"], ["groups"]) and "dormant" not in held

    for node in NODES:
        upgrade(node)
        if node == 1:
            site.kill("import")
            follow(programs[2])

        site.write_row(leavers[node], None)
        soon(lambda node=node: site.log_in(leavers[node]) is None)
        assert rights(*mixed) == before

    soon(lambda: json.loads(site.cli("cluster", "status"))["feature_level"] == 17)
    assert rights(*mixed) == before
    assert site.log_in("dormant") is None, "it would lack the restriction that LDAP gives"

    site.write_row("edited", Row(gives=frozenset(["share", "table-rule"])))
    site.ldap.set_member("member", "ldap-group", False)
    soon(lambda: rights(*mixed) == [None, None, given])
    soon(lambda: site.metric("flotilla_import_suspended_users") == 3)
    assert {user["username"]: user["home_dir"] for user in site.get("users")} == homes

    site.kill("import")
    site.run_round(*(f"--overwrite={name}" for name in ["edited", "member", "dormant"]))
    assert rights("edited", "member", "dormant") == [{"share", "table-rule"}, {"share"}, {"share"}]
