"""A node asks NFS only once for each name. Its answers must still follow each change at the server."""

import random

import pytest
from actors import log_in
from file_server import OFFICE, SERVICE
from paramiko.sftp import CMD_OPENDIR, CMD_READDIR

CHANGES = [
    "head -c {size} /dev/urandom >f",
    "head -c {size} /dev/urandom >>f",
    "head -c {size} /dev/urandom >new; mv new f",
    "dd if=/dev/null of=f bs=1 seek={size} status=none",
    "touch -d @{size} f",
    "touch f; chmod {mode} f",
    "rm -f f",
]


def described(sftp, path):
    try:
        found = sftp.stat(path)
    except FileNotFoundError:
        return "missing"
    return f"{found.st_size} {found.st_mode:x} {found.st_mtime}"


@pytest.mark.parametrize("kind", ["nfs4", "nfs3", "careless"])
def test_a_stat_follows_each_change_at_the_server(bed):
    user = bed.add_user()
    sftp = log_in(user)
    sftp.mkdir("in")

    for _ in range(60):
        change = random.choice(CHANGES).format(size=random.randrange(5000), mode=random.choice([600, 640, 644]))
        stored = bed.server.run_as(SERVICE, f"cd /files/{user}/in; {change}; stat -c '%s %f %Y' f || echo missing")
        assert described(sftp, "in/f") == stored, change

        # A download gets the node a delegation.
        if stored != "missing" and random.random() < 0.5:
            assert len(sftp.read("in/f")) == int(stored.split()[0]), change


@pytest.mark.parametrize("kind", ["nfs4", "nfs3"])
def test_an_upload_follows_each_change_of_its_folders_acl(bed):
    user = bed.add_user()
    sftp = log_in(user)
    sftp.mkdir("in")
    sftp.write("in/first", b"order")

    for name, change in [("granted", f"-m u:{OFFICE}:rw,o::-"), ("revoked", f"-x u:{OFFICE}")]:
        bed.server.run(f"setfacl -d {change} /files/{user}/in")
        sftp.write(f"in/{name}", b"order")

        acl = bed.server.run(f"getfacl -n /files/{user}/in/{name}")
        assert "other::---" in acl
        assert (f"user:{OFFICE}:rw" in acl) == (name == "granted"), acl


@pytest.mark.parametrize("kind", ["nfs4", "nfs3"])
def test_a_closed_upload_can_be_replaced_or_removed_at_once_under_a_full_quota(bed):
    user = bed.add_user("--quota-size", "1000")
    sftp = log_in(user)

    for number in range(20):
        sftp.write("f", bytes(1000))
        if number % 2:
            sftp.write("f", b"x" * 1000)
        sftp.remove("f")

    sftp.write("f", bytes(1000))
    assert bed.server.run(f"stat -c %h /files/{user}/f") == "1"


@pytest.mark.parametrize("kind", ["nfs4", "nfs3"])
def test_a_staging_folder_that_a_job_has_removed_comes_back(bed):
    sftp = log_in(bed.add_user())
    for name in ["first", "second"]:
        sftp.write(name, b"order")
    sftp.rename("first", "renamed")

    bed.server.run("find /files/.flotilla -mindepth 1 -type d -empty -delete")
    sftp.posix_rename("renamed", "second")

    assert sftp.listdir() == ["second"]


@pytest.mark.parametrize("kind", ["nfs4"])
def test_a_listing_whose_folder_is_lost_does_not_look_complete(bed):
    user = bed.add_user()
    sftp = log_in(user)
    sftp.mkdir("out")

    # For its first reply the node reads all these names, but looks up only 200.
    bed.server.run_as(SERVICE, f"cd /files/{user}/out; for n in $(seq 215); do : >{'x' * 240}$n; done")
    handle = sftp._request(CMD_OPENDIR, "out")[1].get_binary()
    sftp._request(CMD_READDIR, handle)

    bed.server.run(f"rm -r /files/{user}/out")
    with pytest.raises(FileNotFoundError):
        for _ in range(5):
            sftp._request(CMD_READDIR, handle)
