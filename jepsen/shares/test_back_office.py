"""Another uid's program works beside the service, which is no member of its group and may not call chown."""

import contextlib

import pytest
from actors import Office, OpenSsh, log_in
from file_server import OFFICE, SERVICE, SHARE
from support.processes import CommandFailed, soon

pytestmark = pytest.mark.parametrize("kind", ["nfs4", "nfs3"])


def test_the_service_has_no_privilege_on_the_share(bed):
    node = bed.single
    assert node.run("stat -c %u /proc/$(systemctl show --value -p MainPID flotilla)") == str(SERVICE)
    assert node.run("id -G flotilla") == str(SERVICE)
    assert bed.server.run("cat /proc/sys/fs/protected_hardlinks") == "1"
    with pytest.raises(CommandFailed, match="Permission denied"):
        node.run(f"touch {SHARE}/of-root")


def test_another_uids_file_is_renamed_only_by_a_request_that_may_replace(bed):
    folder = bed.add_folder()
    user = bed.add_user("--mount", f"{folder}=/shared")
    Office(bed.server, user).call("for name in a b c d; do printf $name >$name; done")
    sftp = log_in(user)

    with pytest.raises(OSError, match="use posix-rename"):
        sftp.rename("a", "plain")
    sftp.posix_rename("b", "posix")
    sftp.posix_rename("c", "shared/moved")
    with pytest.raises(OSError):
        sftp.rename("d", "posix")

    assert [sftp.read(name) for name in ["a", "posix", "shared/moved", "d"]] == [b"a", b"b", b"c", b"d"]
    assert sorted(bed.server.sizes(f"/files/{user}")) == ["a", "d", "posix"]


def test_another_uids_file_expires(bed):
    user = bed.add_user("--retention", "/=1h")
    office = Office(bed.server, user)
    office.upload("young", b"report")
    # Age comes from ctime, which only the server's clock can set.
    bed.server.run("date -s '2 hours ago'")
    try:
        office.upload("old", b"report")
    finally:
        bed.server.set_clock()

    bed.cli("retention", "run", user)
    soon(lambda: bool(bed.json("retention", "show", user)["finished_at"]))

    assert list(bed.server.sizes(f"/files/{user}")) == ["young"], bed.cli("retention", "show", user)


def upload_in_all_ways(user, local):
    """Returns the names of new files."""
    sftp = log_in(user)
    sftp.write("plain", b"order")
    sftp.write("exclusive", b"order", "wx")
    sftp.write("replaced", b"old")
    sftp.write("replaced", b"order")
    sftp.mkdir("folder")
    sftp.write("folder/below", b"order")

    local.write_text("order")
    local.chmod(0o644)
    with contextlib.closing(OpenSsh(user)) as openssh:
        openssh.call(f"put {local} openssh")
    return ["plain", "exclusive", "replaced", "folder/below", "openssh"]


def test_uploads_get_the_group_of_a_setgid_folder(bed, tmp_path):
    user = bed.add_user()
    bed.server.run(f"chgrp {OFFICE} /files/{user}; chmod 2770 /files/{user}")

    names = upload_in_all_ways(user, tmp_path / "order")

    groups = {name: int(bed.server.run(f"stat -c %g /files/{user}/{name}")) for name in names}
    assert groups == dict.fromkeys(names, OFFICE)
    assert bed.server.run_as(OFFICE, f"cd /files/{user}; cat {' '.join(names)}") == "order" * len(names)


def test_uploads_get_the_default_acl_of_their_folder(bed, tmp_path):
    user = bed.add_user()
    bed.server.run(f"setfacl -d -m u::rwx,u:{OFFICE}:rwx,g::-,m::rwx,o::- /files/{user}")

    names = upload_in_all_ways(user, tmp_path / "order")

    def readable(uid):
        return bed.server.run_as(uid, f"cd /files/{user}; grep -ls order {' '.join(names)} || true").split()

    acls = bed.server.run(f"cd /files/{user}; getfacl -R .")
    assert (readable(OFFICE), readable(OFFICE + 1)) == (names, []), acls
