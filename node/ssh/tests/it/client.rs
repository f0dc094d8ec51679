//! Helpers around russh's client, for cases that OpenSSH's client cannot produce.

use std::sync::Arc;
use std::time::Duration;

use russh::client::{self, AuthResult, Handle};
use russh_sftp::client::SftpSession;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use crate::world::{PASSWORD, USER, World};

#[derive(Default)]
pub struct Trusting {
    /// Passes the text of the server's disconnect message to the test.
    farewell: Option<tokio::sync::oneshot::Sender<String>>,
}

impl client::Handler for Trusting {
    type Error = russh::Error;
    async fn check_server_key(&mut self, _: &russh::keys::PublicKeyOrCertificate) -> Result<bool, russh::Error> {
        Ok(true)
    }

    async fn disconnected(&mut self, reason: client::DisconnectReason<russh::Error>) -> Result<(), russh::Error> {
        match (reason, self.farewell.take()) {
            (client::DisconnectReason::ReceivedDisconnect(info), Some(farewell)) => _ = farewell.send(info.message),
            (client::DisconnectReason::Error(error), _) => return Err(error),
            _ => {}
        }
        Ok(())
    }
}

pub async fn connect(world: &World) -> Handle<Trusting> {
    let stream = TcpStream::connect(world.address()).await.unwrap();
    over(stream).await
}

pub async fn over(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) -> Handle<Trusting> {
    client::connect_stream(config(), stream, Trusting::default()).await.unwrap()
}

fn config() -> Arc<client::Config> {
    let mut config = client::Config::default();
    config.inactivity_timeout = Some(Duration::from_secs(60));
    Arc::new(config)
}

/// Receives the text of the server's disconnect message.
pub struct Farewell(tokio::sync::oneshot::Receiver<String>);

impl Farewell {
    pub async fn text(self) -> String {
        let text = tokio::time::timeout(Duration::from_secs(10), self.0).await.expect("it disconnects");
        text.expect("with a reason")
    }
}

pub async fn connect_until(world: &World) -> (Handle<Trusting>, Farewell) {
    let (farewell, text) = tokio::sync::oneshot::channel();
    let stream = TcpStream::connect(world.address()).await.unwrap();
    let trusting = Trusting { farewell: Some(farewell) };
    (client::connect_stream(config(), stream, trusting).await.unwrap(), Farewell(text))
}

/// Tries to log in with the test user's password, expects a refusal, and returns the server's disconnect message.
pub async fn refused_with(world: &World) -> String {
    let (mut handle, farewell) = connect_until(world).await;
    let answer = handle.authenticate_password(USER, PASSWORD).await;
    assert!(!matches!(answer, Ok(AuthResult::Success)), "broken promise: {answer:?}");
    farewell.text().await
}

pub async fn logged_in(world: &World) -> Handle<Trusting> {
    let mut handle = connect(world).await;
    assert_eq!(handle.authenticate_password(USER, PASSWORD).await.unwrap(), AuthResult::Success);
    handle
}

/// Opens a new channel and starts an SFTP session on it.
pub async fn sftp(handle: &Handle<Trusting>) -> SftpSession {
    let channel = handle.channel_open_session().await.unwrap();
    channel.request_subsystem(true, "sftp").await.unwrap();
    SftpSession::new(channel.into_stream()).await.unwrap()
}
