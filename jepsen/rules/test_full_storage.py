"""Users and retention empty a real ext4 that has no blocks or no inodes left."""

import errno
import hashlib
import itertools
import json
import os
import uuid

import pytest
from support.cluster import MIB, PASSPHRASE, RESUMABLE
from support.portal_cluster import PortalCluster, PortalUser
from support.processes import CommandFailed, run, soon
from support.servers import Folder, ok
from support.timed_cluster import TimedCluster

RULES = {"retention": [{"path": "/", "retention": 1, "delete_empty_dirs": True}]}


def until_full(make):
    """Calls `make` with new numbers until it lacks room."""
    with pytest.raises(OSError) as refusal:
        for number in itertools.count():
            make(number)
    assert refusal.value.errno == errno.ENOSPC


class SmallCluster(TimedCluster, PortalCluster):
    """Has both of its storages on one small disk."""

    def start(self, disk):
        self.disk = disk
        files = Folder(disk / "files")
        vault = Folder(disk / "vault", self.folder.with_suffix(".passphrase"), PASSPHRASE)
        rules = "[rules]\nretention_interval_seconds = 0\nclock_jump_hours = 0\n"
        super().start(rules + files.section() + vault.section(), nodes=1)
        self.files, self.vault = files, vault

    def fill(self, what="blocks"):
        """Takes all that is free, so that no folder can be made."""
        filling = self.disk / "filling"
        run("sync", "-f", filling)
        if what == "inodes":
            until_full(lambda _: (filling / uuid.uuid4().hex).touch())
        else:
            with open(filling / "blocks", "ab") as file:
                for size in [MIB, 1024]:
                    until_full(lambda _, size=size: os.posix_fallocate(file.fileno(), file.seek(0, os.SEEK_END), size))
        until_full(lambda _: (self.disk / "folders" / uuid.uuid4().hex[:8]).mkdir())

    def make_room(self):
        for folder in [self.disk / "filling", self.disk / "folders"]:
            run("rm", "-rf", folder)
            folder.mkdir()
        run("sync", "-f", self.disk)


@pytest.fixture(scope="module")
def small(tmp_path_factory):
    disk = tmp_path_factory.mktemp("disk")
    image = disk.with_suffix(".image")
    try:
        run("mkfs.ext4", "-q", "-m", 0, "-b", 1024, "-I", 256, "-N", 512, image, "16M")
        run("mount", "-o", "loop", image, disk)
    except (CommandFailed, FileNotFoundError) as error:
        pytest.skip(f"needs root and a loop device: {error}")

    try:
        yield from SmallCluster(tmp_path_factory.mktemp("full")).serve(disk)
    finally:
        run("umount", "--lazy", disk)


@pytest.fixture(autouse=True)
def with_room(small):
    small.shift_clock(0)
    small.make_room()


def user_with(cluster, paths, storage="files", **fields):
    """Returns a user whose files are counted, and who has no staging folder."""
    user = PortalUser(cluster, getattr(cluster, storage), quota_size=100 * MIB, **fields)
    for path in paths:
        (user.home / path).parent.mkdir(exist_ok=True)
        (user.home / path).write_bytes(bytes(5000))
    cluster.cli("quota", "scan", user.name, "--wait")
    assert user.quota()["used_files"] == len(paths)
    return user


def run_retention(user):
    def show():
        return json.loads(user.cluster.cli("retention", "show", user.name))

    user.cluster.cli("retention", "run", user.name)
    soon(lambda: show()["finished_at"] > 0, 40)
    return show()


def fill_folder(folder):
    """Leaves no room for another name in a folder of a full disk. The new names are those of a young file."""
    until_full(lambda number: os.link(folder / "young", folder / str(number)))


def side_name(file):
    """Returns the name under which retention sets this version of a file aside."""
    stat = file.stat()
    birth = int(run("stat", "-c", "%.9W", file).replace(".", "").replace(",", ""))
    seconds, nanoseconds = divmod(stat.st_mtime_ns, 10**9)
    version = f"{stat.st_ino} {birth} {stat.st_size} {seconds}.{nanoseconds}"
    return f".aside-{hashlib.sha256(version.encode()).hexdigest()[:16]}-{file.name}"


def begin_noted_upload(user, name):
    """Returns an open upload of which the log knows some bytes."""
    # A file that is collected would be closed.
    upload = user.upload = user.client().open(name, "w", 0)

    def is_noted():
        upload.write(bytes(10_000))
        return any(one["kept_size"] for one in user.cluster.get(f"uploads?username={user.name}"))

    soon(is_noted, 20)
    return upload


def newest_draft(user):
    return max((user.store.folder / ".flotilla").glob("*/*/u-*"), key=os.path.getmtime)


@pytest.mark.parametrize(("what", "storage"), [("blocks", "files"), ("inodes", "vault")])
def test_a_user_removes_files_and_folders_over_each_protocol(small, what, storage):
    user = user_with(small, ["sftp/file", "ftp/file", "portal/file", "kept"], storage)
    sftp, ftp, portal = user.client(), user.ftp(), user.basic()

    for remove, path in [
        (sftp.remove, "sftp/file"),
        (sftp.rmdir, "sftp"),
        (ftp.delete, "ftp/file"),
        (ftp.rmd, "ftp"),
        (lambda path: ok(portal.delete(path)), "/files/portal/file"),
        (lambda path: ok(portal.delete(path)), "/files/portal"),
    ]:
        small.fill(what)
        remove(path)

    assert os.listdir(user.home) == ["kept"]
    user.assert_exact()


def test_retention_empties_an_encrypted_storage(small):
    user = user_with(small, ["day/old"], "vault", filters=RULES)
    small.age_files()
    small.fill()

    assert run_retention(user)["error"] == ""
    user.assert_holds({})


@pytest.mark.parametrize("what", ["blocks", pytest.param("inodes", marks=pytest.mark.long)])
def test_retention_removes_all_but_a_file_that_is_being_written(small, what):
    user = user_with(small, ["day/old", "written"], filters=RULES)
    small.age_files()
    small.fill(what)

    with open(user.home / "written", "a"):
        assert run_retention(user)["error"] == ""

    assert os.listdir(user.home) == ["written"]
    user.assert_exact()


def test_retention_spares_a_file_that_it_cannot_rename_and_finishes_one_that_is_aside(small):
    user = user_with(small, ["one/old", "two/interrupted"], filters=RULES)
    interrupted = user.home / "two/interrupted"
    aside = interrupted.rename(interrupted.with_name(side_name(interrupted)))
    small.age_files()
    for folder in ["one", "two"]:
        (user.home / folder / "young").touch()

    # The reader keeps the removed file's blocks in use.
    with open(aside):
        small.fill()
        for folder in ["one", "two"]:
            fill_folder(user.home / folder)
        assert run_retention(user)["error"] == "/one/old: storage is full"
        assert ((user.home / "one/old").exists(), aside.exists()) == (True, False)

    run("sync", "-f", small.disk)
    assert run_retention(user)["error"] == ""
    assert not (user.home / "one/old").exists()


def test_an_upload_gets_the_quota_of_a_file_that_was_just_removed(small):
    user = user_with(small, ["old"])
    small.cli("user", "update", user.name, "--quota-size", "6000")
    sftp = user.client()
    small.fill()
    sftp.remove("old")
    small.make_room()

    sftp.write("new", bytes(4000))

    user.assert_holds({"new": 4000})


def test_a_removal_under_a_loan_frees_the_quota_only_once(small):
    user = user_with(small, ["lent"])
    small.cli("user", "update", user.name, "--quota-size", "6000")
    sftp = user.client()
    upload = sftp.open("lent", "w", 0)
    upload.write(bytes(5000))

    small.fill()
    draft = newest_draft(user)
    until_full(lambda number: os.link(user.store.folder / ".flotilla/marker", draft.with_name(str(number))))
    user.client().remove("lent")
    for filler in draft.parent.glob("[0-9]*"):
        filler.unlink()
    small.make_room()

    with pytest.raises(OSError):
        user.client().write("more", bytes(2000))
    sftp.finish(upload)
    user.assert_holds({"lent": 5000})


@pytest.mark.long
def test_the_removal_of_a_cut_upload_frees_its_room(small):
    user = user_with(small, [], filters=RESUMABLE)
    upload = begin_noted_upload(user, "cut")
    small.fill("inodes")
    upload.sftp.leave()
    user.await_logout()
    draft = newest_draft(user)
    assert draft.parent.name.isdigit(), "the draft has left its staging folder"

    user.client().remove("cut")

    soon(lambda: not draft.exists(), 20)
    user.assert_holds({})


@pytest.mark.parametrize("what", ["blocks", pytest.param("inodes", marks=pytest.mark.long)])
def test_a_node_that_was_killed_in_an_upload_starts_and_removes_files(small, what):
    user = user_with(small, ["large", "kept"], filters=RESUMABLE)
    begin_noted_upload(user, "cut")
    small.fill(what)

    # The reader keeps the draft's room in use after the fence.
    with open(newest_draft(user)):
        small.restart(0)
        soon(lambda: user.client().stat("large"), 20)
        small.fill(what)
        user.client().remove("large")

    small.make_room()
    user.client().write("cut", b"again")
    user.assert_holds({"kept": 5000, "cut": 5})
