"""The file server stalls, restarts or is full, or another of its clients is lost."""

import contextlib
import os
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from actors import OpenSsh, Paramiko, Refused, log_in
from file_server import OFFICE, SERVICE, SHARE
from support.processes import soon

MARKER = ".flotilla/marker"
# A node renews the marker's times at this age.
MARKER_SECONDS = 600
BLOCK = 4096
# The blocks that ext4 reserves for root keep the server itself working.
FILL = "fallocate -l 5G /var/tmp/filler || cat /dev/zero >>/var/tmp/filler || true"


@contextlib.contextmanager
def running_transfers(bed, folder):
    """Runs an upload and a download of each client. All four must end well."""
    user = bed.add_user()
    data = os.urandom(100 * BLOCK)
    (folder / "source").write_bytes(data)
    sftp = log_in(user)
    sftp.write("stored", data)
    upload = sftp.open("paramiko", "w", 0)
    download = sftp.open("stored", "r", 0)

    def copy_slowly():
        while block := download.read(BLOCK):
            upload.write(block)
            time.sleep(0.1)
        sftp.finish(upload)

    with ThreadPoolExecutor() as pool, contextlib.ExitStack() as stack:
        # At 256 kbit/s a transfer takes 12 s.
        slowly = ["-l", "256", "-B", str(BLOCK), "-R", "2"]
        sender, receiver = [stack.enter_context(contextlib.closing(OpenSsh(user, options=slowly))) for _ in range(2)]
        transfers = [
            pool.submit(sender.call, f"put {folder}/source openssh"),
            pool.submit(receiver.call, f"get stored {folder}/copy"),
            pool.submit(copy_slowly),
        ]
        soon(lambda: (folder / "copy").stat().st_size > 8 * BLOCK)
        assert not any(transfer.done() for transfer in transfers)
        yield
        assert [transfer.exception(400) for transfer in transfers] == [None] * 3

    digests = bed.server.digests(f"/files/{user}")
    assert digests == dict.fromkeys(["stored", "paramiko", "openssh"], digests["stored"])
    assert (folder / "copy").read_bytes() == data


@pytest.mark.parametrize("kind", ["nfs4", "nfs3"])
def test_transfers_outlast_a_stall(bed, tmp_path):
    with running_transfers(bed, tmp_path), bed.server.unplugged():
        # This is the fault's length. A node notices a stall after 5 s.
        time.sleep(12)


@pytest.mark.parametrize("kind", ["nfs4"])
def test_transfers_outlast_a_restart_with_its_whole_grace_period(bed, neighbour, tmp_path):
    # The server ends its grace period early, unless a known client stays away.
    neighbour.run_as(SERVICE, f"cat {SHARE}/{MARKER}")
    with neighbour.unplugged(), running_transfers(bed, tmp_path):
        bed.server.run("systemctl restart nfs-server")
        start = time.monotonic()
        bed.server.await_end_of_grace()
        assert time.monotonic() - start > 60, "the grace period was short"


# An NFS 4 server waits up to 90 s for a lost machine's delegation. Renames and removals of that file wait as long.
@pytest.mark.parametrize("kind", ["nfs4"])
def test_a_lost_machine_with_a_delegation_on_the_marker_stops_no_node(bed, neighbour):
    user = bed.add_user()
    marker = f"/files/{MARKER}"

    def age():
        return time.time() - int(bed.server.run(f"stat -c %Y {marker}"))

    def gets_delegation():
        neighbour.run_as(SERVICE, f"cat {SHARE}/{MARKER}")
        return bed.server.has_delegated(marker, neighbour)

    # An aged copy takes the marker's place. After a change in place the server would not delegate it for a while.
    bed.server.run(f"cp -p {marker} /aged; touch -d '-{MARKER_SECONDS - 15} seconds' /aged; mv /aged {marker}")
    soon(gets_delegation, 10)

    with neighbour.unplugged():
        bed.await_ready()
        assert MARKER_SECONDS - 60 < age() < MARKER_SECONDS, "the machine was lost too late"
        while (seconds := age()) > MARKER_SECONDS - 60:
            assert seconds < MARKER_SECONDS + 300, "the marker is not renewed"
            bed.single.assert_ready()
            with contextlib.closing(Paramiko(user)) as partner:
                partner.upload("order", b"data")
            # The pause only spares the processor.
            time.sleep(2)
        bed.single.assert_ready()


@pytest.mark.parametrize("client", [OpenSsh, Paramiko])
@pytest.mark.parametrize("kind", ["nfs4", "nfs3", "smb"])
def test_a_full_export_refuses_uploads_and_costs_no_file(bed, client):
    user = bed.add_user("--quota-size", "10MiB")
    large = os.urandom(100 * BLOCK)
    with contextlib.closing(client(user)) as partner:
        partner.upload("kept", b"old")
        partner.upload("spare", b"old")
        before = bed.server.digests(f"/files/{user}")

        bed.server.run_as(OFFICE, FILL)
        try:
            for name in ["new", "kept"]:
                with pytest.raises(Refused):
                    partner.upload(name, large)
            assert bed.server.digests(f"/files/{user}") == before
            assert log_in(user).read("kept") == b"old"
            partner.remove("spare")
        finally:
            bed.server.run("rm /var/tmp/filler; sync")

        partner.upload("new", large)
    assert bed.server.sizes(f"/files/{user}") == {"kept": 3, "new": len(large)}

    # A first login counts the home. Its `syncfs` still reports the writes that have failed.
    newcomer = bed.add_user("--quota-size", "10MiB")
    bed.server.run(f"echo old >/files/{newcomer}/kept")
    assert log_in(newcomer).read("kept") == b"old\n"
    assert bed.json("quota", "show", newcomer)["used_size"] == 4


@pytest.mark.parametrize("kind", ["nfs4", "nfs3", "smb"])
def test_a_full_export_can_be_emptied_without_a_staging_folder(bed):
    user = bed.add_user("--quota-size", "10MiB")
    home = f"/files/{user}"
    bed.server.run(f"cd {home}; mkdir in; echo old >in/order; echo old >kept; chown -R smb:smb .")
    with contextlib.closing(Paramiko(user)) as partner:
        assert partner.sftp.read("kept") == b"old\n"
        try:
            for remove, path in [(partner.remove, "in/order"), (partner.sftp.rmdir, "in")]:
                bed.server.run("sync")
                bed.server.run_as(OFFICE, FILL)
                bed.server.run_as(OFFICE, "sync; while mktemp -d /var/tmp/filler-XXXXXX; do :; done")
                with pytest.raises(OSError):
                    partner.sftp.mkdir("new")
                remove(path)
        finally:
            bed.server.run("rm -r /var/tmp/filler*; sync")

    assert bed.server.sizes(home) == {"kept": 4}
    soon(lambda: bed.json("quota", "show", user)["used_size"] == 4)
