"""Runs tnftp, Commons Net and rclone's suites for FTP and SFTP against a node. It needs Debian, Go 1.27 and Java 25.

The gate leaves this file out. To run it alone: jepsen/pytest.sh ftp PROGRAM target/tmp -s suites.py
"""

import base64
import os
import re
import subprocess
from collections import Counter
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from support.ftp_clients import PASSWORD
from support.ftp_cluster import FtpCluster
from support.processes import TOOLS, run

RCLONE_VERSION = "v1.71.2"

pytestmark = [pytest.mark.timeout(1800), pytest.mark.flaky(reruns=0)]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    yield from FtpCluster(tmp_path_factory.mktemp("suites")).serve(nodes=1, per_node={0: "ftp.active = true"})


@pytest.fixture(scope="module")
def usr(tmp_path_factory):
    """The folder `usr` of the unpacked Debian packages."""
    folder = tmp_path_factory.mktemp("packages")
    run("apt-get", "download", "-qq", "tnftp", "libcommons-net-java", cwd=folder)
    for package in folder.glob("*.deb"):
        run("dpkg", "-x", package, folder)
    return folder / "usr"


@pytest.fixture(scope="module")
def rclone():
    """The folder of rclone's source."""
    module = f"github.com/rclone/rclone@{RCLONE_VERSION}"
    run("go", "mod", "download", module)
    return Path(run("go", "env", "GOMODCACHE").strip()) / module


def run_rclones_suite(source, remote, folder, **variables):
    """Builds the test program of the remote's backend once, and runs it. Returns the count of each result."""
    program = TOOLS / f"rclone-{remote['type']}-{RCLONE_VERSION}"
    if not program.exists():
        run("go", "test", "-c", "-vet=off", "-o", program, f"./backend/{remote['type']}", cwd=source)

    (folder / "conf").write_text("[node]\n" + "".join(f"{key} = {value}\n" for key, value in remote.items()))
    environment = os.environ | {"RCLONE_CONFIG": folder / "conf"} | variables
    line = [program, "-test.v", "-test.run", "^TestIntegration$", "-remote", "node:"]
    done = subprocess.run(line, cwd=source, env=environment, capture_output=True, text=True, check=False)
    (folder / "log").write_text(done.stdout + done.stderr)

    results = {name: result for result, name in re.findall(r"--- (PASS|FAIL|SKIP): (\S+)", done.stdout)}
    assert results.get("TestIntegration") == "PASS" and done.returncode == 0, f"see {folder / 'log'}"
    return dict(Counter(results.values()))


def obscure(password, source):
    """Encodes a password as `rclone obscure` does, with the fixed key in rclone's source."""
    key = bytes.fromhex("".join(re.findall(r"0x(\w\w),", (source / "fs/config/obscure/obscure.go").read_text())))
    nonce = bytes(16)
    encrypted = Cipher(algorithms.AES(key), modes.CTR(nonce)).encryptor().update(password.encode())
    return base64.urlsafe_b64encode(nonce + encrypted).decode().rstrip("=")


@pytest.mark.parametrize("verb", ["EPSV", "PASV", "EPRT", "PORT"])
def test_tnftp(verb, cluster, user, usr, tmp_path):
    """tnftp has no FTPS."""
    listener, content = cluster.listeners[0]["off"], os.urandom(3_000_000)
    (tmp_path / "f").write_bytes(content)
    (tmp_path / "resumed").write_bytes(b"head")
    script = f"""user {user.name} {PASSWORD}; binary; epsv4 {"on" if verb[0] == "E" else "off"}; mkdir d; cd d; pwd
        put f a.bin; append f a.bin; put f g; rename g "b c.bin"; chmod 600 a.bin; size a.bin; modtime a.bin
        dir . long; nlist . names; mlsd; mlst a.bin; mget *.bin; reget "b c.bin" resumed; mdelete *.bin
        cdup; rmdir d; system; rstatus; rhelp; bye\n"""
    line = [usr / "bin/tnftp", "-dinv", "-p" if verb in ["EPSV", "PASV"] else "-A", listener.host, listener.port]
    said = run(*line, input=script.replace(";", "\n"), cwd=tmp_path)
    assert f"---> {verb}" in said and not re.search(r"^[45]\d\d ", said, re.MULTILINE), said
    for name, expected in {"a.bin": content * 2, "b c.bin": content, "resumed": b"head" + content[4:]}.items():
        assert (tmp_path / name).read_bytes() == expected
    assert re.search(r"-rw------- .* 6000000 .* a\.bin", (tmp_path / "long").read_text())
    assert list(user.home.iterdir()) == []


@pytest.mark.parametrize("mode", ["passive", "active"])
@pytest.mark.parametrize("via, version", [("off", ""), ("required", "1.2"), ("required", "1.3"), ("implicit", "1.3")])
def test_commons_net(via, version, mode, cluster, user, usr):
    listener, program = cluster.listeners[0][via], Path(__file__).with_name("CommonsNet.java")
    settings = {"port": listener.port, "tls": via, "version": version, "certificate": listener.certificate}
    settings |= {"mode": mode, "username": user.name, "password": PASSWORD}
    properties = [f"-D{key}={value}" for key, value in settings.items()]
    run("java", *properties, "-cp", usr / "share/java/commons-net.jar", program)
    assert list(user.home.iterdir()) == []


@pytest.mark.parametrize("via", ["off", "required", "implicit"])
def test_rclone(via, cluster, user, rclone, tmp_path):
    listener = cluster.listeners[0][via]
    remote = {"type": "ftp", "host": listener.host, "port": listener.port, "user": user.name}
    remote |= {"pass": obscure(PASSWORD, rclone), "tls": via == "implicit", "explicit_tls": via == "required"}
    print(f"rclone, TLS {via}: {run_rclones_suite(rclone, remote, tmp_path, SSL_CERT_FILE=listener.certificate)}")


def test_rclone_over_sftp(cluster, user, rclone, tmp_path):
    remote = {"type": "sftp", "host": "127.0.0.1", "port": cluster.ports[0], "user": user.name, "key_file": cluster.key}
    print(f"rclone, SFTP: {run_rclones_suite(rclone, remote, tmp_path)}")
