"""Tests FTP behind the shipped HAProxy files, and behind a balancer that ignores the blocks of ports."""

import contextlib
import ftplib
import os
import signal
import socket
import ssl
import subprocess

import pytest
from support.cluster import MIB
from support.ftp_balancer import BALANCER, CLIENT, SHIPPED, BalancedCluster, RelayingCluster, host
from support.ftp_clients import TIMEOUT_SECONDS, await_reset, read_all, refused, reset
from support.processes import CommandFailed, soon

CONTENT = os.urandom(MIB)


def begin_upload(ftp, name):
    data = ftp.transfercmd(f"STOR {name}")
    data.sendall(CONTENT)
    return data


def assert_recorded_from_client(user):
    search = ["events", "--user", user.name, "--address", CLIENT, "--kind", "upload"]
    soon(lambda: user.name in user.cluster.cli(*search), 30)


class TestShippedFiles:
    @pytest.fixture(scope="class")
    @staticmethod
    def cluster(tmp_path_factory):
        yield from BalancedCluster(tmp_path_factory.mktemp("balanced")).serve()

    @pytest.fixture(autouse=True)
    def balancer(self, cluster, request):
        with cluster.haproxy(SHIPPED.replace("send-proxy-v2", getattr(request, "param", "send-proxy-v2"))):
            yield

    @pytest.mark.parametrize("balancer", ["send-proxy", "send-proxy-v2"], indirect=True)
    def test_each_node_gets_its_data_and_the_clients_address(self, cluster, user):
        clients = {via: user.ftp(via=via, source=CLIENT) for via in ["required", "implicit", "off"]}
        assert sorted(map(cluster.node_of, clients.values())) == [0, 1, 2]
        for name, ftp in clients.items():
            assert ftplib.parse227(ftp.ask("PASV"))[0] == BALANCER
            ftp.write(name, CONTENT)
            ftp.af = socket.AF_INET6  # This makes ftplib send EPSV.
            assert ftp.read(name) == CONTENT
        assert_recorded_from_client(user)

    def test_curl_and_lftp_store_whole_files_and_a_killed_client_stores_nothing(self, cluster, user, tmp_path):
        (tmp_path / "f").write_bytes(CONTENT)
        user.curl("curl", "-T", tmp_path / "f")
        user.lftp(f"put {tmp_path}/f -o lftp", via="implicit")
        line = cluster.listeners[0]["required"].curl(user.name, "killed", "-T", "-")
        with subprocess.Popen(line, stdin=subprocess.PIPE) as process:
            process.stdin.write(CONTENT * 2)
            user.await_bytes()
            process.kill()
        user.await_logout()
        assert user.files() == {"curl": MIB, "lftp": MIB}, "broken promise P5"

    def test_a_revocation_never_looks_like_a_finished_download(self, cluster, user, endless, aside, tmp_path):
        clients = [user.ftp(), user.ftp(via="off")]
        secure, plain = (ftp.transfercmd(f"RETR {endless}") for ftp in clients)
        options = ["--ignore-content-length", "--limit-rate", "10M", "-o", tmp_path / "f"]
        curl = aside(user.curl, endless, *options, via="off")
        soon((tmp_path / "f").exists)
        cluster.cli("user", "update", user.name, "--disable")
        pytest.raises((ssl.SSLError, ConnectionError), read_all, secure)
        # HAProxy may turn the reset into an orderly close. Without TLS, only the missing reply then shows the cut.
        with contextlib.suppress(ConnectionError):
            read_all(plain)
        for ftp in clients:
            pytest.raises((EOFError, ssl.SSLError, ConnectionError), ftp.getline)
        pytest.raises(CommandFailed, curl.result)

    def test_a_drain_lets_transfers_end_and_sends_other_clients_away(self, cluster, user, aside):
        clients = [user.ftp() for _ in range(9)]
        running, late, idle = (ftp for ftp in clients if cluster.node_of(ftp) == 2)
        data, port = begin_upload(running, "running"), late.makepasv()[1]
        late.expect(("STOR late", 150))
        restarted = aside(cluster.restart, 2, signal=signal.SIGTERM)
        refused(421, idle.getresp)
        soon(lambda: cluster.pool() == [0, 1])
        assert cluster.node_of(user.ftp()) != 2
        for ftp, line in [(running, data), (late, late.protect(late.dial(port)))]:
            line.sendall(CONTENT)
            ftp.finish(line)
        user.leave()
        restarted.result()
        assert user.files() == {"running": 2 * MIB, "late": MIB}


class TestRelay:
    @pytest.fixture(scope="class")
    @staticmethod
    def cluster(tmp_path_factory):
        yield from RelayingCluster(tmp_path_factory.mktemp("relaying")).serve()

    @pytest.mark.parametrize("proxied", [True, False])
    def test_data_reaches_its_session_through_another_node(self, cluster, user, proxied):
        with cluster.crossed(proxied):
            for via in ["required", "off"]:
                ftp = user.ftp(via=via, source=CLIENT)
                ftp.write(via, CONTENT)
                assert ftp.read(via) == CONTENT
        assert_recorded_from_client(user)

    def test_resets_pass_both_ways_and_another_address_gets_nothing(self, cluster, user, endless):
        def through_second_node(port, source):
            return socket.create_connection((host(1, False), port), TIMEOUT_SECONDS, (source, 0))

        ftp = user.ftp(via="direct", source=CLIENT)
        upload = through_second_node(ftp.makepasv()[1], CLIENT)
        ftp.expect(("STOR f", 150))
        upload.sendall(CONTENT)
        user.await_bytes()
        reset(upload)
        refused(426, ftp.getresp)
        assert user.files().keys() == {endless}, "broken promise P5"

        port = ftp.makepasv()[1]
        ftp.expect((f"RETR {endless}", 150))
        with pytest.raises(ConnectionResetError):
            through_second_node(port, "127.0.0.78").recv(1)
        download = through_second_node(port, CLIENT)
        assert download.recv(1) == b"\0"
        cluster.cli("user", "update", user.name, "--disable")
        await_reset(download)

    def test_both_nodes_log_that_their_blocks_overlap(self, cluster):
        def blamed(node):
            return {line["other_node"] for line in cluster.log(node) if "passive ports overlap" in str(line)}

        soon(lambda: [blamed(node) for node in range(3)] == [set(), {3}, {2}], 30)

    def test_a_drain_waits_for_a_transfer_that_only_passes_through(self, cluster, user, aside):
        with cluster.crossed(proxied=True):
            ftp, idle = user.ftp(), user.ftp(1, "direct")
            data = begin_upload(ftp, "f")
            restarted = aside(cluster.restart, 1, signal=signal.SIGTERM)
            refused(421, idle.getresp)
            idle.close()
            soon(lambda: len(user.sessions()) == 1)
            user.ftp().write("next", CONTENT)
            data.sendall(CONTENT)
            ftp.finish(data)
            restarted.result()
            assert ftp.read("f") == CONTENT * 2
