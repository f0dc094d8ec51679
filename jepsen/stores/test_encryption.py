"""Tests the encryption layer over a folder and over each store."""
import os
import subprocess

import pytest
import requests
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from support.cluster import MIB, PASSPHRASE, PROGRAM, RESUMABLE, User
from support.processes import CommandFailed, run, soon
from support.servers import ok, plain

TEXT = b"what a partner sends " * 10_000


def decrypted(stored):
    """Decrypts a stored file as docs/encryption.md specifies."""
    assert stored[:8] == b"FLOTENC1"
    cipher, starts = AESGCM(HKDF(hashes.SHA256(), 32, stored[8:40], stored[:8]).derive(PASSPHRASE.encode())), range(40, len(stored), 65552)
    return b"".join(cipher.decrypt(number.to_bytes(11, "big") + bytes([at == starts[-1]]), stored[at:at + 65552], None)
                    for number, at in enumerate(starts))


def test_what_is_stored_opens_by_the_manual_and_by_the_command(vault, user_on):
    user = user_on(vault)
    user.client().write("f", TEXT)
    file, command = vault.folder / user.place / "f", [PROGRAM, "decrypt", "--passphrase-file", vault.passphrase_file]
    assert b"partner" not in file.read_bytes() and decrypted(file.read_bytes()) == TEXT
    assert run(*command, file).encode() == TEXT
    cut = subprocess.run([*command, "-"], input=file.read_bytes()[:40 + 65552], capture_output=True)
    assert (cut.returncode, cut.stdout) == (1, b"") and b"damaged" in cut.stderr
    file.write_bytes(b"put here by hand" * 10)
    pytest.raises(OSError, user.clients[0].read, "f").match("not encrypted")


def test_a_file_that_the_release_6aaa48e_encrypted_opens(vault, user_on):
    user = user_on(vault)
    sftp = user.client()
    run("cp", "6aaa48e.encrypted", vault.folder / user.place / "f")
    assert sftp.read("f") == TEXT[:65_600]


def test_a_quota_counts_the_content_also_in_a_scan(anywhere, user_on):
    user = user_on(anywhere, encrypted=True, quota_size=len(TEXT), quota_files=1)
    for node in range(3):
        user.client(node).write("f", TEXT)
    user.clients[0].rename("f", "g")
    pytest.raises(OSError, user.clients[1].write, "g", TEXT + b"x").match("quota")
    assert user.clients[2].read("g") == TEXT and anywhere.sizes(user.place)["g"] == len(TEXT) + 40 + 4 * 16
    user.cluster.cli("quota", "scan", user.name, "--wait")
    user.assert_holds({"g": len(TEXT)})
    user.client().remove("g")
    user.assert_holds({})


def test_clients_resume_and_keep_times(vault, s3, user_on, tmp_path):
    whole = os.urandom(40 * MIB)
    (tmp_path / "f").write_bytes(whole)
    os.utime(tmp_path / "f", (1e9, 1e9))
    for user in [user_on(vault, filters=RESUMABLE), user_on(s3, {"keep_times": True}, encrypted=True, direct=True, filters=RESUMABLE)]:
        user.client().write("f", whole[:30 * MIB + 5])
        user.cluster.sftp(user.name, f"put -ap {tmp_path / 'f'}\nput -p {tmp_path / 'f'} g")
        for entry in user.clients[0].listdir_attr():
            assert entry.st_mtime == 1e9 and user.clients[0].read(entry.filename) == whole
        user.assert_holds({"f": len(whole), "g": len(whole)})


def test_who_may_only_upload_creates_exclusively_and_overwrites_nothing(vault, user_on):
    user = user_on(vault, quota_files=2, permissions={"/": ["list", "upload"]})
    sftp = user.client()
    sftp.write("f", TEXT, "wx")
    sftp.write("lock", b"", "wx")
    for call in [(sftp.write, "f", b"x"), (sftp.write, "f", b"x", "a"), (sftp.truncate, "f", 0)]:
        pytest.raises(PermissionError, *call)
    user.assert_holds({"f": len(TEXT), "lock": 0})


def test_a_node_with_another_passphrase_or_none_refuses_the_storage(cluster_with, tmp_path):
    cluster = cluster_with("", 1)
    vault, other = cluster.vault, tmp_path / "other"
    other.touch(0o600)
    other.write_text("another passphrase than the first")
    settings, right = cluster.folder / "node1/conf.d/stores.toml", f"passphrase_file = '{vault.passphrase_file}'"
    good = settings.read_text()
    cases = [(good.replace(right, f"passphrase_file = '{other}'"), "another passphrase"), (good.replace(right, ""), "files are encrypted"),
             (good.replace("name = 'files'", f"name = 'files'\n{right}"), "files are not encrypted")]
    for wrong, why in cases:
        settings.write_text(wrong)
        cluster.restart(0, until=lambda: soon(lambda: why in requests.get(cluster.admins[0] + "/readyz").text))
    settings.write_text(good)
    cluster.restart(0)
    vault.passphrase_file.write_text("short")
    check = (PROGRAM, "config", "check", "--config", cluster.folder / "node1/flotilla.toml")
    pytest.raises(CommandFailed, run, *check).match(r"storage\[1\].passphrase_file.*16 characters")


def test_a_users_passphrase_is_sealed_and_stays_with_its_place(s3, cluster):
    user, bare = User(cluster, s3, encrypted=True), User(cluster, s3)
    user.client().write("f", TEXT)
    shown = cluster.rest("GET", "users/" + user.name).json()
    ok(cluster.rest("PUT", "users/" + user.name, shown | {"max_sessions": 5}))
    assert shown["filesystem"]["cryptconfig"] == {"passphrase": {"status": "Redacted"}} and user.client(1).read("f") == TEXT
    other = {"passphrase": plain("another passphrase than the first")}
    for name, cryptconfig in [(user.name, other), (user.name, {}), (bare.name, other)]:
        record = cluster.rest("GET", "users/" + name).json()
        record["filesystem"]["cryptconfig"] = cryptconfig
        assert "filesystem.cryptconfig.passphrase" in cluster.rest("PUT", "users/" + name, record).text
    local = cluster.record(filesystem={"provider": 0, "cryptconfig": other})
    assert "passphrase_file" in cluster.rest("POST", "users", local).text
    assert PASSPHRASE.encode() not in cluster.all_written()


@pytest.mark.parametrize("cryptconfig", [{}, {"passphrase": plain("the passphrase of the tsets")}])
def test_a_wrong_or_missing_passphrase_is_found_by_the_files(s3, cluster, user_on, cryptconfig):
    user = user_on(s3, encrypted=True)
    user.client().write("d/f", TEXT)
    record = cluster.record(filesystem=s3.filesystem(user.place, s3.url) | {"cryptconfig": cryptconfig})
    assert "does not fit the files" in cluster.rest("POST", "users", record).text
    ok(cluster.rest("POST", "loaddata", {"users": [record]}))
    pytest.raises(CommandFailed, cluster.sftp, record["username"], "ls").match("passphrase")
    if not cryptconfig:
        s3.put(user.place, "plain", b"x")
        pytest.raises(OSError, cluster.client(record["username"]).read, "d/f").match("is encrypted")
