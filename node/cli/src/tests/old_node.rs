//! Tests the commands against a node with older definitions. A relay serves those, and passes all calls to a real node.

use axum::extract::Request;
use flotilla_cluster::Cluster;
use flotilla_model::level::FEATURE_LEVEL;
use prost::Message;
use prost_reflect::prost_types::FileDescriptorSet;
use tonic::service::Routes;
use tonic::transport::Endpoint;
use tower::ServiceExt;

use super::*;

/// Starts a node that claims to lack the services, methods, fields and enum values with these names.
async fn node_without(names: &[&str]) -> Node {
    let mut definitions = FileDescriptorSet::decode(flotilla_proto::FILE_DESCRIPTOR_SET).unwrap();
    for file in &mut definitions.file {
        file.service.retain(|service| !names.contains(&service.name()));
        for service in &mut file.service {
            service.method.retain(|method| !names.contains(&method.name()));
        }
        for message in &mut file.message_type {
            message.field.retain(|field| !names.contains(&field.name()));
        }
        for one in &mut file.enum_type {
            one.value.retain(|value| !names.contains(&value.name()));
        }
    }
    let reflection = tonic_reflection::server::Builder::configure().register_file_descriptor_set(definitions);

    let mut node = Node::start().await;
    let channel = Endpoint::from_shared(node.endpoint.clone()).unwrap().connect().await.unwrap();
    let relay = async move |request: Request| {
        let mut response = channel.oneshot(request.map(tonic::body::Body::new)).await.unwrap();
        response.headers_mut().remove(flotilla_api::interface::HEADER);
        response
    };
    let routes = Routes::new(reflection.build_v1().unwrap()).into_axum_router().fallback(relay);

    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    node.endpoint = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, routes).into_future());
    node
}

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

const ADD: &str = "user add ann --no-password --allow-certificates";

#[tokio::test]
async fn what_a_node_does_not_know_is_named_and_never_sent() {
    for (unknown, line) in [
        ("portal", format!("{ADD} --portal all")),
        ("ftp_ascii", format!("{ADD} --ftp-ascii off --dry-run")),
        ("read_only", format!("{ADD} --mount docs=/docs:ro")),
        ("names", ADD.into()),
        ("USER_STATUS_DISABLED", format!("{ADD} --disabled")),
        ("Previews", format!("{ADD} --dry-run")),
        ("CreateUser", ADD.into()),
        ("portal", "group add staff --portal all".into()),
        ("no_tls", "user check ann --no-tls".into()),
        ("with_groups", "events --user ann --with-groups".into()),
        ("Automations", "automation list".into()),
    ] {
        let node = node_without(&[unknown]).await;
        let before = node.cluster.state().applied_index();

        let error = node.run(&words(&line)).await.expect_err(&line);

        let text = error.to_string();
        assert!(text.starts_with("this node is too old") && text.contains(unknown), "{line}: {text}");
        assert_eq!((error.code(), error.outcome_unknown), (1, false), "{line}");
        assert_eq!(node.cluster.state().applied_index(), before, "{line}");
    }
}

#[tokio::test]
async fn an_older_node_serves_the_commands_that_it_knows() {
    let node = node_without(&["portal", "Previews"]).await;
    for line in [ADD, "user update ann --disable", "ban add 192.0.2.1", "session list", "events", "cluster status"] {
        node.run(&words(line)).await.expect(line);
    }
    assert_eq!(node.code(&words("user show nobody")).await, failure::NOT_FOUND);
}

#[tokio::test]
async fn the_status_has_the_levels_of_the_cluster_and_of_each_node() {
    let node = Node::start().await;
    let status = value(&node.run(&words("cluster status")).await.unwrap());
    assert_eq!(status["feature_level"], FEATURE_LEVEL);
    assert_eq!(status["nodes"][0]["feature_level"], node.cluster.state().nodes().next().unwrap().known_level());
}
