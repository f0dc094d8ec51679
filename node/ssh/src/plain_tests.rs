//! Tests with malformed and misplaced SSH messages. The server uses no cipher, and the client writes raw bytes.

use std::borrow::Cow;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use flotilla_cluster::{Cluster, LocalCluster};
use flotilla_model::command::{Command, CreateUser, UpdateUser};
use flotilla_model::{Root, StorageName, UserPatch, UserSpec, Username};
use flotilla_session::{Core, CoreConfig};
use flotilla_vfs::{LocalOptions, LocalStorage};
use russh::{Preferred, cipher, kex, mac};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;

use crate::*;

static PANICS: AtomicUsize = AtomicUsize::new(0);

struct Plain {
    address: SocketAddr,
    cluster: Arc<LocalCluster>,
    folder: tempfile::TempDir,
}

fn user() -> UserSpec {
    UserSpec {
        password_hash: Some(flotilla_auth::hash_password(b"secret").expect("it can be hashed")),
        ..UserSpec::new(Root::new(StorageName::parse("files").expect("a name"), "demo").expect("a root"))
    }
}

async fn plain() -> Plain {
    let hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        PANICS.fetch_add(1, Ordering::SeqCst);
        hook(info);
    }));
    let folder = tempfile::tempdir().expect("a folder");
    let cluster = LocalCluster::start();
    cluster.keep_renewed();
    let storage = LocalStorage::open("files", folder.path(), LocalOptions::default()).await.expect("a storage");
    let port = Arc::clone(&cluster) as Arc<dyn Cluster>;
    let core = Core::new(CoreConfig::default(), Arc::clone(&port), vec![storage]);
    let username = Username::parse("demo").expect("a name");
    cluster.apply(Command::CreateUser(CreateUser { username, spec: user() })).reply.expect("the user is new");
    let config = Config {
        listen: vec![Listen { address: ([127, 0, 0, 1], 0).into(), proxy_protocol: ProxyProtocol::Off }],
        trusted_proxies: Vec::new(),
        host_keys: generate_host_keys().expect("keys"),
        algorithms: Algorithms::Default.into(),
        identification: "Flotilla".into(),
        login_banner: String::new(),
        limits: Limits::default(),
        engine: flotilla_sftp::Config::default(),
    };
    let mut russh = policy::russh_config(&config, &config.host_keys);
    russh.preferred = Preferred {
        kex: Cow::Borrowed(&[kex::NONE]),
        cipher: Cow::Borrowed(&[cipher::NONE]),
        mac: Cow::Borrowed(&[mac::NONE]),
        ..russh.preferred
    };
    let mut server = SshServer::bind(config, core, port).expect("a free port");
    server.set_russh(russh);
    let address = server.handle().addresses()[0];
    tokio::spawn(server.run(CancellationToken::new()));
    Plain { address, cluster, folder }
}

fn string(bytes: &[u8]) -> Vec<u8> {
    [&u32::try_from(bytes.len()).expect("short").to_be_bytes()[..], bytes].concat()
}

struct Raw(TcpStream);

impl Raw {
    async fn send(&mut self, payload: &[u8]) -> std::io::Result<()> {
        let padding = 4 + (8 - (9 + payload.len()) % 8) % 8;
        let mut packet = u32::try_from(1 + payload.len() + padding).expect("short").to_be_bytes().to_vec();
        packet.push(u8::try_from(padding).expect("at most 11"));
        packet.extend_from_slice(payload);
        packet.resize(packet.len() + padding, 0);
        self.0.write_all(&packet).await
    }

    async fn receive(&mut self) -> std::io::Result<Vec<u8>> {
        let length = self.0.read_u32().await?;
        let mut packet = vec![0; usize::try_from(length).expect("it fits")];
        self.0.read_exact(&mut packet).await?;
        let padding = usize::from(packet[0]);
        Ok(packet[1..packet.len() - padding].to_vec())
    }

    /// Returns the next message of this kind, or `None` if the connection ends.
    async fn until(&mut self, kind: u8) -> Option<Vec<u8>> {
        let next = async {
            loop {
                match self.receive().await {
                    Ok(payload) if payload.first() == Some(&kind) => return Some(payload),
                    Ok(_) => {}
                    Err(_) => return None,
                }
            }
        };
        tokio::time::timeout(Duration::from_secs(10), next).await.expect("an answer or the end")
    }

    async fn connect(plain: &Plain) -> Raw {
        let mut stream = TcpStream::connect(plain.address).await.expect("it listens");
        stream.set_nodelay(true).expect("it is open");
        stream.write_all(b"SSH-2.0-raw\r\n").await.expect("it is open");
        while stream.read_u8().await.expect("an identification") != b'\n' {}
        let mut raw = Raw(stream);
        let mut kexinit = vec![20];
        kexinit.extend([0; 16]);
        for list in ["none", "ssh-ed25519", "none", "none", "none", "none", "none", "none", "", ""] {
            kexinit.extend(string(list.as_bytes()));
        }
        kexinit.extend([0; 5]);
        raw.send(&kexinit).await.expect("it is open");
        raw.until(21).await.expect("new keys");
        raw.send(&[21]).await.expect("it is open");
        raw.send(&[vec![5], string(b"ssh-userauth")].concat()).await.expect("it is open");
        raw.until(6).await.expect("the service");
        raw
    }

    async fn logged_in(plain: &Plain) -> Raw {
        let mut raw = Self::connect(plain).await;
        let mut request = vec![50];
        for text in ["demo", "ssh-connection", "password"] {
            request.extend(string(text.as_bytes()));
        }
        request.push(0);
        request.extend(string(b"secret"));
        raw.send(&request).await.expect("it is open");
        raw.until(52).await.expect("the login succeeds");
        raw
    }

    /// Opens a channel and returns the server's number for it.
    async fn open(&mut self) -> Option<u32> {
        self.open_as(0).await
    }

    /// Opens a channel with this client-side number. Its window of 1 MiB is never refilled.
    async fn open_as(&mut self, number: u8) -> Option<u32> {
        let request = [vec![90], string(b"session"), vec![0, 0, 0, number, 0, 16, 0, 0, 0, 0, 128, 0]].concat();
        self.send(&request).await.ok()?;
        let answer = self.until(91).await?;
        answer.get(5..9).and_then(|number| number.try_into().ok()).map(u32::from_be_bytes)
    }
}

/// The client's and the server's number of an SFTP channel.
#[derive(Clone, Copy)]
struct Sftp(u8, u32);

impl Raw {
    async fn sftp(&mut self, number: u8) -> Sftp {
        let channel = self.open_as(number).await.expect("a channel");
        let request =
            [vec![98], channel.to_be_bytes().to_vec(), string(b"subsystem"), vec![1], string(b"sftp")].concat();
        self.send(&request).await.expect("it is open");
        self.until(99).await.expect("sftp is served");
        Sftp(number, channel)
    }

    async fn ask(&mut self, sftp: Sftp, parts: &[&[u8]]) {
        let data = [vec![94], sftp.1.to_be_bytes().to_vec(), string(&string(&parts.concat()))].concat();
        self.send(&data).await.expect("it is open");
    }

    /// Returns the next data on this channel. Answers the server's global requests meanwhile.
    async fn hear(&mut self, sftp: Sftp) -> Vec<u8> {
        let next = async {
            loop {
                let message = self.receive().await.expect("the connection lives");
                match message[0] {
                    94 if message[4] == sftp.0 => return message[9..].to_vec(),
                    80 => self.send(&[82]).await.expect("it is open"),
                    _ => {}
                }
            }
        };
        tokio::time::timeout(Duration::from_secs(20), next).await.expect("an answer")
    }

    /// Lists the root folder and asserts that names come back. This exercises the server's background path for replies,
    /// which listings always take.
    async fn list(&mut self, sftp: Sftp) {
        self.ask(sftp, &[&[11, 0, 0, 0, 1], &string(b"/")]).await;
        let handle = self.hear(sftp).await;
        self.ask(sftp, &[&[12, 0, 0, 0, 2], &handle[9..]]).await;
        assert_eq!(self.hear(sftp).await[4], 104, "names");
    }

    /// Logs in and starts a download that stalls, because the client requests more data than its channel window allows.
    async fn with_a_stalled_download(plain: &Plain) -> (Raw, Sftp) {
        let home = plain.folder.path().join("demo");
        std::fs::create_dir_all(&home).expect("a home");
        std::fs::write(home.join("big"), vec![7; 2 << 20]).expect("a file");
        let mut raw = Raw::logged_in(plain).await;
        let sftp = raw.sftp(0).await;
        raw.ask(sftp, &[&[1, 0, 0, 0, 3]]).await;
        let mut heard = raw.hear(sftp).await.len();
        raw.ask(sftp, &[&[3, 0, 0, 0, 1], &string(b"big"), &[0, 0, 0, 1, 0, 0, 0, 0]]).await;
        let handle = raw.hear(sftp).await;
        heard += handle.len();
        for block in 0..8 {
            raw.ask(sftp, &[&[5, 0, 0, 0, 2], &handle[9..], &[0, 0, 0, 0, 0, block, 0, 0, 0, 3, 0, 0]]).await;
        }
        while heard < 1 << 20 {
            heard += raw.hear(sftp).await.len();
        }
        (raw, sftp)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_download_that_stands_still_holds_up_no_other_channel_nor_does_its_end() {
    let plain = plain().await;
    let (mut raw, stalled) = Raw::with_a_stalled_download(&plain).await;
    let other = raw.sftp(1).await;
    raw.ask(other, &[&[1, 0, 0, 0, 3]]).await;
    raw.hear(other).await;
    raw.list(other).await;
    raw.send(&[vec![97], stalled.1.to_be_bytes().to_vec()].concat()).await.expect("it is open");
    raw.until(97).await.expect("it is closed here, too");
    raw.list(other).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_living_client_whose_download_stands_still_keeps_its_slot() {
    let plain = plain().await;
    let patch = UserPatch { max_sessions: Some(1), ..UserPatch::default() };
    let username = Username::parse("demo").expect("a name");
    let update = UpdateUser { username, expected_revision: None, patch };
    plain.cluster.apply(Command::UpdateUser(update)).reply.expect("the user is there");
    let (mut raw, stalled) = Raw::with_a_stalled_download(&plain).await;
    // A client is probed only after two seconds of silence.
    tokio::time::sleep(Duration::from_millis(2_100)).await;
    let refused = async { Raw::logged_in(&plain).await.until(1).await.expect("a reason") };
    tokio::select! {
        reason = refused => assert!(String::from_utf8_lossy(&reason).contains("1 of 1 sessions")),
        _ = raw.hear(stalled) => panic!("its window is used up"),
    }
}

/// A client repeatedly opens a channel and makes the server close it first. The connection must end after 4,096
/// channels, because russh keeps some KiB for each of them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn channels_that_are_closed_here_first_are_as_many_as_one_connection_may_have() {
    let plain = plain().await;
    let mut raw = Raw::logged_in(&plain).await;
    let mut opened = 0;
    while let Some(channel) = raw.open().await {
        opened += 1;
        assert!(opened <= 4_096, "nobody ends it");
        raw.send(&[vec![96], channel.to_be_bytes().to_vec()].concat()).await.expect("it is open");
        raw.until(97).await.expect("it is closed here");
        raw.send(&[vec![97], channel.to_be_bytes().to_vec()].concat()).await.expect("it is open");
    }
    assert_eq!(opened, 4_096);
}

/// A session that must survive the malformed messages of other connections.
struct Witness {
    raw: Raw,
    channel: u32,
}

impl Witness {
    async fn start(plain: &Plain) -> Witness {
        let mut raw = Raw::logged_in(plain).await;
        let channel = raw.open().await.expect("a channel");
        let request =
            [vec![98], channel.to_be_bytes().to_vec(), string(b"subsystem"), vec![1], string(b"sftp")].concat();
        raw.send(&request).await.expect("it is open");
        raw.until(99).await.expect("sftp is served");
        let mut witness = Witness { raw, channel };
        witness.say(&[0, 0, 0, 5, 1, 0, 0, 0, 3]).await;
        witness
    }

    async fn say(&mut self, frame: &[u8]) {
        let data = [vec![94], self.channel.to_be_bytes().to_vec(), string(frame)].concat();
        self.raw.send(&data).await.expect("the witness lives");
        self.raw.until(94).await.expect("the witness is answered");
    }

    /// Checks that the session still answers a REALPATH of the root.
    async fn lives(&mut self) {
        self.say(&[0, 0, 0, 10, 16, 0, 0, 0, 7, 0, 0, 0, 1, b'/']).await;
    }
}

/// Returns payloads of 0 to 8 bytes, some with wrong length fields.
fn payloads() -> Vec<Vec<u8>> {
    let mut all = Vec::new();
    for length in 0..=8 {
        for byte in [0x00, 0x01, 0x7f, 0x80, 0xff] {
            all.push(vec![byte; length]);
        }
    }
    all.push([u32::MAX.to_be_bytes(), [0; 4]].concat());
    all.push([5u32.to_be_bytes(), *b"sftp"].concat());
    all
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn malformed_channel_requests_end_at_most_their_own_connection() {
    let plain = plain().await;
    let mut witness = Witness::start(&plain).await;
    let kinds = [
        "subsystem",
        "exec",
        "shell",
        "env",
        "pty-req",
        "x11-req",
        "window-change",
        "signal",
        "auth-agent-req@openssh.com",
        "xon-xoff",
        "exit-status",
        "",
    ];
    let mut raw = Raw::logged_in(&plain).await;
    for kind in kinds {
        for payload in payloads() {
            let channel = match raw.open().await {
                Some(channel) => channel,
                None => {
                    raw = Raw::logged_in(&plain).await;
                    raw.open().await.expect("a fresh connection has channels")
                }
            };
            let request =
                [vec![98], channel.to_be_bytes().to_vec(), string(kind.as_bytes()), vec![1], payload].concat();
            let _ = raw.send(&request).await;
            let _ = raw.send(&[vec![97], channel.to_be_bytes().to_vec()].concat()).await;
        }
        witness.lives().await;
    }
    assert_eq!(PANICS.load(Ordering::SeqCst), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_message_opens_anything_before_the_login_and_none_panics_after_it() {
    let plain = plain().await;
    let mut witness = Witness::start(&plain).await;
    let sessions = || plain.cluster.state().sessions_of_node(plain.cluster.node()).count();
    let before = sessions();
    let body = [0u8, 0, 0, 0, 0, 0, 0, 4, b's', b'f', b't', b'p', 1, 0, 0, 0];
    for kind in 0..=u8::MAX {
        let mut raw = Raw::connect(&plain).await;
        let _ = raw.send(&[&[kind][..], &body].concat()).await;
        let _ = raw.send(&[vec![90], string(b"session"), vec![0; 12]].concat()).await;
        let _ = raw.0.shutdown().await;
        assert!(raw.until(91).await.is_none(), "message {kind} opened a channel before the login");
    }
    assert_eq!(sessions(), before);
    let mut raw = Raw::logged_in(&plain).await;
    for kind in 0..=u8::MAX {
        if raw.open().await.is_none() {
            raw = Raw::logged_in(&plain).await;
        }
        let _ = raw.send(&[&[kind][..], &body].concat()).await;
        // Closing all that may be open: ids count up by one.
        for channel in 0..600_u32 {
            if raw.send(&[vec![97], channel.to_be_bytes().to_vec()].concat()).await.is_err() {
                break;
            }
        }
    }
    witness.lives().await;
    assert_eq!(PANICS.load(Ordering::SeqCst), 0);
}
