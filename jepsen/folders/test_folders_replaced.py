"""Tests sessions whose home or virtual folder gets another directory."""

import pytest
from support.ftp_cluster import FtpUser
from support.processes import soon
from support.virtual_folders import Share, fails


def rotate(folder):
    done = folder.rename(folder.with_suffix(".done"))
    folder.mkdir()
    return done


@pytest.mark.parametrize("kind", ["home", "encrypted home", "mount", "subpath"])
def test_a_session_follows_a_rotated_directory(kind, cluster):
    if "home" in kind:
        store = cluster.files if kind == "home" else cluster.vault
        user = FtpUser(cluster, store, permissions={"/": ["*"], "/other*": ["list"]})
        at, folder = "", store.folder / user.place
    else:
        share, subpath = Share(cluster), "in" if kind == "subpath" else ""
        user, at, folder = share.guest(share.at(subpath=subpath)), "/shared", share.path / subpath
    sftp = user.client()
    sftp.write(f"{at}/monday", b"1")
    running = sftp.open(f"{at}/running", "w", 0)
    running.write(b"1")
    done = rotate(folder)
    assert sftp.listdir(f"{at}/") == []
    sftp.write(f"{at}/tuesday", b"2")
    sftp.finish(running)
    assert [sorted(file.name for file in one.iterdir()) for one in [done, folder]] == [
        ["monday"],
        ["running", "tuesday"],
    ]


def test_a_guest_does_not_follow_a_directory_that_its_owner_renames(cluster):
    owner = FtpUser(cluster, cluster.files)
    partner, office = owner.client(), Share(cluster, place=f"{owner.place}/out").guest().client(1)
    assert office.listdir("/shared") == []
    partner.rename("/out", "/private")
    partner.write("/private/secret", b"x")
    fails("not usable", office.listdir, "/shared")
    partner.mkdir("/out")
    partner.write("/out/order", b"x")
    assert office.listdir("/shared") == ["order"]

    def is_made_again():
        try:
            return office.listdir("/shared") == []
        except OSError:
            return False

    partner.rename("/out", "/sent")
    soon(is_made_again)
