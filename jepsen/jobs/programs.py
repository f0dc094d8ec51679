"""The jobs, as partners write them. Each is a shell command that sends the file `$EXPORT` to `$FOLDER/export.csv`."""

import sys
from dataclasses import dataclass
from pathlib import Path

NAME = "export.csv"
TARGET = f"$FOLDER/{NAME}"
PART = f"{TARGET}.$$.part"
# The default key exchange of OpenSSH would take most of the tests' time.
SSH_OPTIONS = (
    "-F none -i $KEY -o Port=$PORT -o BatchMode=yes -o KexAlgorithms=curve25519-sha256"
    " -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o LogLevel=error"
)


@dataclass(frozen=True)
class Job:
    program: str
    task: str
    command: str
    # The command that sends the same export after a failure, if it is another one.
    retry: str = ""

    def __str__(self) -> str:
        return f"{self.program} {self.task}"


def sftp(script: str, options: str = "") -> str:
    return f'echo "{script}" | sftp {SSH_OPTIONS} {options} -b - $LOGIN@127.0.0.1'


def curl(options: str, target: str = TARGET) -> str:
    return f"curl -q -sSk -u $LOGIN: --key $KEY {options} -T $EXPORT sftp://127.0.0.1:$PORT{target}"


def lftp(command: str) -> str:
    settings = "set net:timeout $LFTP_TIMEOUT; set net:max-retries 5; set net:reconnect-interval-base 2"
    login = f"set sftp:connect-program 'ssh {SSH_OPTIONS}'; open -u $LOGIN, sftp://127.0.0.1"
    return f'lftp --norc -c "{settings}; {login}; {command} $EXPORT -o {TARGET}"'


def rclone(options: str) -> str:
    """Without a shell rclone compares no checksums, which would hide a server's faults."""
    remote = ":sftp,host=127.0.0.1,port=$PORT,user=$LOGIN,key_file=$KEY,shell_type=none"
    return f"rclone --config /dev/null copyto {options} $EXPORT {remote}:{TARGET}"


def paramiko(task: str) -> Job:
    return Job("paramiko", task, f"{sys.executable} {Path(__file__).with_name('paramiko_job.py')} {task} {TARGET}")


def by_offsets(task: str) -> Job:
    return Job("offsets", task, f"{sys.executable} {Path(__file__).with_name('offset_job.py')} {task} {TARGET}")


def on_shared_connection(program: str, options: str) -> Job:
    master = f"ssh {SSH_OPTIONS} -f -N -M -S $HOME/master -o ControlPersist=5 $LOGIN@127.0.0.1"
    put = sftp(f"put $EXPORT {TARGET}", f"-o ControlPath=$HOME/master {options}")
    return Job(program, "put", f"[ -S $HOME/master ] || {master}; {put}")


SCP = f"scp {SSH_OPTIONS} $EXPORT $LOGIN@127.0.0.1:{TARGET}"
PUT = sftp(f"put $EXPORT {TARGET}")
REPUT = sftp(f"reput $EXPORT {TARGET}")
CURL_RENAMES = f'-Q "-rename {PART} {PART}.tmp" -Q "-*rm {TARGET}" -Q "-rename {PART}.tmp {TARGET}"'

JOBS = {
    str(job): job
    for job in [
        Job("sftp", "put", PUT),
        Job("sftp", "reput", PUT, retry=REPUT),
        Job("sftp", "temporary", sftp(f"put $EXPORT {PART}\nrename {PART} {TARGET}")),
        Job("scp", "put", SCP),
        Job("scp", "reput", SCP, retry=REPUT),
        Job("curl", "put", curl("")),
        Job("curl", "resume", curl("-C -")),
        Job("curl", "append", curl("-a")),
        Job("curl", "temporary", curl(CURL_RENAMES, PART)),
        Job("lftp", "put", lftp("put")),
        Job("lftp", "resume", lftp("put -c")),
        Job("lftp", "temporary", lftp("set xfer:use-temp-file yes; set xfer:temp-file-name *.$$.part; put")),
        Job("rclone", "put", rclone("--inplace")),
        Job("rclone", "temporary", rclone("")),
        *map(paramiko, ["put", "resume", "append", "temporary", "unclosed"]),
    ]
}
# Only written scenarios use these.
RARE_JOBS = {
    str(job): job
    for job in [
        *map(by_offsets, ["append", "resume", "put"]),
        paramiko("abandoned"),
        on_shared_connection("multiplexed", ""),
        # Small requests, one at a time, let an overlapping job finish first.
        on_shared_connection("slow multiplexed", "-R 1 -B 1024"),
    ]
}
