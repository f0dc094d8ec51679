"""Tests the size of compressed packets, and the SSH messages that only some clients send or take."""

import io
import queue
import random

import paramiko
import pytest
from paramiko.common import MSG_GLOBAL_REQUEST, MSG_UNIMPLEMENTED
from support.ftp_clients import PASSWORD


def test_a_compressed_packet_stays_within_the_size_that_every_client_takes(flotilla):
    dice = random.Random(1)
    bright_scan = bytes(min(255, int(dice.gauss(215, 10))) for _ in range(200_000))
    content = bright_scan + dice.randbytes(200_000)
    flotilla.account.client().write("scan", content)
    sizes = []

    class Measuring(paramiko.compress.ZlibDecompressor):
        def __call__(self, payload):
            sizes.append(len(payload))
            return super().__call__(payload)

    with paramiko.Transport((flotilla.address, 22)) as line:
        line._compression_info = {"zlib@openssh.com": (paramiko.compress.ZlibCompressor, Measuring)}
        line.use_compression()
        line.connect(username=flotilla.user, password=PASSWORD)
        copy = io.BytesIO()
        line.open_sftp_client().getfo("scan", copy)

    assert copy.getvalue() == content
    # RFC 4253 allows 35,000 bytes, with up to 324 for the header, the padding and the MAC.
    assert 30_000 < max(sizes) <= 35_000 - 324


@pytest.mark.parametrize(("name", "count"), [("Cisco-1.25", 0), ("TTSSH/2.72 Win32", 0), ("TTSSH/2.93 Win32", 1)])
def test_host_keys_are_announced_only_to_clients_that_take_that(server, name, count):
    requests = []
    with paramiko.Transport((server.address, 22)) as line:
        line.local_version = f"SSH-2.0-{name}"
        line._handler_table[MSG_GLOBAL_REQUEST] = lambda message: requests.append(message.get_text())
        line.connect(username=server.user, password=PASSWORD)
        line.open_sftp_client().listdir()

    assert requests.count("hostkeys-00@openssh.com") == count


def test_an_unknown_message_is_answered_with_its_number_and_the_session_goes_on(flotilla):
    client = flotilla.account.client()
    line = client.sock.transport
    answers = queue.Queue()
    line._handler_table[MSG_UNIMPLEMENTED] = lambda message: answers.put(message.get_int())

    for kind in [15, 89, 200]:
        number = line.packetizer._Packetizer__sequence_number_out
        line._send_message(paramiko.Message(bytes([kind])))
        assert answers.get(timeout=30) == number

    assert client.listdir() == []
