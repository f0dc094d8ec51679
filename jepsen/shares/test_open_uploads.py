"""Others change a name or its folder while an upload to it is open."""

import pytest
from actors import log_in
from file_server import SERVICE
from support.sftp_requests import fsync, open_like_scp

pytestmark = pytest.mark.parametrize("kind", ["nfs4", "nfs3", "smb"])


def test_appends_to_a_new_name_all_arrive_until_the_file_is_replaced(bed):
    user = bed.add_user()
    first, second = (log_in(user).open("log", "a", 0) for _ in range(2))
    for file, data in [(first, b"1"), (second, b"2"), (first, b"3"), (second, b"4")]:
        file.write(data)
        fsync(file)

    other = log_in(user)
    assert other.read("log") == b"1234"

    other.write("log", b"new")
    for file in [first, second]:
        pytest.raises(OSError, file.write, b"lost")
    assert other.read("log") == b"new"


def test_folders_that_another_machine_has_removed_come_back(bed):
    user = bed.add_user()
    sftp = log_in(user)
    for folder in ["in", "in/today"]:
        sftp.mkdir(folder, 0o750)
    file = sftp.open("in/today/f", "w", 0)
    file.write(b"data")
    show_rights = f"cd /files/{user} && stat -c '%a %g' in in/today"
    before = bed.server.run(show_rights)

    bed.server.run_as(SERVICE, f"rmdir /files/{user}/in/today /files/{user}/in")
    sftp.finish(file)

    assert sftp.read("in/today/f") == b"data"
    assert bed.server.run(show_rights) == before


def test_an_upload_stays_in_the_home_when_another_machine_takes_its_folder_out(bed):
    user = bed.add_user()
    sftp = log_in(user)
    sftp.mkdir("in")
    file = sftp.open("in/f", "w", 0)
    file.write(b"data")

    bed.server.run(f"mv /files/{user}/in /files/{user}.taken")
    sftp.finish(file)

    assert sftp.read("in/f") == b"data"
    assert bed.server.run(f"ls -A /files/{user}.taken") == ""


def test_an_overlay_shows_only_at_its_end(bed):
    user = bed.add_user()
    writer = log_in(user)
    reader = log_in(user)
    writer.write("f", b"old bytes")

    for data, sets_size, result in [(b"new", False, b"new bytes"), (b"scp", True, b"scp"), (b"more", False, b"more")]:
        before = reader.read("f")
        file = open_like_scp(writer, "f")
        file.write(data)
        assert reader.read("f") == before

        if sets_size:
            file.truncate(len(data))
        writer.finish(file)
        assert reader.read("f") == result
