//! Runs every admin operation over gRPC and REST on identical clusters, and compares the responses, errors and recorded
//! events.
//!
//! The operations come from the permission tables. Adding a `Verb` without a case in `rest::of` and `grpc::say` is a
//! compile error.

mod accounts;
mod credentials;
mod grpc;
mod rest;

use std::sync::LazyLock;

use base64::Engine;
use flotilla_api::access::{CALLS, RecordAction, Verb};
use flotilla_api::rest::ROUTES;
use flotilla_cluster::Cluster;
use flotilla_model::command::{IssueToken, LoginCommand, Put, PutApiKey, PutNode, PutToken, WriteCondition};
use flotilla_model::{AdminSpec, Command, FolderSpec, GroupSpec, Name, NodeId, RecordKind, RoleSpec, Spec, Status};
use flotilla_proto::admin::v1;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tonic_types::StatusExt;

use crate::fixture::{Server, user};
use crate::http::Answer;

const THERE: &str = "there";
const MOVING: &str = "moving";
const NOWHERE: &str = "nowhere";
/// The `description` that test records have before they are updated.
const BEFORE: &str = "as it was made";
const AFTER: &str = "as it was changed";
/// The password of the test admin, whose name is `there`.
const SECRET: &str = "correct horse";
const LOGIN: &str = "login-text";

static HASH: LazyLock<String> = LazyLock::new(|| flotilla_auth::hash_password(SECRET.as_bytes()).expect("a hash"));

fn basic(name: &str) -> String {
    format!("Basic {}", base64::engine::general_purpose::STANDARD.encode(format!("{name}:{SECRET}")))
}

fn verbs() -> Vec<Verb> {
    let mut verbs: Vec<Verb> = Vec::new();
    let tables = CALLS.iter().map(|(_, verb)| *verb).chain(ROUTES.iter().map(|(.., verb)| *verb));
    tables.for_each(|verb| {
        if !verbs.contains(&verb) {
            verbs.push(verb)
        }
    });
    verbs
}

fn changes(verb: Verb) -> bool {
    use Verb::*;
    match verb {
        Record(act, _) => !matches!(act, RecordAction::Get | RecordAction::List),
        PutBan | DeleteBan | ResetDirectoryUser => true,
        ListBans | CheckDirectories => false,
        SetUserTotp | SetAdminTotp | SetOwnTotp | AddAuthority | RemoveAuthority | RevokeCertificates => true,
        SetUserSetup | SetBinding => true,
        ListAuthorities | ListBindings => false,
        // It changes only a restored cluster.
        AllowRemovals => false,
        ResendActions | DismissActions | RemoveUpload | RevokeLink | ChangePassword | ResetPassword => true,
        ListActions | ListUploads | ListLinks => false,
        CreateUser | UpdateUser | DeleteUser | KillSession | ScanQuota | CreateToken | DeleteToken | Login | Logout
        | ReleaseAddress | Load | CreateJoinToken | TransferLeadership | DrainNode | RemoveNode | RotateHostKeys
        | ImportHostKeys | Import | StartMove | PauseMove | ResumeMove | CancelMove | RestoreMarker => true,
        GetUser | ListUsers | ListSessions | ListRefusedLogins | ListHeldAddresses | GetQuota | ListScans
        | GetStatus | ListTokens | SaveBackup | ReadEvents | Dump | ListHostKeys | Inspect | GetMove | ListMoves => {
            false
        }
    }
}

/// Returns whether `verb` is a change that can be retried under a request id. Calls that bypass the log have no id, and
/// a logout or a new password revokes the token that a retry would need.
fn is_repeatable(verb: Verb) -> bool {
    changes(verb)
        && !matches!(
            verb,
            Verb::TransferLeadership | Verb::DrainNode | Verb::RestoreMarker | Verb::Logout | Verb::ChangePassword
        )
}

/// Starts a cluster with one record of each kind and one open session, and returns the server and the session's id.
/// Every call produces the same log indices, so two such clusters can be compared.
async fn alike() -> (Server, String) {
    let server = Server::start().await;
    fn put<S: Spec>(server: &Server, spec: S) -> u64 {
        let put = Put { name: Name::parse(THERE).expect("a name"), expected: WriteCondition::Absent, spec };
        let done = server.cluster.local.apply(S::put(put));
        done.reply.expect("made");
        done.index
    }
    let description = || BEFORE.to_owned();
    put(&server, RoleSpec { description: description(), ..RoleSpec::default() });
    put(&server, FolderSpec { description: description(), ..FolderSpec::default() });
    put(&server, GroupSpec { description: description(), ..GroupSpec::default() });
    let move_to = Some(flotilla_model::Destination { folder: None, path: "/done".into() });
    let automation = flotilla_model::AutomationSpec {
        names: vec![description()],
        move_to,
        after_seconds: 5,
        digest_seconds: 300,
        ..Default::default()
    };
    put(&server, automation);
    let admin = AdminSpec {
        status: Status::Enabled,
        password_hash: Some(HASH.clone()),
        permissions: vec!["view_users".into()],
        email: String::new(),
        description: description(),
        additional_info: String::new(),
        role: None,
        allow_list: Vec::new(),
        allow_api_key_auth: false,
    };
    let revision = put(&server, admin);
    let apply = |command| server.cluster.local.apply(command).reply.expect("done");
    let name = || Name::parse(THERE).expect("a name");
    apply(Command::IssueToken(IssueToken {
        admin: name(),
        revision,
        hash: Sha256::digest(LOGIN).into(),
        expires_at: u64::MAX,
    }));
    apply(Command::PutApiKey(PutApiKey {
        id: name(),
        expected: WriteCondition::Absent,
        hash: Some(Sha256::digest("a key").into()),
        label: "a key".into(),
        description: description(),
        admin: Some(name()),
        expires_at: 0,
    }));
    apply(Command::PutToken(PutToken {
        name: THERE.into(),
        hash: Sha256::digest("a token").into(),
        permissions: vec!["view_users".into()],
        expires_at: 0,
        replace: false,
    }));
    apply(Command::Login(LoginCommand::AddAuthority { name: name(), public_key: "ssh-ed25519 AAAA".into() }));
    apply(Command::PutNode(PutNode {
        public_key: Vec::new(),
        node: NodeId(2),
        name: "second".into(),
        peer_address: "192.0.2.2:8082".into(),
        admin_address: String::new(),
        sftp_address: String::new(),
    }));
    let ban = v1::Ban { address: listed(THERE).into(), description: description(), ..Default::default() };
    server.logins().put_ban(v1::PutBanRequest { ban: Some(ban), ..Default::default() }).await.expect("listed");
    let there = v1::User { description: BEFORE.into(), ..user(THERE) };
    let request = v1::CreateUserRequest { user: Some(there), ..Default::default() };
    server.users().create_user(request).await.expect("made");
    let session = server.log_in(THERE);
    crate::actions::give_up(&server, session);
    crate::uploads::keep(&server, session, "part", true);
    let scan = v1::ScanQuotaRequest { username: THERE.into(), ..Default::default() };
    server.quotas().scan_quota(scan).await.expect("asked");
    let request = v1::CreateUserRequest { user: Some(user(MOVING)), ..Default::default() };
    server.users().create_user(request).await.expect("made");
    crate::links::make(&server, MOVING);
    credentials::say(&server, Verb::SetBinding, MOVING, "").await.expect("bound");
    let start = v1::StartMoveRequest { username: MOVING.into(), home_dir: new_home(MOVING), ..Default::default() };
    server.moves().start_move(start).await.expect("begun");
    accounts::add_outside_user(&server);
    (server, session.to_string())
}

/// Maps a test case's record name to the username for an operation on file moves or links. `THERE` stands for an
/// existing record, so it maps to a user whose files are being moved. Other names are returned unchanged.
fn moving(name: &str) -> &str {
    if name == THERE { MOVING } else { name }
}

/// Maps a test case's record name to an address that is on the block list, or to one that is not.
fn listed(name: &str) -> &'static str {
    if name == THERE { "198.51.100.1" } else { "198.51.100.2" }
}

fn new_home(name: &str) -> String {
    format!("/srv/files/cold/{name}")
}

/// Maps a test case's record name to the address to unban. `THERE` stands for an existing record, so it maps to a valid
/// IP address. Other names are returned unchanged.
fn address(name: &str) -> &str {
    if name == THERE { "192.0.2.1" } else { name }
}

/// A gRPC or REST response, normalized so that the two can be compared.
#[derive(Debug, PartialEq)]
enum Said {
    Done(Value),
    Refused { code: String, message: String, definite: bool, retryable: bool },
}

async fn over_rest(server: &Server, verb: Verb, name: &str, session: &str) -> Option<Said> {
    Some(send(server, verb, rest::of(verb, name, session)?).await)
}

async fn send(server: &Server, verb: Verb, call: rest::Call) -> Said {
    let body = if call.body.is_null() { String::new() } else { call.body.to_string() };
    let answer = match &call.credential {
        None => server.call(call.method, &call.path, &[], body).await,
        Some(credential) => {
            let path = format!("/api/v2{}", call.path);
            server.bare(call.method, &path, &[("authorization", credential)], body).await
        }
    };
    let body = if verb == Verb::SaveBackup { Value::Null } else { answer.json() };
    if answer.status.is_success() {
        return Said::Done(if changes(verb) { done(&answer, &body) } else { body });
    }
    let text = |field: &str| body[field].as_str().expect("a text").to_owned();
    let truth = |field: &str| body[field].as_bool().expect("a truth");
    Said::Refused {
        code: text("code"),
        message: text("message"),
        definite: truth("definite"),
        retryable: truth("retryable"),
    }
}

fn done(answer: &Answer, body: &Value) -> Value {
    let log_index: u64 = answer.header("flotilla-log-index").parse().expect("an index");
    let unconfirmed = body.get("unconfirmed_nodes").cloned().unwrap_or(json!([]));
    json!({"log_index": log_index, "unconfirmed": unconfirmed})
}

async fn over_grpc(server: &Server, verb: Verb, name: &str, session: &str) -> Option<Said> {
    under(server, verb, name, session, "").await
}

async fn under(server: &Server, verb: Verb, name: &str, session: &str, once: &str) -> Option<Said> {
    grpc::say(server, verb, name, session, once).await.map(normalize)
}

fn normalize(answer: Result<Value, tonic::Status>) -> Said {
    match answer {
        Ok(value) => Said::Done(value),
        Err(status) => {
            let info = status.get_details_error_info().expect("typed details");
            let truth = |fact: &str| info.metadata[fact].parse().expect("a truth");
            Said::Refused {
                code: info.reason.to_lowercase(),
                message: status.message().to_owned(),
                definite: truth("definite"),
                retryable: truth("retryable"),
            }
        }
    }
}

/// Reduces the REST response `shown` to the fields of the gRPC response `model`, for comparison. A field that REST
/// omits matches an empty string or list.
fn like(shown: &Value, model: &Value) -> Value {
    match (shown, model) {
        (Value::Object(_), Value::Object(fields)) => {
            fields.iter().map(|(name, model)| (name.clone(), like(&shown[name], model))).collect()
        }
        (Value::Array(rows), Value::Array(models)) if rows.len() == models.len() => {
            rows.iter().zip(models).map(|(row, model)| like(row, model)).collect()
        }
        (Value::Null, Value::String(text)) if text.is_empty() => model.clone(),
        (Value::Null, Value::Array(rows)) if rows.is_empty() => model.clone(),
        _ => shown.clone(),
    }
}

/// Returns the server's events with sequence numbers greater than `after`. Fields that differ between test runs, such
/// as expiry times, are removed.
async fn history(server: &Server, after: u64, verb: Verb) -> Vec<Value> {
    let request = v1::ListEventsRequest { since: after, ..Default::default() };
    let page = server.events().list_events(request).await.expect("a page").into_inner();
    let shown = |mut event: v1::Event| {
        assert!(!event.actor.is_empty() && event.source.starts_with("127.0.0.1:"), "{verb:?}: by whom? {event:?}");
        event.details.remove("expires_at");
        if verb == Verb::Record(RecordAction::Create, RecordKind::ApiKey) {
            event.object_name.clear();
        }
        let changes = event.changes.iter().map(|change| json!([change.field, change.before, change.after]));
        let changes: Vec<Value> = changes.filter(|change| change[0] != "expires_at").collect();
        json!([event.log_index, event.kind, event.actor, event.object_type, event.object_name, event.details, changes])
    };
    page.events.into_iter().map(shown).collect()
}

/// Returns whether gRPC and REST should give the same result for this case. The exception is creating an API key whose
/// id is taken, because a REST client cannot choose the id.
fn comparable(verb: Verb, name: &str) -> bool {
    !(verb == Verb::Record(RecordAction::Create, RecordKind::ApiKey) && name == THERE)
}

#[test]
fn every_verb_of_a_table_has_a_call_and_none_else() {
    for verb in verbs() {
        let call = rest::of(verb, THERE, "1-2-3");
        assert_eq!(call.is_some(), ROUTES.iter().any(|(.., row)| *row == verb), "{verb:?}");
        if let Some(call) = call {
            let found = flotilla_api::rest::verb_of(call.method.as_str(), call.route);
            assert_eq!(found, Some(verb), "{} {}", call.method, call.route);
        }
    }
}

#[tokio::test]
async fn either_interface_says_and_does_the_same_for_every_verb() {
    let mut compared = 0;
    for verb in verbs() {
        for name in [THERE, NOWHERE] {
            let (one, session) = alike().await;
            let session = if name == THERE { session } else { "1-2-3".to_owned() };
            let before = one.cluster.state().last_event_number();
            let grpc = over_grpc(&one, verb, name, &session).await;
            // Reads use the same cluster for both interfaces.
            let other = if changes(verb) { Some(alike().await.0) } else { None };
            let second = other.as_ref().unwrap_or(&one);
            let rest = over_rest(second, verb, name, &session).await;
            let has_grpc = !matches!(verb, Verb::Dump | Verb::Load);
            assert_eq!(grpc.is_some(), has_grpc && CALLS.iter().any(|(_, row)| *row == verb), "{verb:?}");
            let (Some(grpc), Some(mut rest)) = (grpc, rest) else { continue };
            if !comparable(verb, name) {
                continue;
            }
            if let (Said::Done(shown), Said::Done(model)) = (&rest, &grpc) {
                rest = Said::Done(like(shown, model));
            }
            assert_eq!(rest, grpc, "{verb:?} of {name}: REST, then gRPC");
            if other.is_some() {
                let told = (history(&one, before, verb).await, history(second, before, verb).await);
                assert_eq!(told.1, told.0, "{verb:?} of {name}: REST, then gRPC");
            }
            compared += 1;
        }
    }
    assert!(compared >= 2 * 35, "{compared} comparisons");
}

#[tokio::test]
async fn every_change_is_told_with_who_and_from_where_and_what_was_before_and_after_and_no_secret() {
    for verb in verbs().into_iter().filter(|verb| changes(*verb)) {
        let creates = matches!(verb, Verb::CreateUser | Verb::CreateToken | Verb::Record(RecordAction::Create, _));
        let updates = matches!(verb, Verb::UpdateUser | Verb::Record(RecordAction::Update, _));
        let deletes = matches!(verb, Verb::DeleteUser | Verb::DeleteToken | Verb::Record(RecordAction::Delete, _));
        let name = if creates || verb == Verb::Load { NOWHERE } else { THERE };
        let (server, session) = alike().await;
        let before = server.cluster.state().last_event_number();
        let said = match over_grpc(&server, verb, name, &session).await {
            Some(said) => Some(said),
            None => over_rest(&server, verb, name, &session).await,
        };
        assert!(matches!(said, Some(Said::Done(_))), "{verb:?}: {said:?}");
        let request = v1::ListEventsRequest { since: before, ..Default::default() };
        let events = server.events().list_events(request).await.expect("a page").into_inner().events;
        assert!(!events.is_empty(), "{verb:?} left no trace");
        let by = if matches!(verb, Verb::Login | Verb::Logout | Verb::ChangePassword | Verb::SetOwnTotp) {
            "admin there"
        } else {
            "admin token root"
        };
        let secrets = [SECRET, LOGIN, HASH.as_str(), "argon2", "another text"];
        let hashes = ["another text", LOGIN].map(|text| hex::encode(Sha256::digest(text)));
        for event in &events {
            assert_eq!(event.actor, by, "{verb:?}: {event:?}");
            assert!(event.source.starts_with("127.0.0.1:"), "{verb:?}: {event:?}");
            let text = format!("{:?} {:?} {}", event.changes, event.details, event.object_name);
            let told = secrets.iter().find(|secret| text.contains(**secret));
            assert_eq!(told, None, "{verb:?} tells a secret: {text}");
            assert!(!hashes.iter().any(|hash| text.contains(hash.as_str())), "{verb:?} tells a hash: {text}");
        }
        let said: Vec<_> = events.iter().flat_map(|event| &event.changes).collect();
        let any = |is: &dyn Fn(&v1::FieldChange) -> bool| said.iter().any(|change| is(change));
        if creates {
            assert!(any(&|change| !change.after.is_empty()) && !any(&|change| !change.before.is_empty()), "{said:?}");
        }
        if updates {
            let shown = (format!("{BEFORE:?}"), format!("{AFTER:?}"));
            let is = |change: &v1::FieldChange| {
                // An automation has no description, and a pattern stands for it.
                let [before, after] = [&change.before, &change.after].map(|text| text.trim_matches(['[', ']']));
                ["description", "names"].contains(&change.field.as_str()) && (before, after) == (&shown.0, &shown.1)
            };
            assert!(any(&is), "{verb:?}: {said:?}");
        }
        if deletes {
            assert!(any(&|change| !change.before.is_empty()) && !any(&|change| !change.after.is_empty()), "{said:?}");
        }
    }
}

#[tokio::test]
async fn every_change_repeated_under_its_id_answers_the_same_and_does_nothing_twice() {
    for verb in verbs().into_iter().filter(|verb| is_repeatable(*verb)) {
        if rest::of(verb, THERE, "").is_none() {
            continue;
        }
        // A call that returns a secret refuses to return it again.
        let shows_a_secret = matches!(
            verb,
            Verb::Login
                | Verb::CreateToken
                | Verb::CreateJoinToken
                | Verb::Record(RecordAction::Create, RecordKind::ApiKey)
        );
        let creates = matches!(verb, Verb::CreateUser | Verb::CreateToken | Verb::Record(RecordAction::Create, _));
        let (server, session) = alike().await;
        let call = rest::of(verb, if creates { NOWHERE } else { THERE }, &session).expect("a call");
        let id = uuid::Uuid::now_v7().to_string();
        let root = format!("Bearer {}", crate::fixture::ROOT);
        let credential = call.credential.clone().unwrap_or(root);
        let headers = [("authorization", credential.as_str()), ("flotilla-request-id", id.as_str())];
        let ask = async || {
            let body = if call.body.is_null() { String::new() } else { call.body.to_string() };
            server.bare(call.method.clone(), &format!("/api/v2{}", call.path), &headers, body).await
        };
        let first = ask().await;
        assert!(first.status.is_success(), "{verb:?}: {}", first.text);
        assert_eq!(first.header("flotilla-request-id"), id, "{verb:?}");
        let told = server.cluster.state().last_event_number();
        let second = ask().await;
        // A removal reseals the secrets every time.
        if verb != Verb::RemoveNode {
            assert_eq!(server.cluster.state().last_event_number(), told, "{verb:?} was done twice");
        }
        assert_eq!(second.header("flotilla-request-id"), id, "{verb:?}");
        assert_eq!(second.header("flotilla-log-index"), first.header("flotilla-log-index"), "{verb:?}");
        if shows_a_secret {
            assert_eq!(first.header("cache-control"), "no-store", "{verb:?}");
            assert_eq!((second.status.as_u16(), &second.json()["code"]), (409, &json!("already_exists")), "{verb:?}");
            assert!(second.json()["message"].as_str().expect("a text").contains("not shown again"), "{verb:?}");
        } else {
            assert_eq!((second.status, &second.text), (first.status, &first.text), "{verb:?}");
        }
    }
}

/// Sending any gRPC write twice with one request id returns the same response and applies it once. Unlike in REST, this
/// includes creating tokens and keys, because the client generates their secrets.
#[tokio::test]
async fn every_change_repeated_over_grpc_answers_the_same_and_does_nothing_twice() {
    // The code in `SetOwnTotp` can change between the two calls.
    for verb in
        verbs().into_iter().filter(|verb| is_repeatable(*verb) && !matches!(verb, Verb::Load | Verb::SetOwnTotp))
    {
        let creates = matches!(verb, Verb::CreateUser | Verb::CreateToken | Verb::Record(RecordAction::Create, _));
        let name = if creates { NOWHERE } else { THERE };
        let (server, session) = alike().await;
        let id = uuid::Uuid::now_v7().to_string();
        let first = under(&server, verb, name, &session, &id).await;
        assert!(matches!(first, Some(Said::Done(_))), "{verb:?}: {first:?}");
        let told = server.cluster.state().last_event_number();
        let second = under(&server, verb, name, &session, &id).await;
        assert_eq!(second, first, "{verb:?}");
        // A removal reseals the secrets every time, because that may be the reason for the retry.
        if verb != Verb::RemoveNode {
            assert_eq!(server.cluster.state().last_event_number(), told, "{verb:?} was done twice");
        }
    }
}

#[tokio::test]
async fn a_key_and_a_token_are_deleted_and_changed_on_the_revision_that_was_read() {
    let (server, _) = alike().await;
    let etag = server.get("/apikeys/there").await.header("etag").to_owned();
    let revision: u64 = etag.trim_matches('"').parse().expect("a revision");
    let body = json!({"name": "renamed", "scope": 1, "admin": "there"}).to_string();
    let put = async |etag: &str| {
        server
            .call(axum::http::Method::PUT, "/apikeys/there", &[("if-match", etag)], body.clone())
            .await
            .status
            .as_u16()
    };
    assert_eq!((put("\"1\"").await, put(&etag).await, put(&etag).await), (412, 200, 412));
    let delete = async |expected_revision: u64| {
        let expected_revision = Some(expected_revision);
        let request = v1::DeleteApiKeyRequest { id: THERE.into(), expected_revision, ..Default::default() };
        server.tokens().delete_api_key(request).await.map_err(|status| status.code()).map(|_| ())
    };
    assert_eq!(delete(revision).await, Err(tonic::Code::Aborted), "it was changed since");
    let old = [("if-match", etag.as_str())];
    let old = server.call(axum::http::Method::DELETE, "/apikeys/there", &old, "").await;
    assert_eq!(old.status.as_u16(), 412, "over REST too");
    let now = server.get("/apikeys/there").await.json()["revision"].as_u64().expect("a revision");
    assert_eq!(delete(now).await, Ok(()));

    let tokens = server.tokens().list_tokens(v1::ListTokensRequest {}).await.expect("listed").into_inner().tokens;
    let revision = tokens.iter().find(|token| token.name == THERE).expect("the token").revision;
    let delete = async |expected_revision: u64| {
        let expected_revision = Some(expected_revision);
        let request = v1::DeleteTokenRequest { name: THERE.into(), expected_revision, ..Default::default() };
        server.tokens().delete_token(request).await.map_err(|status| status.code()).map(|_| ())
    };
    assert_eq!(delete(revision - 1).await, Err(tonic::Code::Aborted));
    assert_eq!(delete(revision).await, Ok(()));
}
