"""The two servers. Linux connects to one of its own addresses from that address, so no client is on loopback."""

import socket
from pathlib import Path

from machine import Server
from support.ftp_cluster import FtpCluster, FtpUser
from support.ftp_ports import FIRST_SFTP_PORT
from support.processes import Processes, run, soon

FLOTILLA, SSHD = "192.0.2.1", "192.0.2.2"


class PublicCluster(FtpCluster):
    """A cluster whose first node also listens on ports 22 and 21 of an address."""

    def __init__(self, folder, address):
        super().__init__(folder)
        self.address = address

    def section(self, node, listeners):
        text = super().section(node, listeners)
        if node > 0:
            return text
        own = f"127.0.0.1:{FIRST_SFTP_PORT + self.options[1]}"
        sftp = f"sftp.listen = [{{ address = '{own}' }}, {{ address = '{self.address}:22' }}]\n"
        return f"{sftp}{text}[[ftp.listen]]\naddress = '{self.address}:21'\ntls = 'optional'\n"

    def partner(self, machine):
        user = FtpUser(self, self.files, public_keys=[machine.key.with_suffix(".pub").read_text(), self.public_key])
        return machine.meet(Server(self.address, user.name, user.home, user))


class Sshd(Processes):
    """OpenSSH's server with its default algorithms and limits, and the host keys that its package makes."""

    def start(self):
        Path("/run/sshd").mkdir()
        lines = [f"ListenAddress {SSHD}", "PidFile none", "Subsystem sftp internal-sftp"]
        for kind in ["rsa", "ecdsa", "ed25519"]:
            run("ssh-keygen", "-q", "-t", kind, "-N", "", "-f", self.folder / kind)
            lines.append(f"HostKey {self.folder / kind}")
        (self.folder / "config").write_text("\n".join([*lines, ""]))
        self.spawn("sshd", "/usr/sbin/sshd", "-D", "-e", "-f", self.folder / "config")
        soon(lambda: socket.create_connection((SSHD, 22)).close())
