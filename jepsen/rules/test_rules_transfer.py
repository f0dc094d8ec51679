"""Transfer quotas and total bandwidth, over several nodes."""

import json
import time

import pytest
from support.cluster import MIB
from support.processes import CommandFailed, run
from support.servers import ok
from support.virtual_folders import fails


def counters(user):
    user.await_logout()
    record = user.cluster.get(f"users/{user.name}")
    return [record.get(f"used_{direction}_data_transfer", 0) for direction in ["upload", "download"]]


def test_sessions_on_three_nodes_use_the_quota_to_its_last_byte(cluster, user_with):
    user = user_with(total_data_transfer=1)
    first, second, ftp = user.client(0), user.client(1), user.ftp(2)
    first.write("a", b"a")
    assert ftp.read("a") == b"a"
    second.write("b", bytes(MIB - 2))
    assert counters(user) == [MIB - 1, 1]

    client = user.client(2)
    fails("transfer quota", client.read, "a")
    fails("transfer quota", client.write, "a", b"x")
    assert not cluster.get(f"users/{user.name}/access?permission=download")["allowed"]
    assert run("ssh", *cluster.ssh_options(), f"{user.name}@127.0.0.1", "md5sum a").startswith("0cc175b9")
    assert json.loads(cluster.cli("transfer-quota", "show", user.name))["used_upload_size"] == MIB - 1
    cluster.cli("transfer-quota", "reset", user.name)
    assert client.read("a") == b"a"


def test_racing_downloads_get_exactly_the_quota(user_with, aside):
    user, block = user_with(download_data_transfer=1), 1 << 14
    (user.home / "big").write_bytes(bytes(2 * MIB))

    def drain(file):
        fails("transfer quota", lambda: [file.read(block) for _ in range(128)])
        return file.tell()

    files = [user.client(node).open("big", bufsize=0) for node in [0, 0, 1, 2]]
    assert sum(job.result() for job in [aside(drain, file) for file in files]) == MIB
    assert counters(user) == [0, MIB]


def test_a_transfer_beyond_the_quota_fails_in_each_client_and_replaces_nothing(cluster, user_with, tmp_path):
    user, local = user_with(total_data_transfer=1), tmp_path / "new"
    local.write_bytes(bytes(MIB // 2))
    (user.home / "file").write_bytes(b"o" * (MIB // 2))
    scp, remote = ["scp", "-O", *cluster.ssh_options()], f"{user.name}@127.0.0.1:file"
    for call, *words in [
        (cluster.sftp, user.name, f"put {local} file"),
        (cluster.sftp, user.name, f"get file {tmp_path}"),
        (run, *scp, local, remote),
        (run, *scp, remote, tmp_path),
        (user.curl, "file", "-T", local),
        (user.curl, "file"),
    ]:
        ok(cluster.rest("PUT", f"quotas/users/{user.name}/transfer-usage", {"used_upload_data_transfer": MIB // 2 + 1}))
        with pytest.raises(CommandFailed):
            call(*words)
        assert MIB // 2 + 1 < sum(counters(user)) <= MIB
    assert (user.home / "file").read_bytes() == b"o" * (MIB // 2)
    (user.home / "in-place").touch()
    fails("transfer quota", user.client().write, "in-place", bytes(MIB // 2), "a")


def test_counters_are_set_as_in_sftpgo(cluster, user_with):
    user = user_with(upload_data_transfer=1)
    for mode, value, status in [("reset", 5, 200), ("add", 2, 200), ("add", -1, 400), ("more", 1, 400)]:
        path = f"quotas/users/{user.name}/transfer-usage?mode={mode}"
        assert cluster.rest("PUT", path, {"used_download_data_transfer": value}).status_code == status
    assert counters(user) == [0, 7]


@pytest.mark.parametrize("direction", ["upload", "download"])
def test_all_connections_share_the_total_bandwidth(user_with, aside, direction):
    user, data = user_with(filters={f"total_{direction}_bandwidth": 400}), bytes(200_000)
    (user.home / "file").write_bytes(data)
    clients = [user.client(0), user.ftp(0), user.client(1), user.ftp(2)]
    start = time.monotonic()
    jobs = [
        aside(one.write, str(id(one)), data) if direction == "upload" else aside(one.read, "file") for one in clients
    ]
    for job in jobs:
        job.result()
    assert 1.5 < time.monotonic() - start < 6
