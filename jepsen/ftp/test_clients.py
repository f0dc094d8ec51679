"""Tests curl, lftp and ftplib with each kind of connection, and with odd names."""

import os
import random
from ssl import TLSVersion
from urllib.parse import quote

import pytest
from support.ftp_cluster import LENIENT
from support.processes import run

NAMES = [" lead", "trail ", "two  words", 'a"b', "it's", "-a", "*", "q?", "[x]", "a;b=c", "a\\b", "%41", "Grüße 日本"]


def round_trip(user, folder, curl=(), lftp="", version=None, passive=True, **where):
    """Uploads, downloads and lists an empty and a larger file with each client."""
    contents = {"empty": b"", "full": random.randbytes(700_000)}
    ftp = user.ftp(version=version, **where)
    ftp.set_pasv(passive)
    for name, content in contents.items():
        (folder / name).write_bytes(content)
        ftp.write(f"ftplib-{name}", content)
        (folder / f"ftplib-{name}").write_bytes(ftp.read(f"ftplib-{name}"))
        user.curl(f"curl-{name}", *curl, "-T", name, cwd=folder, **where)
        user.curl(f"curl-{name}", *curl, "-O", cwd=folder, **where)
        lftp += f"put {name} -o lftp-{name}; get lftp-{name}; "
    listed = user.lftp(lftp + "cls -1", cwd=folder, **where).split()
    assert len(listed) == 6
    assert sorted(listed) == sorted(ftp.nlst()) == sorted(user.curl("", *curl, "-l", **where).split())
    for name in listed:
        assert (user.home / name).read_bytes() == (folder / name).read_bytes() == contents[name.split("-")[1]], name


@pytest.mark.parametrize("via", ["required", "implicit"])
@pytest.mark.parametrize("minor", [2, 3])
def test_each_client_works_with_each_kind_of_tls(user, tmp_path, via, minor):
    curl = [f"--tlsv1.{minor}", "--tls-max", f"1.{minor}"]
    lftp = f"set ssl:priority NORMAL:-VERS-ALL:+VERS-TLS1.{minor}; "
    round_trip(user, tmp_path, curl, lftp, TLSVersion[f"TLSv1_{minor}"], via=via)


@pytest.mark.parametrize("via", ["off", "ipv6"])
def test_each_client_works_without_tls_and_over_ipv6(user, tmp_path, via):
    round_trip(user, tmp_path, via=via)


@pytest.mark.parametrize("via", ["off", "required"])
def test_each_client_works_in_active_mode(user, tmp_path, via):
    lftp = "set ftp:passive-mode no; set ftp:auto-passive-mode no; "
    curl = ["--ftp-port", "-"] if via == "off" else []  # curl 7.88 omits TLS on an active data connection.
    round_trip(user, tmp_path, curl, lftp, passive=False, node=LENIENT, via=via)


def test_active_mode_works_over_ipv6(user):
    ftp = user.ftp(LENIENT, "ipv6")
    ftp.set_pasv(False)
    ftp.write("f", b"x")
    assert ftp.read("f") == b"x"


def test_none_of_many_uploads_loses_its_tail(user, tmp_path):
    """TLS 1.3 tickets that an uploader does not read would turn its close into a reset."""
    for number in range(15):
        (tmp_path / str(number)).write_bytes(random.randbytes(300_000))
        # curl 7.88 may pause for a second between two files, so each gets its own process.
        user.curl("curl/", "--ftp-create-dirs", "-T", number, cwd=tmp_path)
    user.lftp("mkdir lftp; mput -O lftp *", cwd=tmp_path)
    for client in ["curl", "lftp"]:
        assert tree(user.home / client) == tree(tmp_path)


def tree(folder):
    return {path.relative_to(folder): path.is_file() and path.read_bytes() for path in folder.rglob("*")}


@pytest.mark.parametrize("mlsd", ["yes", "no"])
def test_lftp_mirrors_a_tree_both_ways_with_its_times_and_modes(user, tmp_path, mlsd):
    source, back = tmp_path / "source", tmp_path / "back"
    (source / "a b/empty").mkdir(parents=True)
    for name in ["top", ".hidden", "gone", "a b/Grüße", "a b/-l"]:
        (source / name).write_text(name)
        os.utime(source / name, (1e9, 1e9))
    (source / "top").chmod(0o600)
    script = "mirror -R -P 2 source copy; !rm source/gone\nmirror -R --delete source copy; mirror copy back"
    user.lftp(f"set ftp:use-mlsd {mlsd}; {script}", cwd=tmp_path, env=os.environ | {"LC_ALL": "C.UTF-8"})
    assert tree(source) == tree(user.home / "copy") == tree(back)
    assert run("stat", "-c", "%a %Y", back / "top") == "600 1000000000\n"


def test_odd_names_keep_their_bytes_in_every_command(user):
    ftp = user.ftp(encoding="latin-1")
    for raw in [name.encode() for name in NAMES] + [b"caf\xe9"]:
        name = raw.decode("latin-1")
        assert ftp.mkd(name) == "/" + name
        ftp.cwd(name)
        assert ftp.pwd() == "/" + name
        ftp.write(name, raw)
        assert (user.home / os.fsdecode(raw + b"/" + raw)).read_bytes() == ftp.read(name) == raw
        assert ftp.read("", "NLST") == raw + b"\r\n"
        assert all(ftp.read("", verb).endswith(b" " + raw + b"\r\n") for verb in ["LIST", "MLSD"])
        ftp.expect((f"SIZE {name}", f"213 {len(raw)}"), (f"MFMT 20200101000000 {name}", 213))
        ftp.expect((f"SITE CHMOD 600 {name}", 200), (f"RNFR {name}", 350), (f"RNTO {name * 2}", 250))
        ftp.expect((f"DELE {name * 2}", 250), ("CDUP", 2), (f"RMD {name}", 250))


def test_byte_ff_in_a_name_is_stored_once_whether_or_not_the_client_doubles_it(user, tmp_path):
    """lftp doubles the byte, as Telnet demands. curl does not."""
    name = os.fsdecode(b"a\xffz")
    (tmp_path / name).write_text("x")
    user.curl(quote(b"curl/a\xffz"), "--ftp-create-dirs", "-T", tmp_path / name)
    user.lftp("set ftp:use-utf8 no; mput *", cwd=tmp_path)
    assert user.files() == {name: 1, f"curl/{name}": 1}
    assert user.ftp().read("curl", "NLST").endswith(b"a\xffz\r\n")
