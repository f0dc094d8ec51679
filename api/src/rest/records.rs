//! The generic list, get, create, replace and delete handlers for `/admins`, `/groups`, `/folders` and `/roles`.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use flotilla_model::Record;

use super::extract::{JsonBody, Page};
use super::reply::{JsonResponse, Message, done};
use super::{ChangeHeaders, ErrorResponse, ReadOptions, RequestIdHeader};
use crate::error::ApiError;
use crate::json::shape::{self, JsonRecord, parse_name, path};
use crate::service::{Caller, Service};

pub(super) async fn list<S: JsonRecord>(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    read_options: ReadOptions,
    page: Page,
) -> Result<JsonResponse<Vec<S::Shown>>, ErrorResponse> {
    let (state, rows) = service.records::<S>(&caller, page.parts(), read_options.stale).await?;
    Ok(JsonResponse::at(
        state.applied_index(),
        rows.iter().map(|row| S::show(&service, &caller, &state, row)).collect(),
    ))
}

pub(super) async fn get<S: JsonRecord>(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    read_options: ReadOptions,
    Path(name): Path<String>,
) -> Result<JsonResponse<S::Shown>, ErrorResponse> {
    let (state, row): (_, Arc<Record<S>>) = service.record(&caller, &name, read_options.stale).await?;
    Ok(JsonResponse::at(state.applied_index(), S::show(&service, &caller, &state, &row)).revision(row.revision))
}

pub(super) async fn create<S: JsonRecord>(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    id_header: RequestIdHeader,
    JsonBody(body): JsonBody<S::Body>,
) -> Result<JsonResponse<S::Shown, 201>, ErrorResponse> {
    let name = parse_name::<S>(S::name(&body))?;
    let spec = S::spec(&service, &name, body).await?;
    let (created, state, row) = service.create_record::<S>(&caller, id_header.request_id, name.clone(), spec).await?;
    let answer = JsonResponse::of(&created, S::show(&service, &caller, &state, &row)).revision(row.revision);
    Ok(answer.header("location", &super::reply::location(&path::<S>(), name.as_str())))
}

pub(super) async fn replace<S: JsonRecord>(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    change_headers: ChangeHeaders,
    Path(name): Path<String>,
    JsonBody(mut body): JsonBody<S::Body>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    let name = parse_name::<S>(&name)?;
    let (given, omitted) = (S::name(&body), S::omitted(&body));
    if !given.is_empty() && parse_name::<S>(given).ok().as_ref() != Some(&name) {
        return Err(ApiError::field(S::KEY, "it cannot be renamed").into());
    }
    shape::fit_secrets::<S>(&service, &name, &mut body);
    let spec = S::spec(&service, &name, body).await?;
    omitted.require_status()?;

    let (id, expected) = (change_headers.request_id, change_headers.expected_revision);
    let changed = shape::replace(&service, &caller, id, name, expected, (spec, omitted)).await?;
    Ok(done(&changed, format!("{} updated", titled::<S>())).revision(changed.index))
}

pub(super) async fn delete<S: JsonRecord>(
    State(service): State<Arc<Service>>,
    Extension(caller): Extension<Caller>,
    change_headers: ChangeHeaders,
    Path(name): Path<String>,
) -> Result<JsonResponse<Message>, ErrorResponse> {
    let name = parse_name::<S>(&name)?;
    let changed =
        service.delete_record::<S>(&caller, change_headers.request_id, name, change_headers.expected_revision).await?;
    Ok(done(&changed, format!("{} deleted", titled::<S>())))
}

/// Returns the capitalized name of a record type, for messages such as "Admin updated".
fn titled<S: JsonRecord>() -> String {
    let word = S::KIND.word();
    let (first, rest) = word.split_at(1);
    first.to_uppercase() + rest
}
