//! The REST handlers that preview a change and check a user's access.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_proto::admin::v1;
use schemars::JsonSchema;
use serde::Deserialize;

use super::ErrorResponse;
use super::extract::{JsonBody, QueryParams};
use super::reply::JsonResponse;
use crate::WithSecret;
use crate::json::ip_lists::IpListEntryInput;
use crate::json::shape::JsonRecord;
use crate::json::user::UserBody;
use crate::service::records::dry_run::{AccessAnswer, AccessQuestion};
use crate::service::records::preview::Preview;
use crate::service::{Caller, Service};

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct PreviewQuery {
    /// Previews the POST that creates the record, instead of the PUT that replaces it.
    create: bool,
}

type Answer = Result<JsonResponse<v1::UpdatePreview>, ErrorResponse>;

fn shown(preview: Preview) -> Answer {
    Ok(JsonResponse::at(preview.log_index, preview.into()))
}

pub(super) async fn preview(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Path(username): Path<String>,
    QueryParams(query): QueryParams<PreviewQuery>,
    JsonBody(body): JsonBody<UserBody>,
) -> Answer {
    let names_home = !body.home_dir.is_empty();
    let (username, spec, omitted) = super::users::replacement(&service, &username, body).await?;
    if query.create {
        service.check_unused(&caller, &username, &spec.record, names_home).await?;
        return shown(service.preview_creation(&caller, username, spec).await?);
    }
    omitted.require_status()?;

    let patch =
        WithSecret { record: omitted.patch(&service.local_state(), &username, spec.record), sealed: spec.sealed };
    shown(service.preview_update(&caller, username, None, patch).await?)
}

pub(super) async fn preview_record<S: JsonRecord>(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Path(name): Path<String>,
    QueryParams(query): QueryParams<PreviewQuery>,
    JsonBody(mut body): JsonBody<S::Body>,
) -> Answer {
    let (name, omitted) = (crate::json::shape::parse_name::<S>(&name)?, S::omitted(&body));
    crate::json::shape::fit_secrets::<S>(&service, &name, &mut body);
    let mut spec = S::spec(&service, &name, body).await?;
    if query.create {
        return shown(service.preview_new_record(&caller, name, spec).await?);
    }
    omitted.require_status()?;

    let replace = |stored: &mut S| {
        spec.fill_omitted(stored, &omitted);
        *stored = spec;
        Ok(())
    };
    shown(service.preview_edit(&caller, &name, None, replace).await?)
}

pub(super) async fn preview_list_entry(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Path((list_type, ipornet)): Path<(String, String)>,
    JsonBody(body): JsonBody<IpListEntryInput>,
) -> Answer {
    let (range, spec) = body.at(&list_type, ipornet)?;
    shown(service.preview_ban(&caller, range, spec, false).await?)
}

pub(super) async fn access(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    Path(username): Path<String>,
    QueryParams(question): QueryParams<AccessQuestion>,
) -> Result<JsonResponse<AccessAnswer>, ErrorResponse> {
    let answer = service.check_access(&caller, &username, &question).await?;
    Ok(JsonResponse::at(answer.log_index, answer))
}
