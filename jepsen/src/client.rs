//! SFTP clients: one built on russh, which gives control over each request, and OpenSSH's `sftp`.

pub mod ftps;
pub mod https;
mod tap;

use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use russh::client::{self, AuthResult, Handle};
use russh_sftp::client::RawSftpSession;
use russh_sftp::protocol::{FileAttributes, OpenFlags, SftpHandle, StatusCode};
use tokio::process::Command;
use tokio::sync::watch;

use self::tap::Tap;
pub use self::tap::{Connections, Valve};
use crate::lab::password_of;

/// A client handler that accepts any host key and records the reason for a disconnect.
pub struct TrustingHandler {
    farewell: watch::Sender<Option<String>>,
}

impl client::Handler for TrustingHandler {
    type Error = anyhow::Error;

    async fn check_server_key(&mut self, _key: &russh::keys::PublicKeyOrCertificate) -> Result<bool> {
        Ok(true)
    }

    async fn disconnected(&mut self, reason: client::DisconnectReason<anyhow::Error>) -> Result<()> {
        let text = match reason {
            client::DisconnectReason::ReceivedDisconnect(info) => info.message,
            client::DisconnectReason::Error(error) => error.to_string(),
        };
        self.farewell.send_replace(Some(text));
        Ok(())
    }
}

/// Why a login did not lead to a session.
#[derive(Debug)]
pub enum SshLoginError {
    /// The server rejected the credential.
    Denied,
    /// The connection ended, with the reason if one was given.
    Disconnected(String),
}

/// A connection that has logged in, without a channel yet.
pub struct SshClient {
    pub ssh: Handle<TrustingHandler>,
    pub valve: Valve,
    farewell: watch::Receiver<Option<String>>,
}

/// A connection after the key exchange and before authentication.
pub struct PreAuthClient(SshClient);

/// A logged-in SFTP session.
pub struct Sftp {
    pub ssh: Handle<TrustingHandler>,
    pub raw: Arc<RawSftpSession>,
    pub valve: Valve,
    farewell: watch::Receiver<Option<String>>,
}

/// The outcome of an upload.
#[derive(Debug)]
pub enum Upload {
    Stored,
    /// The server answered an OPEN, WRITE or CLOSE request with an error status. Holds the error text.
    Refused(String),
    /// No answer: the connection broke.
    Lost(String),
}

enum Credential {
    Password(String),
    Key(Arc<russh::keys::PrivateKey>),
}

/// The timeout of a login. The server's own waits are shorter.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);

fn local(port: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], port))
}

impl SshClient {
    /// Logs in with the password that `Lab::user` set, without opening a channel.
    pub async fn login(port: u16, username: &str) -> Result<Result<SshClient, SshLoginError>> {
        let connect = SshClient::connect(local(port), username, Credential::Password(password_of(username)));
        tokio::time::timeout(LOGIN_TIMEOUT, connect).await.context("login took over 30 s")?
    }

    /// Logs in by a private key without a passphrase.
    pub async fn login_with_key(port: u16, username: &str, key: &Path) -> Result<Result<SshClient, SshLoginError>> {
        let key = Arc::new(russh::keys::load_secret_key(key, None)?);
        let connect = SshClient::connect(local(port), username, Credential::Key(key));
        tokio::time::timeout(LOGIN_TIMEOUT, connect).await.context("login took over 30 s")?
    }

    async fn connect(
        address: SocketAddr,
        username: &str,
        credential: Credential,
    ) -> Result<Result<SshClient, SshLoginError>> {
        match PreAuthClient::connect(address).await {
            Ok(greeted) => greeted.authenticate(username, credential).await,
            Err(no) => Ok(Err(no)),
        }
    }

    /// Opens a channel and starts the SFTP subsystem on it.
    pub async fn sftp(mut self) -> Result<Sftp, SshLoginError> {
        // A refusal directly follows a successful login. russh may never answer a request made as the connection ends.
        let opened = tokio::select! {
            biased;
            opened = open_sftp(&self.ssh) => opened,
            _ = self.farewell.wait_for(Option::is_some) => Err(anyhow!("the connection is closed")),
        };
        match opened {
            Ok(raw) => Ok(Sftp { ssh: self.ssh, raw: Arc::new(raw), valve: self.valve, farewell: self.farewell }),
            Err(error) => Err(self.gone(error.to_string()).await),
        }
    }

    /// Ends the connection as a well-behaved client does, and waits until the socket is closed.
    pub async fn leave(self) {
        leave(self.ssh).await;
    }

    /// Returns the server's reason for the disconnect, or `otherwise` if there is none.
    async fn gone(&mut self, otherwise: String) -> SshLoginError {
        let _ = tokio::time::timeout(Duration::from_secs(1), self.farewell.wait_for(Option::is_some)).await;
        SshLoginError::Disconnected(self.farewell.borrow().clone().unwrap_or(otherwise))
    }
}

impl PreAuthClient {
    /// Connects and exchanges keys, without a timeout.
    pub async fn connect(address: SocketAddr) -> Result<PreAuthClient, SshLoginError> {
        PreAuthClient::connect_with(address, russh::Preferred::default()).await
    }

    /// Like [`PreAuthClient::connect`], but offers only the given algorithms.
    pub async fn connect_with(
        address: SocketAddr,
        algorithms: russh::Preferred,
    ) -> Result<PreAuthClient, SshLoginError> {
        let (sender, farewell) = watch::channel(None);
        let mut config = client::Config::default();
        config.window_size = 16 << 20;
        config.preferred = algorithms;
        let connected = match Tap::connect(address).await {
            Ok((tap, valve)) => client::connect_stream(Arc::new(config), tap, TrustingHandler { farewell: sender })
                .await
                .map(|ssh| PreAuthClient(SshClient { ssh, valve, farewell })),
            Err(error) => Err(error.into()),
        };
        connected.map_err(|error| SshLoginError::Disconnected(error.to_string()))
    }

    /// Logs in with a password and starts an SFTP session, without a timeout.
    pub async fn login(self, username: &str, password: &str) -> Result<Result<Sftp, SshLoginError>> {
        match self.authenticate(username, Credential::Password(password.to_owned())).await? {
            Ok(own) => Ok(own.sftp().await),
            Err(no) => Ok(Err(no)),
        }
    }

    /// Like [`PreAuthClient::login`], but with a key.
    pub async fn login_by_key(
        self,
        username: &str,
        key: Arc<russh::keys::PrivateKey>,
    ) -> Result<Result<Sftp, SshLoginError>> {
        match self.authenticate(username, Credential::Key(key)).await? {
            Ok(own) => Ok(own.sftp().await),
            Err(no) => Ok(Err(no)),
        }
    }

    async fn authenticate(self, username: &str, credential: Credential) -> Result<Result<SshClient, SshLoginError>> {
        let PreAuthClient(mut own) = self;
        let answered = match credential {
            Credential::Password(password) => own.ssh.authenticate_password(username, password).await,
            Credential::Key(key) => {
                let key = russh::keys::PrivateKeyWithHashAlg::new(key, None);
                own.ssh.authenticate_publickey(username, key).await
            }
        };
        match answered {
            Ok(AuthResult::Success) => Ok(Ok(own)),
            // russh also reports a closed connection as a failure, but then lists no remaining methods.
            Ok(AuthResult::Failure { remaining_methods, .. }) if !remaining_methods.is_empty() => {
                Ok(Err(SshLoginError::Denied))
            }
            Ok(AuthResult::Failure { .. }) => Ok(Err(own.gone("closed during the login".into()).await)),
            Err(error) => Ok(Err(own.gone(error.to_string()).await)),
        }
    }
}

impl Sftp {
    /// Logs in with the password that `Lab::user` set, and starts an SFTP session.
    pub async fn login(port: u16, username: &str) -> Result<Result<Sftp, SshLoginError>> {
        Sftp::login_with(port, username, &password_of(username)).await
    }

    pub async fn login_with(port: u16, username: &str, password: &str) -> Result<Result<Sftp, SshLoginError>> {
        let connect = Sftp::login_at(local(port), username, password);
        tokio::time::timeout(LOGIN_TIMEOUT, connect).await.context("login took over 30 s")?
    }

    /// Logs in at any address. No time limit.
    pub async fn login_at(address: SocketAddr, username: &str, password: &str) -> Result<Result<Sftp, SshLoginError>> {
        match SshClient::connect(address, username, Credential::Password(password.to_owned())).await? {
            Ok(own) => Ok(own.sftp().await),
            Err(no) => Ok(Err(no)),
        }
    }

    /// Like [`Sftp::login_at`], but with a key.
    pub async fn login_at_by_key(
        address: SocketAddr,
        username: &str,
        key: Arc<russh::keys::PrivateKey>,
    ) -> Result<Result<Sftp, SshLoginError>> {
        match PreAuthClient::connect(address).await {
            Ok(greeted) => greeted.login_by_key(username, key).await,
            Err(no) => Ok(Err(no)),
        }
    }

    /// Uploads a file of `size` bytes and closes it. Each write carries `chunk` bytes, and up to 16 writes are in
    /// flight.
    pub async fn upload(&self, path: &str, size: u64, chunk: usize) -> Upload {
        match self.try_upload(path, size, chunk).await {
            Ok(()) => Upload::Stored,
            Err(russh_sftp::client::error::Error::Status(status)) => {
                Upload::Refused(format!("{:?}: {}", status.status_code, status.error_message))
            }
            Err(error) => Upload::Lost(error.to_string()),
        }
    }

    async fn try_upload(&self, path: &str, size: u64, chunk: usize) -> Result<(), russh_sftp::client::error::Error> {
        use futures::stream::{self, StreamExt, TryStreamExt};
        let handle = self.create(path).await?;
        let offsets = (0..size).step_by(chunk).map(|offset| (offset, chunk.min((size - offset) as usize)));
        let writes = stream::iter(offsets)
            .map(|(offset, length)| self.raw.write(handle.clone(), offset, pattern(offset, length)))
            .buffered(16)
            .try_for_each(|_| async { Ok(()) })
            .await;
        let closed = self.raw.close(handle).await;
        writes?;
        closed.map(|_| ())
    }

    /// Opens for writing with CREAT and TRUNC.
    pub async fn create(&self, path: &str) -> Result<SftpHandle, russh_sftp::client::error::Error> {
        let flags = OpenFlags::WRITE | OpenFlags::CREATE | OpenFlags::TRUNCATE;
        Ok(self.raw.open(path, flags, FileAttributes::empty()).await?.handle)
    }

    /// Reads a whole file.
    pub async fn download(&self, path: &str) -> Result<Vec<u8>> {
        let handle = self.raw.open(path, OpenFlags::READ, FileAttributes::empty()).await?.handle;
        let mut content = Vec::new();
        loop {
            match self.raw.read(handle.clone(), content.len() as u64, 128 * 1024).await {
                Ok(data) => content.extend_from_slice(&data.data),
                Err(russh_sftp::client::error::Error::Status(status)) if status.status_code == StatusCode::Eof => break,
                Err(error) => return Err(error.into()),
            }
        }
        self.raw.close(handle).await?;
        Ok(content)
    }

    /// Waits until the connection ends, and returns the server's reason, if any.
    pub async fn ended(&mut self, limit: Duration) -> Result<String> {
        tokio::time::timeout(limit, self.farewell.wait_for(Option::is_some))
            .await
            .map_err(|_| anyhow!("the connection is still there after {limit:?}"))?
            .map(|text| text.clone().unwrap_or_default())
            .map_err(|_| anyhow!("the client's task is gone"))
    }

    /// Ends the connection as a well-behaved client does, and waits until the socket is closed.
    pub async fn leave(self) {
        let _ = self.raw.close_session();
        leave(self.ssh).await;
    }
}

async fn leave(ssh: Handle<TrustingHandler>) {
    let _ = ssh.disconnect(russh::Disconnect::ByApplication, "", "en").await;
    let _ = tokio::time::timeout(Duration::from_secs(3), ssh).await;
}

async fn open_sftp(ssh: &Handle<TrustingHandler>) -> Result<RawSftpSession> {
    let channel = ssh.channel_open_session().await?;
    channel.request_subsystem(true, "sftp").await?;
    let raw = RawSftpSession::new(channel.into_stream());
    raw.set_timeout(60);
    raw.init().await.map_err(|error| anyhow!("{error}"))?;
    Ok(raw)
}

/// Returns bytes that depend on their offset, so that a misplaced write is detected.
pub fn pattern(offset: u64, length: usize) -> Vec<u8> {
    // Copy from one precomputed period, because tests generate gigabytes in debug builds.
    static PERIOD: std::sync::LazyLock<Vec<u8>> =
        std::sync::LazyLock::new(|| (0..1u32 << 21).map(|at| ((at >> 3) ^ (at >> 13) ^ at) as u8).collect());
    let mut bytes = Vec::with_capacity(length);
    while bytes.len() < length {
        let rest = &PERIOD[(offset as usize + bytes.len()) % PERIOD.len()..];
        bytes.extend_from_slice(&rest[..rest.len().min(length - bytes.len())]);
    }
    bytes
}

/// Runs a batch of commands in OpenSSH's `sftp` with a key. Returns whether it succeeded, stdout and stderr.
pub async fn openssh_sftp(port: u16, user: &str, key: &Path, batch: &str) -> Result<(bool, String, String)> {
    let mut command = Command::new("sftp");
    command.args(["-b", "-", "-i"]).arg(key).args(["-o", "IdentitiesOnly=yes", "-o", "BatchMode=yes"]);
    run_sftp(command, port, user, batch).await
}

/// Like [`openssh_sftp`], but with a password, which `sshpass` enters.
pub async fn openssh_sftp_by_password(
    port: u16,
    user: &str,
    password: &str,
    batch: &str,
) -> Result<(bool, String, String)> {
    let mut command = Command::new("sshpass");
    command.env("SSHPASS", password).args(["-e", "sftp", "-o", "BatchMode=no", "-b", "-"]);
    command.args(["-o", "PreferredAuthentications=password", "-o", "PubkeyAuthentication=no"]);
    run_sftp(command, port, user, batch).await
}

async fn run_sftp(mut command: Command, port: u16, user: &str, batch: &str) -> Result<(bool, String, String)> {
    let mut child = command
        .args(["-P", &port.to_string(), "-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null"])
        .args(["-o", "LogLevel=ERROR"])
        .arg(format!("{user}@127.0.0.1"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .context("OpenSSH's sftp and sshpass are needed: make test-needs installs them")?;
    let mut stdin = child.stdin.take().context("a pipe was asked for")?;
    match tokio::io::AsyncWriteExt::write_all(&mut stdin, batch.as_bytes()).await {
        // If the port is closed, `sftp` may have exited already. Its output reports that.
        Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => {}
        written => written?,
    }
    drop(stdin);
    let Ok(output) = tokio::time::timeout(Duration::from_secs(120), child.wait_with_output()).await else {
        bail!("sftp took over 120 s");
    };
    let output = output?;
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    Ok((output.status.success(), text(output.stdout), text(output.stderr)))
}
