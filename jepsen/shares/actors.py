"""Two independent SFTP clients and the back office's program, with the same verbs.

A verb returns if it was acknowledged, raises `Refused` if it was refused, and raises `Lost` if nobody can know.
"""

import contextlib
import socket
import subprocess
import tempfile

import paramiko
from deployment import DIRECT_PORT
from file_server import OFFICE
from machines import KEY, SSH_OPTIONS
from support.cluster import Client
from support.processes import CommandFailed

SINGLE_NODE = ("10.0.0.4", DIRECT_PORT)
BROKEN = (OSError, EOFError, paramiko.SSHException, paramiko.SFTPError)


class Refused(Exception):
    pass


class Lost(Exception):
    pass


def log_in(user, address=SINGLE_NODE):
    line = socket.create_connection(address)
    line.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    transport = paramiko.Transport(line)
    # With paramiko's own banner, a refused CLOSE would end the channel.
    transport.local_version = "SSH-2.0-tests"
    transport.banner_timeout = transport.handshake_timeout = 60
    transport.connect(username=user, pkey=paramiko.PKey.from_path(KEY))

    client = Client.from_transport(transport)
    client.sock.settimeout(400)
    Client.all.append(client)
    return client


class Paramiko:
    def __init__(self, user, address=SINGLE_NODE):
        self.sftp = log_in(user, address)

    def call(self, verb, *arguments):
        try:
            verb(*arguments)
        except BROKEN as error:
            if isinstance(error, TimeoutError) or not self.is_connected():
                raise Lost(repr(error)) from error
            raise Refused(str(error)) from error

    def is_connected(self):
        with contextlib.suppress(*BROKEN):
            return bool(self.sftp.stat("/"))
        return False

    def upload(self, name, data):
        self.call(self.write, name, data)

    def write(self, name, data):
        with self.sftp.open(name, "w", 0) as file:
            file.write(data)
            self.sftp.finish(file)

    def rename(self, name, target):
        self.call(self.sftp.rename, name, target)

    def posix_rename(self, name, target):
        self.call(self.sftp.posix_rename, name, target)

    def remove(self, name):
        self.call(self.sftp.remove, name)

    def close(self):
        self.sftp.leave()


class OpenSsh:
    def __init__(self, user, address=SINGLE_NODE, options=()):
        host, port = address
        self.process = subprocess.Popen(
            ["sftp", *SSH_OPTIONS, *options, "-P", str(port), "-b", "-", f"{user}@{host}"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            bufsize=0,
        )
        self.call("cd /")

    def output_of(self, command):
        # `pwd` asks no server, and marks the end of the output.
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.write(f"-@{command}\n@pwd\n".encode())

        output = ""
        for line in self.process.stdout:
            if line.startswith(b"Remote working directory:"):
                return output.strip()
            output += line.decode()
        raise Lost(output)

    def call(self, command):
        """Runs a command. In batch mode only a failure prints anything."""
        error = self.output_of(command)
        if error and self.output_of("cd /"):
            raise Lost(error)
        if error:
            raise Refused(error)

    def upload(self, name, data):
        with tempfile.NamedTemporaryFile(buffering=0) as file:
            file.write(data)
            self.call(f"put {file.name} {name}")

    def rename(self, name, target):
        self.call(f"rename -l {name} {target}")

    def posix_rename(self, name, target):
        self.call(f"rename {name} {target}")

    def remove(self, name):
        self.call(f"rm {name}")

    def close(self):
        self.process.terminate()
        self.process.wait()


class Office:
    """Another uid's program on the file server. Its files have mode 644, so the service may not link them."""

    def __init__(self, server, user):
        self.server = server
        self.home = f"/files/{user}"
        server.run(f"chgrp {OFFICE} {self.home}; chmod 2775 {self.home}")

    def call(self, script, input=""):
        try:
            self.server.run_as(OFFICE, f"cd {self.home}; umask 022; {script}", input)
        except CommandFailed as error:
            raise Refused(str(error)) from error

    def upload(self, name, data):
        self.call(f"cat >{name}.part; mv {name}.part {name}", data.decode())

    def posix_rename(self, name, target):
        self.call(f"mv {name} {target}")
