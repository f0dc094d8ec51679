"""Tests features specific to a Tahoe-LAFS grid."""
import json
import shutil

import pytest


def test_a_mutable_file_keeps_its_capability_and_new_files_are_immutable(tahoe, user_on):
    user = user_on(tahoe, quota_size=1000)
    capability, sftp = tahoe.put(user.place, "m?format=SDMF", b"first"), user.client()
    sftp.write("m", b"second")
    sftp.rename("m", "n")
    sftp.write("n", b" third", "a")
    sftp.write("f", bytes(100))
    assert tahoe.ask("GET", "/" + capability).text == "second third"
    assert tahoe.ask("GET", f"/{user.place}/f?t=uri").text.startswith("URI:CHK")
    user.assert_holds({"n": 12, "f": 100})


def test_no_write_refuses_writes_but_not_a_removal(tahoe, user_on):
    user = user_on(tahoe)
    sftp = user.client()
    sftp.write("f", b"old")
    sftp.chmod("f", 0o444)
    assert tahoe.ask("GET", f"/{user.place}/f?t=json").json()[1]["metadata"]["no-write"]
    for mode in "wa":
        pytest.raises(PermissionError, sftp.write, "f", b"new", mode)
    sftp.remove("f")
    user.assert_holds({})


def test_a_read_only_capability_only_reads_and_a_circle_is_walked_once(tahoe, user_on):
    tahoe.put(root := tahoe.place(), "d/f", b"x")
    tahoe.put(root, "d/again?t=uri", tahoe.ask("GET", f"/{root}/d?t=uri").text)
    user = user_on(tahoe, place=tahoe.ask("GET", f"/{root}?t=readonly-uri").text)
    sftp = user.client()
    assert sftp.read("d/again/f") == b"x"
    for call in [(sftp.write, "g", b"x"), (sftp.remove, "d/f"), (sftp.mkdir, "e")]:
        pytest.raises(PermissionError, *call)
    user.leave()
    user.cluster.cli("quota", "scan", user.name, "--wait")
    assert user.quota()["used_files"] == 1


def test_no_other_spelling_leads_around_a_folders_permissions(tahoe, user_on):
    user = user_on(tahoe, permissions={"/": ["*"], "/caf\u00e9": ["list"]})
    tahoe.put(user.place, "caf\u00e9/f", b"x")
    pytest.raises(OSError, user.client().read, "cafe\u0301/f").match("NFC")


def test_a_rename_keeps_a_links_metadata_and_new_content_drops_it(tahoe, user_on):
    user = user_on(tahoe)
    link = ["filenode", {"ro_uri": tahoe.ask("PUT", "", b"old").text, "metadata": {"status": "clean"}}]
    tahoe.ask("POST", f"/{user.place}?t=set_children", json.dumps({"f": link}))
    user.client().rename("f", "g")
    assert "status" in tahoe.ask("GET", f"/{user.place}/g?t=json").json()[1]["metadata"]
    user.client().write("g", b"more", "a")
    assert "status" not in tahoe.ask("GET", f"/{user.place}/g?t=json").json()[1]["metadata"]


@pytest.mark.long
def test_a_mutable_file_without_shares_is_listed_and_removed_but_not_read(tahoe, user_on):
    user = user_on(tahoe)
    tahoe.put(user.place, "f", b"x")
    tahoe.put(user.place, "lost?format=SDMF", b"content")
    index = tahoe.ask("GET", f"/{user.place}/lost?t=json").json()[1]["verify_uri"].split(":")[2]
    sftp = user.client()
    shutil.rmtree(tahoe.folder / "node/storage/shares" / index[:2] / index)
    assert sftp.listdir() == ["f", "lost"]
    pytest.raises(OSError, sftp.read, "lost")
    sftp.remove("lost")
    assert user.files() == {"f": 1}
