"""Tests what clients see of virtual folders, and what they may do there."""

import hashlib
import os
import stat

import paramiko
import pytest
from support.cluster import MIB, RESUMABLE, User
from support.ftp_clients import refused
from support.processes import CommandFailed, run, soon
from support.servers import ok
from support.virtual_folders import STORAGES, Share, fails, storage


@pytest.mark.parametrize("name", STORAGES)
def test_a_subpath_shows_one_part_of_a_folder(name, request, cluster):
    share = Share(cluster, storage(request, name), quota_size=MIB)
    whole, guest = share.guest().client(), share.guest(share.at("/in", subpath="a/b"))
    whole.write("/shared/secret", b"secret")
    part = guest.client(1)
    part.mkdir("/in/d")
    part.write("/in/d/f", b"by sftp")
    part.rename("/in/d/f", "/in/f")
    part.rmdir("/in/d")
    guest.ftp(2).write("/in/g", b"by ftp")
    assert sorted(part.listdir("/in")) == ["f", "g"]
    fails("(?i)no such", part.read, "/in/../../secret")
    assert whole.read("/shared/a/b/f") == b"by sftp"
    whole.remove("/shared/a/b/f")
    share.assert_holds({"secret": 6, "a/b/g": 6})
    assert guest.files() == {}


@pytest.mark.parametrize("name", ["files", "s3"])
def test_a_placeholder_gives_each_user_its_own_part(name, request, cluster):
    store = storage(request, name)
    top = store.place()
    share = Share(cluster, store, top + "/%username%", encrypted=name == "s3", quota_size=10)
    one, other, share.place = share.guest(), share.guest(), top
    one.client().write("/shared/f", b"123456")
    assert other.client().listdir("/shared") == []
    fails("quota", other.client(1).write, "/shared/f", b"123456")
    share.assert_holds({f"{one.name}/f": 6})


def test_the_members_of_a_group_live_in_its_bucket(cluster, s3, create, user_with):
    place = s3.place()
    group = create("groups", user_settings={"filesystem": s3.filesystem(place + "/%username%", s3.url)})
    for node in range(2):
        member = user_with(groups=[{"name": group, "type": 1}], quota_size=5)
        assert member.client(node).listdir() == []
        member.ftp(node).write("f", b"1234")
        assert s3.sizes(place)[f"{member.name}/f"] == 4


def test_mount_points_and_their_parents_are_fixed_folders(cluster):
    share = Share(cluster)
    user = share.guest(share.at("/a/b/one"), share.at("/a/b/two"), share.at())
    (user.home / "shared").write_text("hidden")
    sftp = user.client()
    sftp.write("/shared2", b"home")
    assert [sorted(sftp.listdir(path)) for path in ["/", "/a", "/a/b"]] == [
        ["a", "shared", "shared2"],
        ["b"],
        ["one", "two"],
    ]
    assert user.lftp("cd /a; cd b; cls -1").split() == ["one/", "two/"]
    sftp.write("/a/b/f", b"beside")
    assert sorted(sftp.listdir("/a/b")) == ["f", "one", "two"]
    for path in ["/a", "/a/b", "/a/b/one", "/shared"]:
        sftp.chmod(path, 0)
        assert sftp.stat(path).st_mode == stat.S_IFDIR | 0o755
        fails("exists", sftp.mkdir, path)
        for call, *arguments in [
            (sftp.rmdir, path),
            (sftp.remove, path),
            (sftp.rename, path, "/x"),
            (sftp.posix_rename, "/shared2", path),
            (sftp.write, path, b""),
            (sftp.symlink, "x", path),
        ]:
            fails("denied", call, *arguments)
    assert user.files() == {"shared": 6, "shared2": 4, "a/b/f": 6}


def test_permissions_go_by_the_clients_path_also_through_links(cluster):
    share = Share(cluster)
    owner = share.guest().client()
    for name in ["locked", "open"]:
        owner.mkdir(f"/shared/{name}")
        owner.write(f"/shared/{name}/f", b"x")
    owner.symlink("locked", "/shared/link")
    sftp = share.guest(permissions={"/": ["*"], "/open": ["list"], "/shared/locked": ["list"]}).client(1)
    assert sftp.read("/shared/open/f") == b"x"
    assert sftp.normalize("/shared/link/f") == "/shared/locked/f"
    sftp.write("/own", b"x")
    for folder in ["/shared/locked", "/shared/link"]:
        fails("download is not allowed", sftp.read, folder + "/f")
        fails("rename_files is not allowed", sftp.rename, folder + "/f", "/f")
        fails("rename_files is not allowed", sftp.rename, "/own", folder + "/g")
    fails("not allowed", sftp.rename, "/shared/locked", "/shared/free")


def test_file_patterns_hold_in_a_rename_across(cluster):
    share = Share(cluster)
    sftp = share.guest(filters={"file_patterns": [{"path": "/shared", "allowed_patterns": ["order*"]}]}).client()
    sftp.write("/f", b"x")
    fails("denied", sftp.rename, "/f", "/shared/f")
    sftp.rename("/f", "/shared/order")
    sftp.rename("/shared/order", "/f")
    share.guest().client().write("/shared/secret", b"x")
    fails("denied", sftp.rename, "/shared/secret", "/order")


def test_nothing_changes_through_a_read_only_mount(cluster):
    share = Share(cluster)
    share.guest().client().write("/shared/f", b"old")
    user, before = share.guest(share.at(read_only=True)), (share.path / "f").stat()
    sftp, ftp = user.client(1), user.ftp()
    sftp.write("/own", b"x")
    sftp.chdir("/shared")
    assert sftp.read("f") == ftp.read("/shared/f") == b"old"
    for call, *arguments in [
        (sftp.write, "g", b""),
        (sftp.write, "f", b"x", "a"),
        (sftp.remove, "f"),
        (sftp.mkdir, "d"),
        (sftp.truncate, "f", 0),
        (sftp.chmod, "f", 0),
        (sftp.open("f").utime, (1, 1)),
        (sftp.symlink, "f", "g"),
        (sftp.rename, "f", "g"),
        (sftp.rename, "f", "/g"),
        (sftp.posix_rename, "/own", "f"),
    ]:
        fails("denied", call, *arguments)
    refused("550", ftp.delete, "/shared/f")
    assert (share.path / "f").stat().st_ctime_ns == before.st_ctime_ns
    share.assert_holds({"f": 3})
    for folder, permission, allowed in [
        ("/shared/d", "upload", False),
        ("/shared", "download", True),
        ("/shared2", "upload", True),
    ]:
        assert cluster.get(f"users/{user.name}/access?folder={folder}&permission={permission}")["allowed"] == allowed


def test_no_link_leaves_its_mount(cluster):
    user = Share(cluster).guest()
    sftp = user.client()
    sftp.write("/shared/f", b"x")
    for target, link in [("/shared/f", "/l"), ("shared", "/l"), ("/f", "/shared/l"), ("../f", "/shared/l")]:
        fails("unsupported", sftp.symlink, target, link)
    cluster.sftp(user.name, "ln /shared/f /shared/g")
    with pytest.raises(CommandFailed):
        cluster.sftp(user.name, "ln /shared/f /g")
    assert user.files() == {}


def test_the_owners_links_show_a_guest_nothing_more(cluster, user):
    owner = user.client()
    owner.write("secret", b"x")
    owner.mkdir("inbox")
    owner.symlink("..", "inbox/up")
    guest = Share(cluster, place=user.place + "/inbox").guest()
    early = guest.client(1)
    fails("(?i)no such", early.read, "/shared/up/secret")
    owner.rename("inbox", "old")
    owner.symlink("/", "inbox")
    fails("not usable", early.read, "/shared/secret")
    fails("not usable", guest.client(2).read, "/shared/secret")


def test_scp_copies_checksums_and_df_reach_a_folder(cluster, tmp_path):
    share = Share(cluster, cluster.vault, quota_size=MIB)
    user, options = share.guest(share.at("/a/shared")), cluster.ssh_options()
    host = f"{user.name}@127.0.0.1"
    (tmp_path / "a/shared").mkdir(parents=True)
    (tmp_path / "a/shared/f").write_bytes(data := os.urandom(5000))
    for mode in ["-O", "-s"]:
        run("scp", mode, "-rp", *options, tmp_path / "a", f"{host}:/")
        run("scp", mode, "-r", *options, f"{host}:/a", tmp_path / mode)
        assert (tmp_path / mode / "shared/f").read_bytes() == data
    assert hashlib.sha256(data).hexdigest() in run("ssh", *options, host, "sha256sum /a/shared/f")
    said = cluster.sftp(user.name, "cp /a/shared/f /f\ncp /f /a/shared/g\ndf /a/shared")
    assert said.splitlines()[-1].split()[0] == "1024"
    share.assert_holds({"f": 5000, "g": 5000})


def test_scp_takes_equal_keys_of_two_stores_for_no_loop(cluster, s3, swift, tmp_path):
    share = Share(cluster, swift)
    user = User(cluster, s3, place=f"{share.place}/in", virtual_folders=[share.at()])
    sftp = user.client()
    sftp.mkdir("/shared/in")
    sftp.write("/shared/in/f", b"x")
    run("scp", "-OTr", *cluster.ssh_options(), f"{user.name}@127.0.0.1:/", tmp_path / "all")
    assert (tmp_path / "all/shared/in/f").read_bytes() == b"x"


def test_a_new_mount_appears_at_once_and_its_removal_ends_an_upload(cluster, user):
    share, sftp = Share(cluster, quota_size=MIB), user.client(1)
    cluster.cli("user", "mount", user.name, f"{share.name}=/shared")
    file = sftp.open("/shared/f", "w", 0)
    file.write(b"x")
    assert [one["path"] for one in user.sessions()[0]["active_transfers"]] == ["/shared/f"]
    cluster.cli("user", "unmount", user.name, "/shared")
    with pytest.raises((OSError, EOFError, paramiko.SSHException)):
        sftp.finish(file)
    share.assert_holds({})


def test_open_uploads_to_equal_keys_of_two_stores_stay_apart(cluster, s3, swift):
    """A folder's inode number in a store comes from its key, so both mounts have the same."""
    place = swift.place()
    one, other = Share(cluster, s3, place), Share(cluster, swift, place)
    sftp = one.guest(one.at("/1"), other.at("/2")).client()
    files = [sftp.open(path, "w", 0) for path in ["/1/f", "/2/f"]]
    for size, file in enumerate(files, 1):
        file.write(bytes(size))
    assert [sftp.stat(path).st_size for path in ["/1/f", "/2/f"]] == [1, 2]
    for file in files:
        sftp.finish(file)
    one.assert_holds({"f": 1})
    other.assert_holds({"f": 2})


def test_an_interrupted_upload_resumes_on_another_node(cluster, tmp_path):
    share = Share(cluster, quota_size=6000)
    user, other = share.guest(share.at(subpath="in"), filters=RESUMABLE), share.guest().client()
    (tmp_path / "f").write_bytes(data := os.urandom(5000))
    file = user.client(1).open("/shared/f", "w", 0)
    file.write(data[:3000])
    soon(lambda: "2999" in ok(cluster.rest("GET", f"uploads?username={user.name}")).text, 20)
    user.await_logout()
    assert user.client(2).stat("/shared/f").st_size == 2999
    assert other.listdir("/shared/in") == []
    cluster.sftp(user.name, f"reput {tmp_path}/f /shared/f")
    assert other.read("/shared/in/f") == data
    share.assert_holds({"in/f": 5000})


def test_no_link_in_the_home_leads_past_a_read_only_mount(cluster):
    user = User(cluster, cluster.files)
    sftp = user.client()
    for folder in ["/a", "/a/docs"]:
        sftp.mkdir(folder)
    sftp.write("/a/docs/f", b"old")
    for target, link in [(".", "/here"), ("here/a/docs/f", "/file"), ("here/a/docs/.", "/folder")]:
        sftp.symlink(target, link)
    share = Share(cluster, place=f"{user.place}/a/docs")
    cluster.cli("user", "mount", user.name, f"{share.name}=/a/docs:ro")
    sftp = user.client()
    for call, *arguments in [
        (sftp.write, "/here/a/docs/g", b""),
        (sftp.write, "/file", b"x", "a"),
        (sftp.remove, "/here/a/docs/f"),
        (sftp.rename, "/here/a/docs/f", "/f"),
        (sftp.rename, "/here/a/docs", "/mine"),
        (sftp.posix_rename, "/here/a", "/mine"),
        (sftp.chmod, "/here/a/docs", 0),
        (sftp.chmod, "/folder", 0),
        (sftp.open("/file").utime, (1, 1)),
    ]:
        fails("denied", call, *arguments)
    sftp.write("/here/a/own", b"x")
    assert (sftp.read("/file"), share.files()) == (b"old", {"f": 3})
