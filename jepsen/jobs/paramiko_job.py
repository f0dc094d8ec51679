"""paramiko_job.py TASK TARGET: a partner's script, which sends the file `$EXPORT`."""

# mypy: disable-error-code="import-not-found, import-untyped"
import os
import sys
from pathlib import Path

import paramiko

task, target = sys.argv[1:]
export = Path(os.environ["EXPORT"])

transport = paramiko.Transport(("127.0.0.1", int(os.environ["PORT"])))
transport.connect(username=os.environ["LOGIN"], pkey=paramiko.PKey.from_path(os.environ["KEY"]))
sftp = transport.open_sftp_client()

match task:
    case "put":
        sftp.put(export, target)
    case "temporary":
        temporary = f"{target}.{os.getpid()}.part"
        sftp.put(export, temporary)
        sftp.posix_rename(temporary, target)
    case "append":
        with sftp.open(target, "a") as file:
            file.write(export.read_bytes())
    case "resume":
        try:
            offset = sftp.stat(target).st_size or 0
        except FileNotFoundError:
            offset = 0
        with sftp.open(target, "a" if offset else "w") as file:
            file.write(export.read_bytes()[offset:])
    case "unclosed" | "abandoned":
        file = sftp.open(target, "w")
        file.write(export.read_bytes())
        file.flush()

if task != "abandoned":
    sftp.close()
transport.close()
