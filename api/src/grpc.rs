//! The gRPC adapter: `flotilla.admin.v1`, health and reflection. It shares its listener with REST.

mod actions;
mod automations;
mod backups;
mod cluster;
mod credentials;
mod digest;
mod directories;
mod events;
mod health;
mod imports;
mod links;
mod logins;
mod membership;
mod moves;
mod previews;
mod progress;
mod quotas;
mod records;
mod reply;
mod rule_status;
mod sessions;
mod tokens;
mod uploads;
mod users;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::HeaderMap;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use flotilla_proto::FILE_DESCRIPTOR_SET;
use flotilla_proto::admin::v1;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic_health::pb::health_server::HealthServer;

use self::digest::DigestFilter;
use crate::access::{self};
use crate::authorize::ApiCall;
use crate::error::{ApiError, Code};
use crate::readiness::Readiness;
use crate::service::Service;

/// The maximum size of a request, in bytes.
const MAX_MESSAGE: usize = 1 << 20;

/// Implements all gRPC admin services.
#[derive(Clone)]
struct GrpcAdapter {
    service: Arc<Service>,
    /// Cancelled at shutdown to end open response streams, which would otherwise delay the graceful shutdown.
    shutdown: CancellationToken,
}

/// Builds the gRPC router. Admin calls and reflection require a token, and health checks do not.
pub(crate) fn routes(service: Arc<Service>, readiness: Arc<dyn Readiness>, shutdown: CancellationToken) -> Router {
    let admin = || GrpcAdapter { service: Arc::clone(&service), shutdown: shutdown.clone() };
    let limit = MAX_MESSAGE;
    let routes = Routes::default()
        .add_service(v1::users_server::UsersServer::new(admin()).max_decoding_message_size(limit))
        .add_service(v1::sessions_server::SessionsServer::new(admin()).max_decoding_message_size(limit))
        .add_service(v1::logins_server::LoginsServer::new(admin()).max_decoding_message_size(limit))
        .add_service(v1::previews_server::PreviewsServer::new(admin()).max_decoding_message_size(limit))
        .add_service(v1::quotas_server::QuotasServer::new(admin()).max_decoding_message_size(limit))
        .add_service(v1::moves_server::MovesServer::new(admin()).max_decoding_message_size(limit))
        .add_service(v1::actions_server::ActionsServer::new(admin()).max_decoding_message_size(limit))
        .add_service(v1::automations_server::AutomationsServer::new(admin()).max_decoding_message_size(limit))
        .add_service(v1::directories_server::DirectoriesServer::new(admin()).max_decoding_message_size(limit))
        .add_service(v1::transfer_quotas_server::TransferQuotasServer::new(admin()).max_decoding_message_size(limit))
        .add_service(v1::retention_runs_server::RetentionRunsServer::new(admin()).max_decoding_message_size(limit))
        .add_service(v1::credentials_server::CredentialsServer::new(admin()).max_decoding_message_size(limit))
        .add_service(v1::links_server::LinksServer::new(admin()).max_decoding_message_size(limit))
        .add_service(v1::uploads_server::UploadsServer::new(admin()).max_decoding_message_size(limit))
        .add_service(v1::cluster_server::ClusterServer::new(admin()).max_decoding_message_size(limit))
        .add_service(v1::admins_server::AdminsServer::new(admin()).max_decoding_message_size(limit))
        .add_service(v1::groups_server::GroupsServer::new(admin()).max_decoding_message_size(limit))
        .add_service(v1::folders_server::FoldersServer::new(admin()).max_decoding_message_size(limit))
        .add_service(v1::roles_server::RolesServer::new(admin()).max_decoding_message_size(limit))
        .add_service(v1::events_server::EventsServer::new(admin()).max_decoding_message_size(limit))
        .add_service(v1::tokens_server::TokensServer::new(admin()).max_decoding_message_size(limit))
        .add_service(v1::backups_server::BackupsServer::new(admin()).max_decoding_message_size(limit))
        .add_service(v1::membership_server::MembershipServer::new(admin()).max_decoding_message_size(limit))
        .add_service(v1::imports_server::ImportsServer::new(admin()).max_decoding_message_size(limit))
        .add_service(reflection_v1())
        .add_service(reflection_v1alpha());
    let guarded =
        routes.into_axum_router().reset_fallback().layer(axum::middleware::from_fn_with_state(service, authenticate));
    let guarded = guarded.layer(axum::middleware::map_response(reply::map_tonic_errors));
    let health =
        Routes::new(HealthServer::new(health::Health::new(readiness, shutdown))).into_axum_router().reset_fallback();
    guarded.merge(health)
}

fn reflection() -> tonic_reflection::server::Builder<'static> {
    tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(FILE_DESCRIPTOR_SET)
        // Describes the error details.
        .register_encoded_file_descriptor_set(tonic_types::pb::FILE_DESCRIPTOR_SET)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
}

fn reflection_v1()
-> tonic_reflection::server::v1::ServerReflectionServer<impl tonic_reflection::server::v1::ServerReflection> {
    reflection().build_v1().expect("the descriptor set is checked in and a test reads it")
}

/// Builds the v1alpha reflection service, the only one that older clients support.
fn reflection_v1alpha()
-> tonic_reflection::server::v1alpha::ServerReflectionServer<impl tonic_reflection::server::v1alpha::ServerReflection> {
    reflection().build_v1alpha().expect("the descriptor set is checked in and a test reads it")
}

/// Authenticates and authorizes a call. A call missing from [`access::CALLS`] is always refused.
async fn authenticate(State(service): State<Arc<Service>>, request: Request, next: Next) -> Response {
    let path = request.uri().path().to_owned();
    let verb = access::verb_of_call(&path);
    let call = ApiCall { verb, head: &[path.as_bytes()], timeout: grpc_timeout(request.headers()) };
    let handler = async |mut request: Request| {
        verb.ok_or_else(|| ApiError::new(Code::Unsupported, format!("no such call: {path}")))?;
        request.extensions_mut().insert::<DigestFilter>(DigestFilter::of(&path));
        Ok(next.run(request).await)
    };
    let response = service.serve(call, request, handler).await;
    response.unwrap_or_else(|error| tonic::Status::from(error).into_http::<tonic::body::Body>().into_response())
}

/// Parses the `grpc-timeout` header, which has at most eight digits and a unit.
fn grpc_timeout(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get("grpc-timeout")?.to_str().ok()?;
    let (number, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let number = number.parse::<u32>().ok()?;
    Some(match unit {
        "H" => Duration::from_secs(3_600) * number,
        "M" => Duration::from_secs(60) * number,
        "S" => Duration::from_secs(1) * number,
        "m" => Duration::from_millis(1) * number,
        "u" => Duration::from_micros(1) * number,
        "n" => Duration::from_nanos(1) * number,
        _ => return None,
    })
}
