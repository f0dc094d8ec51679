"""Tests that a rename checks its copy and keeps the file's metadata, and that new content inherits none."""

import json
import os
import re

import pytest
from support.cluster import MIB, PROGRAM
from support.processes import CommandFailed, run
from support.proxy import answer, without

CLAIMS = {"Metadata": {"sha256": "old", "md5chksum": "old"}, "ContentEncoding": "gzip", "Tagging": "av-status=CLEAN"}


def copying_other(s3):
    def forward(request):
        source = request.headers["x-amz-copy-source"]
        request.headers.replace_header("x-amz-copy-source", source.rpartition("/")[0] + "/other")
        return without(s3)(request)

    return forward


@pytest.mark.parametrize("size", [100, 2 * MIB])
def test_a_copy_with_another_checksum_is_made_again_through_the_node(any_s3, user_on, size):
    user = user_on(any_s3)
    content = os.urandom(size)
    sftp = user.client()
    sftp.write("f", content)
    sftp.write("other", bytes(size))
    user.proxy.once(r"/g\?partNumber", copying_other(any_s3))

    sftp.rename("f", "g")

    assert sftp.read("g") == content


def test_a_copy_of_another_size_leaves_the_source(any_s3, user_on):
    user = user_on(any_s3)
    sftp = user.client()
    sftp.write("f", bytes(9 * MIB))
    sftp.write("other", b"x")
    user.proxy.once(r"/g\?partNumber", copying_other(any_s3))

    pytest.raises(OSError, sftp.rename, "f", "g")

    user.assert_holds({"f": 9 * MIB, "other": 1})


@pytest.mark.parametrize("other", [b"short", b"pay 900"])
def test_a_wrong_copy_in_swift_is_made_again_through_the_node(any_swift, user_on, other):
    def copy_other(request):
        request.headers.replace_header("x-copy-from", f"{user.place}/other")
        return request.forward()

    user = user_on(any_swift)
    any_swift.put(user.place, "f", b"pay 100")
    any_swift.put(user.place, "other", other)
    user.proxy.once(r"PUT \S*\.data$", copy_other)
    sftp = user.client()

    sftp.rename("f", "g")

    assert sftp.read("g") == b"pay 100"


@pytest.mark.parametrize("is_answered", [True, False])
def test_a_wrong_commit_in_swift_leaves_the_source(any_swift, user_on, is_answered):
    def publish_other(request):
        request.headers.replace_header("x-copy-from", f"{user.place}/other")
        said = request.forward()
        return said if is_answered else None

    user = user_on(any_swift)
    any_swift.put(user.place, "f", b"pay 100")
    any_swift.put(user.place, "other", b"pay 900")
    user.proxy.once(r"PUT \S*/g\?multipart", publish_other)
    sftp = user.client()

    pytest.raises(OSError, sftp.rename, "f", "g")

    assert sftp.read("f") == b"pay 100"


def test_a_joined_file_that_cannot_be_checked_fails_its_close(s3, user_on):
    def complete(request):
        user.proxy.once(r"HEAD \S*/f$", answer(405))
        return request.forward()

    user = user_on(s3)
    user.proxy.once(r"POST \S*/f\?uploadId", complete)

    pytest.raises(OSError, user.client().write, "f", bytes(9 * MIB))

    user.assert_exact()


def claims_of(s3, key):
    head = s3.s3.head_object(Bucket="bucket", Key=key)
    tags = s3.s3.get_object_tagging(Bucket="bucket", Key=key).get("TagSet", [])
    found = {
        "Metadata": {name.lower(): value for name, value in head["Metadata"].items() if "flotilla" not in name.lower()},
        "ContentEncoding": head.get("ContentEncoding"),
        "Tagging": "&".join(f"{tag['Key']}={tag['Value']}" for tag in tags),
    }
    return {name: value for name, value in found.items() if value}


def test_a_rename_keeps_all_claims_and_scp_drops_them(any_s3, user_on, order):
    user = user_on(any_s3)
    any_s3.s3.put_object(Bucket="bucket", Key=f"{user.place}/f", Body=b"old", **CLAIMS)

    user.client().rename("f", "g")
    assert claims_of(any_s3, f"{user.place}/g") == CLAIMS

    user.scp(order, "g")
    assert claims_of(any_s3, f"{user.place}/g") == {}


def test_a_rename_is_refused_if_it_cannot_keep_the_metadata(s3, user_on):
    user = user_on(s3)
    s3.s3.put_object(Bucket="bucket", Key=f"{user.place}/f", Body=b"old", Metadata={"name": "two  spaces"})

    pytest.raises(OSError, user.client().rename, "f", "g").match("metadata must be ASCII")

    user.assert_holds({"f": 3})


@pytest.mark.long
def test_a_file_that_overtakes_a_rename_keeps_none_of_its_tags(ceph_s3, user_on):
    def overtake(request):
        ceph_s3.put(user.place, "g", b"new")
        return request.forward()

    user = user_on(ceph_s3)
    ceph_s3.s3.put_object(Bucket="bucket", Key=f"{user.place}/f", Body=b"old", **CLAIMS)
    user.proxy.once(r"PUT \S*/g\?tagging", overtake)

    user.client().rename("f", "g")

    assert claims_of(ceph_s3, f"{user.place}/g") == {}


@pytest.mark.parametrize("change", ["append", "truncate"])
def test_an_edit_drops_all_claims(s3, user_on, change):
    user = user_on(s3)
    s3.s3.put_object(Bucket="bucket", Key=f"{user.place}/f", Body=b"old", **CLAIMS)

    if change == "append":
        user.client().write("f", b"more", "a")
    else:
        user.client().truncate("f", 1)

    assert claims_of(s3, f"{user.place}/f") == {}


@pytest.mark.parametrize("size", [7, pytest.param(9 * MIB, marks=pytest.mark.long)])
def test_a_rename_in_swift_keeps_claims_and_expiry_and_sets_the_type(any_swift, user_on, order, size):
    def stored():
        headers = any_swift.ask("HEAD", f"{user.place}/f.pdf").headers
        return [headers.get(name) for name in ["content-type", "x-object-meta-status", "x-delete-at"]]

    user = user_on(any_swift)
    sftp = user.client()
    sftp.write("f.tmp", bytes(size))
    any_swift.ask("POST", f"{user.place}/f.tmp", x_object_meta_status="clean", x_delete_at="2100000000")

    sftp.rename("f.tmp", "f.pdf")
    assert stored() == ["application/pdf", "clean", "2100000000"]

    user.scp(order, "f.pdf")
    assert stored() == ["application/pdf", None, None]


def test_removing_a_jobs_copy_gives_no_room(any_s3, user_on):
    user = user_on(any_s3, quota_size=1000)
    sftp = user.client()
    sftp.write("own", bytes(900))
    any_s3.s3.copy_object(Bucket="bucket", Key=f"{user.place}/copy", CopySource=f"bucket/{user.place}/own")

    sftp.remove("copy")

    pytest.raises(OSError, sftp.write, "more", bytes(900)).match("quota")
    user.assert_holds({"own": 900})


def probe(user, folder):
    port = user.cluster.ports[0]
    (folder / "hosts").write_text(run("ssh-keyscan", "-t", "ed25519", "-p", port, "127.0.0.1"))
    files = ["--key-file", user.cluster.key, "--known-hosts", folder / "hosts"]
    return json.loads(run(PROGRAM, "probe", "--thorough", "-o", "json", *files, f"{user.name}@127.0.0.1:{port}"))


@pytest.mark.long
def test_the_thorough_probe_passes_and_leaves_nothing(store, user_on, tmp_path):
    user = user_on(store, direct=True, quota_size=40 * MIB)

    report = probe(user, tmp_path)

    assert [step["step"] for step in report["steps"][-2:]] == ["rename them", "clean up"]
    user.assert_holds({})


def test_the_thorough_probe_finds_a_store_that_changes_a_large_file(s3, user_on, tmp_path):
    def garble(request):
        status, headers, body = request.forward()
        return status, headers, bytes(len(body)) if re.search(r"large-renamed.tmp$", request.path) else body

    user = user_on(s3)
    user.proxy.usual = garble

    pytest.raises(CommandFailed, probe, user, tmp_path).match("large-renamed.tmp has other bytes")

    user.assert_holds({})
