"""File patterns and the start folder, through each verb and each front end."""

import json

import pytest
from support.ftp_cluster import FtpUser
from support.processes import CommandFailed, run
from support.virtual_folders import Share, fails


def patterns(path, allowed=(), denied=(), hides=False):
    return {"path": path, "allowed_patterns": allowed, "denied_patterns": denied, "deny_policy": int(hides)}


def plant(home, *paths):
    for path in paths:
        (home / path).parent.mkdir(parents=True, exist_ok=True)
        (home / path).write_text(path)


def ssh(user, command):
    return run("ssh", *user.cluster.ssh_options(), f"{user.name}@127.0.0.1", command)


def scp(user, *words):
    words = [f"{user.name}@127.0.0.1{word}" if str(word).startswith(":") else word for word in words]
    return run("scp", "-O", *user.cluster.ssh_options(), *words)


@pytest.mark.parametrize("hides", [False, True])
def test_no_verb_passes_a_pattern(cluster, user_with, tmp_path, hides):
    user = user_with(filters={"file_patterns": [patterns("/in", denied=["*.exe"], hides=hides)]})
    plant(user.home, "in/a.EXE", "in/ok", "free/b.exe")
    (user.home / "door").symlink_to("in")
    (user.home / "alias").symlink_to("in/a.EXE")
    before, client, ftp = sorted(user.home.rglob("*")), user.client(), user.ftp()
    refusal = "(?i)no such" if hides else "this name"

    for path in ["in/a.EXE", "door/a.EXE", "alias"]:
        fails(refusal, client.read, path)
        fails(refusal, client.chmod, path, 0o600)
        fails(f"{refusal}|this name", client.truncate, path, 0)
        for mode in ["w", "a", "r+"]:
            fails("this name", client.write, path, b"x", mode)
    for folder in ["in", "door"]:
        old, new = f"{folder}/a.EXE", f"{folder}/new.exe"
        assert sorted(client.listdir(folder)) == ["a.EXE", "ok"][hides:]
        fails(refusal, client.remove, old)
        fails("this name", client.mkdir, new)
        fails("this name", client.symlink, "ok", new)
        fails("this name", client.write, new, b"x", "wx")
        for rename in [client.rename, client.posix_rename]:
            fails(refusal, rename, old, "out")
            fails(f"{refusal}|this name", rename, "in/ok", new)
            fails("rename_dirs", rename, "free", f"{folder}/free")
        upload = client.open("unfinished", "w")
        fails(f"{refusal}|this name", client.rename, "unfinished", new)
        client.finish(upload)
        client.remove("unfinished")
        cluster.sftp(user.name, f"-ln {old} out\n-ln in/ok {new}\n-cp {old} out\n-cp in/ok {new}")
    fails("rename_dirs", client.rename, "in", "elsewhere")

    for command in ["DELE in/a.EXE", "MKD in/new.exe"]:
        assert ftp.ask(command).startswith("550")
    assert ftp.ask("MDTM in/a.EXE").startswith("550" if hides else "213")
    for call, *words in [
        (ssh, "sha256sum in/a.EXE"),
        (scp, ":in/a.EXE", tmp_path),
        (scp, user.home / "free/b.exe", ":in"),
        (FtpUser.curl, "in/a.EXE"),
        (FtpUser.curl, "in/", "-T", user.home / "free/b.exe"),
    ]:
        with pytest.raises(CommandFailed):
            call(user, *words)
    assert user.curl("in/ok") == "in/ok"
    assert (sorted(user.home.rglob("*")), (user.home / "alias").read_text()) == (before, "in/a.EXE")


def test_a_hidden_folder_hides_what_is_below_it(user_with, tmp_path):
    user = user_with(filters={"file_patterns": [patterns("/", denied=[".*"], hides=True)]})
    plant(user.home, "top/.git/deep/file", "top/file")
    (user.home / "door").symlink_to("top/.git/deep")
    client = user.client()
    for folder in ["top/.git", "top/.git/deep", "door"]:
        fails("(?i)no such", client.listdir, folder)
        fails("(?i)no such", client.stat, folder)
        fails("(?i)no such", client.read, f"{folder}/file")
    assert user.ftp().ask("CWD top/.git").startswith("550")
    scp(user, "-r", ":top", tmp_path)
    assert [path.name for path in (tmp_path / "top").iterdir()] == ["file"]


def test_a_groups_patterns_hold_in_a_virtual_folder_on_a_store(cluster, create, s3):
    share = Share(cluster, s3)
    group = create("groups", user_settings={"filters": {"file_patterns": [patterns("/shared", ["*.csv"])]}})
    user = share.guest(groups=[{"name": group, "type": 2}])
    client = user.client()
    client.write("a.txt", b"a")
    fails("this name", client.write, "shared/a.txt", b"a")
    fails("this name", client.rename, "a.txt", "shared/a.txt")
    client.rename("a.txt", "shared/a.csv")
    assert share.files() == {"a.csv": 1}
    check = ["user", "check", user.name, "--permission", "upload", "--folder", "/shared", "--file"]
    assert [json.loads(cluster.cli(*check, name))["allowed"] for name in ["a.csv", "a.txt"]] == [True, False]


def test_every_front_end_begins_in_the_start_folder(cluster, user_with, tmp_path):
    user = user_with(filters={"start_directory": "/in/today"}, permissions={"/": ["list", "upload", "download"]})
    plant(tmp_path, "scp", "sftp", "curl")
    user.client().write("paramiko", b"")
    scp(user, tmp_path / "scp", ":")
    cluster.sftp(user.name, f"put {tmp_path}/sftp")
    user.curl("", "-T", tmp_path / "curl")
    assert sorted(user.files()) == [f"in/today/{name}" for name in ["curl", "paramiko", "scp", "sftp"]]
    assert ssh(user, "pwd").strip() == user.ftp().pwd() == "/in/today"
    scp(user, ":para*", tmp_path)
    assert (tmp_path / "paramiko").exists()


def test_each_ftp_command_resolves_its_path_once(user_with):
    user = user_with(filters={"start_directory": "/in"})
    ftp = user.ftp()
    ftp.write("a", b"a")
    ftp.rename("a", "b")
    assert (ftp.nlst(), ftp.nlst("b*"), ftp.read("b"), ftp.size("/in/b")) == (["b"], ["b"], b"a", 1)
    on_file = [f"{verb} b" for verb in ["MDTM", "MLST", "MFMT 20200101000000", "SITE CHMOD 600", "DELE"]]
    for command in [*on_file, "MKD d", "CWD d", "CDUP", "RMD d", "CDUP"]:
        ftp.voidcmd(command)
    assert ftp.nlst() == ["in"]
