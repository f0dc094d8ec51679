"""Tests keys with few rights, on a store that enforces its policies."""

import pytest
from support.cluster import MIB, User
from support.processes import CommandFailed, soon
from support.servers import ok

pytestmark = pytest.mark.long

WRITE = ["s3:PutObject", "s3:AbortMultipartUpload"]
DELETE = ["s3:DeleteObject"]


@pytest.fixture
def user_who_may(minio, user_on):
    """Makes a user who may read the home or a part of it, and has more rights below some of its folders."""

    def make(actions, folders, readable=""):
        place = minio.place()
        rights = [(["s3:ListBucket"], ""), (["s3:GetObject"], f"/{place}/{readable}*")]
        rights += [(actions, f"/{place}/{folder}*") for folder in folders]
        policy = [{"Effect": "Allow", "Action": names, "Resource": f"arn:aws:s3:::bucket{at}"} for names, at in rights]
        return user_on(minio, minio.keys_with(policy), place=place)

    return make


def test_keys_that_cannot_write_the_record_get_a_warning_and_are_refused_at_open(user_who_may, order):
    user = user_who_may(WRITE + DELETE, ["in/"])

    pytest.raises(CommandFailed, user.curl, order, "in/f").match("denied")

    assert f"{user.place}/.flotilla/" in user.warnings[0]
    user.assert_holds({})


def test_a_home_on_a_configured_store_gets_that_warning_too(minio, cluster_with, tmp_path):
    place = minio.place()
    folders = [".flotilla", "*/in", "allowed"]
    policy = [
        {"Effect": "Allow", "Action": ["s3:ListBucket", "s3:GetObject"], "Resource": "arn:aws:s3:::bucket*"},
        *(
            {"Effect": "Allow", "Action": WRITE + DELETE, "Resource": f"arn:aws:s3:::bucket/{place}/{at}/*"}
            for at in folders
        ),
    ]
    keys = minio.keys_with(policy)
    (tmp_path / "secret").touch(0o600)
    (tmp_path / "secret").write_text(keys["access_secret"]["payload"])
    cluster = cluster_with(
        f"""
        [[storage]]
        name = 'bucket'
        path = '/bucket'
        key_prefix = '{place}'
        secret_file = '{tmp_path}/secret'
        s3 = {{endpoint = '{minio.url}', bucket = 'bucket', access_key = '{keys["access_key"]}'}}
        """,
        1,
    )

    def warnings_for(home):
        return ok(cluster.rest("POST", "users", cluster.record(home_dir=home))).json().get("warnings", [])

    assert f"{place}/acme/.flotilla/" in warnings_for("/bucket/acme")[0]
    assert warnings_for("/bucket/allowed") == []


def test_keys_for_one_folder_upload_there_and_are_refused_elsewhere(user_who_may, order):
    user = user_who_may(WRITE + DELETE, ["in/", ".flotilla/"])

    user.curl(order, "in/f")
    pytest.raises(CommandFailed, user.curl, order, "out/f").match("denied")

    assert user.warnings == []
    user.assert_holds({"in/f": 7})


def test_keys_that_cannot_read_upload_a_large_file(user_who_may):
    user = user_who_may(WRITE + DELETE, ["in/", ".flotilla/"], readable=".flotilla/")

    user.client().write("in/f", bytes(9 * MIB))

    user.assert_holds({"in/f": 9 * MIB})


def test_keys_that_cannot_read_the_copy_for_a_hook_are_refused_at_open(minio, cluster_with, order):
    cluster = cluster_with("[actions]\nexecute_on = ['upload']\nexecute_sync = ['upload']\nhook = '/bin/true'", 1)

    def user_who_reads(folder):
        place = minio.place()
        rights = [(["s3:ListBucket"], ""), (["s3:GetObject"], f"/{place}/{folder}*"), (WRITE + DELETE, f"/{place}/*")]
        policy = [{"Effect": "Allow", "Action": names, "Resource": f"arn:aws:s3:::bucket{at}"} for names, at in rights]
        return User(cluster, minio, minio.keys_with(policy), place=place)

    refused = user_who_reads("in/")
    pytest.raises(CommandFailed, refused.curl, order, "in/f").match("denied")
    refused.assert_holds({})

    served = user_who_reads("")
    served.curl(order, "in/f")
    served.assert_holds({"in/f": 7})


def test_keys_that_cannot_delete_upload_and_are_fenced(user_who_may, order):
    user = user_who_may(WRITE, [""])
    user.curl(order, "f")
    user.client(2).open("cut", "w").write(bytes(9 * MIB))

    user.cluster.restart(2)
    user.curl(order, "f")

    assert "s3:DeleteObject" in user.warnings[0]
    soon(lambda: sorted(user.sizes().values()) == [0, 0, 0, 7])
    user.assert_exact()


def test_keys_that_cannot_write_remove_and_change_nothing_for_another_user(minio, user_who_may, cluster):
    collector = user_who_may(DELETE, [""])
    minio.put(collector.place, "out/f", b"x")

    collector.client().remove("out/f")

    collector.assert_holds({})
    other = User(cluster, minio, {"endpoint": collector.proxy.url})
    other.client().write("f", b"a")
    other.client().write("f", b"b", "a")
    other.assert_holds({"f": 2})


def test_replacing_a_tagged_file_needs_no_right_to_tags(minio, user_who_may, order):
    user = user_who_may(WRITE + DELETE, [""])
    minio.s3.put_object(Bucket="bucket", Key=f"{user.place}/f", Body=b"old", Tagging="status=clean")

    user.scp(order, "f")

    user.assert_holds({"f": 7})
