//! A test server with an admin token, and clients for it.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use flotilla_api::{ApiServer, Config, HostKeyView, Readiness, Service, Tls, Vault, VaultError};
use flotilla_archive::Archive;
use flotilla_cluster::Cluster as _;
use flotilla_model::command::{CloseSession, PutSecret, PutToken, ResealSecrets};
use flotilla_model::{Command, SessionId, StorageName};
use flotilla_proto::admin::v1;
use metrics_exporter_prometheus::PrometheusBuilder;
use sha2::{Digest, Sha256};
use tokio_util::sync::CancellationToken;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;

use crate::cluster::Switched;

pub const ROOT: &str = "root-token";
/// A valid token whose only permission is `manage_folders`, for testing that other calls are forbidden.
pub const POWERLESS: &str = "powerless-token";

#[derive(Default)]
pub struct Reasons(pub Mutex<Vec<String>>);

impl Readiness for Reasons {
    fn reasons(&self) -> Vec<String> {
        self.0.lock().expect("no panic while held").clone()
    }
}

/// A fake vault that uses plain strings as keys.
struct Keys;

#[async_trait::async_trait]
impl Vault for Keys {
    fn ca_fingerprint(&self) -> [u8; 32] {
        [7; 32]
    }
    fn host_keys(&self) -> Result<Vec<HostKeyView>, VaultError> {
        Ok(Vec::new())
    }
    fn sealed_key(&self, name: &str, _: Option<&[u8]>) -> Result<Vec<u8>, VaultError> {
        Ok(name.into())
    }
    fn marker(&self, _: &str, _: &[u8]) -> Result<flotilla_api::PasswordMarker, VaultError> {
        Err(VaultError::Internal("words mark nothing".into()))
    }
    fn new_host_keys(&self, _: &flotilla_api::HostKeyChange) -> Result<(Command, Vec<HostKeyView>), VaultError> {
        let put = PutSecret { name: "host-keys".into(), expected_revision: None, sealed: vec![1] };
        Ok((Command::PutSecret(put), Vec::new()))
    }
    async fn rotate_cluster_key(&self) -> Result<Command, VaultError> {
        Ok(Command::ResealSecrets(ResealSecrets { secrets: Vec::new() }))
    }
}

pub struct Server {
    pub cluster: Arc<Switched>,
    pub readiness: Arc<Reasons>,
    pub address: SocketAddr,
    pub channel: Channel,
    pub running: tokio::task::JoinHandle<std::io::Result<()>>,
    pub stop: CancellationToken,
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

#[derive(Clone)]
pub struct Bearer(MetadataValue<Ascii>);

impl tonic::service::Interceptor for Bearer {
    fn call(&mut self, mut request: tonic::Request<()>) -> Result<tonic::Request<()>, tonic::Status> {
        request.metadata_mut().insert("authorization", self.0.clone());
        Ok(request)
    }
}

type Authenticated = InterceptedService<Channel, Bearer>;

pub async fn bind(
    cluster: Arc<Switched>,
    listen: SocketAddr,
    tls: Option<Arc<Tls>>,
) -> std::io::Result<(ApiServer, Arc<Reasons>)> {
    bind_with(cluster, listen, tls, None).await
}

async fn bind_with(
    cluster: Arc<Switched>,
    listen: SocketAddr,
    tls: Option<Arc<Tls>>,
    archive: Option<Arc<Archive>>,
) -> std::io::Result<(ApiServer, Arc<Reasons>)> {
    crate::lines::install();
    let storages = vec![
        (StorageName::parse("files").expect("a name"), "/srv/files".into()),
        (StorageName::parse("cold").expect("a name"), "/srv/files/cold".into()),
    ];
    let service = Arc::new(
        archive
            .into_iter()
            .fold(Service::new(cluster, storages), Service::with_archive)
            .with_vault(Arc::new(Keys))
            .with_codes(flotilla_session::login::Codes::new(Arc::new(InTheClear))),
    );
    let readiness = Arc::new(Reasons::default());
    let config = Config { tls, ..Config::new(listen) };
    let metrics = PrometheusBuilder::new().build_recorder().handle();
    Ok((ApiServer::bind(config, service, readiness.clone(), metrics).await?, readiness))
}

impl Server {
    pub async fn start() -> Server {
        Server::start_on(([127, 0, 0, 1], 0).into(), None).await
    }

    pub async fn start_on(listen: SocketAddr, tls: Option<Arc<Tls>>) -> Server {
        Server::without_tokens(listen, tls).await.prepared()
    }

    /// Starts a server that reads `archive`. The test feeds it through `LocalCluster::set_archive`.
    pub async fn with_archive(archive: Arc<Archive>) -> Server {
        Server::serve(([127, 0, 0, 1], 0).into(), None, Some(archive)).await.prepared()
    }

    fn prepared(self) -> Server {
        self.give_tokens();
        self
    }

    /// Creates the tokens that the tests use.
    pub fn give_tokens(&self) {
        for (name, text, permission) in [("root", ROOT, "*"), ("powerless", POWERLESS, "manage_folders")] {
            let token = PutToken {
                name: name.into(),
                hash: Sha256::digest(text).into(),
                permissions: vec![permission.into()],
                expires_at: 0,
                replace: false,
            };
            self.cluster.local.apply(Command::PutToken(token)).reply.expect("a token");
        }
    }

    /// Starts a server on a cluster that has no tokens yet.
    pub async fn without_tokens(listen: SocketAddr, tls: Option<Arc<Tls>>) -> Server {
        Server::serve(listen, tls, None).await
    }

    async fn serve(listen: SocketAddr, tls: Option<Arc<Tls>>, archive: Option<Arc<Archive>>) -> Server {
        let cluster = Switched::start();
        let (server, readiness) = bind_with(Arc::clone(&cluster), listen, tls, archive).await.expect("a free port");
        let address = server.address().expect("bound");
        let stop = CancellationToken::new();
        let running = tokio::spawn(server.run(stop.clone()));
        let channel = Channel::from_shared(format!("http://{address}")).expect("an address").connect_lazy();
        Server { cluster, readiness, address, channel, running, stop }
    }

    /// Creates a token with the secret `text` and the given permissions. Its name is `token {text}`.
    pub fn token(&self, text: &str, permissions: &[&str]) {
        let token = PutToken {
            name: format!("token {text}"),
            hash: Sha256::digest(text).into(),
            permissions: permissions.iter().map(|name| (*name).to_owned()).collect(),
            expires_at: 0,
            replace: false,
        };
        self.cluster.local.apply(Command::PutToken(token)).reply.expect("a token");
    }

    fn bearer(&self) -> Bearer {
        Bearer(format!("Bearer {ROOT}").parse().expect("ASCII"))
    }
    pub fn users(&self) -> v1::users_client::UsersClient<Authenticated> {
        v1::users_client::UsersClient::with_interceptor(self.channel.clone(), self.bearer())
    }
    pub fn sessions(&self) -> v1::sessions_client::SessionsClient<Authenticated> {
        v1::sessions_client::SessionsClient::with_interceptor(self.channel.clone(), self.bearer())
    }
    pub fn logins(&self) -> v1::logins_client::LoginsClient<Authenticated> {
        v1::logins_client::LoginsClient::with_interceptor(self.channel.clone(), self.bearer())
    }
    pub fn quotas(&self) -> v1::quotas_client::QuotasClient<Authenticated> {
        v1::quotas_client::QuotasClient::with_interceptor(self.channel.clone(), self.bearer())
    }
    pub fn moves(&self) -> v1::moves_client::MovesClient<Authenticated> {
        v1::moves_client::MovesClient::with_interceptor(self.channel.clone(), self.bearer())
    }
    pub fn automations(&self) -> v1::automations_client::AutomationsClient<Authenticated> {
        v1::automations_client::AutomationsClient::with_interceptor(self.channel.clone(), self.bearer())
    }
    pub fn actions(&self) -> v1::actions_client::ActionsClient<Authenticated> {
        v1::actions_client::ActionsClient::with_interceptor(self.channel.clone(), self.bearer())
    }
    pub fn links(&self) -> v1::links_client::LinksClient<Authenticated> {
        v1::links_client::LinksClient::with_interceptor(self.channel.clone(), self.bearer())
    }
    pub fn uploads(&self) -> v1::uploads_client::UploadsClient<Authenticated> {
        v1::uploads_client::UploadsClient::with_interceptor(self.channel.clone(), self.bearer())
    }
    pub fn status(&self) -> v1::cluster_client::ClusterClient<Authenticated> {
        v1::cluster_client::ClusterClient::with_interceptor(self.channel.clone(), self.bearer())
    }
    pub fn tokens(&self) -> v1::tokens_client::TokensClient<Authenticated> {
        v1::tokens_client::TokensClient::with_interceptor(self.channel.clone(), self.bearer())
    }

    pub fn admins(&self) -> v1::admins_client::AdminsClient<Authenticated> {
        v1::admins_client::AdminsClient::with_interceptor(self.channel.clone(), self.bearer())
    }
    pub fn groups(&self) -> v1::groups_client::GroupsClient<Authenticated> {
        v1::groups_client::GroupsClient::with_interceptor(self.channel.clone(), self.bearer())
    }
    pub fn folders(&self) -> v1::folders_client::FoldersClient<Authenticated> {
        v1::folders_client::FoldersClient::with_interceptor(self.channel.clone(), self.bearer())
    }
    pub fn roles(&self) -> v1::roles_client::RolesClient<Authenticated> {
        v1::roles_client::RolesClient::with_interceptor(self.channel.clone(), self.bearer())
    }
    pub fn backups(&self) -> v1::backups_client::BackupsClient<Authenticated> {
        v1::backups_client::BackupsClient::with_interceptor(self.channel.clone(), self.bearer())
    }
    pub fn membership(&self) -> v1::membership_client::MembershipClient<Authenticated> {
        v1::membership_client::MembershipClient::with_interceptor(self.channel.clone(), self.bearer())
    }
    pub fn imports(&self) -> v1::imports_client::ImportsClient<Authenticated> {
        v1::imports_client::ImportsClient::with_interceptor(self.channel.clone(), self.bearer())
    }
    pub fn events(&self) -> v1::events_client::EventsClient<Authenticated> {
        v1::events_client::EventsClient::with_interceptor(self.channel.clone(), self.bearer())
    }

    /// Creates a user over gRPC.
    pub async fn add(&self, username: &str) -> v1::User {
        let request = v1::CreateUserRequest { user: Some(user(username)), ..Default::default() };
        self.users().create_user(request).await.expect("created").into_inner().user.expect("the record")
    }

    /// Makes the cluster accept `count` more writes and then lose its quorum. With `None`, it accepts all writes again.
    pub fn changes_left(&self, count: Option<u32>) {
        *self.cluster.changes_left.lock().expect("no panic while held") = count;
        self.cluster.no_quorum.store(false, std::sync::atomic::Ordering::Release);
    }

    /// Closes a session in the replicated state, as if its SFTP client had disconnected.
    pub fn close(&self, session: SessionId) {
        let id = self.cluster.lease().expect("a lease").number();
        let close = Command::CloseSession(CloseSession {
            session,
            reason: "the client left".into(),
            bytes_uploaded: 0,
            bytes_downloaded: 0,
        });
        self.cluster.local.apply_as(id, "node 1", close).reply.expect("closed");
    }

    /// Opens a session in the replicated state, as if the user had logged in over SFTP.
    pub fn log_in(&self, username: &str) -> SessionId {
        self.cluster.open_session(username)
    }
}

/// Returns a user without a password, because hashing is slow.
pub fn user(username: &str) -> v1::User {
    v1::User {
        username: username.into(),
        permissions: [("/".into(), v1::Permissions { names: vec!["*".into()] })].into(),
        ..Default::default()
    }
}

#[derive(Debug)]
struct InTheClear;

impl flotilla_session::login::Sealer for InTheClear {
    fn seal(&self, _: &str, plain: &flotilla_auth::Secret) -> Result<Vec<u8>, String> {
        Ok(plain.expose().to_vec())
    }
    fn unseal(&self, secret: &flotilla_model::SealedSecret) -> Result<flotilla_auth::Secret, String> {
        Ok(flotilla_auth::Secret::new(secret.sealed.clone()))
    }
}
