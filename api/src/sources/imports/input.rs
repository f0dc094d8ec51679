//! Validates the fields that an import's requests have in common.

use std::collections::BTreeSet;

use flotilla_model::{Name, check_plain_name};
use flotilla_proto::admin::v1;

use super::PlanBase;
use crate::error::ApiError;

const MAX_ROWS: usize = 1_000;

pub(crate) fn source(text: &str) -> Result<Name, ApiError> {
    check_plain_name("source", text)?;
    Ok(Name::parse(text)?)
}

pub(crate) fn plan_base(base: Option<v1::PlanBase>) -> Result<PlanBase, ApiError> {
    let v1::PlanBase { cluster_id, source: name, follows, sealed_key } = base.unwrap_or_default();
    Ok(PlanBase { cluster_id, source: source(&name)?, follows, sealed_key })
}

pub(crate) fn mapped_fields(mapping: &v1::SourceMapping) -> Result<BTreeSet<String>, ApiError> {
    Ok(bounded("fields", mapping.fields.clone())?.into_iter().collect())
}

pub(crate) fn bounded<T>(field: &str, items: Vec<T>) -> Result<Vec<T>, ApiError> {
    if items.len() > MAX_ROWS { Err(ApiError::field(field, format_args!("more than {MAX_ROWS}"))) } else { Ok(items) }
}
