"""The ways in which real clients send one file. Each takes a user, a path in an existing folder, and the content.

The user's sessions stay open unless the habit cuts them.
"""

import contextlib
import random
import tempfile

from support.sftp_requests import fsync


def writes(user, path, content):
    user.client().write(path, content)


def puts_with_openssh(user, path, content):
    with tempfile.NamedTemporaryFile() as file:
        file.write(content)
        file.flush()
        user.cluster.sftp(user.name, f"put {file.name} {path}")


def syncs_and_closes(user, path, content):
    """A program on sshfs calls `fsync` halfway."""
    client = user.client()
    file = client.open(path, "w", 0)
    file.write(content[:5])
    fsync(file)
    file.write(content[5:])
    client.finish(file)


def renames_over_the_old_file(user, path, content):
    """rclone uploads under a temporary name, and renames that over the old file."""
    client = user.client()
    client.write(f"{path}.102ef2f1.partial", content)
    client.posix_rename(f"{path}.102ef2f1.partial", path)


def removes_the_old_file_first(user, path, content, suffix=".filepart"):
    """WinSCP uploads under a temporary name, removes the old file, and renames."""
    client = user.client()
    client.write(path + suffix, content)
    with contextlib.suppress(FileNotFoundError):
        client.remove(path)
    client.rename(path + suffix, path)


def sends_as_spring_integration(user, path, content):
    removes_the_old_file_first(user, path, content, ".writing")


def reserves_the_name(user, path, content, meanwhile=lambda: None):
    """`touch` over sshfs, and then a program that writes. `meanwhile` runs while the file is half written."""
    client = user.client()
    client.write(path, b"")

    file = client.open(path, random.choice("wa"), 0)
    file.write(content[:5])
    meanwhile()
    file.write(content[5:])
    client.finish(file)


def is_cut(user, path, content):
    client = user.client()
    # paramiko closes a file to which nothing refers.
    file = client.open(path, "w", 0)
    file.write(content)
    client.leave()


def syncs_and_is_cut(user, path, content):
    """sshfs is killed after a program's `fsync`. The half stays at the path."""
    client = user.client()
    file = client.open(path, random.choice(["w", "wx"]), 0)
    file.write(content[: len(content) // 2])
    fsync(file)
    client.leave()


def reserves_the_name_and_is_cut(user, path, content, meanwhile=lambda: None):
    """`meanwhile` runs while the upload hangs. The empty file stays at the path."""
    client = user.client()
    client.write(path, b"")

    file = client.open(path, "w", 0)
    file.write(content)
    meanwhile()
    client.leave()


# After each of these the file has arrived.
FINISHED = [
    writes,
    puts_with_openssh,
    syncs_and_closes,
    renames_over_the_old_file,
    removes_the_old_file_first,
    sends_as_spring_integration,
    reserves_the_name,
]
# After none of these has a file arrived. Each needs a free name.
BROKEN = [is_cut, syncs_and_is_cut, reserves_the_name_and_is_cut]
