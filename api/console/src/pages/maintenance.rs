//! The Maintenance page: downloads a backup or a dump, and loads a dump.

mod load;

use std::sync::Arc;

use axum::body::Body;
use flotilla_api::backup::seal::BackupKey;
use flotilla_api::clock::wall_ms;
use flotilla_api::human::date;
use flotilla_api::service::request::download::Download;
use flotilla_api::sources::dumps::Dumps;
use flotilla_api::{ApiError, Verb};
use maud::{Html, html};

use crate::context::Context;
use crate::reply::{Outcome, Page, Reply};
use crate::route::Route;
use crate::ui::{self, Form, Icon};

const BACKUP: &str = "/maintenance/backup";
const DUMP: &str = "/maintenance/dump";
const LOAD: &str = "/maintenance/load";

pub fn routes() -> Vec<Route> {
    vec![
        Route::get("/maintenance", Verb::SaveBackup, show),
        Route::post(BACKUP, Verb::SaveBackup, backup),
        Route::post(DUMP, Verb::Dump, dump),
        Route::upload(LOAD, Verb::Load, load::load),
    ]
}

async fn show(cx: Arc<Context>) -> Outcome {
    Ok(page(&cx, None))
}

async fn backup(cx: Arc<Context>) -> Outcome {
    // Only an empty field means no key. Blanks are a mistyped key.
    let key = match cx.form.has("key").then(|| BackupKey::parse(cx.form.get("key"))).transpose() {
        Ok(key) => key,
        Err(why) => return Ok(page(&cx, Some(&ApiError::field("key", why)))),
    };
    let file = cx.service.backup_file(&cx.caller, cx.form.has("with_history"), key).await?;
    Ok(attachment(file, "backup", "application/octet-stream"))
}

async fn dump(cx: Arc<Context>) -> Outcome {
    Ok(attachment(Dumps::new(&cx.service).dump(&cx.caller, "").await?, "json", "application/json"))
}

fn attachment(file: Download, extension: &str, media_type: &'static str) -> Reply {
    let name = format!("flotilla-{:.10}-{}.{extension}", date::display(wall_ms()), file.log_index);
    Reply::Download { name, media_type, body: Body::from_stream(file.chunks) }
}

/// Renders the page, with `error` in the form that was posted.
fn page(cx: &Context, error: Option<&ApiError>) -> Reply {
    let error_of = |path| error.filter(|_| cx.path == path);
    let content = html! {
        (ui::heading("Maintenance", "Backups and dumps hold the cluster's records, but not the users' files.", ""))
        div.split { (backup_card(cx, &Form::new(&cx.form, error_of(BACKUP)))) (restore_card()) }
        div.split { (load::card(cx, error_of(LOAD))) (dump_card(cx)) }
    };
    Page::new("Maintenance", content).with_error(error).into()
}

fn backup_card(cx: &Context, form: &Form<'_>) -> Html {
    let hint = html! {
        "64 hexadecimal digits, as from " code { "openssl rand -hex 32" } ". The node does not store it. "
        "Without a key, anyone with the file can read the password hashes."
    };
    let history =
        html! { "Include the whole history " small { "Otherwise only recent events and changes are saved." } };
    let content = html! {
        form.form.pad method="post" action=(ui::url(BACKUP, &[])) data-download {
            p { "A backup holds users, admins, usage, settings, tokens and sealed secrets, all from one moment." }
            (form.field("key", "Encryption key (optional)").hint(hint).password())
            (form.checkbox("with_history", "yes", history))
            (cx.form_tokens())
            div.row { (cx.submit("main", html! { (Icon::Down) "Download a backup" })) }
        }
    };
    ui::card("Save a backup", "", content)
}

fn restore_card() -> Html {
    let content = html! {
        div.form.pad {
            p {
                b { "Keep the cluster key too." } " It opens the secrets in a backup, and is not in the file. Copy "
                code { "identity/cluster.key" } " from a node's data folder, and again after you remove a node."
            }
            p { "A restore starts a new cluster, so it runs on the command line. So does the check of a file:" }
            code.command { "flotilla backup inspect FILE\nflotilla backup restore --help" }
        }
    };
    ui::card("Restore a backup", "", content)
}

fn dump_card(cx: &Context) -> Html {
    let content = html! {
        form.form.pad method="post" action=(ui::url(DUMP, &[])) data-download {
            p { "A dump is SFTPGo's JSON file of users, admins, roles, groups and folders." }
            p {
                "It holds password hashes and is not encrypted. "
                "It lacks tokens, usage, sealed secrets and the history, so it does not replace a backup."
            }
            (cx.form_tokens())
            div.row { (cx.submit("", html! { (Icon::Down) "Download a dump" })) }
        }
    };
    ui::card("Export a dump", "", content)
}
