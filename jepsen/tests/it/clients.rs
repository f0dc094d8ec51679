//! Tests the quirks of real client programs against real nodes.

use flotilla_jepsen::client::{Sftp, Upload};
use flotilla_jepsen::lab::{Lab, password_of};
use russh_sftp::protocol::{FileAttributes, OpenFlags};
use serde_json::json;
use tokio::process::Command;

use crate::sftpgo_client::{lacks_python, python, run};

const MIB: u64 = 1 << 20;
const PARAMIKO: &str = "paramiko==5.1.0";
const ASYNCSSH: &str = "asyncssh==2.24.1";

/// The start of a Paramiko script. It logs in as the user given on the command line, and opens the session `sftp` with
/// a timeout of one minute.
const CONNECT: &str = r#"
import io, os, sys, paramiko
port, user, password = int(sys.argv[1]), sys.argv[2], sys.argv[3]
transport = paramiko.Transport(("127.0.0.1", port))
transport.connect(username=user, password=password)
sftp = paramiko.SFTPClient.from_transport(transport)
sftp.get_channel().settimeout(60)
"#;

/// A Paramiko script that uploads large files, some of them over the quota. It depends on ordered replies, because
/// `putfo` sends all WRITEs at once and matches each reply to its oldest request.
const PUTS: &str = r#"
import traceback
content = os.urandom(20 << 20)
for n in range(int(os.environ.get("FLOTILLA_ROUNDS", 3))):
    assert sftp.putfo(io.BytesIO(content), "put.bin").st_size == len(content)
    if n % 3 == 1:
        try:
            sftp.putfo(io.BytesIO(content * 3), "large.bin")
            raise SystemExit("more than the quota was taken")
        except paramiko.SSHException as dropped:
            # The failed CLOSE ends the channel. The refused WRITE comes first in the script's traceback.
            assert "Failure: quota exceeded" in "".join(traceback.format_exception(dropped)), dropped
        sftp = paramiko.SFTPClient.from_transport(transport)
        assert sftp.listdir(".") == ["put.bin"], sftp.listdir(".")
back = io.BytesIO()
sftp.getfo("put.bin", back)
assert back.getvalue() == content, "broken promise P5: other bytes came back"
print("right")
"#;

/// A Paramiko script that floods a node with READ requests and ignores the replies. It then disconnects, and checks
/// that the node releases the memory.
const FLOODS: &str = r#"
import struct, time
def resident():
    with open(f"/proc/{sys.argv[4]}/status") as status:
        return int(next(line for line in status if line.startswith("VmRSS")).split()[1]) >> 10
with sftp.open("flood.bin", "wb") as file:
    file.write(os.urandom(16 << 20))
before, floods = resident(), []
for _ in range(30):
    other = paramiko.Transport(("127.0.0.1", port))
    other.connect(username=user, password=password)
    reader = paramiko.SFTPClient.from_transport(other, window_size=1 << 16)
    reader.get_channel().settimeout(60)
    file = reader.open("flood.bin", "rb")
    handle = struct.pack(">I", len(file.handle)) + file.handle
    reads = [struct.pack(">BI", 5, n) + handle + struct.pack(">QI", n << 15, 1 << 15) for n in range(500)]
    reader.get_channel().sendall(b"".join(struct.pack(">I", len(read)) + read for read in reads))
    floods.append((other, file))
deadline = time.monotonic() + 60
while resident() - before < 150:
    assert time.monotonic() < deadline, f"no flood: {before} MiB, then {resident()}"
    time.sleep(0.1)
flooded = resident()
for other, _ in floods:
    other.close()
while resident() - before > (flooded - before) / 2:
    assert time.monotonic() < deadline, f"{before} MiB, {flooded} in the flood, {resident()} after it"
    time.sleep(0.1)
print("right")
"#;

/// An AsyncSSH script that creates a symlink and reads it back. AsyncSSH sends the link's path before its target,
/// unless the server identifies itself as OpenSSH.
const LINKS: &str = r#"
import asyncio, asyncssh, sys
async def links():
    port, user, password = int(sys.argv[1]), sys.argv[2], sys.argv[3]
    async with asyncssh.connect("127.0.0.1", port, username=user, password=password, known_hosts=None, client_keys=None) as connection:
        async with connection.start_sftp_client() as sftp:
            await sftp.symlink("target", "link")
            assert await sftp.readlink("link") == "target"
asyncio.run(links())
print("right")
"#;

/// A Paramiko script that tests the SFTP extensions for which OpenSSH's client has no command.
const EXTENSIONS: &str = r#"
import hashlib
from paramiko.sftp import CMD_EXTENDED, int64
ask = lambda *request: sftp._request(CMD_EXTENDED, *request)[1]
def refused(why, call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        assert why in str(error), error
    else:
        raise SystemExit(f"not refused: {why}")
content = os.urandom(600_000)
sftp.putfo(io.BytesIO(content), "f")
with sftp.open("f", "r+") as file, sftp.open("f", "r+") as same, sftp.open("part", "w") as part:
    assert file.check("crc32,sha256") == hashlib.sha256(content).digest()
    assert file.check("md5", 7, 600, 512) == hashlib.md5(content[7:519]).digest() + hashlib.md5(content[519:607]).digest()
    refused("must fit", file.check, "sha512", 0, 0, 256)
    for target in file, same:
        refused("onto itself", ask, "copy-data", file.handle, int64(0), int64(0), target.handle, int64(9))
    ask("copy-data", file.handle, int64(5), int64(10), part.handle, int64(2))
    refused("reading", part.check, "md5")
assert sftp.open("part").read() == bytes(2) + content[5:15]
assert sftp.open("f").read() == content
assert ask("space-available", "/").get_int64() == 1 << 20
home = ask("home-directory", user)
assert (home.get_int(), home.get_string()) == (1, b"/")
print("right")
"#;

/// Runs a Python script against node 1 as `user`, with the pip package `package` installed. The script must print
/// "right".
async fn drive(lab: &Lab, package: &str, user: &str, script: &str) {
    if lacks_python() {
        return;
    }

    let (module, _) = package.split_once("==").unwrap();
    let mut drive = Command::new(python(package, module).await.unwrap());
    let [port, pid] = [lab.sftp_port(1).to_string(), lab.pid(1).to_string()];
    drive.args(["-c", script, &port, user, &password_of(user), &pid]);
    let told = run(module, &mut drive).await.unwrap_or_else(|error| panic!("{error:#}\n{}", lab.log_tails()));
    assert_eq!(told.trim(), "right");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paramiko_puts_large_files_again_and_again_and_hears_of_its_quota() {
    let lab = Lab::start(3).await.unwrap();
    lab.user("puts", 0, 50 * MIB, 0).await.unwrap();
    drive(&lab, PARAMIKO, "puts", &[CONNECT, PUTS].concat()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_gives_the_memory_back_that_a_flood_took() {
    let lab = Lab::start(1).await.unwrap();
    lab.user("floods", 0, 0, 0).await.unwrap();
    drive(&lab, PARAMIKO, "floods", &[CONNECT, FLOODS].concat()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn links_lead_where_a_client_wants_them_that_judges_by_the_server_s_name() {
    let lab = Lab::start(1).await.unwrap();
    lab.user("links", 0, 0, 0).await.unwrap();
    drive(&lab, ASYNCSSH, "links", LINKS).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paramiko_gets_checksums_and_copies_of_ranges_but_none_onto_itself() {
    let lab = Lab::start(1).await.unwrap();
    lab.user("sums", 0, MIB, 0).await.unwrap();
    drive(&lab, PARAMIKO, "sums", &[CONNECT, EXTENSIONS].concat()).await;
}

/// Opening a missing file with READ and CREATE creates it, and needs upload permission and quota like any new file.
/// flock(1) over sshfs opens its lock file this way.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_open_to_read_and_create_makes_the_file_with_the_rights_and_quota_of_any() {
    let lab = Lab::start(2).await.unwrap();
    lab.user("locks", 0, 0, 2).await.unwrap();
    let [one, two] = [1, 2].map(|node| lab.sftp_port(node));
    let sftp = Sftp::login(one, "locks").await.unwrap().expect("login");
    let other = Sftp::login(two, "locks").await.unwrap().expect("login");
    let open = async |sftp: &Sftp, name: &str, more: OpenFlags| {
        sftp.raw.open(name, OpenFlags::READ | OpenFlags::CREATE | more, FileAttributes::empty()).await
    };
    let handle = open(&sftp, "/lock", OpenFlags::empty()).await.unwrap().handle;
    assert_eq!(other.raw.stat("/lock").await.unwrap().attrs.size, Some(0), "seen by others while it is open");
    open(&other, "/lock", OpenFlags::empty()).await.expect("it is there");
    assert!(open(&other, "/lock", OpenFlags::EXCLUDE).await.is_err(), "broken promise: EXCL opened an existing file");
    assert!(sftp.raw.write(&handle, 0, vec![1]).await.is_err(), "broken promise: a read-only handle wrote");
    assert!(matches!(other.upload("/full", 10, 10).await, Upload::Stored));
    assert_eq!(other.download("/full").await.unwrap().len(), 10);
    // An existing file is opened unchanged. A new one needs quota.
    let full = open(&sftp, "/full", OpenFlags::empty()).await.unwrap().handle;
    assert_eq!(sftp.raw.read(&full, 0, 100).await.unwrap().data.len(), 10);
    let refused = open(&sftp, "/third", OpenFlags::empty()).await.expect_err("two files are allowed");
    assert!(refused.to_string().contains("quota"), "{refused}");

    let permissions = json!({"status": 1, "permissions": {"/": ["list", "download"]}});
    let (status, answer) = lab.rest(1).unwrap().put("/api/v2/users/locks", &permissions).await.unwrap();
    assert_eq!(status, 200, "{answer}");
    let reader = Sftp::login(one, "locks").await.unwrap().expect("login");
    open(&reader, "/full", OpenFlags::empty()).await.expect("it is there and may be read");
    reader.raw.stat("/third").await.expect_err("it was never made");
    let refused = open(&reader, "/third", OpenFlags::empty()).await.expect_err("making needs the right to upload");
    assert!(refused.to_string().contains("upload"), "{refused}");
}
