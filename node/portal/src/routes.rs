//! Takes a request to its handler. These are all the addresses that the portal serves.

use std::sync::Arc;

use axum::response::{IntoResponse, Redirect, Response};
use flotilla_sign_on::{CALLBACK_PATH, START_PATH};
use http::{HeaderValue, Request, StatusCode};
use hyper::body::Incoming;

use crate::call::Call;
use crate::client::Client;
use crate::failure::{Failure, Outcome};
use crate::pages::{self, account, browse, links, login, receipts, setup, share, sign_on};
use crate::{conditions, files, guest, path, sftpgo};

pub(crate) async fn serve(client: Arc<Client>, request: Request<Incoming>) -> Response {
    // A proxy checks a node for itself, and so names no client.
    if request.method().is_safe() && matches!(request.uri().path(), "/readyz" | "/healthz") {
        return readiness(&client);
    }

    let wants_page = crate::call::wants_page(request.headers(), request.uri().path());
    let call = match Call::new(Arc::clone(&client), request) {
        Ok(call) => call,
        Err(failure) if wants_page => return pages::turned_away(&client.portal.config.brand, &failure),
        Err(failure) => return failure.into_json(),
    };
    let mut response = route(&call).await.unwrap_or_else(|failure| explain(&call, failure));
    response.headers_mut().insert("cross-origin-resource-policy", HeaderValue::from_static("same-origin"));
    // nginx would else hold a download, and serve it after a revocation.
    response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    response
}

/// Gives no reasons, because everybody can reach the portal.
fn readiness(client: &Client) -> Response {
    if (client.portal.config.is_ready)() {
        "ok".into_response()
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, "not ready").into_response()
    }
}

async fn route(call: &Call) -> Outcome {
    if !call.head.method.is_safe() {
        conditions::check_change(&call.head.headers, creates(call))?;
    }

    let address = call.head.uri.path();
    match (call.method(), address, &call.portal.config.sign_on) {
        ("GET", START_PATH, Some(provider)) => return Ok(sign_on::begin(call, provider).await),
        ("GET", CALLBACK_PATH, Some(provider)) => return Ok(sign_on::finish(call, provider).await),
        _ => {}
    }

    let below = address.strip_prefix('/').unwrap_or("?");
    let (first, rest) = below.split_once('/').unwrap_or((below, ""));
    match (call.method(), first, rest) {
        (_, "files", _) => files::serve(call, rest).await,
        (_, "api", _) => sftpgo::serve(call, rest).await,
        (_, "link", _) => guest::serve(call, rest).await,
        ("GET" | "HEAD", "assets", _) => {
            call.portal.config.brand.site.asset(address, call.head.uri.query()).ok_or_else(not_found)
        }
        ("GET" | "HEAD", "", "") => login::start(call).await,
        ("GET" | "HEAD", "login", "") => Ok(login::show(call)),
        ("POST", "login", "") => login::log_in(call).await,
        ("POST", "logout", "") => login::log_out(call).await,
        ("GET", "browse", _) => browse::show(call, &path::from_url(rest)?).await,
        ("POST", "browse", _) => browse::change(call, &path::from_url(rest)?).await,
        ("GET", "receipts", "") => receipts::show(call).await,
        ("GET", "receipts.csv", "") => receipts::export(call).await,
        ("GET", "links", "") => links::list(call).await,
        ("POST", "links", "") => links::revoke(call).await,
        ("GET", "share", _) => share::ask(call, &path::from_url(rest)?).await,
        ("POST", "share", _) => share::create(call, &path::from_url(rest)?).await,
        ("GET", "setup", "") => setup::show(call).await,
        ("POST", "setup", "") => setup::finish(call).await,
        ("GET", "account", "") => account::show(call).await,
        ("POST", "account", "") => account::change(call).await,
        _ => Err(not_found()),
    }
}

/// Returns whether a request uploads a file or makes a folder.
fn creates(call: &Call) -> bool {
    let address = call.head.uri.path();
    match call.method() {
        "PUT" => address.starts_with("/files/") || address.starts_with("/link/"),
        "POST" => matches!(address.strip_prefix("/api/v2/user/"), Some("files" | "files/upload" | "dirs")),
        _ => false,
    }
}

fn not_found() -> Failure {
    Failure::new(StatusCode::NOT_FOUND, "the portal has no such address")
}

fn explain(call: &Call, failure: Failure) -> Response {
    if failure.status == StatusCode::NOT_MODIFIED {
        return (failure.status, failure.headers()).into_response();
    }

    let (is_unauthorized, is_browser) =
        (failure.status == StatusCode::UNAUTHORIZED, !call.header("sec-fetch-site").is_empty());
    if !call.wants_page() || call.head.headers.contains_key("authorization") && !is_browser {
        let challenge = "Basic realm=\"portal\", charset=\"UTF-8\"";
        return if is_unauthorized && !is_browser {
            failure.with_header("www-authenticate", challenge)
        } else {
            failure
        }
        .into_json();
    }
    if let Some(form) = call.form_of_ended_login.get() {
        return sign_on::kept_form(call, form);
    }
    match call.head.uri.path() {
        _ if failure.needs_setup => Redirect::to("/setup").into_response(),
        address if !is_unauthorized => pages::failure(call, &failure, !address.starts_with("/link/")),
        // A guest has no login. The link's own page asks for its password.
        address if address.starts_with("/link/") => Redirect::to(&guest::page_of(address)).into_response(),
        address => {
            let next = match call.head.uri.query() {
                Some(query) if call.method() == "GET" => format!("{address}?{query}"),
                _ => address.to_owned(),
            };
            Redirect::to(&format!("/login?next={}", path::encode(next.as_bytes()))).into_response()
        }
    }
}
