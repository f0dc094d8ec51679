//! The JSON representation of an admin.

use flotilla_model::{AdminSpec, Name, Record, State, Status, TotpOwner};
use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Base, JsonRecord, OUTPUT_ONLY};
use crate::access::PERMISSIONS;
use crate::error::ApiError;
use crate::json::body::{FromJsonBody, deserialize_body};
use crate::json::known;
use crate::json::user::{Nothing, Totp};
use crate::service::callers::totp::check_enrolled;
use crate::service::records::omitted::OmittedFields;
use crate::service::records::record_input::AdminInput;
use crate::service::request::checks::{PasswordKind, is_lock};
use crate::service::{Caller, Service};

const UNSUPPORTED_FILTERS: [&str; 5] =
    ["recovery_codes", "preferences", "require_two_factor", "require_password_change", "disable_password_auth"];

#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "AdminInput", transform = fields)]
pub(crate) struct AdminBody {
    username: String,
    /// 0 is disabled and 1 is enabled. A new admin is enabled by default. A PUT needs the field.
    #[schemars(range(max = 1))]
    status: Option<u32>,
    /// A plain password, or a hash in a supported format. If a PUT omits it, the stored password is kept.
    password: Option<String>,
    /// Whether `password` is plain text (`clear`), a hash (`hash`), or classified by its format (`auto`).
    password_kind: PasswordKind,
    email: String,
    #[schemars(with = "Vec<AdminPermission>")]
    permissions: Vec<String>,
    description: String,
    additional_info: String,
    /// Restricts the admin to the users of this role.
    role: String,
    filters: AdminFiltersBody,
}

fn fields(schema: &mut Schema) {
    known::add_ignored_fields(schema, &OUTPUT_ONLY, &["groups"]);
    known::set_required(schema, &["username", "permissions"]);
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "AdminFiltersInput", transform = filter_fields)]
struct AdminFiltersBody {
    /// Changes nothing. `enabled` is refused for an admin who has no one-time codes.
    totp_config: Value,
    /// The addresses and networks that the admin may connect from. Empty means all.
    allow_list: Vec<String>,
    /// Whether API keys that are not bound to a particular admin may act as this admin. Turning it off removes the
    /// admin's own keys.
    allow_api_key_auth: bool,
}

fn filter_fields(schema: &mut Schema) {
    known::add_ignored_fields(schema, &[], &UNSUPPORTED_FILTERS);
}

/// The schema of an admin permission.
enum AdminPermission {}

impl JsonSchema for AdminPermission {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "AdminPermission".into()
    }

    fn inline_schema() -> bool {
        true
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> Schema {
        schemars::json_schema!({"type": "string", "description": format!("One of: {}", PERMISSIONS.join(", "))})
    }
}

impl FromJsonBody for AdminBody {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        deserialize_body(known::strip_of(body, &OUTPUT_ONLY, &["groups"], &UNSUPPORTED_FILTERS)?)
    }
}

/// An admin.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Admin")]
pub(crate) struct AdminShown {
    #[serde(flatten)]
    base: Base,
    username: String,
    status: u8,
    #[serde(skip_serializing_if = "String::is_empty")]
    email: String,
    has_password: bool,
    #[schemars(with = "Vec<AdminPermission>")]
    permissions: Vec<String>,
    filters: AdminFiltersShown,
    #[serde(skip_serializing_if = "String::is_empty")]
    description: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    additional_info: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    role: String,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "AdminFilters")]
struct AdminFiltersShown {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    allow_list: Vec<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    allow_api_key_auth: bool,
    totp_config: Totp,
    preferences: Nothing,
}

impl JsonRecord for AdminSpec {
    const KEY: &'static str = "username";

    type Body = AdminBody;
    type Shown = AdminShown;

    fn name(body: &AdminBody) -> &str {
        &body.username
    }

    async fn spec(service: &Service, name: &Name, body: AdminBody) -> Result<Self, ApiError> {
        if Totp::is_claimed(&body.filters.totp_config) {
            check_enrolled(&service.local_state(), &TotpOwner::Admin(name.clone()))?;
        }

        let input = AdminInput {
            status: body.status,
            password: body.password,
            password_kind: body.password_kind,
            permissions: body.permissions,
            email: body.email,
            description: body.description,
            additional_info: body.additional_info,
            role: body.role,
            allow_list: body.filters.allow_list,
            allow_api_key_auth: body.filters.allow_api_key_auth,
        };
        service.admin_spec(input).await
    }

    fn validate_dump_row(body: &AdminBody) -> Result<(), ApiError> {
        is_lock(body.password.as_deref(), body.password_kind).map(drop)
    }

    fn omitted(body: &AdminBody) -> OmittedFields {
        OmittedFields { status: body.status.is_none(), ..OmittedFields::default() }
    }

    fn fill_omitted(&mut self, stored: &Self, _omitted: &OmittedFields) {
        self.status = stored.status;
    }

    fn show(_service: &Service, _caller: &Caller, state: &State, row: &Record<Self>) -> AdminShown {
        let spec = &row.spec;
        AdminShown {
            base: Base::of(row),
            username: row.name.to_string(),
            status: u8::from(spec.status == Status::Enabled),
            email: spec.email.clone(),
            has_password: spec.password_hash.is_some(),
            permissions: spec.permissions.clone(),
            filters: AdminFiltersShown {
                allow_list: spec.allow_list.clone(),
                allow_api_key_auth: spec.allow_api_key_auth,
                totp_config: Totp::of(state, &TotpOwner::Admin(row.name.clone())),
                preferences: Nothing::default(),
            },
            description: spec.description.clone(),
            additional_info: spec.additional_info.clone(),
            role: spec.role.as_ref().map(ToString::to_string).unwrap_or_default(),
        }
    }
}
