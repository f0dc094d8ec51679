//! The portal's operations for workloads, with the same outcomes as those over SFTP.

use std::time::Duration;

use anyhow::{Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::ftps::within;
use super::ssh::{CHUNK, ChangeOutcome, ConnectFailure};
use crate::client::https::{Endpoint, Https, Request, Response};

/// A login, with the session that its first request has opened.
pub struct Portal {
    pub https: Https,
    session: String,
    /// An upload that never ends. It keeps the session from giving way to other logins.
    _upload: Option<Https>,
}

/// A request that needs a session and the storage. No file has this name.
const PROBE: Request<'static> = Request { method: "HEAD", path: "/.probe", headers: "", length: 0, body: b"" };

/// Gets a token with the password derived from the user's name, and opens its session.
pub async fn login(
    endpoint: Endpoint,
    user: &str,
    holds_slot: bool,
    limit: Duration,
) -> Result<Portal, ConnectFailure> {
    let steps = async {
        let password = STANDARD.encode(format!("{user}:{}", crate::lab::password_of(user)));
        let mut https = Https::connect(endpoint.clone(), format!("Basic {password}")).await?;
        let token = https.call(Request { method: "GET", path: "/api/v2/user/token", ..Request::default() }).await?;
        if token.status != 200 {
            return Ok(Err(token));
        }
        let token: serde_json::Value = serde_json::from_slice(&token.body)?;
        https.credential = format!("Bearer {}", token["access_token"].as_str().unwrap_or_default());
        let mut upload = None;
        if holds_slot {
            let (path, headers) = (&format!("/held-{}", uuid::Uuid::new_v4()), "expect: 100-continue\r\n");
            let socket = upload.insert(Https::connect(endpoint, https.credential.clone()).await?);
            let begun = socket.call(Request { method: "PUT", path, headers, length: 1, body: b"" }).await?;
            if begun.status != 100 {
                return Ok(Err(begun));
            }
        }
        let probe = https.call(PROBE).await?;
        let session = probe.header("flotilla-session").to_owned();
        Ok(if probe.status == 404 { Ok(Portal { https, session, _upload: upload }) } else { Err(probe) })
    };
    let login = within(limit, steps).await.map_err(|error| ConnectFailure::Unavailable(error.to_string()))?;
    login.map_err(|refusal| match refusal.status {
        401 => ConnectFailure::Denied,
        _ => ConnectFailure::disconnected(refusal.error()),
    })
}

impl Portal {
    /// Fails unless the first session answers. The token opens another once that has ended.
    pub async fn ask(&self) -> Result<()> {
        let response = self.https.call(PROBE).await?;
        ensure!(response.status == 404 && response.header("flotilla-session") == self.session, "the session is over");
        Ok(())
    }

    /// Uploads a file. Stops within the body after `cut_after` chunks.
    pub async fn upload(&self, path: &str, content: &[u8], cut_after: Option<usize>, limit: Duration) -> ChangeOutcome {
        let body = &content[..cut_after.map_or(content.len(), |chunks| content.len().min(chunks * CHUNK))];
        let request = Request { method: "PUT", path, length: content.len(), body, ..Request::default() };
        if body.len() < content.len() {
            let _ = within(limit, self.https.send(request)).await;
            return ChangeOutcome::Failed("cut by the client".into());
        }
        outcome(within(limit, self.https.call(request)).await)
    }

    pub async fn change(&self, method: &str, path: &str, limit: Duration) -> ChangeOutcome {
        outcome(within(limit, self.https.call(Request { method, path, ..Request::default() })).await)
    }

    pub async fn leave(self) {
        self.change("GET", "/api/v2/user/logout", Duration::from_secs(3)).await;
    }

    /// Reads a whole file. Returns `None` if it does not exist.
    pub async fn read(&self, path: &str, limit: Duration) -> Result<Option<Vec<u8>>, String> {
        let response = within(limit, self.https.call(Request { method: "GET", path, ..Request::default() })).await;
        match response.map_err(|error| error.to_string())? {
            Response { status: 200, body, .. } => Ok(Some(body)),
            Response { status: 404, .. } => Ok(None),
            other => Err(other.error()),
        }
    }
}

fn outcome(response: Result<Response>) -> ChangeOutcome {
    match response {
        Ok(Response { status: 200..300, .. }) => ChangeOutcome::Done,
        Ok(refusal @ Response { status: 404 | 507, .. }) => ChangeOutcome::Failed(refusal.error()),
        Ok(other) => ChangeOutcome::Unknown(other.error()),
        Err(error) => ChangeOutcome::Unknown(error.to_string()),
    }
}
