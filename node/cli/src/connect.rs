//! Connects to a node's gRPC interface and adds the token to every call.

use std::sync::Arc;
use std::time::Duration;

use flotilla_proto::admin::v1;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};
use tower::{Service, ServiceExt};

use super::Globals;
use super::checked_channel::CheckedChannel;
use super::failure::{CliError, root_cause};
use super::tls;
use crate::Machine;

/// The prefix of an endpoint that is a Unix socket.
pub(super) const UNIX_PREFIX: &str = "unix:";
/// The default endpoint if the local node's socket is not used.
const DEFAULT_ENDPOINT: &str = "http://127.0.0.1:8080";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The client's timeout for a gRPC call. It exceeds the node's own waits for a quorum (two of 10 s), so the node's
/// error arrives first.
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The size limit of a message with events. With long paths or values, 1,000 events exceed gRPC's default of 4 MiB.
const MAX_EVENTS_BYTES: usize = 64 << 20;

/// Adds the bearer token to requests. It holds `None` if a client certificate or the local socket authenticates.
#[derive(Clone)]
pub(super) struct Bearer(Option<MetadataValue<Ascii>>);

impl Bearer {
    /// Builds the header `authorization: SCHEME CREDENTIAL`.
    pub(super) fn new(scheme: &str, credential: &str) -> Result<Bearer, CliError> {
        let mut value: MetadataValue<Ascii> = format!("{scheme} {credential}")
            .parse()
            .map_err(|_| CliError::usage("the admin token contains invalid characters"))?;
        value.set_sensitive(true);
        Ok(Bearer(Some(value)))
    }
}

impl Interceptor for Bearer {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(token) = &self.0 {
            request.metadata_mut().insert("authorization", token.clone());
        }
        Ok(request)
    }
}

pub(super) type AuthenticatedChannel = InterceptedService<CheckedChannel, Bearer>;

/// A connection to a node, from which the gRPC service clients are created.
pub(super) struct Client {
    channel: CheckedChannel,
    bearer: Bearer,
    /// The idempotency key sent with the change that this CLI command makes. A retry with the same id is not applied
    /// twice.
    pub(super) request_id: String,
}

impl Client {
    pub(super) async fn connect(globals: &Globals) -> Result<Client, CliError> {
        Client::connect_as(globals, |endpoint| bearer(endpoint, globals)).await
    }

    /// Connects to the first endpoint that is not `node`. Without such an endpoint, it connects as usual.
    pub(super) async fn connect_to_other_than(node: u64, globals: &Globals) -> Result<Client, CliError> {
        let endpoints = globals.endpoint.as_deref().unwrap_or(DEFAULT_ENDPOINT);
        if !endpoints.contains(',') {
            return Client::connect(globals).await;
        }

        for address in endpoints.split(',') {
            let one = Globals { endpoint: Some(address.trim().to_owned()), ..globals.clone() };
            let Ok(client) = Client::connect(&one).await else { continue };
            let answer = client.cluster().ping(v1::PingRequest {}).await;
            if answer.is_ok_and(|answer| answer.into_inner().node != node) {
                return Ok(client);
            }
        }
        Client::connect(globals).await
    }

    /// Connects with the credential that `bearer` returns for the endpoint.
    pub(super) async fn connect_as(
        globals: &Globals,
        bearer: impl FnOnce(&str) -> Result<Bearer, CliError>,
    ) -> Result<Client, CliError> {
        let endpoint = globals.endpoint.as_deref().unwrap_or(DEFAULT_ENDPOINT);
        let bearer = bearer(endpoint)?;
        let request_id = request_id(globals)?;
        let mut failures = Vec::new();
        for address in endpoint.split(',').map(str::trim).filter(|address| !address.is_empty()) {
            match channel(address, globals).await {
                Ok(channel) => return Ok(Client { channel: CheckedChannel(channel), bearer, request_id }),
                Err(failure) => failures.push(failure),
            }
        }
        Err(CliError::of_all(failures).unwrap_or_else(|| CliError::usage("--endpoint: no address given")))
    }

    pub(super) fn users(&self) -> v1::users_client::UsersClient<AuthenticatedChannel> {
        v1::users_client::UsersClient::with_interceptor(self.channel.clone(), self.bearer.clone())
    }
    pub(super) fn sessions(&self) -> v1::sessions_client::SessionsClient<AuthenticatedChannel> {
        v1::sessions_client::SessionsClient::with_interceptor(self.channel.clone(), self.bearer.clone())
    }
    pub(super) fn directories(&self) -> v1::directories_client::DirectoriesClient<AuthenticatedChannel> {
        v1::directories_client::DirectoriesClient::with_interceptor(self.channel.clone(), self.bearer.clone())
    }
    pub(super) fn previews(&self) -> v1::previews_client::PreviewsClient<AuthenticatedChannel> {
        v1::previews_client::PreviewsClient::with_interceptor(self.channel.clone(), self.bearer.clone())
    }
    pub(super) fn logins(&self) -> v1::logins_client::LoginsClient<AuthenticatedChannel> {
        v1::logins_client::LoginsClient::with_interceptor(self.channel.clone(), self.bearer.clone())
    }
    pub(super) fn quotas(&self) -> v1::quotas_client::QuotasClient<AuthenticatedChannel> {
        v1::quotas_client::QuotasClient::with_interceptor(self.channel.clone(), self.bearer.clone())
    }
    pub(super) fn moves(&self) -> v1::moves_client::MovesClient<AuthenticatedChannel> {
        v1::moves_client::MovesClient::with_interceptor(self.channel.clone(), self.bearer.clone())
    }
    pub(super) fn automations(&self) -> v1::automations_client::AutomationsClient<AuthenticatedChannel> {
        v1::automations_client::AutomationsClient::with_interceptor(self.channel.clone(), self.bearer.clone())
    }
    pub(super) fn actions(&self) -> v1::actions_client::ActionsClient<AuthenticatedChannel> {
        v1::actions_client::ActionsClient::with_interceptor(self.channel.clone(), self.bearer.clone())
    }
    pub(super) fn transfer_quotas(&self) -> v1::transfer_quotas_client::TransferQuotasClient<AuthenticatedChannel> {
        v1::transfer_quotas_client::TransferQuotasClient::with_interceptor(self.channel.clone(), self.bearer.clone())
    }
    pub(super) fn retention_runs(&self) -> v1::retention_runs_client::RetentionRunsClient<AuthenticatedChannel> {
        v1::retention_runs_client::RetentionRunsClient::with_interceptor(self.channel.clone(), self.bearer.clone())
    }
    pub(super) fn credentials(&self) -> v1::credentials_client::CredentialsClient<AuthenticatedChannel> {
        // The list of authorities can hold 17 MB of revocations.
        v1::credentials_client::CredentialsClient::with_interceptor(self.channel.clone(), self.bearer.clone())
            .max_decoding_message_size(32 << 20)
    }
    pub(super) fn links(&self) -> v1::links_client::LinksClient<AuthenticatedChannel> {
        v1::links_client::LinksClient::with_interceptor(self.channel.clone(), self.bearer.clone())
    }
    pub(super) fn uploads(&self) -> v1::uploads_client::UploadsClient<AuthenticatedChannel> {
        v1::uploads_client::UploadsClient::with_interceptor(self.channel.clone(), self.bearer.clone())
    }
    pub(super) fn cluster(&self) -> v1::cluster_client::ClusterClient<AuthenticatedChannel> {
        v1::cluster_client::ClusterClient::with_interceptor(self.channel.clone(), self.bearer.clone())
    }
    pub(super) fn admins(&self) -> v1::admins_client::AdminsClient<AuthenticatedChannel> {
        v1::admins_client::AdminsClient::with_interceptor(self.channel.clone(), self.bearer.clone())
    }
    pub(super) fn groups(&self) -> v1::groups_client::GroupsClient<AuthenticatedChannel> {
        v1::groups_client::GroupsClient::with_interceptor(self.channel.clone(), self.bearer.clone())
    }
    pub(super) fn folders(&self) -> v1::folders_client::FoldersClient<AuthenticatedChannel> {
        v1::folders_client::FoldersClient::with_interceptor(self.channel.clone(), self.bearer.clone())
    }
    pub(super) fn roles(&self) -> v1::roles_client::RolesClient<AuthenticatedChannel> {
        v1::roles_client::RolesClient::with_interceptor(self.channel.clone(), self.bearer.clone())
    }
    pub(super) fn events(&self) -> v1::events_client::EventsClient<AuthenticatedChannel> {
        v1::events_client::EventsClient::with_interceptor(self.channel.clone(), self.bearer.clone())
            .max_decoding_message_size(MAX_EVENTS_BYTES)
    }

    /// Extracts the response of a call that changes the cluster. If the call failed but may have taken effect, the
    /// error explains how to retry safely.
    pub(super) fn changed<T>(&self, answer: Result<tonic::Response<T>, Status>) -> Result<T, CliError> {
        answer.map(tonic::Response::into_inner).map_err(|status| CliError::of_change(status, &self.request_id))
    }

    pub(super) fn backups(&self) -> v1::backups_client::BackupsClient<AuthenticatedChannel> {
        v1::backups_client::BackupsClient::with_interceptor(self.channel.clone(), self.bearer.clone())
    }
    pub(super) fn membership(&self) -> v1::membership_client::MembershipClient<AuthenticatedChannel> {
        v1::membership_client::MembershipClient::with_interceptor(self.channel.clone(), self.bearer.clone())
    }
    pub(super) fn imports(&self) -> v1::imports_client::ImportsClient<AuthenticatedChannel> {
        v1::imports_client::ImportsClient::with_interceptor(self.channel.clone(), self.bearer.clone())
    }
    pub(super) fn tokens(&self) -> v1::tokens_client::TokensClient<AuthenticatedChannel> {
        v1::tokens_client::TokensClient::with_interceptor(self.channel.clone(), self.bearer.clone())
    }
}

/// Returns the local node's socket, which needs no token, if it answers and the caller gave no credentials.
pub(super) fn local_endpoint(globals: &Globals, machine: &Machine) -> Option<String> {
    if globals.token_file.is_some() || globals.cert.is_some() || std::env::var_os("FLOTILLA_TOKEN").is_some() {
        return None;
    }
    let socket = (machine.data_folder)()?.join(flotilla_api::LOCAL_SOCKET);
    std::os::unix::net::UnixStream::connect(&socket).ok().map(|_| format!("{UNIX_PREFIX}{}", socket.display()))
}

async fn channel(address: &str, globals: &Globals) -> Result<Channel, CliError> {
    if let Some(path) = address.strip_prefix(UNIX_PREFIX) {
        return local_channel(path).await;
    }
    let url = if address.contains("://") { address.to_owned() } else { format!("http://{address}") };
    let invalid = |error: String| CliError::usage(format!("--endpoint {address}: {error}"));
    let endpoint = Endpoint::from_shared(url).map_err(|error| invalid(error.to_string()))?;
    let secure = match endpoint.uri().scheme_str() {
        Some("http") => false,
        Some("https") => true,
        _ => return Err(invalid("expected http:// or https://".into())),
    };
    let config = if secure { Some(tls::client_config(globals)?) } else { None };
    let endpoint = endpoint.connect_timeout(CONNECT_TIMEOUT).timeout(CALL_TIMEOUT);
    let connected = match config {
        None => endpoint.connect().await,
        Some(config) => endpoint.connect_with_connector(tower::service_fn(move |uri| dial(uri, config.clone()))).await,
    };
    let channel =
        connected.map_err(|error| CliError::other(format!("{address}: cannot be reached: {}", root_cause(&error))))?;
    if !secure {
        let response = tokio::time::timeout(CONNECT_TIMEOUT, probe_plaintext(channel.clone())).await;
        let response =
            response.map_err(|_| CliError::other(format!("{address}: accepts the connection but does not respond")))?;
        response.map_err(|error| {
            let cause = root_cause(&*error);
            CliError::other(format!(
                "{address}: breaks the connection ({cause}); if it speaks TLS, write https:// before it"
            ))
        })?;
    }
    Ok(channel)
}

/// Checks that the port answers plain HTTP, with any status. Connecting proves little, since a TLS port accepts too.
async fn probe_plaintext(mut channel: Channel) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let request = http::Request::get("/livez").body(tonic::body::Body::empty())?;
    channel.ready().await?.call(request).await?;
    Ok(())
}

/// Connects to the Unix socket in a node's data folder.
async fn local_channel(path: &str) -> Result<Channel, CliError> {
    let path = path.to_owned();
    let cannot = format!("{path}: cannot be reached");
    let dial = tower::service_fn(move |_: http::Uri| {
        let path = path.clone();
        async move { tokio::net::UnixStream::connect(path).await.map(TokioIo::new) }
    });
    let endpoint = Endpoint::from_static("http://localhost").connect_timeout(CONNECT_TIMEOUT).timeout(CALL_TIMEOUT);
    let connected = endpoint.connect_with_connector(dial).await;
    connected.map_err(|error| CliError::other(format!("{cannot}: {}; is the node running?", root_cause(&error))))
}

/// Opens a TCP connection and performs the TLS handshake.
async fn dial(uri: http::Uri, config: Arc<rustls::ClientConfig>) -> std::io::Result<TokioIo<TlsStream<TcpStream>>> {
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']).to_owned();
    let name = rustls::pki_types::ServerName::try_from(host.clone()).map_err(std::io::Error::other)?;
    let connect = async {
        let tcp = TcpStream::connect((host.as_str(), uri.port_u16().unwrap_or(443))).await?;
        tcp.set_nodelay(true)?;
        tokio_rustls::TlsConnector::from(config).connect(name, tcp).await
    };
    let connected = tokio::time::timeout(CONNECT_TIMEOUT, connect).await;
    connected.map_err(|_| std::io::Error::other("no answer in time"))?.map(TokioIo::new)
}

/// Reads the admin token from a file or the environment. The token is never a command-line argument, because all local
/// users can see a process's arguments.
fn bearer(endpoint: &str, globals: &Globals) -> Result<Bearer, CliError> {
    if globals.token_file.is_none() && endpoint.starts_with(UNIX_PREFIX) {
        return Ok(Bearer(None));
    }
    let token = match &globals.token_file {
        Some(path) => {
            let bad = |why: String| CliError::usage(format!("--token-file {}: {why}", path.display()));
            let bytes = std::fs::read(path).map_err(|error| bad(error.to_string()))?;
            flotilla_auth::text::decode(&bytes).map_err(|error| bad(error.to_string()))?.into_owned()
        }
        None => match std::env::var("FLOTILLA_TOKEN") {
            Ok(token) => token,
            Err(_) if globals.cert.is_some() => return Ok(Bearer(None)),
            Err(_) => {
                return Err(CliError::usage(
                    "an admin token is needed: --token-file FILE or the variable FLOTILLA_TOKEN; or --cert and \
                     --key if the nodes accept client certificates. On a running node, root and the service's user \
                     need none",
                ));
            }
        },
    };
    Bearer::new("Bearer", token.trim())
}

fn request_id(globals: &Globals) -> Result<String, CliError> {
    match &globals.request_id {
        None => Ok(uuid::Uuid::now_v7().to_string()),
        Some(given) => match uuid::Uuid::try_parse(given) {
            Ok(id) if id.get_version_num() == 7 => Ok(id.to_string()),
            _ => Err(CliError::usage(format!("--request-id {given}: not a UUIDv7"))),
        },
    }
}
