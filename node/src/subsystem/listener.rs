//! Accepts the SFTP sessions that `flotilla subsystem` relays from sshd over a Unix socket. Logs in the connecting
//! system user, and creates a Flotilla user for them if needed.

use std::net::SocketAddr;
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use flotilla_cluster::Cluster;
use flotilla_model::command::CreateUser;
use flotilla_model::{Command, CommandId, Permission, Root, StorageName, UserSpec, Username};
use flotilla_session::{AdmittedSession, AuthOutcome, Core, Credential, StoragePaths};
use nix::unistd::User;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

use super::Hello;
use crate::config::SubsystemSection;

/// The maximum number of connections that have been accepted but have not yet logged in.
const MAX_STARTUPS: usize = 128;
const HELLO_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_HELLO: u64 = 8 << 10;
const LOGIN_TIMEOUT: Duration = Duration::from_secs(8);

pub struct Listener {
    pub section: SubsystemSection,
    pub paths: StoragePaths,
    pub engine: flotilla_sftp::Config,
    pub idle: Duration,
    pub core: Arc<Core>,
    pub cluster: Arc<dyn Cluster>,
}

impl Listener {
    /// Starts a task that accepts connections until the process exits. The task need not stop at shutdown, because
    /// `Core` then refuses new logins.
    pub fn start(self) -> Result<()> {
        let socket = bind(&self.section.socket)
            .with_context(|| format!("subsystem.socket {}", self.section.socket.display()))?;
        let (listener, startups) = (Arc::new(self), Arc::new(Semaphore::new(MAX_STARTUPS)));
        tokio::spawn(async move {
            while let Ok(permit) = Arc::clone(&startups).acquire_owned().await {
                match socket.accept().await {
                    Ok((stream, _)) => _ = tokio::spawn(Arc::clone(&listener).serve(stream, permit)),
                    Err(_) => tokio::time::sleep(Duration::from_millis(200)).await,
                }
            }
        });
        Ok(())
    }

    async fn serve(self: Arc<Self>, mut stream: UnixStream, permit: OwnedSemaphorePermit) {
        let admitted = self.admit(&mut stream).await;
        drop(permit);
        let refusal = admitted.as_ref().err().map(|error| format!("{error:#}")).unwrap_or_default();
        let _ = stream.write_all(format!("{refusal}\n").as_bytes()).await;
        match admitted {
            Ok(admitted) => {
                flotilla_ssh::local::serve(admitted.session(), &stream, self.engine.clone(), self.idle).await
            }
            Err(_) => tracing::info!(sender = "subsystem", error = refusal, "a system user is refused"),
        }
    }

    async fn admit(&self, stream: &mut UnixStream) -> Result<AdmittedSession> {
        let (uid, mut line) = (stream.peer_cred()?.uid(), String::new());
        timeout(HELLO_TIMEOUT, BufReader::new(stream.take(MAX_HELLO)).read_line(&mut line)).await??;
        let hello: Hello = serde_json::from_str(&line)?;
        let user = timeout(LOGIN_TIMEOUT, tokio::task::spawn_blocking(move || User::from_uid(uid.into()))).await???;
        let user = user.with_context(|| format!("the system has no user with uid {uid}"))?;
        let unknown = SocketAddr::from(([0, 0, 0, 0], 0));
        let connection = self.core.connection(hello.remote.unwrap_or(unknown), unknown);
        if let Err(error) = self.ensure_record(&user, &hello).await {
            self.core.refuse_system_user(&connection, &user.name, format!("{error:#}"));
            return Err(error.context(user.name));
        }
        connection.login.note_system_user(user.uid.into(), user.gid.into());
        // Always answer liveness checks. The socket closes with the process, and sshd detects dead clients.
        let weak = Arc::downgrade(&connection);
        connection.set_probe(Box::new(move || weak.upgrade().iter().for_each(|connection| connection.note_answer())));
        match self.core.authenticate(&connection, &user.name, Credential::System, Instant::now() + LOGIN_TIMEOUT).await
        {
            AuthOutcome::Accepted(admitted) => Ok(admitted),
            AuthOutcome::AcceptedButRefused(why) | AuthOutcome::Unavailable(why) => bail!(why),
            _ => bail!("{} may not log in", user.name),
        }
    }

    /// Creates a Flotilla user for the system user `user`, if no record and no directory has it. An existing Flotilla user must have the same
    /// home that a new user would get, unless `hello.preserve_home` is set.
    async fn ensure_record(&self, user: &User, hello: &Hello) -> Result<()> {
        ensure!(user.uid.as_raw() >= self.section.min_uid, "uid {} is below subsystem.min_uid", user.uid);
        let username = Username::parse(&user.name)?;
        self.cluster.barrier(LOGIN_TIMEOUT).await?;
        let stored = self.cluster.state().user(&username).cloned();
        let known = match stored {
            Some(known) => Some(known),
            None => self.core.system_user_in_directory(&user.name).await.map_err(anyhow::Error::msg)?,
        };
        if let Some(known) = known {
            // A tenant can take any free name, and would get that system user's files.
            let is_claimed = self.cluster.state().has_tenants_home(&known);
            ensure!(!is_claimed, "a tenant has set this user's home: an admin without a role must confirm it");
            let is_meant = hello.preserve_home || self.home(user, hello).is_ok_and(|home| home == known.home);
            ensure!(is_meant, "the record has another home than the system: add -p in sshd_config");
            return Ok(());
        }
        // A node with access to system homes is privileged, so users must not get `chown`.
        let rights = Permission::NAMES.into_iter().map(|(right, _)| right);
        let rights = rights.filter(|right| !matches!(right, Permission::Any | Permission::Chown)).collect();
        let spec = UserSpec {
            uid: user.uid.into(),
            gid: user.gid.into(),
            permissions: [("/".to_owned(), rights)].into(),
            description: "a system user, added by flotilla subsystem".into(),
            ..UserSpec::new(self.home(user, hello)?)
        };
        let create = Command::CreateUser(CreateUser { username: username.clone(), spec });
        let actor = format!("node {}", self.cluster.node());
        match self.cluster.submit(CommandId::Unnumbered, &actor, create, LOGIN_TIMEOUT).await?.reply {
            Err(refusal) if self.cluster.state().user(&username).is_none() => Err(refusal.into()),
            _ => Ok(()),
        }
    }

    fn home(&self, user: &User, hello: &Hello) -> Result<Root> {
        let base = &hello.base_home_dir;
        ensure!(base.is_none() || *base == self.section.base_home_dir, "-d is not subsystem.base_home_dir");
        let home = base.as_ref().map_or_else(|| user.dir.clone(), |base| base.join(&user.name));
        let mut found =
            self.paths.0.iter().filter_map(|(name, path)| Some((name, home.strip_prefix(path).ok()?.to_str()?)));
        let found = found.find(|(_, below)| !below.is_empty());
        let (storage, below) = found.with_context(|| format!("the home {} is in no [[storage]]", home.display()))?;
        Ok(Root::new(StorageName::parse(storage)?, below)?)
    }
}

/// Binds a socket that every user may connect to, replacing a stale one.
fn bind(path: &Path) -> std::io::Result<UnixListener> {
    let is_socket = path.symlink_metadata().is_ok_and(|found| found.file_type().is_socket());
    if is_socket && std::os::unix::net::UnixStream::connect(path).is_err() {
        std::fs::remove_file(path)?;
    }
    let socket = UnixListener::bind(path)?;
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o666)).map(|()| socket)
}
