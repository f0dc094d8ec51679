"""Cut uploads, waiting jobs and `automation run` after a copy of the storage, a move of the home and a restore."""

import os
import shlex
import time

import pytest
from support.automations import Automation, Receiver
from support.cluster import RESUMABLE
from support.ftp_cluster import FtpUser
from support.processes import CommandFailed, run, soon
from support.timed_cluster import TimedCluster
from support.virtual_folders import Share

MONDAY = b"monday " * 10_000
TUESDAY = b"TUESDAY " * 40_000
COPIES = {
    "cp": "cp -a OLD/. NEW",
    "tar": "tar -C OLD -c . | tar -C NEW -x",
}


@pytest.fixture
def cluster(tmp_path):
    nodes = TimedCluster(tmp_path)
    nodes.receiver = Receiver()
    yield from nodes.serve(nodes.receiver.section(), nodes=1)


def copy_storages(cluster, command=COPIES["cp"]):
    """Kills the node, and starts it on copies of its storages."""
    steps = []
    for store in [cluster.files, cluster.vault]:
        old, new = shlex.quote(f"{store.folder}.old"), shlex.quote(str(store.folder))
        steps += [f"mv {new} {old}", f"mkdir {new}", command.replace("OLD", old).replace("NEW", new)]
    cluster.restart(0, "sh", "-c", " && ".join([*steps, 'exec "$@"']), "sh")


def restore(cluster):
    cluster.restore(cluster.folder / "backup", cluster.files, cluster.vault)


def save(cluster):
    cluster.cli("backup", "save", cluster.folder / "backup")


def direct_user(cluster):
    user = FtpUser(cluster, cluster.files)
    cluster.cli("user", "update", user.name, "--upload-mode", "direct")
    return user


def begin_replacement(user, name):
    client = user.client()
    client.kept_open = client.open(name, "w", 0)
    client.kept_open.write(TUESDAY[:100_000])


def reput(user, name):
    local = user.cluster.folder / "tuesday"
    local.write_bytes(TUESDAY)
    user.cluster.sftp(user.name, f"reput {local} {name}")


def resume_by_curl(user, name):
    user.curl(name, "-C", "-", "-T", user.cluster.folder / "tuesday")


def assert_refuses_resumes(user, name):
    with pytest.raises(CommandFailed, match="Failure"):
        reput(user, name)
    with pytest.raises(OSError, match="whole file"):
        user.client().write(name, TUESDAY[len(MONDAY) :], "r+", at=len(MONDAY))
    assert user.client().read(name) == MONDAY


def assert_is_blocked(user, name):
    assert_refuses_resumes(user, name)

    # FTP gives no size, so the client starts again.
    resume_by_curl(user, name)
    assert user.client().read(name) == TUESDAY


class Orders(Automation):
    def __init__(self, user, step, after):
        self.inbox = Share(user.cluster)
        super().__init__(user, f"{step} folder:{self.inbox.name} --call erp --after {after}")

    def outcomes(self, count):
        """Lets the waiting jobs run, and returns what each has delivered."""
        self.cli("update", "--after", "0s")
        soon(lambda: len([call for call in self.calls() if call["outcome"] != "unknown"]) >= count, 60)

        calls = [call for call in self.await_calls(count) if call["outcome"] != "unknown"]
        paths = [call.get("moved_path") or call.get("copied_path") for call in calls]
        return [run("cat", path) if path else call["outcome"] for call, path in zip(calls, paths, strict=True)]

    def found(self):
        """Returns the paths that `run` would queue, and its warnings."""
        answer = self.cli("run", "--dry-run")
        return [file["path"] for file in answer["files"]], " ".join(answer.get("warnings", []))


@pytest.mark.parametrize("tool", ["cp", pytest.param("tar", marks=pytest.mark.long)])
def test_uploads_and_jobs_survive_a_copy_of_the_storage(cluster, tool):
    # A replacement that was interrupted before the copy blocks a resume, an append and FTP's SIZE until it expires.
    # That holds for any file with the old one's name, size and time. The upload takes room until it expires, or until
    # the room is needed.
    cut, sealed = (FtpUser(cluster, store, filters=RESUMABLE) for store in [cluster.files, cluster.vault])
    for user in [cut, sealed]:
        user.client().write("prices", MONDAY)
        user.client().write("log", b"a")
        begin_replacement(user, "prices")

    # A drop box needs the proof that its user has sent the file.
    rights = {"/": ["list", "upload", "overwrite", "delete"]}
    twice, later, withdrawn = (FtpUser(cluster, cluster.files, permissions=rights) for _ in range(3))
    moves = Automation(twice, "--move-to /done --call erp --after 1h")
    kept, copies = Orders(later, "--move-to", "1h"), Orders(withdrawn, "--copy-to", "1h")
    for user in [twice, later, withdrawn]:
        user.client().write("a", b"AAA")
    withdrawn.client().remove("a")
    for user in [twice, withdrawn]:
        user.client().write("a", b"BBB")

    served = FtpUser(cluster, cluster.files)
    done = Orders(served, "--copy-to", "0s")
    for name in ["old", "changed"]:
        served.client().write(name, b"order")
    assert done.outcomes(2) == ["order", "order"]
    shared = Share(cluster)
    first, second = shared.guest(), shared.guest(shared.at("/other"))
    taken = Orders(first, "--move-to", "1h")
    first.client().write("shared/a", b"AAA")
    second.client().remove("other/a")
    second.client().write("other/a", b"BBB")

    direct = direct_user(cluster)
    halves = Orders(direct, "--move-to", "0s")
    begin_replacement(direct, "half")

    for user in [twice, later, withdrawn, served, first, second]:
        user.await_logout()

    copy_storages(cluster, COPIES[tool])

    for user in [cut, sealed]:
        assert_is_blocked(user, "prices")
        user.client().write("log", b"b", "a")
        assert user.client().read("log") == b"ab"

    moves.cli("update", "--after", "0s")
    assert [run("cat", call["moved_path"]) for call in moves.await_calls(2)] == ["AAA", "BBB"]

    later.client().write("a", b"BBB")
    assert kept.outcomes(2) == ["AAA", "BBB"]
    assert sorted(copies.outcomes(2)) == ["BBB", "replaced"]

    assert taken.outcomes(1) == ["replaced"]
    assert halves.found()[0] == []

    assert done.found() == ([], "")
    (served.home / "changed").write_bytes(b"other")
    assert done.found() == (["/changed"], "")


def test_a_copy_of_one_home_blocks_a_cut_replacement(cluster):
    # Nodes do not notice the copy of one home or of a bucket. Waiting jobs are given up then, and `automation run` may
    # deliver files again. `flotilla move` avoids both.
    user = FtpUser(cluster, cluster.files, filters=RESUMABLE)
    user.client().write("prices", MONDAY)
    begin_replacement(user, "prices")
    user.await_logout()

    old = user.home.rename(cluster.folder / "old-home")
    run("cp", "-a", old, cluster.files.folder / user.place)

    assert_is_blocked(user, "prices")


def test_a_restore_refuses_resumes_and_no_other_write(cluster):
    user, direct = FtpUser(cluster, cluster.files, filters=RESUMABLE), direct_user(cluster)
    halves = Orders(direct, "--move-to", "0s")
    for name in ["prices", "log", "table"]:
        user.client().write(name, MONDAY)
    save(cluster)
    for writer in [user, direct]:
        begin_replacement(writer, "prices")

    restore(cluster)

    assert_refuses_resumes(user, "prices")
    lister = user.client()
    lister.listdir_attr()
    with pytest.raises(OSError, match="whole file"):
        lister.write("prices", TUESDAY[len(MONDAY) :], "a")
    with pytest.raises(CommandFailed, match="554"):
        resume_by_curl(user, "prices")
    user.client().write("prices", TUESDAY)
    assert user.client().read("prices") == TUESDAY

    assert halves.found()[0] == []
    reput(direct, "prices")
    assert direct.client().read("prices") == TUESDAY

    # Neither an append nor an edit is a resume.
    user.client().write("log", b"more", "a")
    user.client().write("table", b"x", "r+", at=1)
    assert (user.client().read("log"), user.client().read("table")) == (MONDAY + b"more", b"mx" + MONDAY[2:])

    user.client().write("new", TUESDAY[:1_000])
    reput(user, "new")
    assert user.client().read("new") == TUESDAY


def test_run_follows_a_move_and_names_what_it_cannot_know(cluster):
    user = FtpUser(cluster, cluster.files)
    orders = Orders(user, "--copy-to", "0s")
    for name in ["a", "b"]:
        user.client().write(name, b"order")
    assert orders.outcomes(2) == ["order", "order"]
    user.await_logout()

    home = cluster.files.folder / "moved"
    cluster.cli("move", "start", user.name, "--home-dir", home, "--grace-seconds", "0", "--wait")
    assert orders.found() == ([], "")

    # The file must be seconds younger than its arrival, so its time of change is renewed meanwhile.
    tomorrow = time.time() + 86_400
    soon(lambda: os.utime(home / "b", (tomorrow, tomorrow)) or f"left out: /b of {user.name}" in orders.found()[1])
    assert orders.found()[0] == []


def test_a_waiting_job_follows_a_move_and_takes_no_file_of_another_home(cluster):
    moved, renamed, changed = (FtpUser(cluster, cluster.files) for _ in range(3))
    orders = {user: Orders(user, "--move-to", "1h") for user in [moved, renamed, changed]}
    for user in orders:
        user.client().write("a", b"AAA")
        user.await_logout()
    homes = {user: cluster.files.folder / f"new-{user.name}" for user in orders}

    cluster.cli("move", "start", moved.name, "--home-dir", homes[moved], "--grace-seconds", "0", "--wait")
    renamed.home.rename(homes[renamed])
    homes[changed].mkdir()
    (homes[changed] / "a").write_bytes(b"BBB")
    for user in [renamed, changed]:
        cluster.cli("user", "update", user.name, "--home-dir", homes[user])

    assert [jobs.outcomes(1) for jobs in orders.values()] == [["AAA"], ["AAA"], ["failed"]]
    assert (homes[changed] / "a").read_bytes() == b"BBB"


def test_run_names_the_files_that_the_old_cluster_may_have_delivered(cluster):
    user = FtpUser(cluster, cluster.files)
    orders = Orders(user, "--copy-to", "0s")
    for name in ["before", "daily"]:
        user.client().write(name, b"order")
    assert orders.outcomes(2) == ["order", "order"]
    save(cluster)
    user.client().write("daily", b"other")
    user.client().utime("daily", (1_000, 1_000))

    restore(cluster)

    queued, warnings = orders.found()
    assert queued == ["/daily"]
    assert "may have been delivered before a restore" in warnings and f"/daily of {user.name}" in warnings


@pytest.mark.long
def test_run_leaves_out_files_that_are_older_than_the_history(cluster):
    user = FtpUser(cluster, cluster.files)
    orders = Orders(user, "--copy-to", "0s")
    user.client().write("old", b"order")
    assert orders.outcomes(1) == ["order"]

    # A plain backup holds the last 10,000 events.
    cluster.sftp(FtpUser(cluster, cluster.files).name, "mkdir a\nrmdir a\n" * 5_100)
    save(cluster)
    restore(cluster)

    queued, warnings = orders.found()
    assert queued == []
    assert f"left out: /old of {user.name}" in warnings
    assert Orders(user, "--copy-to", "0s").found() == (["/old"], "")

    (user.home / "old").touch()
    assert orders.found()[0] == ["/old"]
