"""Tests FTPS on each storage, with the faults that Tahoe-LAFS's own FTP frontend is known for."""

import contextlib
import ftplib
import os
from datetime import UTC, datetime, timedelta
from functools import partial

import pytest
from support.cluster import MIB
from support.ftp_clients import read_all, reset
from support.ftp_cluster import FtpUser
from support.marks import LONG_AZURE, LONG_SWIFT, LONG_TAHOE, MINIO_AND_CEPH
from support.proxy import Request, answer

PART = 5 * MIB
LARGE = os.urandom(PART + 70_001)
STORES = ["s3", LONG_AZURE, LONG_SWIFT, LONG_TAHOE, *MINIO_AND_CEPH]
STORAGES = ["folder", "vault", *STORES]


@pytest.fixture(params=STORAGES)
def user(request, cluster):
    name = request.param.removeprefix("encrypted ")
    store = cluster.files if name == "folder" else request.getfixturevalue(name)
    settings = {"upload_part_size": PART // MIB}
    # Nodes probe each new endpoint, so only tests that need a proxy get one.
    direct = "proxy" not in request.fixturenames
    user = FtpUser(cluster, store, settings, direct=direct, encrypted=name != request.param, quota_size=100 * MIB)
    user.can_append = name not in ["swift", "ceph_s3", "ceph_swift"]
    yield user
    user.leave()


@pytest.fixture
def proxy(user):
    return user.proxy


def refusal(call, *arguments, **options):
    return str(pytest.raises(ftplib.Error, call, *arguments, **options).value)[:3]


def interrupt(ftp, command, content):
    data = ftp.transfercmd(command)
    data.sendall(content)
    reset(data)
    assert refusal(ftp.voidresp) in ["425", "426"]


@pytest.mark.parametrize("user", [*STORAGES, "encrypted s3"], indirect=True)
def test_a_file_of_two_parts_is_read_back_from_any_offset(user):
    user.ftp().write("f", LARGE)
    ftp = user.ftp(1)
    assert ftp.size("f") == len(LARGE)
    for at in [None, PART - 1, len(LARGE)]:
        assert ftp.read("f", at=at) == LARGE[at:]


def test_listings_show_a_renamed_file_with_its_name_size_and_date(user):
    ftp, name = user.ftp(), "zoë 漢 a+b%20;#"
    ftp.mkd("é")
    ftp.write(name, b"old")
    ftp.write("é/f", b"newer")
    ftp.rename("é/f", name)
    assert (sorted(ftp.nlst()), ftp.nlst("é"), ftp.read(name)) == ([name, "é"], [], b"newer")
    facts = dict(ftp.mlsd())
    assert (facts[name]["type"], facts[name]["size"], facts["é"]["type"]) == ("file", "5", "dir")
    modified = facts[name]["modify"]
    # S3 and Swift have no time for a folder.
    for time in [modified, ftp.voidcmd(f"MDTM {name}")[4:], facts["é"].get("modify", modified)]:
        assert abs(datetime.strptime(time + "Z", "%Y%m%d%H%M%S%z") - datetime.now(UTC)) < timedelta(hours=1)
    # LIST shows a recent entry's time of day in the place of its year.
    rows = [line.split(maxsplit=8) for line in ftp.read("", "LIST").decode().splitlines()]
    assert {row[8]: ":" in row[7] for row in rows} == {name: True, "é": True}
    assert user.files() == {name: 5}


def test_allo_changes_no_content_and_appe_appends_where_the_store_can(user):
    ftp, content = user.ftp(), LARGE[:70_000]
    ftp.voidcmd(f"ALLO {PART + 1}")
    assert refusal(ftp.write, "more", content) == "426"
    for name, verb, announced in [("less", "STOR", 10), ("f", "APPE", MIB)]:
        ftp.voidcmd(f"ALLO {announced}")
        ftp.write(name, content, verb)
        assert ftp.read(name) == content
    if user.can_append:
        ftp.voidcmd("ALLO 4")
        ftp.write("f", b"tail", "APPE")
        content += b"tail"
    else:
        assert refusal(ftp.write, "f", b"tail", "APPE") == "502"
    assert ftp.read("f") == content
    user.assert_holds({"less": 70_000, "f": len(content)})


def test_an_interrupted_upload_stores_nothing_and_its_retry_stores_all(user, tmp_path):
    ftp, source, new = user.ftp(), tmp_path / "new", LARGE[:100_000]
    source.write_bytes(new)
    ftp.write("curl", b"old")
    ftp.write("lftp", b"old")
    for name in ["free", "curl", "lftp"]:
        interrupt(ftp, f"STOR {name}", new[:70_000])
        assert refusal(ftp.write, name, new[3:], at=3) == "554"
    assert user.files() == {"curl": 3, "lftp": 3}
    user.curl("curl", "-C", "-", "-T", source, node=1)
    user.lftp(f"put -c {source} -o lftp", node=2)
    assert ftp.read("curl") == ftp.read("lftp") == new


@pytest.mark.parametrize("user", ["vault", "s3", LONG_TAHOE], indirect=True)
def test_an_interrupted_append_changes_nothing_and_can_be_repeated(user):
    ftp = user.ftp()
    ftp.write("f", b"head")
    interrupt(ftp, "APPE f", b" ta")
    assert user.ftp().size("f") == 4
    ftp.write("f", b" tail", "APPE")
    assert ftp.read("f") == b"head tail"


@pytest.mark.parametrize("user", ["tahoe"], indirect=True)
@pytest.mark.parametrize("kind", ["SDMF", pytest.param("MDMF", marks=pytest.mark.long)])
def test_a_mutable_file_is_listed_and_changed_under_its_capability(kind, user, tahoe):
    capability, ftp = tahoe.put(user.place, f"m?format={kind}", b"first"), user.ftp()
    assert (ftp.nlst(), ftp.size("m"), ftp.read("m", at=2)) == (["m"], 5, b"rst")
    interrupt(ftp, "STOR m", b"sec")
    assert tahoe.ask("GET", "/" + capability).text == "first"
    ftp.write("m", b"second")
    ftp.rename("m", "n")
    ftp.write("n", b" third", "APPE")
    assert tahoe.ask("GET", "/" + capability).content == ftp.read("n") == b"second third"
    assert dict(ftp.mlsd())["n"]["size"] == "12"


@pytest.mark.parametrize("user", STORES, indirect=True)
def test_an_upload_that_the_store_refuses_is_reported(user, proxy):
    ftp = user.ftp()
    ftp.write("f", b"old")
    data = ftp.transfercmd("STOR f")
    proxy.usual = lambda request: (answer(400) if request.command == "PUT" else Request.forward)(request)
    data.sendall(LARGE[:1000])
    assert refusal(ftp.finish, data) == "451"
    proxy.usual = Request.forward
    assert user.ftp(1).read("f") == b"old"


def assert_download_fails(ftp):
    """Asserts that both the data connection and the reply show the failure."""
    with contextlib.suppress(ConnectionError), ftp.transfercmd("RETR f") as data:
        pytest.raises(OSError, read_all, data)
    assert refusal(ftp.voidresp) == "451"


@pytest.mark.parametrize("user", STORES, indirect=True)
def test_a_download_that_the_store_breaks_fails(user, proxy):
    def break_the_end(fault, request):
        status, headers, body = request.forward()
        if int(headers.get("content-range", "-0").split("-")[-1].split("/")[0]) < MIB - 1:
            return status, headers, body
        if fault == "refused":
            return answer(400)(request)
        return status, headers | {"content-length": len(body) - 1}, body[:-1]

    ftp = user.ftp()
    ftp.write("f", LARGE[:MIB])
    for fault in ["refused", "short"]:
        proxy.usual = partial(break_the_end, fault)
        assert_download_fails(ftp)


@pytest.mark.parametrize("user", ["vault"], indirect=True)
def test_a_download_of_an_encrypted_file_without_its_last_chunk_fails(user):
    ftp = user.ftp()
    ftp.write("f", LARGE[:MIB])
    os.truncate(user.home / "f", 40 + 15 * 65_552)
    assert_download_fails(ftp)
