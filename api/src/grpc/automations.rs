//! The gRPC service `Automations`.

use flotilla_model::command::WriteCondition;
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::automations_server::Automations;
use tonic::{Request, Response, Status};

use super::GrpcAdapter;
use super::reply::{answer, caller, page_after, page_size, request_id, result};
use crate::service::AppliedChange;
use crate::service::activity::actions::{ActionChange, ActionSelection};
use crate::service::activity::automations::{RunRequest, TestRequest};
use crate::service::request::rows::PageRequest;

/// The prefix that ties a page token to the list of automations.
const LIST: &str = "automations";

type Answer<T = v1::ChangeAutomationResponse> = Result<Response<T>, Status>;

fn changed(change: &AppliedChange) -> Answer {
    let unchanged = change.has_changed_nothing();
    Ok(answer(change.index, v1::ChangeAutomationResponse { result: Some(result(change)), unchanged }))
}

#[flotilla_macros::async_impl]
impl Automations for GrpcAdapter {
    async fn create_automation(&self, request: Request<v1::PutAutomationRequest>) -> Answer {
        self.put_automation(request, WriteCondition::Absent).await
    }

    async fn update_automation(&self, request: Request<v1::PutAutomationRequest>) -> Answer {
        let expected = WriteCondition::of(request.get_ref().expected_revision);
        self.put_automation(request, expected).await
    }

    async fn delete_automation(&self, request: Request<v1::DeleteAutomationRequest>) -> Answer {
        let (caller, message) = (caller(&request)?, request.into_inner());
        let id = request_id(&message.request_id)?;
        changed(&self.service.delete_automation(&caller, id, &message.name, message.expected_revision).await?)
    }

    async fn get_automation(&self, request: Request<v1::GetAutomationRequest>) -> Answer<v1::Automation> {
        let (index, automation) = self.service.automation(&caller(&request)?, &request.get_ref().name).await?;
        Ok(answer(index, automation))
    }

    async fn list_automations(
        &self,
        request: Request<v1::ListAutomationsRequest>,
    ) -> Answer<v1::ListAutomationsResponse> {
        let (caller, message) = (caller(&request)?, request.into_inner());
        let after = page_after(LIST, &message.page_token, flotilla_auth::name::record_name)?
            .map(String::from)
            .unwrap_or_default();
        let size = page_size(message.page_size)?;
        let page = PageRequest { after, limit: size + 1, ..PageRequest::default() };
        let (log_index, mut automations) = self.service.automations(&caller, page).await?;
        let last = automations.get(size - 1).filter(|_| automations.len() > size);
        let next_page_token = last.map(|last| format!("{LIST}:{}", last.name)).unwrap_or_default();
        automations.truncate(size);
        Ok(answer(log_index, v1::ListAutomationsResponse { automations, next_page_token, log_index }))
    }

    async fn preview_automation(&self, request: Request<v1::PreviewAutomationRequest>) -> Answer<v1::AutomationTrial> {
        let caller = caller(&request)?;
        let v1::PreviewAutomationRequest { automation, create, from_time } = request.into_inner();
        let (index, trial) =
            self.service.preview_automation(&caller, automation.unwrap_or_default(), create, from_time).await?;
        Ok(answer(index, trial))
    }

    async fn test_automation(&self, request: Request<v1::TestAutomationRequest>) -> Answer<v1::AutomationTrial> {
        let caller = caller(&request)?;
        let v1::TestAutomationRequest { name, from_time, event, send } = request.into_inner();
        let (index, trial) =
            self.service.test_automation(&caller, &name, TestRequest { from_time, event, send }).await?;
        Ok(answer(index, trial))
    }

    async fn run_automation(&self, request: Request<v1::RunAutomationRequest>) -> Answer<v1::AutomationRun> {
        let caller = caller(&request)?;
        let v1::RunAutomationRequest { name, dry_run, page_token } = request.into_inner();
        let (index, run) = self.service.run_automation(&caller, &name, RunRequest { dry_run, page_token }).await?;
        Ok(answer(index, run))
    }

    async fn resend_automation_jobs(&self, request: Request<v1::ChangeAutomationJobsRequest>) -> Answer {
        self.change_jobs(request, ActionChange::Resend).await
    }

    async fn dismiss_automation_jobs(&self, request: Request<v1::ChangeAutomationJobsRequest>) -> Answer {
        self.change_jobs(request, ActionChange::Dismiss).await
    }

    async fn list_expected_files(
        &self,
        request: Request<v1::ListExpectedFilesRequest>,
    ) -> Answer<v1::ListExpectedFilesResponse> {
        let (log_index, files) = self.service.expected_files(&caller(&request)?).await?;
        Ok(answer(log_index, v1::ListExpectedFilesResponse { files, log_index }))
    }
}

impl GrpcAdapter {
    async fn put_automation(&self, request: Request<v1::PutAutomationRequest>, expected: WriteCondition) -> Answer {
        let (caller, message) = (caller(&request)?, request.into_inner());
        let (id, automation) = (request_id(&message.request_id)?, message.automation.unwrap_or_default());
        changed(&self.service.put_automation(&caller, id, automation, expected).await?)
    }

    async fn change_jobs(&self, request: Request<v1::ChangeAutomationJobsRequest>, change: ActionChange) -> Answer {
        let caller = caller(&request)?;
        let v1::ChangeAutomationJobsRequest { name, jobs: ids, all, request_id: id } = request.into_inner();
        changed(
            &self
                .service
                .change_automation_jobs(&caller, request_id(&id)?, (&name, change), ActionSelection { ids, all })
                .await?,
        )
    }
}
