//! The gRPC service `Actions`, which lists, resends and dismisses hook calls.

use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::actions_server::Actions;
use tonic::{Request, Response, Status};

use super::GrpcAdapter;
use super::reply::{answer, caller, page_after, page_size, request_id, result};
use crate::service::activity::actions::{ActionChange, ActionPage, ActionSelection};

/// The prefix that ties a page token to the list of actions.
const LIST: &str = "actions";

type Answer = Result<Response<v1::ChangeActionsResponse>, Status>;

#[flotilla_macros::async_impl]
impl Actions for GrpcAdapter {
    async fn list_actions(
        &self,
        request: Request<v1::ListActionsRequest>,
    ) -> Result<Response<v1::ListActionsResponse>, Status> {
        let (caller, message) = (caller(&request)?, request.into_inner());
        let after = page_after(LIST, &message.page_token, str::parse::<u64>)?.unwrap_or(0);
        let ActionPage { log_index, actions, next_after, .. } =
            self.service.actions(&caller, message.given_up, after, page_size(message.page_size)?).await?;
        let next_page_token = next_after.map(|id| format!("{LIST}:{id}")).unwrap_or_default();
        Ok(answer(log_index, v1::ListActionsResponse { actions, next_page_token, log_index }))
    }

    async fn resend_actions(&self, request: Request<v1::ChangeActionsRequest>) -> Answer {
        self.change_actions(request, ActionChange::Resend).await
    }

    async fn dismiss_actions(&self, request: Request<v1::ChangeActionsRequest>) -> Answer {
        self.change_actions(request, ActionChange::Dismiss).await
    }
}

impl GrpcAdapter {
    async fn change_actions(&self, request: Request<v1::ChangeActionsRequest>, change: ActionChange) -> Answer {
        let caller = caller(&request)?;
        let v1::ChangeActionsRequest { ids, all, request_id: id } = request.into_inner();
        let changed =
            self.service.change_actions(&caller, request_id(&id)?, change, ActionSelection { ids, all }).await?;
        let unchanged = changed.has_changed_nothing();
        Ok(answer(changed.index, v1::ChangeActionsResponse { result: Some(result(&changed)), unchanged }))
    }
}
