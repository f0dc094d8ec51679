"""A large folder is listed in few replies, each of a size that its client takes."""

import os
import re

import paramiko
import pytest
from support.ftp_clients import PASSWORD
from test_defaults import PUTTY, variables

NAMES = [f"invoice-{number:07}.xml" for number in range(2000)]
CLIENTS = {
    "sftp": "echo ls -1 | sftp -b - -i $KEY $LOGIN",
    "psftp": f"echo ls | psftp {PUTTY} -pw $PASSWORD $LOGIN",
    "curl": "curl -sS -u $NAME:$PASSWORD sftp://$HOST/~/",
    "lftp": "lftp -u $NAME,$PASSWORD -e 'ls; bye' sftp://$HOST",
    "rclone": "rclone config create r sftp host $HOST user $NAME key_file $KEY; rclone lsf r:",
    "sshfs": "ssh-add $KEY; mkdir mount; sshfs $LOGIN: mount; trap 'umount mount' EXIT; ls mount",
    "asyncssh": """$PYTHON -c 'import asyncio, asyncssh, os; e = os.environ
async def main():
    async with asyncssh.connect(e["HOST"], username=e["NAME"], client_keys=[e["KEY"]]) as line:
        print(await (await line.start_sftp_client()).listdir())
asyncio.run(main())'""",
    "Net::SFTP": """ruby -rnet/sftp -e 'Net::SFTP.start(ENV["HOST"], ENV["NAME"], keys: [ENV["KEY"]]) do |sftp|
sftp.dir.foreach(".") { |entry| puts entry.name } end'""",
    "phpseclib": """php -r 'require "phpseclib3/autoload.php"; $sftp = new phpseclib3\\Net\\SFTP(getenv("HOST"));
$sftp->login(getenv("NAME"), getenv("PASSWORD")); print_r($sftp->nlist());'""",
}


@pytest.fixture
def filled(flotilla):
    flotilla.home.mkdir(exist_ok=True)
    for name in NAMES:
        (flotilla.home / name).touch()
    return flotilla


@pytest.mark.parametrize("client", CLIENTS)
def test_a_client_lists_each_name_once(machine, filled, client):
    if client == "sshfs" and not os.access("/dev/fuse", os.W_OK):
        pytest.skip("this machine has no FUSE")

    printed = machine.run(CLIENTS[client], **variables(machine, filled))
    assert sorted(re.findall(r"invoice-\d+\.xml", printed)) == NAMES


@pytest.mark.parametrize(("name", "limit"), [("OpenSSH_9.2", 60_000), ("Ganymed_262", 32_000)])
def test_only_a_known_client_gets_large_replies(filled, name, limit):
    sizes = []

    class Measuring(paramiko.SFTPClient):
        def _read_packet(self):
            kind, body = super()._read_packet()
            sizes.append(len(body))
            return kind, body

    with paramiko.Transport((filled.address, 22)) as line:
        line.local_version = f"SSH-2.0-{name}"
        line.connect(username=filled.user, password=PASSWORD)
        assert sorted(Measuring.from_transport(line).listdir()) == NAMES

    assert limit - 1000 < max(sizes) <= limit
