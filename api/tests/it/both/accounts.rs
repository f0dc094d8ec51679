//! Compares the calls for directories, folder scans, retention and transfer quotas. Most have no `Verb` of their own.

use axum::http::Method;
use flotilla_api::access::Verb;
use flotilla_cluster::Cluster;
use flotilla_model::command::{AnswerWrite, DirectoryAnswer, DirectoryCommand, IdentifiedAnswer, UpdateUser};
use flotilla_model::{Command, Retention, Root, Rule, UserPatch, Username};
use flotilla_proto::admin::v1;
use serde_json::{Value, json};
use tonic::{Request, Status};

use super::grpc::{done, with};
use super::{AFTER, NOWHERE, Said, THERE, alike, changes, history, like, normalize, rest, send};
use crate::fixture::{ROOT, Server};

/// The name of a directory's user, and of a mounted folder.
const OUTSIDE: &str = "outside";

/// Maps a test case's record name to a directory's user, or to no user.
pub fn outside(name: &str) -> &str {
    if name == THERE { OUTSIDE } else { name }
}

/// Adds a directory's user who has a retention rule, and edits it as an admin would.
pub fn add_outside_user(server: &Server) {
    let name = |text: &str| Username::parse(text).expect("a name");
    let apply = |command| server.cluster.local.apply(command).reply.expect("done");
    let mut spec = server.cluster.state().user(&name(THERE)).expect("a user").spec();
    spec.home = Root::new(spec.home.storage.clone(), OUTSIDE).expect("a home");
    let retention = Retention { path: "/in".into(), hours: 1, delete_empty_dirs: false };
    spec.rules.extend([Rule::CheckedBy("staff".into()), Rule::Retention(vec![retention])]);
    let answer = DirectoryAnswer {
        directory: "staff".into(),
        username: name(OUTSIDE),
        expected_revision: None,
        spec,
        sealed: None,
    };
    let given = answer.spec.clone();
    let identified = IdentifiedAnswer { answer, entry: None, cases: Vec::new(), credentials: Default::default() };
    apply(Command::Directory(DirectoryCommand::Write(AnswerWrite { identified, given, mapped: None }.into())));
    let patch = UserPatch { description: Some(AFTER.into()), ..UserPatch::default() };
    apply(Command::UpdateUser(UpdateUser { username: name(OUTSIDE), expected_revision: None, patch }));
}

fn as_root<T>(message: T) -> Request<T> {
    with(message, &format!("Bearer {ROOT}"))
}

pub async fn reset(server: &Server, name: &str, once: &str) -> Result<Value, Status> {
    let request = v1::ResetDirectoryUserRequest { username: outside(name).into(), request_id: once.into() };
    let mut client = v1::directories_client::DirectoriesClient::new(server.channel.clone());
    Ok(done(client.reset_directory_user(as_root(request)).await?.into_inner().result))
}

pub async fn check(server: &Server, name: &str) -> Result<Value, Status> {
    let mut client = v1::directories_client::DirectoriesClient::new(server.channel.clone());
    let answer = client.check_directories(as_root(v1::CheckDirectoriesRequest { username: name.into() })).await?;
    Ok(answer.into_inner().findings.iter().map(|row| json!({"directory": row.directory})).collect())
}

#[derive(Clone, Copy, Debug)]
enum Call {
    ScanFolder,
    ListFolderScans,
    SetTransfer,
    GetTransfer,
    StartRetention,
    GetRetention,
}

/// Each read follows the change that it shows.
const CALLS: [(Call, Method, &str); 6] = [
    (Call::ScanFolder, Method::POST, "/quotas/folders/{name}/scan"),
    (Call::ListFolderScans, Method::GET, "/quotas/folders/scans"),
    (Call::SetTransfer, Method::PUT, "/quotas/users/{username}/transfer-usage"),
    (Call::GetTransfer, Method::GET, "/quotas/users/{username}/transfer-usage"),
    (Call::StartRetention, Method::POST, "/users/{username}/retention"),
    (Call::GetRetention, Method::GET, "/users/{username}/retention"),
];

fn transferred(upload: u64, download: u64) -> Value {
    json!({"used_upload_data_transfer": upload, "used_download_data_transfer": download})
}

async fn say(server: &Server, call: Call, name: &str) -> Result<Value, Status> {
    let mut folders = v1::folders_client::FoldersClient::new(server.channel.clone());
    let mut quotas = v1::transfer_quotas_client::TransferQuotasClient::new(server.channel.clone());
    let mut runs = v1::retention_runs_client::RetentionRunsClient::new(server.channel.clone());
    let username = name.to_owned();
    Ok(match call {
        Call::ScanFolder => {
            let request = v1::ScanFolderRequest { name: name.into(), ..Default::default() };
            done(folders.scan_folder(as_root(request)).await?.into_inner().result)
        }
        Call::ListFolderScans => {
            let scans = folders.list_folder_scans(as_root(v1::ListFolderScansRequest {})).await?.into_inner().scans;
            scans.iter().map(|scan| json!({"name": scan.name, "waits_for": scan.waits_for})).collect()
        }
        Call::SetTransfer => {
            let request = v1::SetTransferUsageRequest {
                username,
                used_upload_bytes: 5,
                used_download_bytes: 7,
                ..Default::default()
            };
            done(quotas.set_transfer_usage(as_root(request)).await?.into_inner().result)
        }
        Call::GetTransfer => {
            let used = quotas.get_transfer_usage(as_root(v1::GetTransferUsageRequest { username })).await?.into_inner();
            transferred(used.used_upload_bytes, used.used_download_bytes)
        }
        Call::StartRetention => {
            let request = v1::StartRetentionRunRequest { username, ..Default::default() };
            done(runs.start_retention_run(as_root(request)).await?.into_inner().result)
        }
        Call::GetRetention => {
            let run = runs.get_retention_run(as_root(v1::GetRetentionRunRequest { username })).await?.into_inner();
            json!({"state": run.state, "node": run.node, "files": run.files, "error": run.error})
        }
    })
}

async fn with_mounted_folder() -> Server {
    let server = alike().await.0;
    let folder = json!({"name": OUTSIDE, "mapped_path": "/srv/files/shared"});
    let mounts = json!([{"name": OUTSIDE, "virtual_path": "/shared"}]);
    let user = json!({"username": "mounter", "permissions": {"/": ["*"]}, "virtual_folders": mounts});
    for (path, record) in [("/folders", folder), ("/users", user)] {
        let answer = server.send(Method::POST, path, &record).await;
        assert!(answer.status.is_success(), "{}", answer.text);
    }
    server
}

#[tokio::test]
async fn either_interface_says_and_does_the_same_for_scans_retention_and_transfer_quotas() {
    let (one, other) = (with_mounted_folder().await, with_mounted_folder().await);
    for (call, method, route) in CALLS {
        let verb: Verb = flotilla_api::rest::verb_of(method.as_str(), route).expect("a route");
        for name in [OUTSIDE, NOWHERE] {
            let before = one.cluster.state().last_event_number();
            let body = if method == Method::PUT { transferred(5, 7) } else { Value::Null };
            let rest = send(&other, verb, rest::call(method.clone(), route, name, body).expect("a call")).await;
            match (rest, normalize(say(&one, call, name).await)) {
                (Said::Done(shown), Said::Done(model)) => assert_eq!(like(&shown, &model), model, "{call:?}"),
                (rest, grpc) => assert_eq!((name, rest), (NOWHERE, grpc), "{call:?}"),
            }
            if changes(verb) {
                assert_eq!(history(&other, before, verb).await, history(&one, before, verb).await, "{call:?}");
            }
        }
    }
}
