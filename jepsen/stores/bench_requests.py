"""Counts requests and round trips to a bucket, beside rclone and an SFTPGo at `SFTPGO_BIN`."""

import json
import os
import socket
import time
from pathlib import Path

import pytest
from support.cluster import NO_CLOUD
from support.processes import Processes, free_port, run, soon
from support.proxy import Proxy

ADDED_SECONDS = 0.02
FILES = 20
SCRIPTS = {
    "new": "put {source} in/f{number}",
    "replaced": "put {source} in/f{number}",
    "fetched": "get in/f{number} /dev/null",
    "uploaded and renamed": "put {source} in/t{number}\nrename in/t{number} in/r{number}",
}


def round_trips(spans):
    """Returns the length of the longest chain of requests that do not overlap."""
    count = 0
    last_end = 0
    for begin, end in sorted(spans, key=lambda span: span[1]):
        if begin >= last_end:
            count += 1
            last_end = end
    return count


def report(server, proxy, cluster, port, name, source):
    spans = []

    def delay(request):
        begin = time.monotonic()
        time.sleep(ADDED_SECONDS)
        said = request.forward()
        spans.append((begin, time.monotonic()))
        return said

    def sftp(script):
        soon(lambda: socket.create_connection(("127.0.0.1", port)).close())
        run("sftp", f"-oPort={port}", *cluster.ssh_options(), "-b", "-", f"{name}@127.0.0.1", input=script)

    proxy.usual = delay
    sftp(f"mkdir in\nput {source} in/first")

    for work, script in SCRIPTS.items():
        spans.clear()
        sftp("\n".join(script.format(source=source, number=number) for number in range(FILES)))
        print(f"{server}, {work}: {len(spans) / FILES:.1f} requests, {round_trips(spans) / FILES:.1f} round trips")


@pytest.fixture
def peers(tmp_path):
    processes = Processes(tmp_path)
    yield processes
    processes.stop()


def test_flotilla(minio, cluster, user_on, order):
    user = user_on(minio)
    report("Flotilla", user.proxy, cluster, cluster.ports[0], user.name, order)


def test_rclone(minio, cluster, peers, order):
    proxy = Proxy(minio.url)
    port = free_port()
    keys = f"access_key_id={minio.key},secret_access_key={minio.secret}"
    remote = f":s3,provider=Minio,endpoint='{proxy.url}',{keys}:bucket/{minio.place()}"
    options = ["--addr", f"127.0.0.1:{port}", "--no-auth", "--key", cluster.key]

    peers.spawn("rclone", "rclone", "serve", "sftp", *options, remote, **NO_CLOUD)
    report("rclone", proxy, cluster, port, "partner", order)


@pytest.mark.sftpgo
def test_sftpgo(minio, cluster, peers, order):
    proxy = Proxy(minio.url)
    port = free_port()
    user = {"username": "partner", "status": 1, "home_dir": str(peers.folder / "home")}
    user["filesystem"] = minio.filesystem(minio.place() + "/", proxy.url, region="us-east-1", force_path_style=True)
    dump = peers.folder / "users.json"
    dump.write_text(json.dumps({"users": [cluster.record(**user)], "version": 17}))
    program = Path(os.environ["SFTPGO_BIN"])
    (peers.folder / "templates").symlink_to(program.parent / "templates")
    settings = {
        "SFTPGO_DATA_PROVIDER__DRIVER": "memory",
        "SFTPGO_DATA_PROVIDER__NAME": str(dump),
        "SFTPGO_SFTPD__BINDINGS__0__ADDRESS": "127.0.0.1",
        "SFTPGO_SFTPD__BINDINGS__0__PORT": str(port),
        "SFTPGO_HTTPD__BINDINGS__0__PORT": "0",
    }

    peers.spawn("sftpgo", program, "serve", "--log-file-path", "", **settings, **NO_CLOUD)
    report("SFTPGo", proxy, cluster, port, "partner", order)
