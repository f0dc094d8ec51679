"""SFTP requests that paramiko has no method for."""

from paramiko import SFTPAttributes, SFTPFile
from paramiko.sftp import CMD_EXTENDED, CMD_OPEN, SFTP_FLAG_CREATE, SFTP_FLAG_WRITE


def open_like_scp(client, name, more_flags=0):
    _, reply = client._request(CMD_OPEN, name, SFTP_FLAG_WRITE | SFTP_FLAG_CREATE | more_flags, SFTPAttributes())
    return SFTPFile(client, reply.get_binary(), "w", 0)


def write_at(client, name, offset, data, more_flags=0):
    """Writes without TRUNC, as JSch does for an append and a Go job for a resume."""
    file = open_like_scp(client, name, more_flags)
    file.seek(offset)
    try:
        file.write(data)
    finally:
        client.finish(file)


def second_channel(client):
    return type(client).from_transport(client.sock.transport)


def fsync(file):
    file.sftp._request(CMD_EXTENDED, "fsync@openssh.com", file.handle)
