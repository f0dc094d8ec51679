//! Tests the admin listener's health, metrics and reflection endpoints, and which addresses it may bind to.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::{Method, StatusCode};
use flotilla_api::{ApiServer, Config, Service};
use metrics_exporter_prometheus::PrometheusBuilder;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio_stream::StreamExt;
use tokio_util::sync::CancellationToken;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;
use tonic_reflection::pb::v1::ServerReflectionRequest;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;

use crate::cluster::Switched;
use crate::fixture::{ROOT, Reasons, Server, bind};

#[tokio::test]
async fn readiness_tells_its_reasons_to_anybody_and_liveness_is_another_thing() {
    let server = Server::start().await;
    let get = async |path: &'static str| server.bare(Method::GET, path, &[], Body::empty()).await;
    assert_eq!(get("/livez").await.status, StatusCode::OK);
    assert_eq!(get("/healthz").await.text, "ok");
    let ready = get("/readyz").await;
    assert_eq!((ready.status, ready.json()), (StatusCode::OK, json!({"ready": true, "reasons": []})));
    *server.readiness.0.lock().expect("no panic") = vec!["draining".into()];
    assert_eq!(get("/healthz").await.status, StatusCode::SERVICE_UNAVAILABLE);
    let busy = get("/readyz").await;
    assert_eq!(busy.status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(busy.json(), json!({"ready": false, "reasons": ["draining"]}));
    assert_eq!(get("/livez").await.status, StatusCode::OK);
}

#[tokio::test]
async fn the_metrics_need_a_token_on_loopback_too() {
    let server = Server::start().await;
    let bearer = format!("Bearer {ROOT}");

    let without = server.bare(Method::GET, "/metrics", &[], Body::empty()).await;
    let with = server.bare(Method::GET, "/metrics/", &[("authorization", &bearer)], Body::empty()).await;

    assert_eq!([without.status, with.status], [StatusCode::UNAUTHORIZED, StatusCode::OK]);
}

#[tokio::test]
async fn grpc_health_follows_readiness_without_a_token() {
    let server = Server::start().await;
    let mut health = HealthClient::new(server.channel.clone());
    let whole = HealthCheckRequest { service: String::new() };
    let mut watched = health.watch(whole.clone()).await.expect("watching").into_inner();
    let mut next = async || watched.next().await.expect("an answer").expect("no error").status();
    assert_eq!(next().await, ServingStatus::Serving);
    *server.readiness.0.lock().expect("no panic") = vec!["draining".into()];
    assert_eq!(health.check(whole).await.expect("an answer").into_inner().status(), ServingStatus::NotServing);
    assert_eq!(next().await, ServingStatus::NotServing);
    let named = HealthCheckRequest { service: "flotilla.admin.v1.Users".into() };
    health.check(named).await.expect("a service of this listener");
    let unknown = HealthCheckRequest { service: "flotilla.admin.v1.Nothing".into() };
    assert_eq!(health.check(unknown).await.expect_err("unknown").code(), tonic::Code::NotFound);
}

#[tokio::test]
async fn a_watcher_does_not_keep_a_stopping_listener() {
    let mut server = Server::start().await;
    let mut health = HealthClient::new(server.channel.clone());
    let mut watched = health.watch(HealthCheckRequest::default()).await.expect("watching").into_inner();
    watched.next().await.expect("an answer").expect("no error");
    server.stop.cancel();
    assert!(watched.next().await.is_none(), "the stream ends");
    (&mut server.running).await.expect("no panic").expect("no error");
}

/// A REST request over the Unix socket succeeds without a token, as in
/// `curl --unix-socket DATA/admin.sock http://localhost/api/v2/users`.
#[tokio::test]
async fn the_local_socket_speaks_rest_too_and_asks_for_no_token() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("admin.sock");
    let config = Config { local: Some(path.clone()), ..Config::new(([127, 0, 0, 1], 0).into()) };
    let service = Arc::new(Service::new(Switched::start(), vec![]));
    let metrics = PrometheusBuilder::new().build_recorder().handle();
    let server = ApiServer::bind(config, service, Arc::new(Reasons::default()), metrics).await.expect("bound");
    let stop = CancellationToken::new();
    let running = tokio::spawn(server.run(stop.clone()));
    let mut socket = tokio::net::UnixStream::connect(&path).await.expect("connected");
    let asked = b"GET /api/v2/users/ HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n";
    socket.write_all(asked).await.expect("sent");
    let mut answer = String::new();
    socket.read_to_string(&mut answer).await.expect("an answer");
    assert!(answer.starts_with("HTTP/1.1 200 OK") && answer.ends_with("\r\n\r\n[]"), "{answer}");
    stop.cancel();
    running.await.expect("no panic").expect("ended well");
}

#[tokio::test]
async fn reflection_lists_the_services_to_those_with_a_token() {
    let server = Server::start().await;
    let bearer = move |mut request: tonic::Request<()>| {
        request.metadata_mut().insert("authorization", format!("Bearer {ROOT}").parse().expect("ASCII"));
        Ok(request)
    };
    let mut reflection = ServerReflectionClient::with_interceptor(server.channel.clone(), bearer);
    // The details of errors can be read, too.
    let asked = [
        MessageRequest::ListServices(String::new()),
        MessageRequest::FileContainingSymbol("google.rpc.ErrorInfo".into()),
    ];
    let asked = asked.map(|one| ServerReflectionRequest { host: String::new(), message_request: Some(one) });
    let mut answers = reflection.server_reflection_info(tokio_stream::iter(asked)).await.expect("answers").into_inner();
    let answer = answers.next().await.expect("one").expect("no error");
    let Some(MessageResponse::ListServicesResponse(list)) = answer.message_response else { panic!("{answer:?}") };
    let names: Vec<_> = list.service.iter().map(|service| service.name.as_str()).collect();
    for service in ["Users", "Sessions", "Quotas", "Cluster", "Tokens"] {
        assert!(names.contains(&format!("flotilla.admin.v1.{service}").as_str()), "{names:?}");
    }
    let answer = answers.next().await.expect("another").expect("no error");
    assert!(matches!(answer.message_response, Some(MessageResponse::FileDescriptorResponse(_))), "{answer:?}");
}

#[tokio::test]
async fn without_tls_it_listens_on_loopback_only() {
    let error = bind(Switched::start(), ([0, 0, 0, 0], 0).into(), None).await.err().expect("refused");
    assert!(error.to_string().contains("admin.listen 0.0.0.0:0"), "{error}");
    let taken = Server::start().await;
    let error = bind(Switched::start(), taken.address, None).await.err().expect("occupied");
    assert!(error.to_string().contains(&taken.address.to_string()), "{error}");
}

async fn connect_from(last: u8, to: SocketAddr) -> TcpStream {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.bind((Ipv4Addr::new(127, 0, 0, last), 0).into()).expect("a loopback address");
    socket.connect(to).await.expect("connected")
}

/// Requests `/readyz` over a new connection from the loopback address that ends in `last`, and returns the raw
/// response.
async fn ready_from(last: u8, to: SocketAddr) -> String {
    let ask = async {
        let mut stream = connect_from(last, to).await;
        stream.write_all(b"GET /readyz HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").await.expect("asked");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.expect("answered");
        answer
    };
    // Stay below the idle timeouts (2 s on the health port, 10 s on the admin port), so that only eviction can help.
    tokio::time::timeout(Duration::from_millis(1_500), ask).await.expect("in time")
}

/// One client opens more connections than the limit, and sends nothing or half a request on them. A new connection must
/// still get a prompt response.
#[tokio::test]
async fn whoever_holds_all_connections_keeps_nobody_out() {
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }).expect("more descriptors");
    let free = std::net::TcpListener::bind("127.0.0.1:0").and_then(|free| free.local_addr()).expect("a free port");
    let config = Config { health: Some(free), ..Config::new(([127, 0, 0, 1], 0).into()) };
    let service = std::sync::Arc::new(Service::new(Switched::start(), Vec::new()));
    let metrics = PrometheusBuilder::new().build_recorder().handle();
    let server = ApiServer::bind(config, service, std::sync::Arc::new(Reasons::default()), metrics).await;
    let server = server.expect("bound");
    let admin = server.address().expect("bound");
    let stop = CancellationToken::new();
    let running = tokio::spawn(server.run(stop.clone()));
    for (to, head) in [(free, ""), (free, "GET /readyz HTTP/1.1\r\n"), (admin, "GET /readyz HTTP/1.1\r\n")] {
        let mut held = Vec::new();
        for _ in 0..1_030 {
            let mut stream = connect_from(1, to).await;
            stream.write_all(head.as_bytes()).await.expect("written");
            held.push(stream);
        }
        for source in [2, 1] {
            let answer = ready_from(source, to).await;
            assert!(answer.starts_with("HTTP/1.1 200") && answer.contains("content-length"), "{answer}");
        }
    }
    stop.cancel();
    running.await.expect("no panic").expect("no error");
}
