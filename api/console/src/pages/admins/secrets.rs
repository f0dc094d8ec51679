//! Creates a token or an API key, and shows its secret.
//!
//! The secret is generated with the form and posted with it. A repeated POST thus shows the same secret on any node,
//! although the cluster stores only its hash.

use std::sync::Arc;

use flotilla_api::ApiError;
use flotilla_api::human::date;
use flotilla_api::service::callers::api_keys::{ApiKeyInput, key_id};
use flotilla_api::service::callers::tokens::new_secret;
use flotilla_cluster::new_request_id;
use maud::{Html, html};
use sha2::{Digest, Sha256};

use super::{form_card, list_url, permissions, taken_at};
use crate::context::Context;
use crate::failure;
use crate::fields::{Fields, Parse};
use crate::reply::{Notice, Outcome, Page, Reply};
use crate::ui::{self, Form};

pub const TOKEN_PURPOSE: &str = "A token gives a program or the command line its own permissions.";
pub const KEY_PURPOSE: &str = "An API key lets a program act as an admin.";
/// The length of 256 bits in base64.
const SECRET_CHARS: usize = 43;

pub async fn show_new_token(cx: Arc<Context>) -> Outcome {
    Ok(token_page(&cx, &permissions::initial_values(), None))
}

pub async fn create_token(cx: Arc<Context>) -> Outcome {
    try_create_token(&cx).await.or_else(|error| Ok(token_page(&cx, &cx.form, Some(&for_form(error)?))))
}

async fn try_create_token(cx: &Context) -> Outcome {
    let (name, secret) = (cx.form.get("name").trim(), secret(cx)?);
    let (hash, permissions) = (Sha256::digest(secret), permissions::chosen(&cx.form));
    let change =
        cx.service.create_token(&cx.caller, cx.request_id(), name.into(), &hash, permissions, expiry(cx)?).await?;
    let notice = cx.changed(&change, format!("Token {name} is created."));
    Ok(secret_page("Copy the token", &notice, secret, "Authorization: Bearer TOKEN"))
}

fn token_page(cx: &Context, values: &Fields, error: Option<&ApiError>) -> Reply {
    let form = Form::new(values, error);
    let fields = html! { (shared_inputs(cx, &form)) (permissions::inputs(&form)) };
    let card = form_card(cx, &form, fields, "Create token");
    Page::new("New token", html! { (ui::heading("New token", TOKEN_PURPOSE, "")) (card) }).with_error(error).into()
}

pub async fn show_new_key(cx: Arc<Context>) -> Outcome {
    Ok(key_page(&cx, &Fields::from_iter(cx.caller.admin().map(|own| ("admin", own))), None))
}

pub async fn create_key(cx: Arc<Context>) -> Outcome {
    try_create_key(&cx).await.or_else(|error| Ok(key_page(&cx, &cx.form, Some(&for_form(error)?))))
}

async fn try_create_key(cx: &Context) -> Outcome {
    let [label, description, admin] = ["name", "description", "admin"].map(|name| cx.form.get(name).trim().to_owned());
    let header = if admin.is_empty() { "X-SFTPGO-API-KEY: KEY.ADMIN" } else { "X-SFTPGO-API-KEY: KEY" };
    let input = ApiKeyInput { label: label.clone(), description, admin, expires_at: expiry(cx)? };
    let (id, secret) = (key_id(cx.request_id().unwrap_or_else(new_request_id))?, secret(cx)?);
    let change =
        cx.service.create_api_key(&cx.caller, cx.request_id(), id.clone(), &Sha256::digest(secret), input).await?;
    let notice = cx.changed(&change, format!("API key {label} is created.{}", cx.service.full_access_warning(&id)));
    Ok(secret_page("Copy the API key", &notice, &format!("{id}.{secret}"), header))
}

fn key_page(cx: &Context, values: &Fields, error: Option<&ApiError>) -> Reply {
    let form = Form::new(values, error);
    let admin = form.field("admin", "Acts as admin").hint("If empty, it can act as any admin who allows such keys.");
    let fields = html! {
        (shared_inputs(cx, &form))
        div.columns { (admin.text()) (form.field("description", "Description").text()) }
    };
    let card = form_card(cx, &form, fields, "Create API key");
    Page::new("New API key", html! { (ui::heading("New API key", KEY_PURPOSE, "")) (card) }).with_error(error).into()
}

fn shared_inputs(cx: &Context, form: &Form<'_>) -> Html {
    let hint = match cx.caller.person() {
        Some(_) => "After a sign-on it ends within 24 hours, unless an operator runs flotilla token keep.",
        None => "At the end of that day in UTC. Empty is never.",
    };
    html! {
        div.columns {
            (form.field("name", "Name").autocomplete("off").required().autofocus().text())
            (form.field("expires_at", "Expires").hint(hint).input("date"))
        }
        (ui::hidden([("secret", new_secret().as_str())]))
    }
}

/// Adapts an error to these forms. They take a date, so the API's advice about milliseconds is cut off.
fn for_form(mut error: ApiError) -> Result<ApiError, ApiError> {
    error.message.truncate(error.message.find(": use milliseconds").unwrap_or(usize::MAX));
    failure::for_form(taken_at("name", error))
}

fn expiry(cx: &Context) -> Result<u64, ApiError> {
    Ok(cx.form.parse("expires_at", date::parse)?.unwrap_or_default())
}

fn secret(cx: &Context) -> Result<&str, ApiError> {
    let secret = Some(cx.form.get("secret")).filter(|secret| secret.len() >= SECRET_CHARS);
    secret.ok_or_else(|| ApiError::invalid("the form was incomplete: send it again"))
}

fn secret_page(title: &str, notice: &Notice, secret: &str, header: &str) -> Reply {
    let content = html! {
        div.card.narrow.form {
            h1 { (title) }
            (notice)
            code #secret .command { (secret) }
            p { "It cannot be shown later. Programs send it in the header " code { (header) } "." }
            div.row { a.button.main href=(list_url()) { "Done" } (ui::copy_button("secret")) }
        }
    };
    Page::new(title, content).into()
}
