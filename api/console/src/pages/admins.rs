//! The Admins page and its forms: admins, roles, tokens, API keys and open logins.

mod admin;
mod admin_form;
mod lists;
pub mod permissions;
mod remove;
mod role;
mod secrets;

use flotilla_api::access::RecordAction::{Create, Delete, List, Update};
use flotilla_api::clock::wall_ms;
use flotilla_api::{ApiError, Code, Verb};
use flotilla_model::RecordKind::{Admin, ApiKey, Role};
use flotilla_model::{Name, Token, TokenKind};
use maud::Html;

use crate::context::Context;
use crate::route::Route;
use crate::ui;

pub fn routes() -> Vec<Route> {
    vec![
        Route::get("/admins", Verb::Record(List, Admin), lists::show),
        Route::get("/admins/new", Verb::Record(Create, Admin), admin::show_new),
        Route::post("/admins/new", Verb::Record(Create, Admin), admin::create),
        Route::get("/admins/edit", Verb::Record(Update, Admin), admin::show),
        Route::post("/admins/edit", Verb::Record(Update, Admin), admin::update),
        Route::post("/admins/delete", Verb::Record(Delete, Admin), remove::admin),
        Route::get("/admins/role/new", Verb::Record(Create, Role), role::show_new),
        Route::post("/admins/role/new", Verb::Record(Create, Role), role::create),
        Route::get("/admins/role/edit", Verb::Record(Update, Role), role::show),
        Route::post("/admins/role/edit", Verb::Record(Update, Role), role::update),
        Route::post("/admins/role/delete", Verb::Record(Delete, Role), remove::role),
        Route::get("/admins/token/new", Verb::CreateToken, secrets::show_new_token),
        Route::post("/admins/token/new", Verb::CreateToken, secrets::create_token),
        Route::post("/admins/token/delete", Verb::DeleteToken, remove::token),
        Route::get("/admins/key/new", Verb::Record(Create, ApiKey), secrets::show_new_key),
        Route::post("/admins/key/new", Verb::Record(Create, ApiKey), secrets::create_key),
        Route::post("/admins/key/delete", Verb::Record(Delete, ApiKey), remove::key),
        Route::post("/admins/login/end", Verb::DeleteToken, remove::login),
    ]
}

fn list_url() -> String {
    ui::url("/admins", &[])
}

/// Parses the name of a record. An error points to `field`.
pub fn parse_name(field: &str, text: &str) -> Result<Name, ApiError> {
    flotilla_auth::name::record_name(text).map_err(|error| ApiError::field(field, error.reason))
}

/// Points the error for a name that is taken to `field`.
pub fn taken_at(field: &str, error: ApiError) -> ApiError {
    if error.code == Code::AlreadyExists { ApiError { field: Some(field.to_owned()), ..error } } else { error }
}

/// Returns whether a form must show the record's current values before it is sent again.
pub fn is_outdated(error: &ApiError) -> bool {
    matches!(error.code, Code::RevisionMismatch | Code::RequestExpired | Code::RequestReused)
}

fn is_open_login(token: &Token) -> bool {
    matches!(token.kind, TokenKind::Login { .. }) && token.expires_at > wall_ms()
}

/// Counts an admin's open logins and API keys.
async fn logins_and_keys(cx: &Context, admin: &Name) -> Result<(usize, usize), ApiError> {
    let (_, mut tokens) = cx.service.list_tokens(&cx.caller).await?;
    tokens.retain(|token| token.admin() == Some(admin));
    let keys = tokens.iter().filter(|token| matches!(token.kind, TokenKind::ApiKey { .. })).count();
    Ok((tokens.iter().filter(|token| is_open_login(token)).count(), keys))
}

/// Renders a form that posts to the current address.
fn form_card(cx: &Context, form: &ui::Form<'_>, fields: Html, button: &str) -> Html {
    cx.form_card(form, fields, button, list_url())
}
