"""What becomes of a file that a client edits, renames or half replaces while its job waits."""

import contextlib
import os
import time

import pytest
from support.automations import Automation, Receiver
from support.ftp_cluster import FtpCluster, FtpUser
from support.processes import CommandFailed, run, soon
from support.timed_cluster import TimedCluster
from support.virtual_folders import Share, storage


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    nodes = FtpCluster(tmp_path_factory.mktemp("changes"))
    nodes.receiver = Receiver()
    yield from nodes.serve(nodes.receiver.section(), nodes=1)


class Orders(Automation):
    """Moves or copies a user's files to an inbox, but only after `deliver`."""

    def __init__(self, user, step="--move-to", options=""):
        self.inbox = Share(user.cluster)
        super().__init__(user, f"{step} folder:{self.inbox.name} --call erp --after 1h {options}")

    def deliver(self, count):
        """Returns the contents at the target, in the order of their calls."""
        self.cli("update", "--after", "0s")
        soon(lambda: len(self.inbox.files()) >= count, 60)
        calls = [call for call in self.await_calls(count) if call["outcome"] != "unknown"]
        assert len(self.inbox.files()) == count
        return [run("cat", call.get("moved_path") or call["copied_path"]) for call in calls]


def left_open(client, name, mode):
    """paramiko closes a file to which nothing refers."""
    file = client.open(name, mode, 0)
    client.open_files = [*getattr(client, "open_files", []), file]
    return file


def cuts_an_edit(client):
    left_open(client, "a", "r+").write(b"ed")
    client.leave()


def patches_the_beginning(client):
    client.write("a", b"F", "r+")


def rewrites_all_bytes(client):
    client.write("a", b"other", "r+")


def truncates_through_a_handle(client):
    file = client.open("a", "r+", 0)
    file.truncate(0)
    file.write(b"other")
    client.finish(file)


@pytest.mark.parametrize(
    "habit, delivered",
    [
        (cuts_an_edit, ["first"]),
        (patches_the_beginning, ["First"]),
        (rewrites_all_bytes, ["first", "other"]),
        (truncates_through_a_handle, ["first", "other"]),
    ],
)
def test_only_finished_versions_of_a_file_that_is_changed_in_place_are_delivered(user, habit, delivered):
    orders = Orders(user)
    client = user.client()
    client.write("a", b"first")

    # A second handle makes the first one write in place.
    left_open(client, "a", "r")
    habit(client)
    user.await_logout()

    assert orders.deliver(len(delivered)) == delivered
    user.assert_holds({"a": 5} if habit is cuts_an_edit else {})


def test_scp_does_not_write_over_a_waiting_file_for_which_the_quota_has_no_room(user_with, tmp_path):
    user = user_with(quota_size=12)
    orders = Orders(user)
    user.client().write("a", b"1" * 10)

    (tmp_path / "a").write_text("2" * 10)
    with pytest.raises(CommandFailed):
        run("scp", *user.cluster.ssh_options(), tmp_path / "a", f"{user.name}@127.0.0.1:a")
    assert orders.deliver(1) == ["1" * 10]


def test_a_cut_replacement_and_a_rename_deliver_the_file_once(request, cluster):
    user = FtpUser(cluster, storage(request, "vault"))
    orders = Orders(user)
    user.client().write("a", b"order")
    left_open(user.client(), "a", "w")
    user.await_logout()

    user.client().rename("a", "b")
    assert orders.deliver(1) == ["order"]
    user.assert_holds({})


def test_files_go_in_the_order_in_which_they_were_finished(user):
    orders = Orders(user, "--copy-to")
    client = user.client()
    (user.home / "found").write_text("of another program")
    for name, content in [("done", b""), ("busy", b"manifest"), ("data", b"data"), ("done", b"")]:
        client.write(name, content)

    client.rename("busy", "busy.tmp")
    client.rename("busy.tmp", "busy")
    client.rename("busy", "list")
    orders.cli("run")
    assert orders.deliver(4) == ["of another program", "data", "", "manifest"]


def test_data_that_is_renamed_while_the_target_is_full_stays_before_its_marker(user):
    orders = Orders(user)
    user.cluster.cli("folder", "update", orders.inbox.name, "--quota-size", "5")
    client = user.client()
    client.write("a", b"the data")
    client.write("done", b"")
    orders.cli("update", "--after", "0s")
    orders.await_problem("quota")

    client.rename("a", "b")
    user.cluster.cli("folder", "update", orders.inbox.name, "--quota-size", "100")
    assert orders.deliver(2) == ["the data", ""]


def test_versions_of_one_size_and_inode_are_kept_apart_and_a_superseded_one_is_freed_at_once(user):
    orders = Orders(user, "--copy-to")
    client = user.client()
    client.write("a", b"AAA")
    left_open(client, "a", "r")
    for content in [b"BBB", b"CCC", b"c", b"d"]:
        client.write("a", content, "r+")

    soon(lambda: len(user.files()) == 3)
    assert orders.deliver(3) == ["AAA", "BBB", "dCC"]
    user.assert_holds({"a": 3})


@pytest.mark.parametrize("step", ["--copy-to", "--move-to"])
def test_a_rename_during_the_copy_delivers_the_file_once(request, cluster, step):
    user = FtpUser(cluster, storage(request, "vault"))
    orders = Orders(user, step)
    client = user.client()
    client.write("a", os.urandom(8_000_000).hex().encode())

    orders.cli("update", "--after", "0s")
    soon(lambda: any(file.is_file() and file.stat().st_size > 100_000 for file in orders.inbox.path.rglob("*")))
    with contextlib.suppress(FileNotFoundError):
        client.rename("a", "b")

    assert len(orders.deliver(1)) == 1


def test_a_rename_just_before_the_sources_removal_delivers_the_file_once(user):
    orders = Orders(user)
    orders.cli("update", "--after", "0s")
    client, names = user.client(), list("abcde")

    for name in names:
        client.write(name, name.encode())
        # The moment lasts a few milliseconds, which is less than the pauses of `soon`.
        deadline = time.monotonic() + 60
        while not (orders.inbox.path / name).exists():
            assert time.monotonic() < deadline
        with contextlib.suppress(OSError):
            client.rename(name, f"{name}.renamed")

    soon(lambda: not user.files())
    assert sorted(orders.deliver(len(names))) == names


def test_a_symlink_shows_no_kept_version_and_leads_no_run(user):
    orders = Orders(user, options="--path /in")
    client = user.client()
    client.mkdir("in")
    client.symlink("in", "link")
    for content in [b"first", b"second"]:
        client.write("in/a", content)

    (side,) = set(user.files()) - {"in/a", "link"}
    assert client.listdir("link") == ["a"]
    with pytest.raises(PermissionError):
        client.read(side.replace("in/", "link/"))
    with pytest.raises(CommandFailed, match="follows no symlink"):
        Automation(user, "--path /link --call erp").cli("run", "--dry-run")
    assert orders.deliver(2) == ["first", "second"]


@pytest.mark.parametrize("target", ["folder:{}", "/%date%"])
def test_run_leaves_the_automations_own_deliveries_alone(cluster, target):
    archive = Share(cluster)
    user = archive.guest(archive.at("/sent"))
    orders = Automation(user, f"--move-to {target.format(archive.name)} --call erp --after 0s")
    user.client().write("a", b"order")
    orders.await_calls(1)

    assert orders.cli("run")["count"] == 0


def test_a_file_that_is_submitted_again_from_the_target_arrives(user):
    orders = Automation(user, "--path /in --move-to /done --call erp --after 0s")
    client = user.client()
    client.mkdir("in")
    client.write("in/a", b"order")
    orders.await_calls(1)

    client.rename("done/a", "in/a")
    assert [call["outcome"] for call in orders.await_calls(2)] == ["moved", "moved"]


def test_run_takes_no_part_of_a_file_that_is_uploaded_in_place(tmp_path):
    def begin(name):
        left_open(user.client(), name, "w").write(b"half")

    def left_out():
        result = orders.cli("run")
        return result["count"], result["unfinished"]

    nodes = FtpCluster(tmp_path)
    nodes.receiver = Receiver()
    settings = "[sftp]\nfile_events = false\n" + nodes.receiver.section()
    with contextlib.contextmanager(nodes.serve)(settings, nodes=1):
        user = FtpUser(nodes, nodes.files, filters={"upload_mode": "direct"})
        orders = Automation(user, "--move-to /done --call erp --after 0s")
        user.client().mkdir(".staging")
        begin(".staging/cut")
        user.await_logout()
        user.client().rename(".staging", "batch")
        assert left_out() == (0, 1)

        begin("running")
        assert left_out() == (0, 2)

        nodes.restart(0)
        assert {call["outcome"] for call in orders.await_calls(1)} == {"unknown"}
        assert left_out() == (0, 2)

        nodes.cli("user", "update", user.name, "--upload-mode", "whole")
        assert left_out() == (0, 2)


def test_a_removal_after_a_cut_replacement_takes_the_file_back(request, cluster):
    user = FtpUser(cluster, storage(request, "vault"))
    orders = Orders(user)
    user.client().write("a", b"order")
    left_open(user.client(), "a", "w")
    user.await_logout()

    user.client().remove("a")
    orders.cli("update", "--after", "0s")
    assert [call["outcome"] for call in orders.await_calls(1)] == ["gone"]
    user.assert_holds({})


def test_no_version_is_lost_by_a_kill_during_an_edit_or_by_a_restore(tmp_path):
    nodes = TimedCluster(tmp_path)
    nodes.receiver = Receiver()
    with contextlib.contextmanager(nodes.serve)(nodes.receiver.section(), nodes=1):
        editor, *senders = (FtpUser(nodes, store) for store in [nodes.files, nodes.files, nodes.vault])
        edited, *replaced = (Orders(user) for user in [editor, *senders])
        for user in [editor, *senders]:
            user.client().write("a", b"AAA")

        client = editor.client()
        left_open(client, "a", "r")
        left_open(client, "a", "r+").write(b"x")
        nodes.restart(0)
        editor.client().write("a", b"B", "a")
        assert edited.deliver(2) == ["AAA", "xAAB"]

        nodes.cli("backup", "save", tmp_path / "backup")
        for user in senders:
            user.client().write("a", b"BBB")

        # The log's time stands still until the restore.
        nodes.shift_clock(600)
        nodes.restore(tmp_path / "backup", nodes.files, nodes.vault)

        for user, orders in zip(senders, replaced, strict=True):
            assert [file["path"] for file in orders.cli("run", "--dry-run")["files"]] == ["/a", "/a"]
            assert orders.cli("run")["count"] == 2
            soon(lambda: user.client().write("a", b"CCC"))  # noqa: B023
            orders.cli("update", "--enable")
            assert orders.deliver(3) == ["AAA", "BBB", "CCC"]
