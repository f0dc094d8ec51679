//! The client that makes load with logins. It uses one key and the same algorithms for every server.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail, ensure};
use flotilla_jepsen::client::{PreAuthClient, Sftp, Upload};
use flotilla_jepsen::launch::run;
use flotilla_jepsen::rest::Rest;
use russh::keys::PrivateKey;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::Command;
use tokio::task::JoinSet;

pub const SMALL_FILE_BYTES: u64 = 1024;
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);

/// The Ed25519 key of all users. Cheap to clone.
#[derive(Clone)]
pub struct Key {
    folder: Arc<TempDir>,
    private: Arc<PrivateKey>,
}

impl Key {
    pub async fn create() -> Result<Key> {
        let folder = Arc::new(tempfile::tempdir()?);
        let file = folder.path().join("key");
        run(Command::new("ssh-keygen").args(["-q", "-t", "ed25519", "-N", "", "-f"]).arg(&file)).await?.ok()?;
        Ok(Key { folder, private: Arc::new(russh::keys::load_secret_key(file, None)?) })
    }

    pub fn file(&self) -> PathBuf {
        self.folder.path().join("key")
    }

    pub fn public_line(&self) -> Result<String> {
        Ok(self.private.public_key().to_openssh()?)
    }

    /// Returns a user with this key, a quota and a session limit, as both Flotilla and SFTPGo take it.
    pub fn user(&self, name: &str) -> Result<Value> {
        Ok(json!({
            "username": name, "status": 1, "public_keys": [self.public_line()?], "permissions": {"/": ["*"]},
            "max_sessions": 100, "quota_size": 1u64 << 40, "quota_files": 10_000_000,
        }))
    }

    pub async fn create_user(&self, rest: &Rest, name: &str) -> Result<()> {
        let (status, answer) = rest.post("/api/v2/users", &self.user(name)?).await?;
        ensure!(status == 201, "creating {name}: {status} {answer}");
        Ok(())
    }

    /// Logs in and starts SFTP. Only that proves a login, because a server may refuse a session after authentication.
    pub async fn login(&self, port: u16, user: &str) -> Result<Sftp> {
        let algorithms = russh::Preferred {
            kex: vec![russh::kex::CURVE25519].into(),
            key: vec![russh::keys::Algorithm::Ed25519].into(),
            cipher: vec![russh::cipher::AES_128_GCM].into(),
            ..Default::default()
        };
        let login = async {
            match PreAuthClient::connect_with(([127, 0, 0, 1], port).into(), algorithms).await {
                Ok(greeted) => greeted.login_by_key(user, Arc::clone(&self.private)).await,
                Err(refusal) => Ok(Err(refusal)),
            }
        };
        let answer = tokio::time::timeout(LOGIN_TIMEOUT, login).await.context("a login got no answer")??;
        answer.map_err(|refusal| anyhow!("login of {user}: {refusal:?}"))
    }
}

/// Returns a file name that this run has not used yet.
pub fn new_name() -> String {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    format!("n{}", NEXT.fetch_add(1, Ordering::Relaxed))
}

/// Uploads a new small file, and returns its name.
pub async fn store(session: &Sftp) -> Result<String> {
    let name = new_name();
    match session.upload(&name, SMALL_FILE_BYTES, SMALL_FILE_BYTES as usize).await {
        Upload::Stored => Ok(name),
        failed => bail!("upload: {failed:?}"),
    }
}

/// Lets `clients` tasks repeat `call` for `time`, and returns the latencies in milliseconds. One failure fails all.
///
/// Each call receives a number of its own, which modulo `clients` is the number of its task.
pub async fn repeat<F>(
    clients: usize,
    time: Duration,
    call: impl Fn(usize) -> F + Clone + Send + 'static,
) -> Result<Vec<f64>>
where
    F: Future<Output = Result<()>> + Send + 'static,
{
    let (end, mut tasks) = (Instant::now() + time, JoinSet::new());
    for client in 0..clients {
        let call = call.clone();
        tasks.spawn(async move {
            let mut times = Vec::new();
            while Instant::now() < end {
                let (started, pending) = (Instant::now(), call(client + clients * times.len()));
                pending.await?;
                times.push(started.elapsed().as_secs_f64() * 1e3);
            }
            anyhow::Ok(times)
        });
    }
    Ok(tasks.join_all().await.into_iter().collect::<Result<Vec<_>>>()?.concat())
}
