//! Performs each admin operation over gRPC, for comparison with REST.
#![allow(clippy::needless_update, reason = "what a message holds besides differs by kind")]

use flotilla_api::access::{RecordAction, Verb};
use flotilla_model::RecordKind;
use flotilla_proto::FieldMask;
use flotilla_proto::admin::v1;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tonic::{Request, Status};

use super::{AFTER, LOGIN, SECRET, THERE, basic};
use crate::fixture::Server;

/// Converts a gRPC `UserStatus` to REST's 0 (disabled) or 1 (enabled).
fn status(status: i32) -> i32 {
    status - 1
}

fn mask(fields: &[&str]) -> Option<FieldMask> {
    Some(FieldMask { paths: fields.iter().map(|field| (*field).to_owned()).collect() })
}

pub(super) fn done(result: Option<v1::ChangeResult>) -> Value {
    let result = result.expect("a result");
    json!({"log_index": result.log_index, "unconfirmed": result.unconfirmed_nodes})
}

pub(super) fn with<T>(message: T, credential: &str) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("authorization", credential.parse().expect("ASCII"));
    request
}

/// Builds a JSON object from the listed fields of a gRPC message. Use it for fields that have the same name in REST.
macro_rules! row {
    ($row:expr; $($field:ident),*) => { json!({ $(stringify!($field): $row.$field),* }) };
}

fn user(user: &v1::User) -> Value {
    let mut row = row!(user; username, home_dir, description, email, max_sessions, quota_size, revision, created_at);
    row["status"] = status(user.status).into();
    row
}

fn session(row: &v1::Session) -> Value {
    json!({
        "connection_id": row.id, "username": row.username, "remote_address": row.remote_address,
        "protocol": row.protocol, "login_method": row.login_method, "slots": row.slots,
        "connection_time": row.opened_at, "node": row.node.to_string(),
    })
}

fn node(row: &v1::NodeStatus) -> Value {
    row!(row; id, name, role, state, address, applied_index, admin_address, sftp_address, version)
}

fn quota(row: &v1::Quota) -> Value {
    row!(row; username, home_dir, quota_size, quota_files, used_size, used_files, granted_size, granted_files,
        uncertain, scan_wanted, scanning, scan_wanted_at, scan_started_at, scan_waits_for, scan_forced, last_scan_index)
}

/// Returns the log index of a response that has no `ChangeResult`.
fn log_index<T>(answer: tonic::Response<T>) -> Value {
    let index = answer.metadata().get("flotilla-log-index").expect("an index").to_str().expect("ASCII");
    json!({"log_index": index.parse::<u64>().expect("a number")})
}

fn a_move(row: &v1::Move) -> Value {
    row!(row; username, from, to, stage, paused, error, node, total_size, grace_seconds, keep_files, started_at)
}

fn event(row: &v1::Event) -> Value {
    let change = |change: &v1::FieldChange| row!(change; field, before, after);
    let mut event =
        row!(row; number, log_index, timestamp, kind, actor, source, object_type, object_name, details, resume_token);
    event["changes"] = row.changes.iter().map(change).collect();
    event["hash"] = hex::encode(&row.hash).into();
    event
}

/// Performs the operation `verb` over gRPC, and returns the response as REST-style JSON. Returns `None` if gRPC lacks
/// the operation. `once` is the request id, which may be empty.
pub async fn say(server: &Server, verb: Verb, name: &str, id: &str, once: &str) -> Option<Result<Value, Status>> {
    use Verb::*;
    let named = || name.to_owned();
    let moving = || super::moving(name).to_owned();
    let hash = || Sha256::digest("another text").to_vec();
    let changed = || v1::User { username: named(), description: AFTER.into(), ..crate::fixture::user(name) };
    let answer = match verb {
        Record(act, kind) => return record(server, act, kind, name, once).await,
        CreateUser => {
            let request = v1::CreateUserRequest {
                user: Some(changed()),
                password: Some(SECRET.into()),
                request_id: once.into(),
                ..Default::default()
            };
            server.users().create_user(request).await.map(|answer| done(answer.into_inner().result))
        }
        GetUser => {
            let answer = server.users().get_user(v1::GetUserRequest { username: named(), consistency: 0 }).await;
            answer.map(|answer| user(&answer.into_inner().user.expect("a user")))
        }
        ListUsers => {
            let answer = server.users().list_users(v1::ListUsersRequest::default()).await;
            answer.map(|answer| answer.into_inner().users.iter().map(user).collect())
        }
        ResetPassword => {
            let request = v1::ResetPasswordRequest {
                username: name.into(),
                password: SECRET.into(),
                request_id: once.into(),
                ..Default::default()
            };
            server.users().reset_password(request).await.map(|answer| done(answer.into_inner().result))
        }
        UpdateUser => {
            let request = v1::UpdateUserRequest {
                user: Some(changed()),
                password: Some(SECRET.into()),
                update_mask: mask(&["description", "password"]),
                request_id: once.into(),
                ..Default::default()
            };
            server.users().update_user(request).await.map(|answer| done(answer.into_inner().result))
        }
        DeleteUser => {
            let request = v1::DeleteUserRequest { username: named(), request_id: once.into(), ..Default::default() };
            server.users().delete_user(request).await.map(|answer| done(answer.into_inner().result))
        }
        ListSessions => {
            let answer = server.sessions().list_sessions(v1::ListSessionsRequest::default()).await;
            answer.map(|answer| answer.into_inner().sessions.iter().map(session).collect())
        }
        KillSession => {
            let request = v1::KillSessionRequest { id: id.to_owned(), request_id: once.into(), ..Default::default() };
            server.sessions().kill_session(request).await.map(|answer| done(answer.into_inner().result))
        }
        ListRefusedLogins => {
            let answer = server.logins().list_refused_logins(v1::ListRefusedLoginsRequest::default()).await;
            answer.map(|answer| answer.into_inner()).map(|told| row!(told; total, unanswered_nodes))
        }
        ListHeldAddresses => {
            let answer = server.logins().list_held_addresses(v1::ListHeldAddressesRequest::default()).await;
            answer.map(|answer| answer.into_inner()).map(|told| row!(told; unanswered_nodes))
        }
        ListBans => {
            let answer = server.logins().list_bans(v1::ListBansRequest::default()).await;
            answer.map(|answer| answer.into_inner().bans.iter().map(|ban| row!(ban; description, updated_at)).collect())
        }
        PutBan => {
            let ban = Some(v1::Ban { address: "203.0.113.0/24".into(), safe: true, ..Default::default() });
            let request = v1::PutBanRequest { ban, request_id: once.into(), add: false };
            server.logins().put_ban(request).await.map(|answer| done(answer.into_inner().result))
        }
        DeleteBan => {
            let request = v1::DeleteBanRequest { address: super::listed(name).into(), request_id: once.into() };
            server.logins().delete_ban(request).await.map(|answer| done(answer.into_inner().result))
        }
        ReleaseAddress => {
            let request = v1::ReleaseAddressRequest { address: super::address(name).into(), request_id: once.into() };
            server.logins().release_address(request).await.map(|answer| done(answer.into_inner().result))
        }
        GetQuota => {
            let answer = server.quotas().get_quota(v1::GetQuotaRequest { username: named(), consistency: 0 }).await;
            answer.map(|answer| quota(&answer.into_inner().quota.expect("a quota")))
        }
        StartMove => {
            let (home_dir, request_id) = (super::new_home(name), once.into());
            let request = v1::StartMoveRequest { username: named(), home_dir, request_id, ..Default::default() };
            server.moves().start_move(request).await.map(|answer| done(answer.into_inner().result))
        }
        GetMove => {
            let answer = server.moves().get_move(v1::GetMoveRequest { username: moving() }).await;
            answer.map(|answer| a_move(&answer.into_inner().r#move.expect("a move")))
        }
        ListMoves => {
            let answer = server.moves().list_moves(v1::ListMovesRequest {}).await;
            answer.map(|answer| answer.into_inner().moves.iter().map(a_move).collect())
        }
        PauseMove => {
            let request = v1::PauseMoveRequest { username: moving(), request_id: once.into() };
            server.moves().pause_move(request).await.map(|answer| done(answer.into_inner().result))
        }
        ResumeMove => {
            let request = v1::ResumeMoveRequest { username: moving(), bandwidth: None, request_id: once.into() };
            server.moves().resume_move(request).await.map(|answer| done(answer.into_inner().result))
        }
        CancelMove => {
            let request = v1::CancelMoveRequest { username: moving(), keep_files: false, request_id: once.into() };
            server.moves().cancel_move(request).await.map(|answer| done(answer.into_inner().result))
        }
        ListActions => {
            let answer = server.actions().list_actions(v1::ListActionsRequest::default()).await;
            let action = |row: &v1::Action| row!(row; id, state, action, username, path, timestamp);
            answer.map(|answer| json!({"actions": Value::from_iter(answer.get_ref().actions.iter().map(action))}))
        }
        ResendActions => {
            let request = v1::ChangeActionsRequest { ids: Vec::new(), all: name == THERE, request_id: once.into() };
            server.actions().resend_actions(request).await.map(|answer| done(answer.into_inner().result))
        }
        DismissActions => {
            let request = v1::ChangeActionsRequest { ids: Vec::new(), all: name == THERE, request_id: once.into() };
            server.actions().dismiss_actions(request).await.map(|answer| done(answer.into_inner().result))
        }
        SetUserSetup | SetUserTotp | SetAdminTotp | SetOwnTotp | ListAuthorities | AddAuthority | RemoveAuthority
        | RevokeCertificates | ListBindings | SetBinding => super::credentials::say(server, verb, name, once).await,
        CheckDirectories => super::accounts::check(server, name).await,
        ResetDirectoryUser => super::accounts::reset(server, name, once).await,
        ListUploads => {
            let answer = server.uploads().list_uploads(v1::ListUploadsRequest::default()).await;
            let upload = |row: &v1::Upload| row!(row; username, id, name, kept_size, in_use, modified_at);
            answer.map(|answer| answer.into_inner().uploads.iter().map(upload).collect())
        }
        ListLinks => {
            let answer = server
                .links()
                .list_links(v1::ListLinksRequest { username: super::moving(name).into(), ..Default::default() })
                .await;
            let link = |row: &v1::Link| row!(row; id, kind, path, expires_at, uses, max_uses, has_password, ended);
            answer.map(|answer| answer.into_inner().links.iter().map(link).collect())
        }
        RevokeLink => {
            let request = v1::RevokeLinkRequest {
                username: super::moving(name).into(),
                id: crate::links::ID.into(),
                request_id: once.into(),
            };
            server.links().revoke_link(request).await.map(|answer| done(answer.into_inner().result))
        }
        RemoveUpload => {
            let request = v1::RemoveUploadRequest { username: named(), id: "part".into(), request_id: once.into() };
            server.uploads().remove_upload(request).await.map(|answer| done(answer.into_inner().result))
        }
        ScanQuota => {
            let request = v1::ScanQuotaRequest { username: named(), request_id: once.into(), ..Default::default() };
            server.quotas().scan_quota(request).await.map(|answer| done(answer.into_inner().result))
        }
        ListScans => {
            let answer = server.quotas().list_scans(v1::ListScansRequest {}).await;
            let shown = |row: &v1::Quota| json!({"username": row.username, "start_time": row.scan_wanted_at, "waits_for": row.scan_waits_for});
            answer.map(|answer| answer.into_inner().quotas.iter().map(shown).collect())
        }
        GetStatus => server.status().get_status(v1::GetStatusRequest {}).await.map(|answer| {
            let answer = answer.into_inner();
            let mut shown = row!(answer; cluster_id, leader, term, log_index, applied_index);
            shown["nodes"] = answer.nodes.iter().map(node).collect();
            shown
        }),
        ReadEvents => {
            let answer = server.events().list_events(v1::ListEventsRequest::default()).await;
            answer.map(|answer| {
                let answer = answer.into_inner();
                let mut shown = row!(answer; resume_token, compacted_through, last);
                shown["events"] = answer.events.iter().map(event).collect();
                shown
            })
        }
        Inspect => {
            let answer = server.status().ping(v1::PingRequest {}).await;
            answer.map(|answer| json!({"version": answer.into_inner().version}))
        }
        Login => {
            let mut tokens = v1::tokens_client::TokensClient::new(server.channel.clone());
            let request = v1::LoginRequest { hash: hash(), request_id: once.into(), ..Default::default() };
            tokens.login(with(request, &basic(name))).await.map(|answer| done(answer.into_inner().result))
        }
        Logout => {
            let mut tokens = v1::tokens_client::TokensClient::new(server.channel.clone());
            let bearer = if name == THERE { LOGIN } else { crate::fixture::ROOT };
            let request = with(v1::LogoutRequest { request_id: once.into() }, &format!("Bearer {bearer}"));
            tokens.logout(request).await.map(|answer| done(answer.into_inner().result))
        }
        ChangePassword => {
            let mut tokens = v1::tokens_client::TokensClient::new(server.channel.clone());
            let bearer = format!("Bearer {}", if name == THERE { LOGIN } else { crate::fixture::ROOT });
            let (current_password, new_password) = (SECRET.into(), "another text".into());
            let request = v1::ChangePasswordRequest { current_password, new_password, request_id: once.into() };
            tokens.change_password(with(request, &bearer)).await.map(|answer| done(answer.into_inner().result))
        }
        CreateToken => {
            let token = v1::Token { name: named(), permissions: vec!["view_users".into()], ..Default::default() };
            let request = v1::CreateTokenRequest {
                token: Some(token),
                hash: hash(),
                request_id: once.into(),
                ..Default::default()
            };
            server.tokens().create_token(request).await.map(|answer| done(answer.into_inner().result))
        }
        ListTokens => {
            let answer = server.tokens().list_tokens(v1::ListTokensRequest {}).await;
            let token = |row: &v1::Token| row!(row; name, kind, permissions, admin, created_at, expires_at, revision);
            answer.map(|answer| answer.into_inner().tokens.iter().map(token).collect())
        }
        DeleteToken => {
            let request = v1::DeleteTokenRequest { name: named(), request_id: once.into(), ..Default::default() };
            server.tokens().delete_token(request).await.map(|answer| done(answer.into_inner().result))
        }
        SaveBackup => server.backups().save_backup(v1::SaveBackupRequest::default()).await.map(|_| Value::Null),
        CreateJoinToken => {
            let request = v1::CreateJoinTokenRequest {
                hash: hash(),
                life_seconds: 60,
                request_id: once.into(),
                ..Default::default()
            };
            server.membership().create_join_token(request).await.map(|answer| done(answer.into_inner().result))
        }
        TransferLeadership => {
            let asked = server.membership().transfer_leadership(v1::TransferLeadershipRequest { node: 0 }).await;
            asked.map(log_index)
        }
        AllowRemovals => server.status().allow_removals(v1::AllowRemovalsRequest {}).await.map(|_| json!({})),
        RestoreMarker => {
            let request = v1::RestoreMarkerRequest { storage: "files".into(), force: false };
            server.status().restore_marker(request).await.map(log_index)
        }
        DrainNode => server.membership().drain_node(v1::DrainNodeRequest { node: 1 }).await.map(log_index),
        RemoveNode => {
            let request = v1::RemoveNodeRequest { node: 2, request_id: once.into(), ..Default::default() };
            server.membership().remove_node(request).await.map(|answer| done(answer.into_inner().result))
        }
        ListHostKeys => {
            let answer = server.membership().list_host_keys(v1::ListHostKeysRequest {}).await;
            let key = |row: &v1::HostKey| row!(row; algorithm, fingerprint, public_key);
            answer.map(|answer| answer.into_inner().host_keys.iter().map(key).collect())
        }
        RotateHostKeys => {
            let answer =
                server.membership().rotate_host_keys(v1::RotateHostKeysRequest { request_id: once.into() }).await;
            answer.map(|answer| done(answer.into_inner().result))
        }
        ImportHostKeys => {
            let request = v1::ImportHostKeysRequest { request_id: once.into(), ..Default::default() };
            server.membership().import_host_keys(request).await.map(|answer| done(answer.into_inner().result))
        }
        Import => {
            let base = Some(v1::PlanBase { cluster_id: "local".into(), source: name.into(), ..Default::default() });
            let begun = server.imports().begin_run(v1::BeginRunRequest { base, plan: vec![0; 32], to_create: 0 }).await;
            begun.map(|answer| answer.into_inner().source.map(|source| source.run).into())
        }
        Dump | Load => return None,
    };
    Some(answer)
}

/// Makes the create, get, list, update or delete call for one type of record, as selected by `$act`.
macro_rules! five {
    ($server:ident, $act:ident, $name:ident, $once:ident, $client:ident, $record:expr, $field:ident, $key:ident, $show:expr;
     $create:ident $Create:ident, $get:ident $Get:ident, $list:ident $List:ident $rows:ident,
     $update:ident $Update:ident, $delete:ident $Delete:ident; $($more:ident: $value:expr),*) => {
        match $act {
            RecordAction::Create => {
                let request =
                    v1::$Create { $field: Some($record), request_id: $once.into(), $($more: $value,)* ..Default::default() };
                $server.$client().$create(request).await.map(|answer| done(answer.into_inner().result))
            }
            RecordAction::Get => {
                let answer = $server.$client().$get(v1::$Get { $key: $name.to_owned(), consistency: 0 }).await;
                answer.map(|answer| $show(&answer.into_inner().$field.expect("a record")))
            }
            RecordAction::List => {
                let answer = $server.$client().$list(v1::$List::default()).await;
                answer.map(|answer| answer.into_inner().$rows.iter().map($show).collect())
            }
            RecordAction::Update => {
                let update_mask = mask(&["description"]);
                let request = v1::$Update { $field: Some($record), update_mask, request_id: $once.into(), ..Default::default() };
                $server.$client().$update(request).await.map(|answer| done(answer.into_inner().result))
            }
            RecordAction::Delete => {
                let request = v1::$Delete { $key: $name.to_owned(), request_id: $once.into(), ..Default::default() };
                $server.$client().$delete(request).await.map(|answer| done(answer.into_inner().result))
            }
        }
    };
}

async fn record(
    server: &Server,
    act: RecordAction,
    kind: RecordKind,
    name: &str,
    once: &str,
) -> Option<Result<Value, Status>> {
    let (named, description) = (|| name.to_owned(), || AFTER.to_owned());
    Some(match kind {
        RecordKind::Admin => {
            let permissions = || vec!["view_users".to_owned()];
            let record = v1::Admin {
                username: named(),
                description: description(),
                permissions: permissions(),
                ..Default::default()
            };
            let show = |row: &v1::Admin| {
                let mut shown = row!(row; username, permissions, description, email, role, revision, created_at);
                shown["status"] = status(row.status).into();
                shown
            };
            five!(server, act, name, once, admins, record, admin, username, show;
                create_admin CreateAdminRequest, get_admin GetAdminRequest, list_admins ListAdminsRequest admins,
                update_admin UpdateAdminRequest, delete_admin DeleteAdminRequest;)
        }
        RecordKind::Group => {
            let record = v1::Group { name: named(), description: description(), ..Default::default() };
            let show = |row: &v1::Group| row!(row; name, description, revision, created_at, users);
            five!(server, act, name, once, groups, record, group, name, show;
                create_group CreateGroupRequest, get_group GetGroupRequest, list_groups ListGroupsRequest groups,
                update_group UpdateGroupRequest, delete_group DeleteGroupRequest;)
        }
        RecordKind::Folder => {
            let record = v1::Folder { name: named(), description: description(), ..Default::default() };
            let show = |row: &v1::Folder| row!(row; name, mapped_path, description, revision, created_at, groups);
            five!(server, act, name, once, folders, record, folder, name, show;
                create_folder CreateFolderRequest, get_folder GetFolderRequest, list_folders ListFoldersRequest folders,
                update_folder UpdateFolderRequest, delete_folder DeleteFolderRequest;)
        }
        RecordKind::Role => {
            let record = v1::Role { name: named(), description: description(), ..Default::default() };
            let show = |row: &v1::Role| row!(row; name, description, revision, created_at, admins, users);
            five!(server, act, name, once, roles, record, role, name, show;
                create_role CreateRoleRequest, get_role GetRoleRequest, list_roles ListRolesRequest roles,
                update_role UpdateRoleRequest, delete_role DeleteRoleRequest;)
        }
        RecordKind::ApiKey => {
            let record = v1::ApiKey {
                id: named(),
                name: "a key".into(),
                description: description(),
                admin: THERE.into(),
                ..Default::default()
            };
            let show = |row: &v1::ApiKey| row!(row; id, name, description, admin, expires_at, created_at, revision);
            five!(server, act, name, once, tokens, record, api_key, id, show;
                create_api_key CreateApiKeyRequest, get_api_key GetApiKeyRequest, list_api_keys ListApiKeysRequest api_keys,
                update_api_key UpdateApiKeyRequest, delete_api_key DeleteApiKeyRequest;
                hash: Sha256::digest("another text").to_vec())
        }
        RecordKind::Automation => automation(server, act, name, once).await,
        RecordKind::User | RecordKind::Token | RecordKind::IpListEntry => return None,
    })
}

async fn automation(server: &Server, act: RecordAction, name: &str, once: &str) -> Result<Value, Status> {
    let (mut client, name, request_id) = (server.automations(), name.to_owned(), once.to_owned());
    let (on, names, move_to) = ("arrival".into(), vec![AFTER.into()], "/done".into());
    let automation = Some(v1::Automation { name: name.clone(), on, names, move_to, ..Default::default() });
    let put = v1::PutAutomationRequest { automation, request_id: request_id.clone(), expected_revision: None };
    let changed = match act {
        RecordAction::Get => {
            return Ok(json!(client.get_automation(v1::GetAutomationRequest { name }).await?.get_ref()));
        }
        RecordAction::List => {
            return Ok(json!(
                client.list_automations(v1::ListAutomationsRequest::default()).await?.get_ref().automations
            ));
        }
        RecordAction::Create => client.create_automation(put).await,
        RecordAction::Update => client.update_automation(put).await,
        RecordAction::Delete => {
            client.delete_automation(v1::DeleteAutomationRequest { name, request_id, expected_revision: None }).await
        }
    };
    changed.map(|answer| done(answer.into_inner().result))
}
