"""Tests the commands and their replies, also during a transfer."""

import ftplib
import os
import re
import socket

import pytest
from support.cluster import MIB
from support.ftp_clients import PASSWORD, Ftp, await_reset, read_all, refused, reset


def test_settings_and_help(user):
    ftp = user.ftp()
    features = {line.split()[0] for line in ftp.ask("FEAT").splitlines() if line.startswith(" ")}
    assert {"AUTH", "PBSZ", "PROT", "UTF8", "EPSV", "MLST", "SIZE", "MDTM", "MFMT", "REST"} <= features
    ftp.expect(("SYST", "215 UNIX"), ("HELP", 214), ("STAT", 211), ("nOoP", 200), ("OPTS UTF8 ON", 200))
    ftp.expect(("MODE S", 200), ("STRU F", 200), ("TYPE L 8", 200), ("TYPE A", 200), ("ABOR", 22))
    ftp.expect(("MODE B", 504), ("STRU R", 504), ("TYPE E", 504), ("OPTS X", 501), ("SITE X", 50), ("XYZ", 50))
    ftp.write("f", b"a\nb\r\n")
    assert ftp.read("f") == (user.home / "f").read_bytes() == b"a\nb\r\n"
    ftp.expect(("QUIT", 221))
    ftp.assert_closed()


def test_files_and_folders_are_made_renamed_and_removed_within_the_home(user):
    ftp = user.ftp()
    ftp.expect(("MKD d", '257 "/d"'), ("MKD d", "550 already exists"), ("CWD d", 250), ("PWD", '257 "/d"'))
    ftp.write("f", b"new", "APPE")
    ftp.write("f", b"er", "APPE")
    ftp.write("../../g", b"old")
    ftp.expect(("CWD f", 550), ("RMD f", 550), ("CDUP", 2), ("CDUP", 2), ("PWD", '257 "/"'))
    ftp.expect(("RMD d", 550), ("DELE d", 550), ("SIZE d", 550), ("CWD .flotilla", 550), ("MKD " + "n" * 300, 553))
    ftp.expect(*[(f"{verb} none", "550 no such") for verb in ["CWD", "RMD", "DELE", "SIZE", "MDTM", "MLST", "RNFR"]])
    for command in ["RETR none", "RETR d", "STOR d", "STOR none/f", "LIST none", "MLSD none"]:
        refused(550, ftp.transfercmd, command)
    ftp.expect(("RNFR d/f", 350), ("RNTO g", 250), ("RMD d", 250))
    assert [ftp.read("g", at=3), ftp.read("g"), ftp.read("g", at=5)] == [b"er", b"newer", b""]
    refused(554, ftp.write, "g", b"x", at=2)
    assert user.files() == {"g": 5}


def test_an_announced_size_neither_pads_nor_cuts_a_file(user):
    ftp = user.ftp()
    for size, verb, stored in [(3, "STOR", 3), (1, "STOR", 3), (1, "APPE", 6), (99, "APPE", 9)]:
        ftp.expect((f"ALLO {size}", 200))
        ftp.write("f", b"xxx", verb)
        assert ftp.read("f") == b"x" * stored


def test_listings_show_sizes_modes_and_times(user):
    (user.home / "d").mkdir()
    for name in ["a.csv", "b.txt", "d/c.csv"]:
        (user.home / name).write_text("12345")
    os.utime(user.home / "b.txt", (0, 0))
    ftp = user.ftp()
    ftp.expect(("MFMT 20010909014640 a.csv", 213), ("SITE CHMOD 640 a.csv", 200), ("SIZE a.csv", "213 5"))
    ftp.expect(("MDTM a.csv", "213 20010909014640"), ("MDTM b.txt", "213 19700101000000"))
    assert (user.home / "a.csv").stat().st_mtime == 1e9
    facts = dict(ftp.mlsd())
    assert {name: one["type"] for name, one in facts.items()} == {"a.csv": "file", "b.txt": "file", "d": "dir"}
    assert (facts["a.csv"]["size"], facts["a.csv"]["modify"]) == ("5", "20010909014640")
    assert re.fullmatch(r"250-.*\n \S*size=5;\S* /a.csv\n250 .*", ftp.ask("MLST a.csv"))
    for argument in ["a.csv", "*.csv", "-la ?.csv"]:
        assert re.fullmatch(rb"-rw-r----- .* 5 Sep +0?9 +2001 a.csv\r\n", ftp.read(argument, "LIST"))
    assert ftp.read("-a", "LIST") == ftp.read("", "LIST")
    assert ftp.nlst("d/*.csv") == ["d/c.csv"]
    refused(501, ftp.read, "a.csv", "MLSD")
    assert dict(ftp.mlsd("d", ["size"])) == {"c.csv": {"size": "5"}}


def test_a_listing_of_many_batches_is_complete(user):
    names = [f"{number:0100}" for number in range(2000)]
    for name in names:
        (user.home / name).touch()
    assert user.ftp().nlst() == names


def test_listings_are_sorted_as_ls_sorts_them_and_stat_shows_them(user):
    for name, time in {"b": 3e8, "c": 1e8, "a": 2e8}.items():
        (user.home / name).touch()
        os.utime(user.home / name, (time, time))
    ftp = user.ftp()
    for options, order in {"": "abc", "-t": "bac", "-ltr": "cab", "-l -r ?": "cba"}.items():
        lines = ftp.read(options, "LIST").decode().splitlines()
        assert "".join(line[-1] for line in lines) == "".join(ftp.nlst(options)) == order
        assert [line.strip() for line in ftp.ask(f"STAT {options or '.'}").splitlines()[1:-1]] == lines
    assert [len(ftp.ask(f"STAT {name}").splitlines()) for name in ["a", "none"]] == [3, 2]


def test_stou_makes_a_new_name_each_time(user):
    ftp = user.ftp()
    ftp.write("a.csv", b"old")
    for argument in ["a.csv", "a.csv", ""]:
        with ftp.dial(ftp.makepasv()[1]) as line:
            name = ftp.ask(f"STOU {argument}").removeprefix("150 FILE: ")
            data = ftp.protect(line)
            data.sendall(name.encode())
            ftp.finish(data)
        assert (user.home / name).read_text() == name
        assert name.endswith(argument[1:])
    assert (len(user.files()), ftp.read("a.csv")) == (4, b"old")


def test_a_tilde_is_the_home_unless_a_folder_has_that_name(user):
    ftp = user.ftp()
    ftp.expect(("MKD d", 257), ("CWD d", 250), ("CWD ~", 250), ("PWD", '257 "/"'), ("CWD ~/d", 250))
    ftp.expect(("MKD ~", 257), ("CWD ~", 250), ("PWD", '257 "/d/~"'))


def test_a_script_is_served_although_its_input_has_ended(cluster, user):
    """`nc` closes its side after the last command."""
    ftp = Ftp(cluster.listeners[0]["off"])
    ftp.sock.sendall(f"USER {user.name}\nPASS {PASSWORD}\nMKD d\nQUIT\n".encode())
    ftp.sock.shutdown(socket.SHUT_WR)
    assert ftp.codes(4) == [331, 230, 257, 221]


def test_passive_replies_name_the_block_and_the_address_of_the_node(cluster, user):
    for node, via, address in [(0, "required", "127.0.0.1"), (1, "advertised", "127.0.0.9")]:
        ftp = user.ftp(node, via)
        for _ in range(12):  # Each request frees the port of the one before.
            host, port = ftplib.parse227(ftp.ask("PASV"))
            assert host == address and port in cluster.passive_ports[node]
    ftp.expect(("EPSV 1", 229), ("EPSV 3", 522), ("EPSV ALL", 2), ("PASV", 5), ("EPSV", 229))


def test_pipelined_commands_are_answered_in_order_and_wait_for_a_transfer(cluster, user):
    ftp = Ftp(cluster.listeners[0]["off"])
    ftp.sock.sendall(f"USER {user.name}\nPASS {PASSWORD}\r\nMKD d\r\nCWD d\r\n".encode() + b"NOOP\r\nPWD\r\n" * 200)
    assert ftp.codes(404) == [331, 230, 257, 250] + [200, 257] * 200
    with ftp.dial(ftp.makepasv()[1]) as data:
        ftp.sock.sendall(b"STOR f\r\nRNFR f\r\nRNTO g\r\n" + b"SIZE g\r\n" * 50)
        data.sendall(b"content")
    assert ftp.codes(54) == [150, 226, 350, 250] + [213] * 50
    with ftp.dial(ftp.makepasv()[1]) as data:
        ftp.sock.sendall(b"RETR g\r\nQUIT\r\n")
        assert read_all(data) == b"content"
    assert ftp.codes(3) == [150, 226, 221]


def test_a_file_that_shrinks_fails_its_download(user, endless):
    ftp = user.ftp(via="off")
    with ftp.transfercmd(f"RETR {endless}") as data:
        os.truncate(user.home / endless, 0)
        pytest.raises(ConnectionResetError, read_all, data)
    assert ftp.codes(1) == [451]


def test_stat_and_noop_are_answered_during_transfers(user, endless):
    ftp = user.ftp()
    data = ftp.transfercmd("STOR f")
    for step in [("STAT", 21), ("NOOP", 200)]:
        ftp.expect(step)
        data.sendall(b"x")
    ftp.finish(data)
    data = ftp.transfercmd(f"RETR {endless}")
    ftp.expect(("STAT", 21), ("NOOP", 200))
    reset(data)
    assert ftp.codes(1) == [426]
    assert ftp.read("f") == b"xx"


@pytest.mark.parametrize(
    ("via", "urgent", "rest"),
    [
        ("required", b"", b"ABOR\r\n"),
        ("required", b"", b"\xff\xf4\xff\xf2ABOR\r\n"),
        ("off", b"ABOR\r\n", b""),  # ftplib
        ("off", b"\xff\xf4\xff", b"\xf2ABOR\r\n"),  # BSD's ftp
        ("off", b"\xff\xf4\xff\xf2", b"ABOR\r\n"),  # RFC 959
    ],
)
def test_abor_ends_a_transfer_and_keeps_the_session(user, endless, via, urgent, rest):
    ftp = user.ftp(via=via)
    for command, content in [(f"RETR {endless}", b""), ("STOR f", bytes(MIB))]:
        with ftp.transfercmd(command) as data:
            data.sendall(content)
            if urgent:
                ftp.sock.sendall(urgent, socket.MSG_OOB)
            ftp.sock.sendall(rest)
            assert ftp.codes(2) == [426, 226]
            await_reset(data)
    ftp.write("next", b"x")
    assert user.files().keys() == {endless, "next"}
