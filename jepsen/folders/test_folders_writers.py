"""Tests renames from one mount to another while the file is open for writing."""

import fcntl
from concurrent.futures import ThreadPoolExecutor

from support.virtual_folders import Share, fails


class Office:
    """A partner on one node has stored `orders`. An office on another node can rename it into `done`."""

    def __init__(self, cluster, store=None, **fields):
        self.inbox, self.done = Share(cluster, quota_size=100), Share(cluster, store, **fields)
        self.partner = self.inbox.guest().client()
        self.user = self.inbox.guest(self.inbox.at("/in"), self.done.at("/done"))
        self.sftp = self.user.client(1)
        self.partner.write("/shared/orders", b"1")

    def rename(self, name="orders"):
        self.sftp.rename(f"/in/{name}", f"/done/{name}")


def test_writers_in_place_follow_a_rename_within_a_file_system(cluster):
    office = Office(cluster)
    file = office.partner.open("/shared/orders", "r+", 0)
    file.seek(1)
    with open(office.inbox.path / "export", "wb", 0) as job:
        job.write(b"1")
        office.rename()
        office.rename("export")
        job.write(b"2")
    file.write(b"2")
    office.partner.finish(file)
    assert [(office.done.path / name).read_bytes() for name in ["orders", "export"]] == [b"12", b"12"]
    assert office.inbox.files() == {}


def test_an_append_stays_at_its_name_when_the_file_is_renamed(cluster):
    office = Office(cluster)
    file = office.partner.open("/shared/orders", "a", 0)
    office.rename()
    file.write(b"2")
    office.partner.finish(file)
    assert [(share.path / "orders").read_bytes() for share in [office.done, office.inbox]] == [b"1", b"2"]


def test_the_charge_moves_with_the_file_there_and_back(cluster):
    office = Office(cluster, quota_size=100)
    office.partner.write("/shared/orders", bytes(60))
    inode, reader = (office.inbox.path / "orders").stat().st_ino, office.partner.open("/shared/orders")
    office.rename()
    assert (office.done.path / "orders").stat().st_ino == inode
    office.sftp.truncate("/done/orders", 10)
    office.sftp.rename("/done/orders", "/in/orders")
    # The open reader must not make the node remember the file's former size as paid for.
    office.partner.write("/shared/other", bytes(80))
    fails("quota", office.partner.write, "/shared/orders", bytes(50), "r+", 10)
    reader.close()
    office.partner.remove("/shared/orders")
    office.inbox.assert_holds({"other": 80})


def test_a_hard_link_does_not_join_two_mounts(cluster):
    office = Office(cluster)
    (office.inbox.path / "link").hardlink_to(office.inbox.path / "orders")
    office.sftp.utime("/in/orders", (5, 5))
    office.rename()
    assert (office.done.path / "orders").stat().st_nlink == 1


def test_a_rename_that_would_lose_bytes_or_pass_a_quota_is_refused_until_close(cluster):
    def session(office):
        file = office.partner.open("/shared/orders", "a", 0)
        return file.write, lambda: office.partner.finish(file)

    def second_handle(office):
        first, second = office.partner.open("/shared/orders", "w", 0), office.partner.open("/shared/orders", "a", 0)
        first.write(b"1")
        office.partner.finish(first)
        return second.write, lambda: office.partner.finish(second)

    def job(office):
        file = (office.inbox.path / "orders").open("ab", 0)
        return file.write, file.close

    def attempt(writer, office):
        write, close = writer(office)
        if writer is not job:
            # Nodes on other machines see only the lock.
            with open(office.inbox.path / "orders") as probe:
                fails("(?i)unavailable|denied", fcntl.lockf, probe, fcntl.LOCK_SH | fcntl.LOCK_NB)
        fails("being written", office.rename)
        write(b"2")
        close()
        office.rename()
        assert (office.sftp.read("/done/orders"), office.inbox.files()) == (b"12", {})

    copied = [(writer, Office(cluster, cluster.vault)) for writer in [session, second_handle, job]]
    with ThreadPoolExecutor(4) as pool:
        for outcome in [pool.submit(attempt, *case) for case in [*copied, (session, Office(cluster, quota_size=100))]]:
            outcome.result()
