//! The REST handlers for `/automations` and `/expected-files`.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_model::command::WriteCondition;
use flotilla_proto::admin::v1;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::Deserialize;
use serde_json::Value;

use super::extract::{JsonBody, Page, QueryParams};
use super::reply::{JsonResponse, Message, done, location};
use super::{ChangeHeaders, ErrorResponse, RequestIdHeader};
use crate::error::ApiError;
use crate::json::body::{FromJsonBody, deserialize_body};
use crate::service::activity::actions::{ActionChange, ActionSelection};
use crate::service::activity::automations::{RunRequest, TestRequest};
use crate::service::{Caller, Service};

type Answer<T = Message, const STATUS: u16 = 200> = Result<JsonResponse<T, STATUS>, ErrorResponse>;

/// An automation as a request has it. The output-only fields are ignored.
pub(super) struct AutomationBody(v1::Automation);

impl JsonSchema for AutomationBody {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "AutomationInput".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let mut schema = v1::Automation::json_schema(generator);
        if let Some(fields) = schema.get_mut("properties").and_then(Value::as_object_mut) {
            fields
                .insert("status".into(), serde_json::json!({"description": "Ignored, so that a GET can be put back."}));
        }
        schema
    }
}

impl FromJsonBody for AutomationBody {
    fn from_json(mut body: Value) -> Result<Self, ApiError> {
        body.as_object_mut().and_then(|fields| fields.remove("status"));
        deserialize_body(body).map(AutomationBody)
    }
}

impl AutomationBody {
    fn named(self, name: String) -> Result<v1::Automation, ApiError> {
        let is_same = self.0.name.is_empty() || self.0.name == name;
        if is_same {
            Ok(v1::Automation { name, ..self.0 })
        } else {
            Err(ApiError::field("name", "it cannot be renamed"))
        }
    }
}

/// A selection of given-up jobs, by either `jobs` or `all`.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "JobSelection")]
pub(super) struct SelectionBody {
    /// Given-up jobs. A dismissal also takes waiting ones. Any other number fails the request, and nothing changes.
    jobs: Vec<u64>,
    /// Selects all given-up jobs.
    all: bool,
}

impl FromJsonBody for SelectionBody {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        deserialize_body(body)
    }
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct PreviewQuery {
    /// Previews the POST that creates the automation, instead of the PUT that replaces it.
    create: bool,
    /// The start of the history to try, in milliseconds since 1970. The default is 7 days ago.
    from_time: u64,
}

pub(super) async fn list(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    page: Page,
) -> Answer<Vec<v1::Automation>> {
    let (index, automations) = service.automations(&caller, page.parts()).await?;
    Ok(JsonResponse::at(index, automations))
}

pub(super) async fn get(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Path(name): Path<String>,
) -> Answer<v1::Automation> {
    let (index, automation) = service.automation(&caller, &name).await?;
    let revision = automation.revision;
    Ok(JsonResponse::at(index, automation).revision(revision))
}

pub(super) async fn create(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    JsonBody(AutomationBody(automation)): JsonBody<AutomationBody>,
) -> Answer<Message, 201> {
    let location = location("automations", &automation.name);
    let created = service.put_automation(&caller, id_header.request_id, automation, WriteCondition::Absent).await?;
    Ok(done(&created, "Automation created").header("location", &location))
}

pub(super) async fn replace(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    headers: ChangeHeaders,
    Path(name): Path<String>,
    JsonBody(body): JsonBody<AutomationBody>,
) -> Answer {
    let expected = WriteCondition::of(headers.expected_revision);
    let changed = service.put_automation(&caller, headers.request_id, body.named(name)?, expected).await?;
    Ok(done(&changed, "Automation updated").revision(changed.index))
}

pub(super) async fn delete(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    headers: ChangeHeaders,
    Path(name): Path<String>,
) -> Answer {
    let changed = service.delete_automation(&caller, headers.request_id, &name, headers.expected_revision).await?;
    Ok(done(&changed, "Automation deleted"))
}

pub(super) async fn preview(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Path(name): Path<String>,
    QueryParams(query): QueryParams<PreviewQuery>,
    JsonBody(body): JsonBody<AutomationBody>,
) -> Answer<v1::AutomationTrial> {
    let (index, trial) = service.preview_automation(&caller, body.named(name)?, query.create, query.from_time).await?;
    Ok(JsonResponse::at(index, trial))
}

pub(super) async fn test(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Path(name): Path<String>,
    QueryParams(request): QueryParams<TestRequest>,
) -> Answer<v1::AutomationTrial> {
    let (index, trial) = service.test_automation(&caller, &name, request).await?;
    Ok(JsonResponse::at(index, trial))
}

pub(super) async fn run(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Path(name): Path<String>,
    QueryParams(request): QueryParams<RunRequest>,
) -> Answer<v1::AutomationRun> {
    let (index, run) = service.run_automation(&caller, &name, request).await?;
    Ok(JsonResponse::at(index, run))
}

const NOTHING_GIVEN_UP: &str = "No job is given up, so nothing has changed";

pub(super) async fn resend(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    Path(name): Path<String>,
    JsonBody(SelectionBody { jobs: ids, all }): JsonBody<SelectionBody>,
) -> Answer<Message, 202> {
    let (change, selection) = ((name.as_str(), ActionChange::Resend), ActionSelection { ids, all });
    let changed = service.change_automation_jobs(&caller, id_header.request_id, change, selection).await?;
    Ok(done(&changed, if changed.has_changed_nothing() { NOTHING_GIVEN_UP } else { "Jobs queued" }))
}

pub(super) async fn dismiss(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    Path(name): Path<String>,
    JsonBody(SelectionBody { jobs: ids, all }): JsonBody<SelectionBody>,
) -> Answer {
    let (change, selection) = ((name.as_str(), ActionChange::Dismiss), ActionSelection { ids, all });
    let changed = service.change_automation_jobs(&caller, id_header.request_id, change, selection).await?;
    Ok(done(&changed, if changed.has_changed_nothing() { NOTHING_GIVEN_UP } else { "Jobs dismissed" }))
}

pub(super) async fn expected_files(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
) -> Answer<Vec<v1::ExpectedFile>> {
    let (index, files) = service.expected_files(&caller).await?;
    Ok(JsonResponse::at(index, files))
}
