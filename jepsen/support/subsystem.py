"""Runs the program as sshd runs a subsystem: under a system user."""

import pwd
import subprocess

from support.cluster import PROGRAM


def subsystem(account, etc):
    """Returns the command that sshd would start. The account cannot reach the program by its path."""
    ids = pwd.getpwnam(account)
    switch = f"setpriv --reuid {ids.pw_uid} --regid {ids.pw_gid} --clear-groups"
    return f"sh -c 'exec {switch} /proc/self/fd/3 startsubsys -p -c {etc} 3<{PROGRAM} 2>/dev/null'"


def sftp(account, etc, script):
    line = ["sftp", "-b", "-", "-D", subsystem(account, etc)]
    return subprocess.run(line, input=script, capture_output=True, text=True, check=False)
