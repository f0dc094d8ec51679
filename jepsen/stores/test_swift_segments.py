"""Tests where Swift's segments lie and which of them a removal takes, and homes that are a whole account."""

import hashlib
import json
import os
import re

import pytest
import requests
from support.cluster import MIB, Client
from support.processes import soon
from support.servers import ok

LARGE = os.urandom(9 * MIB)


def test_the_readers_of_a_container_read_its_large_files(any_swift, user_on):
    user = user_on(any_swift, {"key_prefix": ""})
    url = any_swift.ask("POST", user.place, x_container_read=".r:*").url
    sftp = user.client()

    sftp.write(f"{user.place}/f", LARGE)

    assert requests.get(url + "/f").content == LARGE
    assert sftp.listdir(user.place) == ["f"]
    assert [name for name in sftp.listdir() if "flotilla" in name] == []
    sftp.remove(f"{user.place}/f")
    sftp.rmdir(user.place)


def test_removing_a_copy_of_a_manifest_spares_the_original(any_swift, user_on):
    user = user_on(any_swift)
    sftp = user.client()
    sftp.write("ours", LARGE)
    any_swift.put(user.place, "theirs.part/000000", b"part")
    any_swift.ask("PUT", f"{user.place}/theirs", x_object_manifest=f"{user.place}/theirs.part")

    for name, content in [("ours", LARGE), ("theirs", b"part")]:
        any_swift.ask("PUT", f"{user.place}/copy?multipart-manifest=get", x_copy_from=f"{user.place}/{name}")
        sftp.remove("copy")
        assert sftp.read(name) == content
        sftp.remove(name)

    user.assert_holds({})


def test_a_large_file_in_the_layout_of_0_3_0_is_counted_read_and_removed(any_swift, user_on):
    place = any_swift.place()
    stamp = "7." + "0" * 32
    segments = [f"{place}/home/.flotilla/segments/{stamp}/{number:06}" for number in range(2)]
    manifest = [{"path": path, "etag": any_swift.ask("PUT", path, b"part").headers["etag"]} for path in segments]
    any_swift.ask("PUT", f"{place}/home/f?multipart-manifest=put", json.dumps(manifest), x_object_meta_flotilla=stamp)
    user = user_on(any_swift, {"key_prefix": f"{place}/home"}, place=place, quota_size=8)
    sftp = user.client()
    soon(lambda: user.quota()["used_size"] == 8)

    assert sftp.listdir_attr()[0].st_size == 8
    assert sftp.read("f") == b"partpart"
    sftp.remove("f")
    sftp.write("g", bytes(8))

    user.assert_holds({"home/g": 8})


def test_a_short_page_does_not_end_a_listing(any_swift, user_on):
    def one_entry(request):
        request.path = re.sub(r"limit=\d+", "limit=1", request.path)
        return request.forward()

    user = user_on(any_swift)
    user.proxy.usual = one_entry
    for name in ["a", "b/1", "b/2", "c"]:
        any_swift.put(user.place, name, b"x")

    assert user.client().listdir() == ["a", "b", "c"]
    user.assert_exact()


def assert_has_own_quota_of_ten_bytes(cluster, account):
    sftp = Client.log_in(cluster.ports[0], f"{account}:tester", password="testing")
    sftp.mkdir(f"of-{account}")
    sftp.write(f"of-{account}/f", bytes(10))

    pytest.raises(OSError, sftp.write, f"of-{account}/g", b"x").match("quota")
    assert sftp.listdir() == [f"of-{account}"]


@pytest.mark.long
def test_two_customers_of_ceph_write_and_have_a_quota_each(ceph_swift, cluster_with):
    cluster = cluster_with(f"[stores.pass_through]\nquota_size = 10\nswift.auth_url = '{ceph_swift.url}/auth/v1.0'", 1)

    for account in ["passed", "policy"]:
        assert_has_own_quota_of_ten_bytes(cluster, account)


@pytest.mark.long
def test_cephs_customers_leave_the_shared_home_of_earlier_releases(ceph, ceph_swift, cluster_with, tmp_path):
    # Up to 0.3.0, all customers had a home of this name. Only a configured storage lets an admin give it to a user.
    shared = "passed-" + hashlib.sha256(b"v1").hexdigest()[:24]
    storage = f"[[storage]]\nname = '{shared}'\npath = '{tmp_path}'\n"
    cluster = cluster_with(f"[stores.pass_through]\nswift.auth_url = '{ceph_swift.url}/auth/v1.0'\n{storage}", 1)
    accounts = ["first", "second"]
    for account in accounts:
        key = ["--key-type", "swift", "--secret", "testing"]
        ceph.create_user(account, "--subuser", f"{account}:tester", *key, "--access", "full")
        record = cluster.record(username=f"{account}+tester", home_dir=str(tmp_path), quota_size=10)
        ok(cluster.rest("POST", "users", record))

    for account in accounts:
        assert_has_own_quota_of_ten_bytes(cluster, account)


@pytest.mark.long
def test_no_upload_passes_through_another_customers_container(ceph, ceph_swift, user_on):
    ceph.create_user(
        "late", "--subuser", "late:tester", "--key-type", "swift", "--secret", "testing", "--access", "full"
    )
    taken = hashlib.sha256(b"v1/late").hexdigest()[:32] + ".flotilla"
    ceph_swift.ask("PUT", taken, x_container_read="late", x_container_write="late")
    sftp = user_on(ceph_swift, {"username": "late:tester", "key_prefix": ""}).client()
    sftp.mkdir("of-late")

    pytest.raises(OSError, sftp.open, "of-late/f", "w")

    assert ceph_swift.sizes(taken) == {}
