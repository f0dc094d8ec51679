"""System users behind sshd: who owns their files, which ways in they have, and what a refusal tells them."""

import json
import os
import pwd
import re
from pathlib import Path

import paramiko
import pytest
from ldap_recipes import OPENLDAP, ExampleLdap, RecipeNode
from support.ftp_clients import PASSWORD
from support.ftp_cluster import FtpCluster, FtpUser
from support.logins import ftp, openssh, reasons
from support.servers import ok
from support.subsystem import sftp, subsystem
from support.tenants import Tenant
from test_ldap import serving

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can act as another system user")
MANUAL = Path(__file__).parents[2] / "docs/subsystem.md"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, etc):
    yield from FtpCluster(tmp_path_factory.mktemp("sshd")).serve(per_node={0: (etc / "flotilla.toml").read_text()})


def test_the_manuals_recipe_leaves_a_system_user_its_files_and_no_other_way_in(cluster, etc, tmp_path):
    home, ids = cluster.files.folder / "tutorial", pwd.getpwnam("nobody")
    record = {"id": 1, "status": 1, "username": "nobody", "password": PASSWORD, "home_dir": str(home), "uid": 0}
    dump = tmp_path / "backup.json"
    dump.write_text(json.dumps({"users": [record | {"permissions": {"/": ["*"]}}]}))
    recipe = re.search(r"## From SFTPGo.*?```sh\n(.*?)```", MANUAL.read_text(), re.DOTALL)[1]
    for line in recipe.replace("NAME", "nobody").replace("backup.json", f"{dump} --plan {tmp_path}/plan").splitlines():
        cluster.cli(*line.split()[1:])

    assert sftp("nobody", etc, f"mkdir sub\nput {dump} sub/file\n").returncode == 0
    made = [home, home / "sub", home / "sub/file"]
    assert {(path.stat().st_uid, path.stat().st_gid) for path in made} == {(ids.pw_uid, ids.pw_gid)}
    user = FtpUser(cluster, cluster.files)
    user.name = "nobody"
    ok(cluster.rest("PUT", "users/nobody", cluster.get("users/nobody") | {"password": PASSWORD}))
    assert not openssh(user)
    assert not ftp(user)
    assert "only behind sshd" in reasons(user)


def test_a_system_user_owns_its_uploads_in_a_virtual_folder(cluster, etc, create):
    place = cluster.files.folder / "exchange"
    mounts = [{"name": create("folders", mapped_path=str(place)), "virtual_path": "/exchange"}]
    FtpUser(cluster, cluster.files, username="sys", virtual_folders=mounts)
    assert sftp("sys", etc, f"put {MANUAL} exchange/file\n").returncode == 0
    assert (place / "file").stat().st_uid == pwd.getpwnam("sys").pw_uid


def test_a_refusal_reaches_the_client_and_the_list_of_refused_logins(cluster, etc):
    FtpUser(cluster, cluster.files, username="games", status=0)
    for account, reason in [("bin", "is in no [[storage]]"), ("daemon", "min_uid"), ("games", "user is disabled")]:
        done = sftp(account, etc, "ls\n")
        assert (done.returncode != 0, reason in done.stderr) == (True, True), done.stderr
        refused = ok(cluster.rest("GET", "logins/refused")).json()["logins"]
        assert any(one["username"] == account and reason in one["reason"] for one in refused)

    class Pipe(paramiko.ProxyCommand):
        def get_name(self):
            return "pipe"

    with Pipe(subsystem("games", etc)) as pipe:
        pytest.raises(PermissionError, paramiko.SFTPClient(pipe).listdir).match("user is disabled")


@pytest.mark.parametrize("name", ["sftpgo.json", "sftpgo.yaml"])
def test_a_folder_with_sftpgos_configuration_is_refused_by_name(cluster, etc, name):
    (folder := etc / name.replace(".", "-")).mkdir()
    (folder / name).write_text("{}")
    done = sftp("nobody", folder, "ls\n")
    assert (done.returncode != 0, f"{name} is SFTPGo's" in done.stderr) == (True, True), done.stderr


def test_a_tenant_gets_no_system_users_files_by_taking_its_name(cluster, etc, create):
    record = Tenant(cluster, create("roles")).add(username="sync")
    assert "must confirm" in sftp("sync", etc, "ls\n").stderr
    cluster.cli("user", "update", "sync", "--home-dir", record["home_dir"])
    assert sftp("sync", etc, "ls\n").returncode == 0


def test_a_system_user_without_a_record_gets_what_its_directory_says(tmp_path_factory, etc):
    (own := etc / "ldap").mkdir()
    (own / "flotilla.toml").write_text(section := f"[subsystem]\nsocket = '{own}/socket'\nmin_uid = 2\n")
    recipe = OPENLDAP + section
    with (
        serving(ExampleLdap(tmp_path_factory.mktemp("ppolicy")), True) as ldap,
        serving(RecipeNode(tmp_path_factory.mktemp("node")), recipe, ldap) as node,
    ):
        ldap.group("audit", ldap.person("sys"))
        ldap.replace(ldap.person("games"), "pwdAccountLockedTime", "000001010000Z")
        assert "books" in sftp("sys", own, "ls\n").stdout
        assert "its entry is locked" in sftp("games", own, "ls\n").stderr
        assert not node.rest("GET", "users/games").ok
        assert "is in no [[storage]]" in sftp("bin", own, "ls\n").stderr, "a local account goes on as before"
