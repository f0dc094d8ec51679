"""offset_job.py TASK TARGET: a job that opens its file without TRUNC or APPEND, and reads the answer to CLOSE."""

# mypy: disable-error-code="import-not-found, import-untyped"
import os
import sys
from pathlib import Path

import paramiko
from paramiko.sftp import CMD_CLOSE, CMD_OPEN, SFTP_FLAG_CREATE, SFTP_FLAG_READ, SFTP_FLAG_WRITE

PIECE_BYTES = 32_000

task, target = sys.argv[1:]
export = Path(os.environ["EXPORT"]).read_bytes()
progress = Path.home() / "progress"

transport = paramiko.Transport(("127.0.0.1", int(os.environ["PORT"])))
# A node would answer a failed CLOSE of paramiko's banner by ending the channel.
transport.local_version = "SSH-2.0-offsets"
transport.connect(username=os.environ["LOGIN"], pkey=paramiko.PKey.from_path(os.environ["KEY"]))
sftp = transport.open_sftp_client()

flags = SFTP_FLAG_WRITE | SFTP_FLAG_CREATE
old_size = 0
sent = 0
match task:
    case "append":  # As JSch does.
        try:
            old_size = sftp.stat(target).st_size
        except FileNotFoundError:
            old_size = 0
    case "resume":
        sent = int(progress.read_text()) if progress.exists() else 0
    case "put":
        flags |= SFTP_FLAG_READ

_, reply = sftp._request(CMD_OPEN, target, flags, paramiko.SFTPAttributes())
file = paramiko.SFTPFile(sftp, reply.get_binary(), "w", 0)
for offset in range(sent, len(export), PIECE_BYTES):
    file.seek(old_size + offset)
    file.write(export[offset : offset + PIECE_BYTES])
    progress.write_text(str(offset + PIECE_BYTES))

sftp._request(CMD_CLOSE, file.handle)
transport.close()
