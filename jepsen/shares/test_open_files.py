"""A file is replaced, renamed or removed while somebody downloads it."""

import os

import pytest
from actors import Paramiko, log_in
from checker import Outcome
from file_server import SERVICE, SHARE
from history import assert_explained, perform
from support.processes import soon

# Each change, and the names that it leaves of `pay` and `other`.
CHANGES = {
    "replace": (["upload", "pay"], ["other", "pay"]),
    "rename_over": (["posix_rename", "other", "pay"], ["pay"]),
    "rename": (["rename", "pay", "taken"], ["other", "taken"]),
    "remove": (["remove", "pay"], ["other"]),
}


@pytest.mark.parametrize("change", CHANGES)
@pytest.mark.parametrize("kind", ["nfs4", "nfs3", "smb"])
def test_a_change_of_an_open_file_costs_no_file_and_shows_no_other_name(bed, change):
    step, names = CHANGES[change]
    user = bed.add_user()
    writer = Paramiko(user)
    reader = log_in(user)
    operations = [perform(writer, "upload", "pay"), perform(writer, "upload", "other")]
    old = reader.read("pay")

    with reader.open("pay", "r", 0) as download:
        data = download.read(1)
        operations.append(perform(writer, *step))
        listed = sorted(reader.listdir())
        data += download.read()

    await_closed(bed, user)
    assert_explained(bed.server, user, [operations])
    assert operations[-1].outcome is Outcome.ACKNOWLEDGED, operations[-1]
    assert listed == names
    assert data == old


def await_closed(bed, user):
    """SMB's client defers a close, and the server removes a doomed file only then."""
    soon(lambda: f"/files/{user}/" not in bed.server.run("ls -l $(printf '/proc/%s/fd ' $(pidof smbd)) || true"))


# On SMB, if a node dies after it has removed a file that is being downloaded, all changes in that home fail until the
# download ends.
@pytest.mark.parametrize("kind", ["nfs4", "nfs3", "smb"])
def test_what_is_left_of_an_open_file_that_another_program_removed_is_not_served(bed, neighbour, kind):
    user = bed.add_user()
    sftp = log_in(user)
    bed.server.run_as(SERVICE, f"echo secret >/files/{user}/pay")

    with neighbour.holding(SERVICE, f"{SHARE}/{user}/pay"):
        neighbour.run_as(SERVICE, f"rm {SHARE}/{user}/pay")
        # NFS gives the file another name. SMB leaves the old name, which nobody can open.
        (left,) = bed.server.sizes(f"/files/{user}")
        assert left.startswith("pay" if kind == "smb" else ".nfs")

        assert sftp.listdir() == []
        for verb in [sftp.read, sftp.stat, sftp.remove, lambda name: sftp.rename(name, "mine")]:
            with pytest.raises((FileNotFoundError, PermissionError)):
                verb(left)


@pytest.mark.parametrize("kind", ["nfs4", "nfs3"])
def test_a_download_whose_file_another_machine_replaced_goes_on_or_fails_with_the_reason(bed, neighbour, kind):
    user = bed.add_user()
    sftp = log_in(user)
    # The file is much larger than the client's read-ahead.
    bed.server.run_as(SERVICE, f"cd /files/{user}; truncate -s 200M prices; printf end >>prices")

    errors = []
    with sftp.open("prices", "r", 0) as download:
        download.read(1)
        neighbour.run_as(SERVICE, f"cd {SHARE}/{user}; echo new >draft; mv draft prices")
        download.seek(200 << 20, os.SEEK_SET)
        for is_right in [lambda: download.read(3) == b"end", lambda: download.stat().st_size == (200 << 20) + 3]:
            try:
                assert is_right()
            except OSError as error:
                errors.append(error)

    assert errors or kind == "nfs4", "NFS 3 keeps no file for a reader"
    for error in errors:
        assert not isinstance(error, FileNotFoundError)
        assert "replaced or removed" in str(error)
