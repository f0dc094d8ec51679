"""Tests that a folder's files count once and strictly, and that its storage's faults stay in the folder."""

import threading

import pytest
from support.cluster import MIB
from support.ftp_clients import refused
from support.processes import soon
from support.proxy import Hold
from support.virtual_folders import Share, fails, storage


@pytest.mark.parametrize("name", ["files", "s3"])
def test_of_two_users_on_two_nodes_who_send_6_mib_into_10_exactly_one_succeeds(name, request, cluster, aside):
    share = Share(cluster, storage(request, name), quota_size=10 * MIB)
    clients, start = [share.guest().client(1), share.guest().ftp(2)], threading.Barrier(2)

    def send(number):
        start.wait()
        clients[number].write(f"/shared/{number}", bytes(6 * MIB))

    errors = [sent.exception() for sent in [aside(send, 0), aside(send, 1)]]
    assert errors.count(None) == 1, errors
    share.assert_holds({str(errors.index(None)): 6 * MIB})


def test_a_back_office_collects_from_partners_with_quotas(cluster, user_with, tmp_path):
    partners = [user_with(quota_size=1000) for _ in range(2)]
    shares = [Share(cluster, place=partner.place + "/out") for partner in partners]
    office = shares[0].guest(*(share.at(f"/partners/{number}") for number, share in enumerate(shares)))
    senders = [partner.ftp(1) for partner in partners]
    for ftp in senders:
        ftp.mkd("out")
        ftp.write("out/orders", bytes(800))
        refused("552", ftp.write, "out/more", bytes(800))
    fails("quota", office.client(2).write, "/partners/0/answer", bytes(800))
    cluster.sftp(
        office.name, f"get /partners/0/orders {tmp_path}\nrm /partners/0/orders\nrename /partners/1/orders /orders"
    )
    for ftp in senders:
        ftp.write("out/more", bytes(900))
    office.assert_holds({"orders": 800})
    for partner in partners:
        partner.assert_holds({"out/more": 900})


def test_a_file_that_one_removes_while_another_replaces_it_is_credited_once(cluster, aside):
    share = Share(cluster, quota_size=10_000)
    one, other = share.guest().client(1), share.guest().client(2)
    one.write("/shared/stays", bytes(5000))
    for _ in range(10):
        one.write("/shared/f", bytes(1000))
        file = one.open("/shared/f", "w", 0)
        file.write(bytes(1000))
        for step in [aside(one.finish, file), aside(other.remove, "/shared/f")]:
            step.result()
    one.write("/shared/f", bytes(1000))
    fails("quota", other.write, "/shared/g", bytes(4001))
    share.assert_holds({"stays": 5000, "f": 1000})


def test_a_file_in_a_full_folder_can_be_replaced(cluster):
    share = Share(cluster, quota_size=1000, quota_files=1)
    share.guest().client().write("/shared/f", bytes(1000))
    share.guest().ftp(1).write("/shared/f", bytes(900))
    share.assert_holds({"f": 900})


@pytest.mark.parametrize(("of_home", "of_folder"), [(1000, 5000), (5000, 1000)])
def test_the_lower_limit_holds_by_home_and_by_mount(cluster, user_with, of_home, of_folder):
    user = user_with(quota_size=of_home)
    share = Share(cluster, place=user.place + "/in", quota_size=of_folder)
    cluster.cli("user", "mount", user.name, f"{share.name}=/shared")
    sftp = user.client()
    sftp.write("/shared/f", bytes(400))
    for path in ["/g", "/shared/g"]:
        fails("quota", sftp.write, path, bytes(601))
    sftp.posix_rename("/in/f", "/shared/f")
    user.assert_holds({"in/f": 400})


def test_a_hung_store_leaves_the_login_and_the_home_working(cluster, s3, aside):
    share = Share(cluster, s3)
    user = share.guest(*(share.at(f"/m{number}", subpath=str(number)) for number in range(64)))
    share.proxy.usual = hung = Hold()
    sftp = user.client()
    assert len(sftp.listdir()) == len(user.ftp().nlst()) == 64
    assert not hung.arrived.is_set()
    listed = aside(sftp.sock.transport.open_sftp_client().listdir, "/m0")
    hung.wait()
    sftp.write("/f", b"x")
    assert user.client().read("/f") == b"x"
    assert not listed.done()
    hung.release()
    assert listed.result() == []


@pytest.mark.long
def test_a_hung_store_gets_an_answer_and_is_tried_again(cluster, s3):
    share = Share(cluster, s3)
    sftp = share.guest().client()
    share.proxy.usual = hung = Hold()
    fails("not usable", sftp.listdir, "/shared")
    hung.release()
    assert sftp.listdir("/shared") == []


@pytest.mark.long
def test_a_frozen_nodes_late_publish_under_a_subpath_fails(cluster, s3, aside):
    share = Share(cluster, s3, quota_size=100 * MIB)
    guest, other = share.guest(share.at(subpath="in")), share.guest()
    late = share.proxy.once(r"^POST .*/in/f\?uploadId", Hold())
    closed = aside(guest.client(2).write, "/shared/f", bytes(2 * MIB))
    late.wait()
    with cluster.paused(2):
        soon(lambda: guest.sessions() == [])
        # The name stays free, so only the fence can stop the request.
        other.client(1).write("/shared/g", b"new")
        late.release()
    assert closed.exception()
    cluster.await_ready()
    share.assert_holds({"g": 3})
