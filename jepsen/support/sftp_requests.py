"""SFTP requests that paramiko has no method for."""

from paramiko import SFTPAttributes, SFTPFile
from paramiko.sftp import CMD_EXTENDED, CMD_OPEN, SFTP_FLAG_CREATE, SFTP_FLAG_WRITE


def open_like_scp(client, name):
    _, reply = client._request(CMD_OPEN, name, SFTP_FLAG_WRITE | SFTP_FLAG_CREATE, SFTPAttributes())
    return SFTPFile(client, reply.get_binary(), "w", 0)


def fsync(file):
    file.sftp._request(CMD_EXTENDED, "fsync@openssh.com", file.handle)
