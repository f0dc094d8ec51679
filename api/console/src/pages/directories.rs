//! The Directories page: the services that check logins, and the users whom admins have edited.

use std::sync::Arc;

use flotilla_api::Verb;
use flotilla_api::sources::directories::DirectoryLogins;
use maud::{Html, html};

use crate::context::Context;
use crate::reply::{Notice, Outcome, Page};
use crate::route::Route;
use crate::ui::{self, Icon, Tone};

const COLUMNS: [(&str, &str); 5] =
    [("Name", ""), ("Kind", "wide"), ("Users", "n"), ("State", ""), ("Last error", "wide")];
const EDITED_COLUMNS: [(&str, &str); 3] = [("User", ""), ("Fields that keep an admin's value", ""), ("", "n")];

pub fn routes() -> Vec<Route> {
    vec![
        Route::get("/directories", Verb::ListUsers, show),
        Route::post("/directories/reset", Verb::ResetDirectoryUser, reset),
    ]
}

async fn show(cx: Arc<Context>) -> Outcome {
    let directories = DirectoryLogins::new(&cx.service).directories(&cx.caller).await?;
    let rows = html! {
        @for one in &directories {
            tr {
                td { (ui::text(&one.name)) }
                td.wide { (one.kind) }
                td.n { (ui::count(one.users)) }
                td { (state(&one.state)) }
                td.wide.prose { @if one.failed_at > 0 { (ui::time(one.failed_at)) ": " (ui::text(&one.last_error)) } }
            }
        }
    };
    let edited = Vec::from_iter(directories.iter().flat_map(|one| &one.edited_users));
    let edited_rows = html! { @for user in &edited { (edited_row(&cx, &user.username, &user.fields)) } };
    let list = match directories.is_empty() {
        true => ui::empty(Icon::Users, "No directory", "A [[directory]] section in the configuration adds one.", ""),
        false => ui::table("Directories", &COLUMNS, rows),
    };
    let content = html! {
        (ui::heading("Directories", "The hooks and servers that check logins.", ""))
        (ui::card("As this node finds them", "", list))
        @if !edited.is_empty() {
            (ui::card("Edited users", "", ui::table("Edited users", &EDITED_COLUMNS, edited_rows)))
        }
    };
    Ok(Page::new("Directories", content).into())
}

fn state(word: &str) -> Html {
    match word {
        "ok" => ui::pill(Tone::Good, "Answers"),
        "unused" => ui::pill(Tone::Soft, "Not asked yet"),
        "missing" => ui::pill(Tone::Bad, "Not configured"),
        _ => ui::pill(Tone::Bad, "Failing"),
    }
}

fn edited_row(cx: &Context, username: &str, fields: &[String]) -> Html {
    let label = html! { "Hand back" span.unseen { " " (ui::text(username)) } };
    let button = cx.post_button("/directories/reset", &[("user", username)], "slim", label);
    html! {
        tr {
            td { (ui::text(username)) }
            td.prose { (fields.join(", ")) }
            td.n { (button) }
        }
    }
}

async fn reset(cx: Arc<Context>) -> Outcome {
    let username = cx.form.get("user");
    DirectoryLogins::new(&cx.service).reset_directory_user(&cx.caller, cx.request_id(), username).await?;
    Ok(Notice::good(format!("{username} follows its directory from the next login on."))
        .at(ui::url("/directories", &[])))
}
