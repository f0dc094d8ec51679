//! Tests which header names a client's address. The caller is an admin who may come only from loopback.

use std::net::SocketAddr;
use std::sync::Arc;

use flotilla_api::{AddressHeader, ApiServer, Config, Service, TrustedProxies};
use flotilla_model::command::{Put, PutApiKey, WriteCondition};
use flotilla_model::{AdminSpec, Command, Name};
use metrics_exporter_prometheus::PrometheusBuilder;
use sha2::{Digest, Sha256};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_util::sync::CancellationToken;

use crate::cluster::Switched;
use crate::fixture::Reasons;

fn cluster_with_local_admin() -> Arc<Switched> {
    let name = Name::parse("near").expect("a name");
    let spec = AdminSpec { allow_list: vec!["127.0.0.0/8".into()], ..crate::certificates::spec(&["view_status"]) };
    let admin = Put { name: name.clone(), expected: WriteCondition::Absent, spec };
    let key = PutApiKey {
        id: name.clone(),
        expected: WriteCondition::Absent,
        hash: Some(Sha256::digest("secret").into()),
        label: String::new(),
        description: String::new(),
        admin: Some(name),
        expires_at: 0,
    };

    let cluster = Switched::start();
    for command in [Command::PutAdmin(admin), Command::PutApiKey(key)] {
        cluster.local.apply(command).reply.expect("stored");
    }
    cluster
}

async fn listen(trusted: &str, header: AddressHeader) -> SocketAddr {
    crate::lines::install();
    let proxies = TrustedProxies { addresses: vec![trusted.parse().expect("a range")], header };
    let config = Config { proxies, ..Config::new(([127, 0, 0, 1], 0).into()) };
    let service = Arc::new(Service::new(cluster_with_local_admin(), Vec::new()));
    let metrics = PrometheusBuilder::new().build_recorder().handle();
    let server = ApiServer::bind(config, service, Arc::new(Reasons::default()), metrics).await.expect("bound");
    let address = server.address().expect("bound");
    tokio::spawn(server.run(CancellationToken::new()));
    address
}

#[tokio::test]
async fn only_the_configured_header_of_a_trusted_proxy_counts_and_it_is_required() {
    use AddressHeader::{ProxyProtocol, XForwardedFor};
    let (far, near) = ("PROXY TCP4 192.0.2.7 192.0.2.1 9 80\r\n", "PROXY TCP4 127.0.0.1 127.0.0.1 9 80\r\n");
    for (trusted, header, prefix, forwarded, status) in [
        ("127.0.0.1", ProxyProtocol, far, "127.0.0.1", "401"),
        ("127.0.0.1", ProxyProtocol, near, "192.0.2.7", "200"),
        ("127.0.0.1", ProxyProtocol, &format!("{far}{near}"), "", "400"),
        ("127.0.0.1", ProxyProtocol, "", "127.0.0.1", "closed"),
        ("127.0.0.1", XForwardedFor, "", "127.0.0.1, 192.0.2.7", "401"),
        ("127.0.0.1", XForwardedFor, "", "", "400"),
        ("127.0.0.1", XForwardedFor, near, "192.0.2.7", "400"),
        ("127.0.0.2", ProxyProtocol, near, "", "400"),
        ("127.0.0.2", XForwardedFor, "", "192.0.2.7", "200"),
    ] {
        let mut tcp = tokio::net::TcpStream::connect(listen(trusted, header).await).await.expect("connected");
        let headers = format!("Authorization: Bearer near.secret\r\nX-Forwarded-For: {forwarded}");
        let request = format!("{prefix}GET /metrics HTTP/1.0\r\n{headers}\r\n\r\n");
        tcp.write_all(request.as_bytes()).await.expect("sent");
        let mut answer = Vec::new();
        let _ = tcp.read_to_end(&mut answer).await;
        let answer = String::from_utf8_lossy(&answer);
        assert_eq!(answer.get(9..12).unwrap_or("closed"), status, "{header:?} from {trusted}: {request}");
    }
}
