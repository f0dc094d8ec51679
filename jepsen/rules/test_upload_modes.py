"""Tests the upload modes of users and groups: how they are set and explained, and what each does to an upload."""

import pytest
from support.cluster import RESUMABLE
from support.ftp_cluster import FtpCluster, FtpUser
from support.processes import CommandFailed, run, soon
from support.proxy import Proxy, answer
from support.servers import ok

DIRECT = {"upload_mode": "direct"}


def set_mode(user, mode):
    user.cluster.cli("user", "update", user.name, "--upload-mode", mode)


def begin(user, name="f"):
    file = user.client().open(name, "w", 0)
    file.write(b"12345")
    return file


def leave_part(user):
    with begin(user):
        soon(lambda: user.cluster.get(f"uploads?username={user.name}") != [])
        user.await_logout()


def check(user, folder="/"):
    """Returns the finding about the mode, and the warnings."""
    result = user.cluster.get(f"users/{user.name}/access?permission=upload&folder={folder}")
    (rule,) = [one["rule"] for one in result["findings"] if one["check"] == "mode"]
    return rule, result.get("warnings", [])


def test_a_member_has_its_groups_mode_unless_it_has_its_own(user_with, create):
    group = create("groups", user_settings={"filters": DIRECT})
    user = user_with(groups=[{"name": group, "type": 2}])
    assert any("incomplete files" in warning for warning in user.warnings)
    assert group in check(user)[0]

    with begin(user, "inherited"):
        set_mode(user, " Whole")
        with begin(user, "own"):
            assert user.files() == {"inherited": 5}

    with pytest.raises(CommandFailed, match="resumable"):
        set_mode(user, "atomic")


def test_direct_is_refused_for_an_encrypted_home_by_every_way(cluster, user_with, create):
    plain_group = create("groups")
    direct_group = create("groups", user_settings={"filters": DIRECT})
    encrypted = FtpUser(cluster, cluster.vault, groups=[{"name": plain_group, "type": 1}])
    direct = user_with(filters=DIRECT)
    new_home = cluster.vault.folder / direct.name

    for words in [
        f"user update {encrypted.name} --upload-mode direct",
        f"user update {encrypted.name} --group {direct_group}",
        f"user update {direct.name} --home-dir {new_home}",
        f"group update {plain_group} --upload-mode direct",
    ]:
        for options in [["--dry-run"], []]:
            with pytest.raises(CommandFailed, match="cannot serve direct"):
                cluster.cli(*words.split(), *options)

    with pytest.raises(CommandFailed, match="cannot serve direct"):
        cluster.cli("move", "start", direct.name, "--home-dir", new_home)


def test_an_encrypted_mount_gets_a_warning_and_acts_as_whole(cluster, user_with, create):
    place = cluster.vault.place()
    folder = create("folders", mapped_path=str(cluster.vault.folder / place))
    user = user_with(filters=DIRECT, virtual_folders=[{"name": folder, "virtual_path": "/safe"}])

    rule, (warning,) = check(user, "/safe")

    assert "acts as whole" in rule and folder in warning and warning in user.warnings
    with begin(user, "safe/f"):
        assert cluster.vault.sizes(place) == {}


@pytest.mark.parametrize("setting", ["", "publish_first = true", "[sftp]\nupload_mode = 0"])
def test_direct_does_not_get_around_a_synchronous_hook(tmp_path, setting):
    hook = Proxy(None)
    hook.usual = answer(403)
    settings = f"[actions]\nexecute_on = ['upload']\nexecute_sync = ['upload']\nhook = '{hook.url}'\n{setting}\n"
    for node in FtpCluster(tmp_path).serve(settings, 1):
        user = FtpUser(node, node.files, filters=DIRECT)

        rule, (warning,) = check(user)

        assert "acts as whole" in rule and "synchronous hook" in warning
        with begin(user):
            assert user.files() == {}
        assert user.files() == {}


def test_a_put_without_the_mode_keeps_it(cluster, user_with):
    path = f"users/{user_with(filters=DIRECT).name}"

    ok(cluster.rest("PUT", path, cluster.get(path) | {"filters": {}}))

    assert cluster.get(path)["filters"]["upload_mode"] == "direct"


def test_the_history_names_the_setting_after_a_logout_with_an_open_file(user):
    with begin(user):
        reason = user.failure()

    assert "logged out" in reason and "upload_mode to direct" in reason


@pytest.mark.parametrize("mode", ["whole", "direct"])
def test_a_part_from_before_a_change_of_the_mode_is_not_continued(user_with, tmp_path, mode):
    user = user_with(filters=RESUMABLE)
    leave_part(user)
    set_mode(user, mode)
    (tmp_path / "f").write_text("a new export")

    user.curl("f", "-C", "-", "-T", tmp_path / "f")

    assert (user.home / "f").read_text() == "a new export"
    user.assert_holds({"f": 12})


def test_a_part_that_the_old_default_has_kept_is_finished_under_the_new_one(tmp_path):
    # The zeros in the place of the kept bytes expose a client that starts again.
    source = tmp_path / "source"
    source.write_bytes(bytes(4) + b"56789")

    for node in FtpCluster(tmp_path).serve(nodes=1, per_node={0: "sftp.upload_mode = 2"}):
        new, replacing = FtpUser(node, node.files), FtpUser(node, node.files)
        (replacing.home / "f").write_text("old")
        for user in [new, replacing]:
            leave_part(user)

        node.configure(0, "")
        node.restart(0)

        new.curl("f", "-C", "-", "-T", source)
        node.sftp(replacing.name, f"reput {source} f")
        assert [(user.home / "f").read_text() for user in [new, replacing]] == ["123456789"] * 2

        source.write_bytes(bytes(20))
        pytest.raises(CommandFailed, node.sftp, new.name, f"reput {source} f")


@pytest.mark.parametrize("has_old_file", [False, True])
def test_rclone_takes_no_part_for_a_newer_file(cluster, user_with, tmp_path, has_old_file):
    user = user_with(filters=RESUMABLE)
    if has_old_file:
        run("touch", "--date", "yesterday", user.home / "f")
    (tmp_path / "f").write_text("a new export")
    run("touch", "--date", "1 hour ago", tmp_path / "f")
    leave_part(user)

    remote = f":sftp,host=127.0.0.1,port={cluster.ports[0]},user={user.name},key_file={cluster.key}:f"
    run("rclone", "--config", "/dev/null", "moveto", "--update", tmp_path / "f", remote)

    assert (user.home / "f").read_text() == "a new export"


def test_only_the_event_of_a_resume_says_where_it_began(cluster, user_with, tmp_path):
    user = user_with(filters=RESUMABLE)
    source = tmp_path / "f"
    source.write_text("123456789")

    leave_part(user)
    cluster.sftp(user.name, f"reput {source} f")
    leave_part(user)
    run("scp", *cluster.ssh_options(), source, f"{user.name}@127.0.0.1:f")

    user.await_logout()
    uploads = [event for event in user.events() if event["kind"] == "upload"]
    (resumed,) = [event for event in uploads if "resumed_at" in event]
    assert len(uploads) == 2 and resumed["resumed_at"] == "4" and resumed["part_age_seconds"].isdigit()


def test_a_pausing_writer_that_answers_keepalives_does_not_count_as_cut(user):
    other = user.client(1)
    other.write("f", b"old content")

    with begin(user):
        assert other.stat("f").st_size == 11
        assert other.read("f") == b"old content"

    assert other.read("f") == b"12345"


def test_a_writer_that_has_counted_as_cut_still_stores_its_file(user):
    other = user.client(1)
    other.write("f", b"old content")
    ftp = user.ftp()

    with ftp.transfercmd("STOR f") as data:
        data.sendall(b"slow ")
        soon(lambda: other.stat("f").st_size is None)
        data.sendall(b"writer")
        data.unwrap()
    ftp.voidresp()

    assert (user.home / "f").read_text() == "slow writer"


def test_appends_of_two_users_on_three_nodes_run_in_turn(cluster, aside):
    first = FtpUser(cluster, cluster.vault)
    users = [first, FtpUser(cluster, cluster.vault, place=first.place)]
    clients = [user.client(node) for user in users for node in range(3)]

    for job in [aside(client.write, "log", str(number), "a") for number, client in enumerate(clients)]:
        job.result()

    assert sorted(clients[0].read("log")) == list(b"012345")


def test_an_append_that_is_cut_gives_up_its_turn(cluster, aside):
    user = FtpUser(cluster, cluster.vault)
    first = user.client()
    with first.open("log", "a", 0) as file:
        file.write(b"half")
        waiting = aside(user.client(1).write, "log", b"record", "a")
        first.leave()

    waiting.result()

    assert user.client().read("log") == b"record"


def test_a_resume_that_has_waited_for_another_does_not_add_its_tail_again(cluster, aside):
    user = FtpUser(cluster, cluster.vault)
    first = user.client()
    second = user.client()
    first.write("f", b"head ")

    with first.open("f", "a", 0) as file:
        file.write(b"tail")
        second.stat("f")
        waiting = aside(second.write, "f", b"tail", "a")
        pytest.raises(TimeoutError, waiting.result, 3)

    pytest.raises(OSError, waiting.result).match("ask for its size again")
    assert first.read("f") == b"head tail"
