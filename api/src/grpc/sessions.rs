//! The gRPC service `Sessions`, which lists, watches and ends users' sessions.

use std::pin::Pin;
use std::sync::Arc;

use flotilla_cluster::ActiveTransfer;
use flotilla_model::{Session, SessionId};
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::sessions_server::Sessions;
use flotilla_proto::convert;
use futures::{Stream, StreamExt};
use tonic::{Request, Response, Status};

use super::GrpcAdapter;
use super::reply::{answer, caller, is_stale, page_after, page_size, page_token, request_id, result};
use crate::error::ApiError;
use crate::service::activity::connections::SessionActivity;
use crate::service::activity::sessions::SessionUpdate;
use crate::service::activity::ssh_clients::ClientSearch;

/// The prefix that ties a page token to the list of sessions.
const LIST: &str = "sessions";
const CLIENTS: &str = "clients";

#[flotilla_macros::async_impl]
impl Sessions for GrpcAdapter {
    async fn list_sessions(
        &self,
        request: Request<v1::ListSessionsRequest>,
    ) -> Result<Response<v1::ListSessionsResponse>, Status> {
        let caller = caller(&request)?;
        let v1::ListSessionsRequest { page_size: size, page_token: token, consistency, username, with_activity } =
            request.into_inner();
        let after = page_after(LIST, &token, str::parse::<SessionId>)?;
        let size = page_size(size)?;
        let (state, sessions) = self.service.list_sessions(&caller, is_stale(consistency)?).await?;
        let wanted = sessions.iter().filter(|session| after.is_none_or(|after| session.id > after));
        let wanted = wanted.filter(|session| username.is_empty() || session.username.as_str() == username);
        let mut page: Vec<_> = wanted.take(size + 1).cloned().collect();
        let more = page.len() > size;
        page.truncate(size);
        let mut activities = self.service.session_activity(if with_activity { &page } else { &[] }).await;
        let shown = |session: &Arc<Session>| v1::Session {
            activity: activities.remove(&session.id).and_then(activity),
            ..convert::session(session, state.session_cut(session))
        };
        let (last, log_index) = (page.last().filter(|_| more), state.applied_index());
        let message = v1::ListSessionsResponse {
            next_page_token: last.map(|session| page_token(LIST, session.id)).unwrap_or_default(),
            sessions: page.iter().map(shown).collect(),
            log_index,
        };
        Ok(answer(log_index, message))
    }

    async fn list_ssh_clients(
        &self,
        request: Request<v1::ListSshClientsRequest>,
    ) -> Result<Response<v1::ListSshClientsResponse>, Status> {
        let caller = caller(&request)?;
        let v1::ListSshClientsRequest { page_size: size, page_token: token, username, uses } = request.into_inner();
        let (after, limit) = (page_after(CLIENTS, &token, flotilla_auth::name::username)?, page_size(size)?);
        let page = self.service.list_ssh_clients(&caller, ClientSearch { username, uses, after, limit }).await?;
        let log_index = page.state.applied_index();
        let next_page_token = page.next.map(|last| page_token(CLIENTS, last)).unwrap_or_default();
        let clients = page.clients;
        Ok(answer(
            log_index,
            v1::ListSshClientsResponse { clients, next_page_token, log_index, unrecorded_users: page.unrecorded },
        ))
    }

    type WatchSessionsStream = Pin<Box<dyn Stream<Item = Result<v1::WatchSessionsResponse, Status>> + Send>>;

    async fn watch_sessions(
        &self,
        request: Request<v1::WatchSessionsRequest>,
    ) -> Result<Response<Self::WatchSessionsStream>, Status> {
        let caller = caller(&request)?;
        let username = request.into_inner().username;
        let changes = Arc::clone(&self.service).watch_sessions(caller, username).await?;
        let changes = changes.map(|update| update.map(changed).map_err(Status::from));
        Ok(Response::new(Box::pin(changes.take_until(self.shutdown.clone().cancelled_owned()))))
    }

    async fn kill_session(
        &self,
        request: Request<v1::KillSessionRequest>,
    ) -> Result<Response<v1::KillSessionResponse>, Status> {
        let caller = caller(&request)?;
        let v1::KillSessionRequest { id, request_id: request } = request.into_inner();
        let session: SessionId = id.parse().map_err(ApiError::from)?;
        let changed = self.service.kill_session(&caller, request_id(&request)?, session).await?;
        Ok(answer(changed.index, v1::KillSessionResponse { result: Some(result(&changed)) }))
    }
}

/// Converts a session's activity to its message. Returns `None` if the node did not report its transfers.
fn activity(activity: SessionActivity) -> Option<v1::SessionActivity> {
    let transfers = activity.transfers?.into_iter().map(transfer).collect();
    Some(v1::SessionActivity { transfers, last_request_at: activity.last_request.unwrap_or_default() })
}

fn transfer((transfer, rate): (ActiveTransfer, Option<u64>)) -> v1::ActiveTransfer {
    let ActiveTransfer { upload, path, size, started_at, .. } = transfer;
    let operation = if upload { "upload" } else { "download" }.to_owned();
    v1::ActiveTransfer { operation, path, size, started_at, rate }
}

fn changed(update: SessionUpdate) -> v1::WatchSessionsResponse {
    v1::WatchSessionsResponse {
        log_index: update.log_index,
        sessions: update.sessions.iter().map(|(session, cut)| convert::session(session, *cut)).collect(),
        ended: update.ended.iter().map(SessionId::to_string).collect(),
        complete: update.complete,
    }
}
