"""The manual's machines, with its addresses and paths: three small Debians under systemd, a balancer and a share.

The test's own namespaces are the operator's and the partners' machine.
"""

import contextlib
import json
import os
import shutil
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from manual import REPOSITORY
from support.processes import Processes, run, soon

BALANCER, OPERATOR = "10.0.0.10", "10.0.0.20"
UID = 822
FAKETIME = next(Path("/usr/lib").glob("*/faketime"))
# All clocks but the storage's are two hours ahead, so a new file is old enough for the shortest retention.
CLOCK = {
    "LD_PRELOAD": f"{FAKETIME}/libfaketimeMT.so.1",
    "FAKETIME": "+2h",
    "DONT_FAKE_MONOTONIC": "1",
    "NO_FAKE_STAT": "1",
}
CLOCK_WORDS = " ".join(f"{name}={value}" for name, value in CLOCK.items())
# These shorten the waits, and open the portal. The manual leaves them to the operator.
OWN_SETTINGS = """
sftp.drain_seconds = 1
rules.retention_interval_seconds = 1
portal.listen = [{ address = "0.0.0.0:8443" }]
portal.tls = { certificate_file = "/etc/flotilla/portal.pem", key_file = "/etc/flotilla/portal.key" }
"""


def make_package(folder, program, version):
    """Packs the shipped scripts, unit and example. It only links to the program, which saves most of the time."""
    root = folder / f"package-{version}"
    shipped = {
        "DEBIAN/postinst": "deploy/debian/postinst",
        "DEBIAN/prerm": "deploy/debian/prerm",
        "usr/lib/systemd/system/flotilla.service": "deploy/systemd/flotilla.service",
        "usr/share/doc/flotilla/examples/flotilla.toml": "deploy/debian/flotilla.toml",
    }
    for path, source in shipped.items():
        run("install", "-D", "-m", "755" if path.startswith("DEBIAN") else "644", REPOSITORY / source, root / path)

    (root / "usr/bin").mkdir()
    (root / "usr/bin/flotilla").symlink_to(f"/opt/flotilla-{version}")
    control = f"Package: flotilla\nVersion: {version}\nArchitecture: all\nMaintainer: none\nDescription: none\n"
    (root / "DEBIAN/control").write_text(control)
    run("dpkg-deb", "--build", root, folder / f"{version}.deb")
    return f"--bind-ro={program}:/opt/flotilla-{version}"


def connect(name, address):
    """Makes a network namespace with a cable to the bridge."""
    run("ip", "netns", "add", name)
    run("ip", "link", "add", name, "type", "veth", "peer", "name", "eth0", "netns", name)
    run("ip", "link", "set", name, "master", "lan", "up")
    run("ip", "-n", name, "address", "add", f"{address}/24", "dev", "eth0")
    run("ip", "-n", name, "link", "set", "eth0", "up")
    run("ip", "-n", name, "link", "set", "lo", "up")


class Machine:
    def __init__(self, site, number):
        self.site, self.number = site, number
        self.name, self.address = f"sftp{number}", f"10.0.0.{number}"
        self.disk = site.folder / self.name
        self.root = self.disk / "root"
        self.init = None

        tops = [Path("/sys/fs/cgroup", version) for version in ["systemd", "unified", ""]]
        self.groups = [top / f"flotilla-{os.getpid()}-{number}" for top in tops if (top / "cgroup.procs").exists()]

    def boot(self):
        """Boots the machine from a new disk."""
        for part in ["upper", "work", "root"]:
            (self.disk / part).mkdir(parents=True)
        layers = f"lowerdir={os.environ['SMALL_DEBIAN']},upperdir={self.disk}/upper,workdir={self.disk}/work"
        run("mount", "-t", "overlay", "overlay", "-o", layers, self.root)
        self.write("/etc/hostname", self.name)
        self.write("/etc/systemd/system/flotilla.service.d/clock.conf", f"[Service]\nEnvironment={CLOCK_WORDS}")

        enter = "".join(f"mkdir -p {group}; echo $$ >{group}/cgroup.procs; " for group in self.groups)
        options = ["--quiet", "--boot", "--register=no", "--keep-unit", "--link-journal=no", "--resolv-conf=off"]
        options += ["--console=pipe", f"--directory={self.root}", f"--machine={self.name}", *self.site.programs]
        options += [f"--network-namespace-path=/run/netns/{self.name}", f"--bind={self.site.share}:/share"]
        options += [f"--bind-ro={FAKETIME}"]
        self.site.spawn(self.name, "sh", "-ec", f'{enter}exec systemd-nspawn "$@"', "sh", *options)

        self.init = soon(lambda: int(run("pgrep", "-x", "-P", self.site.running[self.name].pid, "systemd")))
        soon(lambda: self.run("systemctl is-active basic.target"))

    def lose(self):
        """Cuts the power, and destroys the disk."""
        if self.init is None:
            return

        with open(self.site.folder / f"{self.name}.journal", "a") as journal:
            subprocess.run(self.shell("journalctl --unit flotilla --output cat"), stdout=journal, check=False)

        os.kill(self.init, 9)
        self.init = None
        self.site.running.pop(self.name).wait()
        run("find", *self.groups, "-depth", "-type", "d", "-delete")
        run("umount", self.root)
        shutil.rmtree(self.disk)

    def shell(self, script):
        return ["nsenter", f"--target={self.init}", "--all", "sh", "-ec", f"cd /root; export {CLOCK_WORDS}\n{script}"]

    def run(self, script, typed=""):
        return run(*self.shell(script), input=typed, env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}, timeout=150)

    def ask(self, command):
        return json.loads(self.run(f"flotilla {command} -o json"))

    def file(self, path):
        return self.root / path.lstrip("/")

    def write(self, path, text):
        self.file(path).parent.mkdir(exist_ok=True)
        self.file(path).write_text(text + "\n")

    def fetch_package(self, version, name=None):
        shutil.copy(self.site.folder / f"{version}.deb", self.file(f"/root/flotilla_{name or version}.deb"))

    def add_own_settings(self):
        self.write("/etc/flotilla/conf.d/own.toml", OWN_SETTINGS)
        for name in ["portal.pem", "portal.key"]:
            run("install", "-m", "640", "-g", UID, self.site.folder / name, self.file("/etc/flotilla"))

    def mount_share(self, path):
        self.run(f"mkdir -p {path}; mount --bind /share {path}")


class Site(Processes):
    def start(self, programs):
        """`programs` has the path of a program for each version of the package."""
        self.machines = [Machine(self, number) for number in [1, 2, 3]]
        self.programs = [make_package(self.folder, program, version) for version, program in programs.items()]
        self.share = self.folder / "share"
        self.share.mkdir()
        self.environment = CLOCK | {"PATH": f"{self.folder}/bin:{os.environ['PATH']}"}
        (self.folder / "bin").mkdir()

        names = ",".join(f"IP:{machine.address}" for machine in self.machines)
        key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout portal.key"
        self.operate(f"openssl req -x509 {key} -out portal.pem -subj /CN=portal -addext subjectAltName={names}")
        self.on_all(Machine.boot)

    def stop(self):
        for machine in self.machines:
            machine.lose()
        super().stop()

    def on_all(self, action, machines=None):
        with ThreadPoolExecutor() as pool:
            list(pool.map(action, machines or self.machines))

    def operate(self, script):
        """Runs a script on the operator's machine."""
        return run("bash", "-ec", script, cwd=self.folder, env=self.environment, timeout=150)

    def give_operator(self, program):
        (self.folder / "bin/flotilla").unlink(missing_ok=True)
        (self.folder / "bin/flotilla").symlink_to(program)

    def start_balancer(self):
        haproxy = ["haproxy", "-db", "-f", REPOSITORY / "deploy/haproxy/haproxy.cfg"]
        self.spawn("balancer", "ip", "netns", "exec", "balancer", *haproxy, FLOTILLA_LB_SOCKET="/run/haproxy.sock")

    def tell_balancer(self, command):
        with socket.socket(socket.AF_UNIX) as line:
            line.connect("/run/haproxy.sock")
            line.sendall(f"{command}\n".encode())
            return line.makefile().read()

    def await_balanced(self, machines):
        """Waits until the balancer sends clients to exactly these machines."""

        def served():
            rows = [line.split(",") for line in self.tell_balancer("show stat").splitlines()]
            return {row[1] for row in rows if row[0] == "nodes" and row[17] == "UP"} - {"BACKEND"}

        soon(lambda: served() == {f"node{machine.number}" for machine in machines})

    @contextlib.contextmanager
    def steered_to(self, machine):
        others = [f"nodes/node{other.number}" for other in self.machines if other is not machine]
        for other in others:
            self.tell_balancer(f"set server {other} state drain")
        yield
        for other in others:
            self.tell_balancer(f"set server {other} state ready")
