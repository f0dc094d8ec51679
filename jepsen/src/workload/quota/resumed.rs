//! A client that interrupts its uploads and resumes them through any node and protocol, at the size that it is shown.

use std::time::Duration;

use anyhow::{Context, Result};
use rand::RngExt;
use russh_sftp::client::error::Error;
use russh_sftp::protocol::{FileAttributes, OpenFlags, StatusCode};
use serde_json::json;
use tokio::time::timeout;

use super::{Client, PRIVATE_FOLDER, STEP, Session, World, at, ssh};
use crate::admin::AdminRequest;
use crate::check::archive::UNANSWERED;
use crate::client::Sftp;
use crate::client::ftps::Ftps;
use crate::client::https::{Https, Request};
use crate::content::content;
use crate::workload::ftps;

/// How long an upload stays open before it is interrupted. This is long enough for the server to keep it for resuming.
const OPEN_TIME: Duration = Duration::from_millis(1_500);
const SESSIONS: usize = 6;

/// Runs a client that keeps interrupting and resuming uploads. The history records each file as a single `put`, however
/// many sessions the upload took.
pub(super) async fn one_client(world: &World, user: &'static str) {
    let mut client = Client::new(world, user, 4_200);
    while !world.stopping() {
        client.next_content += 1;
        let (id, size) = (client.next_content, client.random.random_range(1_000..ssh::CHUNK));
        let path = at(user, &format!("/resumed-{id}"));
        let asked = json!({"user": user, "path": path, "content": id, "size": size});
        let (open, whole) = (world.recorder.invoke(client.process, "W4.put", asked), content(id, size));
        match send(&mut client, &path, &whole).await {
            Some(from) => open.ok(json!({"resumed_at": from, "protocol": client.protocol})),
            None => open.info("given up".to_owned()),
        };
        if let Some(session) = client.session().await {
            client.read(&session, &path).await;
            client.remove(&session, &path).await;
        }
    }
}

/// Uploads `whole` to `path` over several interrupted sessions. Returns the offset at which the last session resumed,
/// or `None` if the client gave up.
async fn send(client: &mut Client<'_>, path: &str, whole: &[u8]) -> Option<usize> {
    for turn in 0..SESSIONS {
        let is_last = turn > 0 && client.random.random_ratio(2, 3);
        match timeout(STEP, resume(client, path, whole, is_last)).await {
            Ok(Ok(from)) if is_last => return Some(from),
            _ if is_last => {
                let upload = json!({"user": client.user, "path": path, "size": whole.len()});
                client.world.recorder.observe(UNANSWERED, upload);
            }
            _ => {}
        }
        if client.world.stopping() {
            break;
        }
        client.world.pause(Duration::from_millis(200)).await;
    }
    None
}

async fn resume(client: &mut Client<'_>, path: &str, whole: &[u8], is_last: bool) -> Result<usize> {
    match client.session().await.context("no session")? {
        Session::Sftp(session) => by_sftp(client, &session, path, whole, is_last).await,
        Session::Ftps(session) => by_ftps(client, &session, path, whole, is_last).await,
        Session::Https(portal) => by_https(client, &portal.https, path, whole, is_last).await,
    }
}

async fn by_https(client: &mut Client<'_>, https: &Https, path: &str, whole: &[u8], is_last: bool) -> Result<usize> {
    let (total, tag) = (whole.len(), "upload-tag: the same\r\n");
    let plan = https
        .call(Request {
            method: "HEAD",
            path,
            headers: &format!("{tag}upload-length: {total}\r\n"),
            ..Request::default()
        })
        .await?;
    let from: usize = plan.header("upload-offset").parse()?;
    let headers = &format!("{tag}content-range: bytes {from}-{}/{total}\r\n", total - 1);
    let to = if is_last { total } else { client.random.random_range(from..total) };
    let response =
        https.send(Request { method: "PUT", path, headers, length: total - from, body: &whole[from..to] }).await?;
    match is_last {
        true => anyhow::ensure!(response.await?.status == 201, "the upload is not stored"),
        false => client.world.pause(OPEN_TIME).await,
    }
    Ok(from)
}

async fn by_ftps(client: &mut Client<'_>, session: &Ftps, path: &str, whole: &[u8], is_last: bool) -> Result<usize> {
    let from = ftps::size(session, path).await?;
    let mut transfer = session.transfer(&format!("STOR {path}"), from).await?;
    let to = if is_last { whole.len() } else { client.random.random_range(from..=whole.len()) };
    ftps::write(&mut transfer, &whole[from..to], None).await?;
    match is_last {
        true => ftps::finish(transfer).await?,
        false => client.world.pause(OPEN_TIME).await,
    }
    Ok(from)
}

async fn by_sftp(client: &mut Client<'_>, session: &Sftp, path: &str, whole: &[u8], is_last: bool) -> Result<usize> {
    let from = match session.raw.stat(path).await {
        Err(Error::Status(status)) if status.status_code == StatusCode::NoSuchFile => 0,
        shown => shown?.attrs.len() as usize,
    };
    let anew = if from == 0 { OpenFlags::TRUNCATE } else { OpenFlags::empty() };
    let handle =
        session.raw.open(path, OpenFlags::WRITE | OpenFlags::CREATE | anew, FileAttributes::empty()).await?.handle;
    let to = if is_last { whole.len() } else { client.random.random_range(from..=whole.len()) };
    session.raw.write(&handle, from as u64, whole[from..to].to_vec()).await?;
    match is_last {
        true => _ = session.raw.close(handle).await?,
        false => _ = client.world.pause(OPEN_TIME).await,
    }
    Ok(from)
}

/// Removes the interrupted uploads that the server keeps for resuming. The API names them without their folder.
///
/// A later check expects an upload to exceed the quota, and the server would evict these files to make it fit.
pub(super) async fn remove_kept(world: &World, user: &str, login: &str) -> Result<()> {
    let session = crate::workload::login_after_recovery(world, 1, login).await?;
    let kept = world.fleet.admin(1).get(&format!("/api/v2/uploads?username={login}"), STEP).await;
    let kept = kept.map_err(|error| anyhow::anyhow!("the kept uploads of {login}: {error}"))?.body;

    for upload in kept.as_array().with_context(|| format!("the kept uploads of {login}: {kept}"))? {
        let name = upload["name"].as_str().context("a kept upload has no name")?;
        for path in ["", PRIVATE_FOLDER].map(|folder| at(user, &format!("{folder}/{name}"))) {
            if !world.fleet.files().join(format!("{user}{path}")).exists() {
                ssh::remove(&session, &path, STEP).await;
                continue;
            }

            // A REMOVE would take the stored file too.
            let path =
                &format!("/api/v2/uploads/{login}/{}", upload["id"].as_str().context("a kept upload has no id")?);
            let removal = AdminRequest { method: "DELETE", path, ..AdminRequest::default() };
            world.fleet.admin(1).call(removal, STEP).await.map_err(|error| anyhow::anyhow!("{path}: {error}"))?;
        }
    }
    session.leave().await;
    Ok(())
}
