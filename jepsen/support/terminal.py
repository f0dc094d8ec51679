"""Runs an admin command on a terminal."""

import fcntl
import os
import pty
import struct
import subprocess
import termios

from support.cluster import PROGRAM


def on_terminal(cluster, width, *words):
    ours, theirs = pty.openpty()
    fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("4H", 50, width, 0, 0))
    options = ["--endpoint", cluster.admins[0], "--token-file", cluster.folder / "admin.token"]
    with subprocess.Popen([PROGRAM, *words, *options], stdout=theirs), open(ours, "rb", buffering=0) as screen:
        os.close(theirs)
        text = b""
        try:
            while part := screen.read(4096):
                text += part
        except OSError:  # The command has ended.
            pass
    return text.decode()
