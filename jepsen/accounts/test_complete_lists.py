"""Tests that descriptions name every protocol, and that dumps, loads and plans name all that they leave out."""

import json

import pytest
from support.cluster import PROGRAM
from support.processes import run
from support.servers import ok

CONFIGS = {"smtp": {"host": "mail.example.com"}}


@pytest.mark.parametrize(
    ("options", "text"),
    [
        ("--denied-login-method password", "allows key only"),
        ("--denied-login-method password-over-SSH", "a password where FTP or the portal is open"),
        ("--denied-protocol SSH --denied-protocol FTP", "but not the portal"),
        ("--allow-certificates", "allow_certificates: access gets wider"),
    ],
)
def test_a_preview_says_what_is_open(cluster, user, options, text):
    assert text in cluster.cli("user", "update", user.name, *options.split(), "--dry-run")


@pytest.mark.parametrize("command", ["check", "update"])
def test_the_help_names_all_protocols(command):
    text = " ".join(run(PROGRAM, "user", command, "--help").split())
    assert "SSH, FTP or HTTP" in text and "SSH or FTP" not in text


def test_a_dump_names_what_it_leaves_out(cluster, user, tmp_path):
    run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", tmp_path / "authority")
    cluster.cli("authority", "add", user.name, "--key-file", tmp_path / "authority.pub")
    cluster.cli("automation", "add", user.name, "--on", "arrival", "--user", user.name, "--move-to", "/done")
    cluster.cli("user", "totp", user.name)

    left_out = str(ok(cluster.rest("GET", "dumpdata?output-data=1&scopes=roles")).json()["left_out"])
    cluster.cli("automation", "remove", user.name)
    cluster.cli("authority", "remove", user.name)

    kinds = ["automations", "SSH authorities", "one-time codes", "section users", "section groups"]
    assert [kind for kind in kinds if kind not in left_out] == []
    assert "section roles" not in left_out


def test_a_load_names_the_sections_that_it_does_not_take(cluster):
    def load(**sections):
        return cluster.rest("POST", "loaddata", sections)

    assert "configs" not in ok(load(configs={"smtp": {"oauth2": {}}})).text
    assert "novelties" in load(novelties=[{}]).text
    assert "configs are not loaded" in ok(load(configs=CONFIGS)).text

    refusal = load(api_keys=[{}], shares=[{}])
    assert refusal.status_code == 400 and "api_keys and shares" in refusal.text


def test_a_plan_names_the_sections_that_it_does_not_take(cluster, tmp_path):
    filled = {"admins": [{}], "api_keys": [{}], "shares": [{}], "configs": CONFIGS, "novelties": [{}]}

    def named(sections):
        dump = tmp_path / "dump.json"
        dump.write_text(json.dumps({"users": [cluster.record()], "version": 17} | sections))
        plan = cluster.cli("import", "sftpgo", dump, "--source", "sections", "--plan", tmp_path / "plan")
        return [section for section in filled if section in str(json.loads(plan)["notes"])]

    assert named({"admins": [], "api_keys": None, "shares": [], "configs": {"smtp": {}}}) == []
    assert named(filled) == list(filled)
