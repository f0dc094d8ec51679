"""What operators and balancers learn about a node's health, on real file systems and with a real HAProxy."""

import errno
import itertools
import json
import os
import socket

import pytest
import requests
from support.cluster import MIB, PASSPHRASE, PROGRAM, User
from support.logins import Console, new_admin
from support.processes import CommandFailed, Processes, free_port, run, soon
from support.proxy import Proxy, Request, answer
from support.servers import Folder, ok
from support.timed_cluster import TimedCluster

HEALTH = free_port()
BALANCER = "127.0.0.2"
SETTINGS = f"""
[rules]
retention_interval_seconds = 0
clock_jump_hours = 0
[health]
listen = '127.0.0.1:{HEALTH}'
[admin]
trusted_proxies = ['{BALANCER}']
"""
V2 = b"\r\n\r\n\0\r\nQUIT\n"


class SmallCluster(TimedCluster):
    """Has one node, and both of its storages on one small file system."""

    def start(self, disk):
        self.disk = disk
        files = Folder(disk / "files")
        vault = Folder(disk / "vault", self.folder.with_suffix(".passphrase"), PASSPHRASE)
        super().start(SETTINGS + files.section() + vault.section(), nodes=1)
        self.files, self.vault = files, vault

    def restart_after(self, command):
        self.restart(0, "sh", "-c", f'{command} && exec "$@"', "sh")

    def take_inodes(self):
        with pytest.raises(OSError) as refusal:
            for number in itertools.count():
                (self.disk / f"filling-{number}").touch()
        assert refusal.value.errno == errno.ENOSPC

    def mend(self):
        run("mount", "-o", "remount,rw", self.disk)
        for file in self.disk.glob("filling*"):
            file.unlink()


@pytest.fixture(scope="module")
def mounted(tmp_path_factory):
    disk = tmp_path_factory.mktemp("disk")
    try:
        run("mount", "-t", "tmpfs", "-o", "size=8m,nr_inodes=300", "tmpfs", disk)
    except CommandFailed as error:
        pytest.skip(f"needs root: {error}")

    try:
        yield from SmallCluster(tmp_path_factory.mktemp("health")).serve(disk)
    finally:
        run("umount", "--lazy", disk)


@pytest.fixture
def small(mounted):
    yield mounted
    mounted.shift_clock(0)
    mounted.mend()


def notes(cluster, about, node=0):
    token = cluster.folder / "admin.token"
    status = run(PROGRAM, "cluster", "status", "-o", "json", "--endpoint", cluster.admins[node], "--token-file", token)
    return [note for note in json.loads(status)["notes"] if about in note]


def await_problem(cluster, why, storage="files"):
    soon(lambda: notes(cluster, f"storage {storage} takes no upload: {why}") != [], 20)
    ok(requests.get(cluster.admins[0] + "/readyz"))


def await_uploads(cluster):
    soon(lambda: notes(cluster, "takes no upload") == [], 20)


def console_of(cluster):
    console = Console(cluster, new_admin(cluster))
    ok(console.log_in())
    return console


def test_a_read_only_storage_shows_and_serves_downloads_although_a_fence_is_due(small):
    # One file cannot be downloaded from a read-only storage: that whose replacement by the same user is already known
    # as interrupted. The portal still serves the old file then.
    users = [User(small, store, quota_size=MIB) for store in [small.files, small.vault]]
    for user in users:
        user.client().write("kept", b"old")
    uploads = [user.client().open("kept", "w", 0) for user in users]
    for upload in uploads:
        upload.write(b"cut")

    small.restart_after(f"mount -o remount,ro {small.disk}")

    clients = [user.client() for user in users]
    for sftp in clients:
        assert sftp.read("kept") == b"old"
        with pytest.raises(OSError):
            sftp.write("new", b"x")
    for storage in ["files", "vault"]:
        await_problem(small, "it is mounted read-only", storage)
    console = console_of(small)
    assert "takes no upload" in console.page("") and "No upload from" in console.page("cluster")
    soon(lambda: small.metric('flotilla_storage_unwritable{storage="files"}') == 1, 20)

    small.mend()

    for sftp in clients:
        sftp.write("kept", b"new")
    await_uploads(small)
    for user in users:
        user.assert_holds({"kept": 3})
    # Only a probed storage makes hard links.
    users[0].client()._request(200, "hardlink@openssh.com", "kept", "link")


@pytest.mark.long
def test_a_job_waits_for_a_read_only_storage(small):
    user = User(small, small.files)
    small.cli(
        "automation", "add", "mover", "--on", "arrival", "--user", user.name, "--move-to", "/done", "--after", "1h"
    )
    user.client().write("a", b"order")
    user.leave()
    small.restart_after(f"mount -o remount,ro {small.disk}")

    small.cli("automation", "update", "mover", "--after", "0s")
    soon(lambda: "ead-only" in small.get("automations/mover")["status"]["problem"], 30)

    small.mend()
    soon(lambda: user.files() == {"done/a": 5}, 60)


@pytest.mark.long
def test_a_node_that_alone_cannot_write_is_not_ready(tmp_path):
    for cluster in TimedCluster(tmp_path).serve():
        folder = cluster.files.folder
        script = f'mount --bind -o ro {folder} {folder} && exec "$@"'

        def is_avoided(nodes=cluster):
            return "mounted read-only" in requests.get(nodes.admins[0] + "/readyz").text

        cluster.restart(0, "unshare", "--mount", "sh", "-c", script, "sh", until=lambda: soon(is_avoided, 60))

        assert [requests.get(admin + "/readyz").status_code for admin in cluster.admins] == [503, 200, 200]


def test_a_node_starts_without_inodes_and_files_can_be_fetched_and_removed(small):
    user = User(small, small.files, filters={"retention": [{"path": "/old", "retention": 1}]})
    user.client().mkdir("old")
    for name in ["old/file", "large", "kept"]:
        user.client().write(name, b"data")
    user.leave()
    small.age_files()
    small.take_inodes()

    small.restart(0)

    await_problem(small, "it has no free inodes")
    assert user.client().read("large") == b"data"
    user.client().remove("large")
    small.take_inodes()
    small.cli("retention", "run", user.name)
    soon(lambda: os.listdir(small.files.folder / user.place / "old") == [], 20)

    small.mend()
    user.client().write("new", b"x")
    user.assert_holds({"kept": 4, "new": 1})


def test_a_storage_that_fills_under_a_running_node_shows_without_an_upload(small):
    with pytest.raises(OSError):
        (small.disk / "filling").write_bytes(bytes(9 * MIB))

    await_problem(small, "it is full")

    small.mend()
    await_uploads(small)
    assert list(small.files.folder.glob(".flotilla/probe-*")) == []


@pytest.mark.long
def test_a_storage_of_another_user_shows(small):
    internal = small.files.folder / ".flotilla"
    small.restart(0, "setpriv", "--bounding-set", "-dac_override")
    internal.chmod(0o755)
    os.chown(internal, 4242, 4242)

    await_problem(small, "this node runs as uid 0 and cannot write there: its .flotilla belongs to uid 4242")

    os.chown(internal, 0, 0)
    await_uploads(small)


@pytest.mark.long
def test_a_store_shows_after_it_has_refused_an_upload(s3, tmp_path_factory):
    folder = tmp_path_factory.mktemp("store")
    secret = folder.with_suffix(".secret")
    secret.touch(0o600)
    secret.write_text(s3.secret)
    proxy = Proxy(s3.url)
    settings = f"""
        [[storage]]
        name = 'bucket'
        path = '/bucket'
        key_prefix = '{s3.place()}'
        secret_file = '{secret}'
        s3 = {{endpoint = '{proxy.url}', bucket = 'bucket', access_key = '{s3.key}'}}
        """

    def only_reads(request):
        return request.forward() if request.command in ("GET", "HEAD") else answer(403, "AccessDenied")(request)

    cluster = TimedCluster(folder)
    try:
        cluster.start(settings, 1)
        ok(cluster.rest("POST", "users", cluster.record(username="stored", home_dir="/bucket/home")))
        sftp = cluster.client("stored")
        sftp.write("kept", b"old")
        proxy.usual = only_reads

        with pytest.raises(OSError):
            sftp.write("new", b"x")

        await_problem(cluster, "the store refuses writes", "bucket")
        assert sftp.read("kept") == b"old"
        proxy.usual = Request.forward
        await_uploads(cluster)
    finally:
        cluster.stop()


@pytest.mark.long
def test_a_broken_link_between_two_followers_shows_on_every_node(tmp_path):
    closed = free_port()
    cluster = TimedCluster(tmp_path)
    try:
        cluster.start()
        for node, peer in [(2, 3), (3, 2)]:
            (tmp_path / f"node{node}/conf.d/routes.toml").write_text(f"[peers.routes]\n{peer} = '127.0.0.1:{closed}'")
            cluster.restart(node - 1)

        # Only node 1 gets the reports of both ends.
        soon(lambda: [len(notes(cluster, "it cannot reach node", node)) for node in range(3)] == [2, 1, 1], 40)
        assert cluster.metric("flotilla_peers_unreachable", node=1) == 1
        assert cluster.metric("flotilla_peers_unreachable") == 0
        overview = console_of(cluster).page("")
        assert "Serving with a network fault" in overview and "cannot reach" in overview

        for node in [2, 3]:
            (tmp_path / f"node{node}/conf.d/routes.toml").unlink()
            cluster.restart(node - 1)
        soon(lambda: notes(cluster, "cannot reach") == [], 40)
    finally:
        cluster.stop()


def check_from(source, header):
    with socket.create_connection(("127.0.0.1", HEALTH), 10, (source, 0)) as line:
        line.sendall(header + b"GET /readyz HTTP/1.0\r\n\r\n")
        return line.makefile("rb").readline()


@pytest.mark.parametrize(
    "header",
    [
        b"PROXY TCP4 192.0.2.1 192.0.2.2 1 2\r\n",
        b"PROXY UNKNOWN\r\n",
        V2 + b"\x20\0\0\0",
        V2 + b"\x21\x11\0\x0c" + bytes([192, 0, 2, 1, 192, 0, 2, 2, 0, 1, 0, 2]),
    ],
    ids=["v1", "v1-unknown", "v2-local", "v2"],
)
def test_only_a_trusted_proxy_may_begin_a_check_with_a_header(small, header):
    assert b" 200 " in check_from(BALANCER, header)
    assert b" 200 " in check_from(BALANCER, b"")
    assert b" 400 " in check_from("127.0.0.1", header)
    assert b" 200 " in check_from("127.0.0.1", b"")


def test_haproxy_finds_the_node_up_with_and_without_a_header(small, tmp_path):
    port = free_port()
    (tmp_path / "haproxy.cfg").write_text(f"""
defaults
    mode http
    timeout connect 5s
    timeout client 5s
    timeout server 5s
listen stats
    bind 127.0.0.1:{port}
    stats uri /
backend nodes
    option httpchk GET /readyz
    default-server check inter 100ms source {BALANCER}
    server plain 127.0.0.1:{HEALTH}
    server v1 127.0.0.1:{HEALTH} send-proxy check-send-proxy
    server v2 127.0.0.1:{HEALTH} send-proxy-v2 check-send-proxy
""")
    balancer = Processes(tmp_path)
    balancer.spawn("haproxy", "haproxy", "-db", "-f", "haproxy.cfg")
    try:
        soon(lambda: requests.get(f"http://127.0.0.1:{port}/;csv").text.count("L7OK") == 3, 10)
    finally:
        balancer.stop()


def test_root_is_warned_on_another_users_data_folder(small):
    data = small.folder / "node1/data"
    log = small.folder / "node1/node.log"
    assert "root runs this node" not in log.read_text()

    os.chown(data, 4242, 4242)
    try:
        small.restart(0)
        assert "root runs this node" in log.read_text()
    finally:
        os.chown(data, 0, 0)
