"""Tests that the default upload mode stores a file rightly, or tells its client."""

import pytest
from support.ftp_clients import refused, reset
from support.processes import CommandFailed

OLD, NEW = b"old export", b"a new and longer export"


@pytest.fixture
def file(user):
    (user.home / "f").write_bytes(OLD)
    return user.home / "f"


def test_a_resume_is_refused_with_the_name_of_the_mode_that_allows_it(user, file):
    ftp = user.ftp()

    refused("554 .*resumable", ftp.write, "f", NEW[len(OLD) :], at=len(OLD))
    refused("554 .*resumable", ftp.write, "f", NEW[ftp.size("f") :], "APPE")

    assert file.read_bytes() == OLD


def test_a_resume_by_curl_or_lftp_joins_no_two_versions(user, file, tmp_path):
    (tmp_path / "f").write_bytes(NEW)

    pytest.raises(CommandFailed, user.curl, "f", "-C", "-", "-T", "f", cwd=tmp_path).match("554")
    assert file.read_bytes() == OLD

    # After the refusal, lftp sends the whole file in its second attempt.
    user.lftp("set net:max-retries 2; set net:reconnect-interval-base 0; put -c f", cwd=tmp_path)
    assert file.read_bytes() == NEW


def test_a_binary_upload_below_its_announced_size_is_refused(user, file):
    ftp = user.ftp()

    ftp.voidcmd(f"ALLO {len(NEW)}")
    refused("426 .*ALLO", ftp.write, "f", NEW[:-1])
    assert file.read_bytes() == OLD

    ftp.voidcmd(f"ALLO {len(NEW)}")
    ftp.write("f", NEW)
    assert file.read_bytes() == NEW


def test_a_cut_append_adds_nothing_and_its_retry_adds_the_record_once(user, file):
    ftp = user.ftp()
    data = ftp.transfercmd("APPE f")
    data.sendall(b", half")
    user.await_bytes()

    reset(data)
    assert ftp.codes(1) == [426]
    assert file.read_bytes() == OLD

    user.curl("f", "--append", "-T", "-", input=", half and half")
    assert file.read_bytes() == OLD + b", half and half"
    user.assert_exact()
