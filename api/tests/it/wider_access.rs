//! Tests that the preview's warnings agree with apply: if a change ends sessions, its reverse makes access wider.

use axum::http::Method;
use flotilla_model::{Rule, Rules};
use serde_json::{Value, json};

use crate::fixture::Server;

/// The changes that need no warning although their reverse ends sessions, as positions in the field's values.
const EXCEPTIONS: [(&str, usize, usize); 4] = [
    // A new mount lifts no restriction.
    ("virtual_folders", 0, 1),
    // Any other subpath ends sessions, also a wider one. So this change is the narrowing one.
    ("virtual_folders", 3, 2),
    // A higher limit opens no further file.
    ("total_data_transfer", 1, 0),
    ("max_upload_file_size", 1, 0),
];

/// Returns a rule's REST field, and values for it. Each value is compared with its neighbours.
fn values(rule: &Rule) -> (&'static str, Value) {
    let mount = |subpath: &str, read_only: bool| json!([{"name": "f", "virtual_path": "/f", "subpath": subpath, "read_only": read_only}]);
    let values = match rule {
        Rule::TransferQuota(_) => return ("total_data_transfer", json!([0, 1])),
        Rule::Mounts(_) => json!([[], mount("a", true), mount("a", false), mount("", false)]),
        Rule::FilePatterns(_) => json!([[], [{"path": "/", "denied_patterns": ["*.exe"]}]]),
        Rule::AccessTimes(_) => json!([[], [{"day_of_week": 1, "from": "08:00", "to": "18:00"}]]),
        Rule::StartDirectory(_) => json!(["", "/in"]),
        Rule::TotalUploadBandwidth(_) | Rule::TotalDownloadBandwidth(_) => json!([0, 100]),
        Rule::Retention(_) => json!([[], [{"path": "/in", "retention": 3}]]),
        Rule::TwoFactorProtocols(_) => json!([[], ["HTTP"], ["HTTP", "SSH"]]),
        Rule::AllowCertificates(_) => json!([false, true]),
        Rule::RequireFtpTls(_) => json!([0, 1]),
        Rule::CheckedBy(_) => json!(["", "ldap", "hook"]),
        Rule::ExternalAuthCacheSeconds(_) => json!([0, 60]),
        Rule::FtpUploadEnd(_) => json!(["", "any"]),
        Rule::FtpTlsReuse(_) => json!(["required", "", "optional"]),
        Rule::UploadMode(_) => json!(["", "whole"]),
        Rule::FtpAscii(_) => json!(["", "on"]),
        Rule::FtpDataAddresses(_) => json!([[], ["192.0.2.0/28"], ["203.0.113.0/24"]]),
        Rule::Portal(_) => json!([[], ["files"], ["files", "links"]]),
        Rule::WebClient(_) => json!([["shares-disabled"], [], ["shares-without-password-disabled"]]),
    };
    (rule.name(), values)
}

fn user(name: &str, field: &str, value: &Value) -> Value {
    let mut user =
        json!({"status": 1, "username": name, "permissions": {"/": ["*"]}, "filters": {"portal": ["files", "links"]}});
    if ["virtual_folders", "total_data_transfer"].contains(&field) {
        user[field] = value.clone();
    } else {
        user["filters"][field] = value.clone();
    }
    user
}

#[tokio::test]
async fn a_change_warns_of_wider_access_exactly_if_its_reverse_ends_sessions() {
    let server = Server::start().await;
    let post = async |path: &str, body: Value| {
        let answer = server.send(Method::POST, path, &body).await;
        assert!(answer.status.is_success(), "{body}: {}", answer.text);
        answer.json()
    };
    post("/folders", json!({"name": "f", "mapped_path": "/srv/files/f"})).await;

    let mut fields = Vec::from_iter(Rules::default().all().iter().map(values));
    fields.extend([
        ("allowed_ip", json!([[], ["192.0.2.0/24"]])),
        ("denied_ip", json!([[], ["203.0.113.0/24"]])),
        ("denied_login_methods", json!([["publickey"], [], ["password-over-SSH"], ["password-over-SSH", "password"]])),
        ("denied_protocols", json!([[], ["HTTP"], ["FTP"], ["SSH"]])),
        ("max_upload_file_size", json!([0, 1_000_000])),
    ]);

    for (field, values) in fields {
        let values = values.as_array().expect("a list");
        let name = |at: usize| format!("{field}{at}");
        for (at, value) in values.iter().enumerate() {
            post("/users", user(&name(at), field, value)).await;
            server.log_in(&name(at));
        }

        let preview = async |from: usize, to: usize| {
            post(&format!("/users/{}/preview", name(from)), user(&name(from), field, &values[to])).await
        };
        for (from, to) in (1..values.len()).flat_map(|at| [(at - 1, at), (at, at - 1)]) {
            let warns = preview(from, to).await["warnings"].to_string().contains("access gets wider");
            let reverse_ends_sessions = !preview(to, from).await["session_ids"][0].is_null();

            let must_warn = reverse_ends_sessions && !EXCEPTIONS.contains(&(field, from, to));
            assert_eq!(warns, must_warn, "{field}: from {} to {}", values[from], values[to]);
        }
    }
}
