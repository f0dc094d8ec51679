"""Each client logs in from the untidy machine as its own README shows."""

import os
import sys

import pytest

BATCH = "printf 'put file\\nget file back\\n' |"
PUTTY = "-batch -hostkey $FINGERPRINT"
PPK = "puttygen $KEY -o key.ppk;"
CURL = "curl -sS {0} -T file sftp://$HOST/~/; curl -sS {0} -o back sftp://$HOST/~/file"
RCLONE = "rclone config create r sftp host $HOST user $NAME {0}; rclone copy file r:; rclone copyto r:file back"
SSHFS = "mkdir mount; {0} sshfs {1} $LOGIN: mount; trap 'umount mount' EXIT; cp file mount; cp mount/file back"
PARAMIKO = """$PYTHON -c 'import os, paramiko; e = os.environ
client = paramiko.SSHClient()
client.load_system_host_keys()
client.connect(e["HOST"], username=e["NAME"], {0})
sftp = client.open_sftp(); sftp.put("file", "file"); sftp.get("file", "back")'"""
ASYNCSSH = """$PYTHON -c 'import asyncio, asyncssh, os; e = os.environ
async def main():
    async with asyncssh.connect(e["HOST"], username=e["NAME"], {0}) as line, line.start_sftp_client() as sftp:
        await sftp.put("file"); await sftp.get("file", "back")
asyncio.run(main())'"""
RUBY = """ruby -rnet/sftp -e 'Net::SFTP.start(ENV["HOST"], ENV["NAME"], {0}) do |sftp|
sftp.upload!("file", "file"); sftp.download!("file", "back") end'"""
PHPSECLIB = """php -r 'require "phpseclib3/autoload.php"; $sftp = new phpseclib3\\Net\\SFTP(getenv("HOST"));
$sftp->login(getenv("NAME"), {0}) && $sftp->put("file", file_get_contents("file")) && $sftp->get("file", "back");'"""
PASS = "SSHPASS=$PASSWORD sshpass -e"

# The scripts of each client: with a password, and with a key.
CLIENTS = {
    "sftp": [f"{BATCH} {PASS} sftp $LOGIN", f"{BATCH} sftp -i $KEY $LOGIN"],
    "scp": [f"{way} file $LOGIN:; {way} $LOGIN:file back" for way in [f"{PASS} scp", "scp -i $KEY"]],
    "scp -O": [f"{way} file $LOGIN:; {way} $LOGIN:file back" for way in [f"{PASS} scp -O", "scp -O -i $KEY"]],
    "psftp": [f"{PPK} {BATCH} psftp {PUTTY} {way} $LOGIN" for way in ["-pw $PASSWORD", "-i key.ppk"]],
    "pscp": [
        f"{PPK} pscp {PUTTY} {way} file $LOGIN:; pscp {PUTTY} {way} $LOGIN:file back"
        for way in ["-pw $PASSWORD", "-i key.ppk"]
    ],
    "curl": [CURL.format(way) for way in ["-u $NAME:$PASSWORD", "-u $NAME: --key $KEY"]],
    "lftp": [
        f"{first} lftp -u $NAME,{password} -e 'put file; get file -o back; bye' sftp://$HOST"
        for first, password in [("", "$PASSWORD"), ("ssh-add $KEY;", "")]
    ],
    "rclone": [RCLONE.format(way) for way in ["pass $PASSWORD --obscure", "key_file $KEY"]],
    "sshfs": [SSHFS.format(*way) for way in [("echo $PASSWORD |", "-o password_stdin"), ("ssh-add $KEY;", "")]],
    "paramiko": [PARAMIKO.format(way) for way in ['password=e["PASSWORD"]', 'key_filename=e["KEY"]']],
    "asyncssh": [ASYNCSSH.format(way) for way in ['password=e["PASSWORD"]', 'client_keys=[e["KEY"]]']],
    "Net::SFTP": [RUBY.format(way) for way in ['password: ENV["PASSWORD"]', 'keys: [ENV["KEY"]]']],
    "phpseclib": [
        PHPSECLIB.format(way)
        for way in ['getenv("PASSWORD")', 'phpseclib3\\Crypt\\PublicKeyLoader::load(file_get_contents(getenv("KEY")))']
    ],
}


def variables(machine, server):
    fingerprints = machine.run(f"ssh-keygen -l -F {server.address}").split()
    return {
        "HOST": server.address,
        "NAME": server.user,
        "LOGIN": server.login,
        "KEY": str(machine.key),
        "FINGERPRINT": fingerprints[fingerprints.index("ED25519") + 1],
        "PYTHON": sys.executable,
        "PYTHONPYCACHEPREFIX": os.environ["PYTHONPYCACHEPREFIX"],
    }


@pytest.mark.parametrize("credential", ["password", "key"])
@pytest.mark.parametrize("client", CLIENTS)
def test_a_client_stores_a_file_and_fetches_it(machine, flotilla, client, credential):
    if client == "sshfs" and not os.access("/dev/fuse", os.W_OK):
        pytest.skip("this machine has no FUSE")
    machine.run(CLIENTS[client][credential == "key"], **variables(machine, flotilla))
    machine.assert_copied(flotilla)
