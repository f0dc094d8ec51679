//! The form that starts the move of a home.

use std::sync::Arc;

use flotilla_api::service::activity::moves::{GRACE_SECONDS, MoveInput};
use flotilla_api::{ApiError, Code};
use flotilla_proto::admin::v1::Quota;
use maud::html;

use super::page_url;
use crate::confirm::Question;
use crate::context::Context;
use crate::failure;
use crate::fields::{Fields, Parse};
use crate::reply::{Outcome, Page, Reply};
use crate::ui::{self, Form};

pub async fn show(cx: Arc<Context>) -> Outcome {
    let values = Fields::from_iter([("username", cx.query("name")), ("grace_seconds", &GRACE_SECONDS.to_string())]);
    Ok(page(&cx, &values, None))
}

pub async fn start(cx: Arc<Context>) -> Outcome {
    if cx.went_back() {
        return Ok(page(&cx, &cx.form, None));
    }
    ask_or_start(&cx).await.or_else(|error| Ok(page(&cx, &cx.form, Some(&failure::for_form(error)?))))
}

async fn ask_or_start(cx: &Context) -> Outcome {
    let input = input(&cx.form)?;
    if !cx.is_confirmed(None) {
        let usage = match cx.service.quota(&cx.caller, &input.username, false).await {
            Err(error) if error.code == Code::Forbidden => None,
            found => Some(found.map(|(state, user, _)| cx.service.quota_message(&state, &user))?),
        };
        return Ok(cx.ask(question(&input, usage)));
    }
    let text = format!("The move of {} has started.", input.username);
    let change = cx.service.start_move(&cx.caller, cx.request_id(), input).await?;
    Ok(cx.changed(&change, text).at(page_url()))
}

fn input(form: &Fields) -> Result<MoveInput, ApiError> {
    let filesystem = form.parse("filesystem", |text| serde_json::from_str(text).map_err(|error| error.to_string()))?;
    Ok(MoveInput {
        username: form.get("username").to_owned(),
        home_dir: form.get("home_dir").trim().to_owned(),
        filesystem: filesystem.unwrap_or_default(),
        bandwidth: form.parse("bandwidth", crate::pages::user_form::amounts::move_rate)?.unwrap_or(0),
        grace_seconds: form.number("grace_seconds")?,
        keep_files: form.has("keep_files"),
    })
}

fn question(input: &MoveInput, usage: Option<Quota>) -> Question {
    let consequences = html! {
        dl.facts {
            @if let Some(usage) = usage {
                dt { "Counted" } dd { (ui::bytes(usage.used_size)) " in " (ui::plural(usage.used_files, "file")) }
                dt { "From" } dd { (ui::code(usage.home_dir)) }
            }
            dt { "To" } dd { @if input.filesystem.is_null() { (ui::code(&input.home_dir)) } @else { "Its own store" } }
        }
        p {
            "After the copy, the user's sessions get " b { (input.grace_seconds.unwrap_or(GRACE_SECONDS)) " s" }
            " to end. Flotilla then ends them, and logins are refused during the switch. "
            @if input.keep_files { "The old files stay." } @else { "The old files are then removed." }
        }
    };
    let title = format!("Move the home of {}?", input.username);
    Question { title, consequences, command: command(input), button: "Start the move".into(), ..Question::default() }
}

fn command(input: &MoveInput) -> Vec<String> {
    let (flag, home) = if input.filesystem.is_null() {
        ("--home-dir", input.home_dir.as_str())
    } else {
        ("--filesystem-file", "FILE")
    };
    let mut words = Vec::from(["move", "start", &input.username, flag, home].map(String::from));
    if input.bandwidth > 0 {
        words.extend(["--bandwidth".into(), input.bandwidth.to_string()]);
    }
    if let Some(seconds) = input.grace_seconds.filter(|seconds| *seconds != GRACE_SECONDS) {
        words.extend(["--grace-seconds".into(), seconds.to_string()]);
    }
    words.extend(input.keep_files.then(|| "--keep-files".into()));
    words
}

fn page(cx: &Context, values: &Fields, error: Option<&ApiError>) -> Reply {
    let form = Form::new(values, error);
    let fields = html! {
        (form.field("username", "User").required().text())
        (form.field("home_dir", "New home").hint("The absolute path of a new or empty folder on a storage.").text())
        details open[values.has("filesystem")] {
            summary { "Or a store of the user's own" }
            div.under { (form.field("filesystem", "Store").hint("A user's filesystem field, as JSON.").textarea(5)) }
        }
        div.columns {
            (form.field("bandwidth", "Bandwidth").hint("Such as 20 MiB/s. Empty means no limit.").text())
            (form.field("grace_seconds", "Grace in seconds").hint("How long sessions may delay the switch.").text())
        }
        (form.checkbox("keep_files", "yes", "Keep the files in the old home"))
    };
    let content = html! {
        form.card.narrow.form method="post" action=(ui::url("/background/move", &[])) {
            div { h1 { "Move a home" } p.soft { "The user goes on working while the files are copied." } }
            (form.problem()) (fields) (cx.form_tokens())
            div.row { (cx.submit("main", "Review the move")) a.button href=(page_url()) { "Cancel" } }
        }
    };
    Page::new("Move a home", content).with_error(error).into()
}
