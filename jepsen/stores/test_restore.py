"""Tests that a restore and its drill do no harm, and that a backup can be proven (protocol rule 12.10)."""

import contextlib
import json
import os
import re
import shutil
import time

import pytest
import requests
from support.cluster import MIB, PROGRAM, Cluster, User
from support.processes import CommandFailed, run, soon
from support.servers import ok

RULES = "[rules]\nretention_interval_seconds = 1\nclock_jump_hours = 0\n"
WAY_OUT = "flotilla cluster allow-removals"


class Site(Cluster):
    """A cluster of one node, which can be replaced by a restored one."""

    def save(self):
        self.backup, self.cluster_key = self.folder / "backup", self.folder / "cluster.key"
        self.cli("backup", "save", self.backup)
        shutil.copy(self.folder / "node1/data/identity/cluster.key", self.cluster_key)

    def restore_command(self, saved, data, *flags):
        config = self.folder / "node1/flotilla.toml"
        config.write_text(re.sub("cluster_id = .*\n", "", config.read_text()))
        keys = ["--old-cluster-key-file", saved.cluster_key]
        return [
            PROGRAM,
            "backup",
            "restore",
            saved.backup,
            *keys,
            "--config",
            config,
            "--set",
            f"node.data={data}",
            *flags,
        ]

    def start_on(self, data, saved, before="true", until=None):
        """Kills the node, and starts it on a restored data folder."""
        self.token, self.key = saved.token, saved.key
        (self.folder / "admin.token").write_text(self.token)
        own = self.folder / "node1/data"
        script = f'rm -r {own} {self.folder}/*/.flotilla/marker && mv {data} {own} && {before} && exec "$@"'
        self.restart(0, "sh", "-c", script, "sh", until=until)

    def await_scan(self, name):
        soon(lambda: not json.loads(self.cli("quota", "show", name))["scan_wanted"])


@pytest.fixture
def new_site(tmp_path_factory):
    with contextlib.ExitStack() as stack:
        yield lambda: stack.enter_context(
            contextlib.contextmanager(Site(tmp_path_factory.mktemp("site")).serve)(RULES, 1)
        )


def begin_upload(client, name, data):
    file = client.open(name, "w")
    file.MAX_REQUEST_SIZE = 200_000
    file.write(data)
    file.flush()
    return file


def backdate(request):
    """Makes the contract and all listed objects old. S3 would refuse a node whose clock is ahead."""
    status, headers, body = request.forward()
    if request.path.endswith("/contract"):
        headers["last-modified"] = "Wed, 01 Jan 2020 00:00:00 GMT"
    return status, headers, re.sub(rb"<LastModified>\d{4}", b"<LastModified>2020", body)


def test_a_drill_leaves_the_files_and_uploads_of_production_alone(s3, new_site, tmp_path):
    production, drill = new_site(), new_site()
    user = User(production, s3, {"upload_part_size": 5})
    partner = user.client()
    partner.write("contract", b"signed")
    production.cli("user", "update", user.name, "--retention", "/=1d")
    production.save()
    production.cli("user", "update", user.name, "--retention", "/=keep")

    def drafts():
        return {name for name in s3.sizes(user.place) if re.match(r"\.flotilla/\d+/", name)}

    data = os.urandom(6 * MIB)
    running = begin_upload(partner, "running", data)
    abandoned = begin_upload(partner, "abandoned", data)
    soon(lambda: len(drafts()) == 2)
    of_production = drafts()

    # Years later, the backup's rule has expired the file, and production's uploads look abandoned.
    user.proxy.usual = backdate
    run(*drill.restore_command(production, tmp_path / "data"))
    drill.start_on(tmp_path / "data", production)
    drill.await_scan(user.name)
    assert drafts() == of_production

    # The drill's own dead upload is fenced at once.
    cut = begin_upload(drill.client(user.name), "cut", data)
    soon(lambda: len(drafts()) == 3)
    drill.restart(0)
    soon(lambda: drafts() == of_production)

    preview = json.loads(drill.cli("retention", "run", user.name, "--dry-run"))
    assert preview["files"] == 1 and WAY_OUT in preview["skipped"][0]
    assert WAY_OUT in drill.cli("retention", "show", user.name) and WAY_OUT in drill.cli("cluster", "status")
    pytest.raises(CommandFailed, drill.cli, "retention", "run", user.name).match(WAY_OUT)
    assert drill.metric("flotilla_removals_stopped") == 1

    partner.finish(running)
    assert partner.read("running") == data and partner.read("contract") == b"signed"

    ok(drill.rest("POST", "cluster/allow-removals"))
    soon(lambda: not drafts() and "contract" not in user.files())
    assert WAY_OUT not in drill.cli("cluster", "status")
    abandoned._closed = cut._closed = True


def test_old_uploads_in_a_folder_stay_until_removals_are_allowed(new_site, tmp_path):
    site = new_site()
    site.cli("user", "update", "demo", "--upload-mode", "resumable")
    site.save()
    internal = site.files.folder / ".flotilla"

    def drafts():
        return sorted(file.stat().st_size // MIB for file in internal.glob("*/*/*") if file.stat().st_size >= MIB)

    leaving = site.client("demo")
    kept = begin_upload(leaving, "kept", bytes(MIB))

    def has_part():
        kept.write(b"x")
        kept.flush()
        return "kept" in site.cli("upload", "list").replace("kept_size", "")

    soon(has_part)
    leaving.leave()
    soon(lambda: any(internal.glob("*/parts/*")))
    running = begin_upload(site.client("demo"), "running", bytes(2 * MIB))
    kept._closed = running._closed = True

    # A new ext4 has this folder.
    (tmp_path / "data/lost+found").mkdir(parents=True)
    (tmp_path / "data/notes").touch()
    pytest.raises(CommandFailed, run, *site.restore_command(site, tmp_path / "data")).match('it holds "notes"')
    (tmp_path / "data/notes").unlink()
    said = run("sh", "-c", '"$@" 2>&1', "sh", *site.restore_command(site, tmp_path / "data"))
    assert WAY_OUT in said and "revocations since the backup are undone" in said

    site.start_on(tmp_path / "data", site)
    site.await_scan("demo")
    partner = site.client("demo")
    partner.write("new", b"x")
    partner.leave()
    assert drafts() == [1, 2]
    pytest.raises(CommandFailed, site.cli, "move", "start", "demo", "--home-dir", site.vault.folder / "demo").match(
        WAY_OUT
    )

    site.cli("cluster", "allow-removals")
    soon(lambda: drafts() == [] and json.loads(site.cli("quota", "show", "demo"))["used_size"] == 1)
    site.cli("cluster", "allow-removals")
    assert len(json.loads(site.cli("events", "--kind", "removals_allowed"))) == 1


@pytest.mark.parametrize("way_out", ["mount", "restore-marker", "force"])
def test_a_missing_storage_is_not_taken_for_an_empty_one(new_site, tmp_path, way_out):
    site = new_site()
    user = User(site, site.files)
    user.client().write("order", b"pay 100")
    user.assert_exact()
    site.save()

    home, away = site.files.folder / user.place, tmp_path / "away"
    home.rename(away)
    pytest.raises(CommandFailed, run, *site.restore_command(site, tmp_path / "data")).match("--force")
    assert not (tmp_path / "data").exists()

    if way_out == "force":
        run(*site.restore_command(site, tmp_path / "data", "--force"))
        site.start_on(tmp_path / "data", site)
    else:
        # The share is there for the restore, and gone at the first start.
        away.rename(home)
        run(*site.restore_command(site, tmp_path / "data"))
        site.start_on(tmp_path / "data", site, f"mv {home} {away}", until=lambda: None)
        soon(lambda: "restore-marker files --force" in site.cli("cluster", "status"))
        pytest.raises(CommandFailed, site.cli, "cluster", "restore-marker", "files").match("--force")
        assert not (site.files.folder / ".flotilla/marker").exists() and user.quota()["used_size"] == 7
        assert not requests.get(site.admins[0] + "/readyz").ok

    if way_out == "mount":
        away.rename(home)
    if way_out == "restore-marker":
        site.cli("cluster", "restore-marker", "files", "--force")
    site.await_ready()
    assert user.client().listdir() == (["order"] if way_out == "mount" else [])


def test_a_backup_is_proven_with_the_cluster_key_and_leaves_its_time(s3, cluster_with, tmp_path):
    cluster = cluster_with("", 2)
    user = User(cluster, s3)
    backup, key = tmp_path / "backup", cluster.folder / "node1/data/identity/cluster.key"

    def saved_at(admin):
        text = requests.get(admin + "/metrics", headers={"authorization": f"Bearer {cluster.token}"}).text
        return float(re.search("^flotilla_last_backup_timestamp_seconds (.*)", text, re.MULTILINE)[1])

    assert saved_at(cluster.admins[1]) == 0
    before = int(time.time())
    cluster.cli("backup", "save", backup)

    def inspect(*flags):
        return json.loads(run(PROGRAM, "backup", "inspect", backup, "-o", "json", *flags))

    # The user's store adds one secret to those that the manifest names.
    found = inspect("--cluster-key-file", key)
    assert found["secrets_opened"] == len(found["secrets"]) + 1 and "secrets_opened" not in inspect()
    (tmp_path / "wrong.key").touch(0o600)
    (tmp_path / "wrong.key").write_text("5a" * 32)
    pytest.raises(CommandFailed, inspect, "--cluster-key-file", tmp_path / "wrong.key").match("does not open")
    assert user.proxy.seen == []

    soon(lambda: all(before <= saved_at(admin) <= time.time() for admin in cluster.admins))
