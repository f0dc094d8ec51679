//! Connects to one address, checks its host key and logs in.

use std::sync::Arc;

use anyhow::{Result, ensure};
use parking_lot::Mutex;
use russh::client::{self, DisconnectReason, Handle};
use russh::keys::ssh_key::public::KeyData;
use russh::keys::{Algorithm, HashAlg, PrivateKey, PrivateKeyWithHashAlg, PublicKeyOrCertificate};
use russh_sftp::client::RawSftpSession;
use tokio::net::TcpStream;

use crate::files::Client;
use crate::known_hosts::KnownHosts;
use crate::report::{Failure, Report};
use crate::target::Target;

const NO_HANDSHAKE: &str = "a PROXY header is missing or unexpected: a node that requires one serves only its \
    balancer. Or this address is banned, the balancer has no ready node, or the port is not for SFTP";
const NO_LOGIN: &str = "the key is not the user's, a rule or a limit refuses the user, or the node is not ready. \
    `flotilla login refused` has the reason";

/// Returns `None` if a step has failed.
pub async fn log_in(
    target: &Target,
    key: &Arc<PrivateKey>,
    known_hosts: &KnownHosts,
    report: &mut Report,
) -> Option<Client> {
    let heard = Arc::<Mutex<Heard>>::default();
    let socket = report.step("connect", target, None, connect(target)).await?;
    let mut ssh = report.step("handshake", target, None, shake_hands(socket, target, known_hosts, &heard)).await?;

    let login = async {
        let started = start_sftp(&mut ssh, &target.user, key).await;
        started.map_err(|error| Failure::new(heard.lock().explain(error), NO_LOGIN))
    };
    let sftp = report.step("log in", target, None, login).await?;
    Some(Client { target: target.clone(), ssh, sftp })
}

async fn connect(target: &Target) -> Result<TcpStream, Failure> {
    let failed = |error| Failure::new(error, "the node or the balancer does not run, or the address is wrong");
    let socket = TcpStream::connect((target.host.as_str(), target.port)).await.map_err(failed)?;
    socket.set_nodelay(true).map_err(failed)?;
    Ok(socket)
}

async fn shake_hands(
    socket: TcpStream,
    target: &Target,
    known_hosts: &KnownHosts,
    heard: &Arc<Mutex<Heard>>,
) -> Result<Handle<Handler>, Failure> {
    let trusted = known_hosts.trusted_keys(target);
    let is_known = !trusted.is_empty();

    let mut config = client::Config::default();
    config.client_id = russh::SshId::Standard("SSH-2.0-Flotilla_probe".into());
    // The server presents only one of its keys, so the known types come first.
    config.preferred.key.to_mut().sort_by_key(|algorithm| !trusted.iter().any(|key| signs_with(key, algorithm)));

    let handler = Handler { trusted, heard: Arc::clone(heard) };
    let error = match client::connect_stream(Arc::new(config), socket, handler).await {
        Ok(ssh) => return Ok(ssh),
        Err(error) => error,
    };

    let heard = heard.lock();
    if let Some(fingerprint) = &heard.untrusted_key {
        let cause = if is_known {
            "another server or cluster answers there, or the host keys were replaced"
        } else {
            "the file has no valid key for this address. Compare with `flotilla host-key list`, and add the key"
        };
        let file = known_hosts.file.display();
        return Err(Failure::new(format!("{file} does not trust the host key {fingerprint}"), cause));
    }
    if matches!(error, russh::Error::NoCommonAlgo { .. }) {
        return Err(Failure::new(error, "the node offers only outdated algorithms"));
    }
    Err(Failure::new(heard.explain(error), NO_HANDSHAKE))
}

fn signs_with(key: &KeyData, algorithm: &Algorithm) -> bool {
    key.algorithm() == *algorithm || (key.is_rsa() && matches!(algorithm, Algorithm::Rsa { .. }))
}

async fn start_sftp(ssh: &mut Handle<Handler>, user: &str, key: &Arc<PrivateKey>) -> Result<RawSftpSession> {
    let rsa_hash = ssh.best_supported_rsa_hash().await?.flatten();
    let answer = ssh.authenticate_publickey(user, PrivateKeyWithHashAlg::new(Arc::clone(key), rsa_hash)).await?;
    ensure!(answer.success(), "the login was refused");

    let channel = ssh.channel_open_session().await?;
    channel.request_subsystem(true, "sftp").await?;

    let sftp = RawSftpSession::new(channel.into_stream());
    // The step's own timeout must come first.
    sftp.set_timeout(3_600);
    sftp.init().await?;
    Ok(sftp)
}

/// What the server has told, beside its answers.
#[derive(Default)]
struct Heard {
    /// The fingerprint of a host key that the probe has refused.
    untrusted_key: Option<String>,
    disconnect_message: Option<String>,
}

impl Heard {
    fn explain(&self, error: impl ToString) -> String {
        self.disconnect_message.clone().unwrap_or_else(|| error.to_string())
    }
}

pub struct Handler {
    trusted: Vec<KeyData>,
    heard: Arc<Mutex<Heard>>,
}

impl client::Handler for Handler {
    type Error = russh::Error;

    async fn check_server_key(&mut self, presented: &PublicKeyOrCertificate) -> Result<bool, russh::Error> {
        let PublicKeyOrCertificate::PublicKey { key, .. } = presented else { return Ok(false) };

        let is_trusted = self.trusted.contains(key.key_data());
        if !is_trusted {
            self.heard.lock().untrusted_key = Some(key.fingerprint(HashAlg::Sha256).to_string());
        }
        Ok(is_trusted)
    }

    async fn disconnected(&mut self, reason: DisconnectReason<russh::Error>) -> Result<(), russh::Error> {
        match reason {
            DisconnectReason::ReceivedDisconnect(info) => self.heard.lock().disconnect_message = Some(info.message),
            DisconnectReason::Error(error) => return Err(error),
        }
        Ok(())
    }
}
