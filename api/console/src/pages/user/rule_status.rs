//! A user's transfer counters and retention runs, with their actions.

use std::sync::Arc;

use flotilla_api::service::activity::rule_status::{retention_run, transfer_usage};
use flotilla_model::{State, Transferred, User};
use flotilla_proto::admin::v1;
use maud::{Html, html};

use crate::confirm::Question;
use crate::context::Context;
use crate::reply::Outcome;
use crate::ui::{self, Tone};

/// The number of expired files that the question before a run names.
const LISTED_FILES: usize = 20;

pub fn cards(cx: &Context, state: &State, user: &User) -> Html {
    let name = user.username.as_str();
    html! {
        @if user.rules.transfer_quota.is_limited() {
            (cx.live("transfer-quota", transfer_card(cx, name, &transfer_usage(state, user))))
        }
        @if user.has_retention() { (cx.live("retention", retention_card(cx, name, &retention_run(state, user)))) }
    }
}

fn transfer_card(cx: &Context, name: &str, usage: &v1::GetTransferUsageResponse) -> Html {
    let rows = [
        ("Uploaded", usage.used_upload_bytes, usage.upload_bytes),
        ("Downloaded", usage.used_download_bytes, usage.download_bytes),
        ("Both", usage.used_upload_bytes.saturating_add(usage.used_download_bytes), usage.total_bytes),
    ];
    let content = html! { ul.list { @for (label, used, limit) in rows {
        li { div {
            (label) ": " (ui::bytes(used))
            @if limit > 0 { " of " (ui::bytes(limit)) (ui::meter(used, 0, limit)) }
        } }
    } } };
    let title = if usage.monthly { "Transfer quota this month" } else { "Transfer quota" };
    ui::card(title, cx.post_button("/user/transfer-reset", &[("name", name)], "slim", "Reset…"), content)
}

fn retention_card(cx: &Context, name: &str, run: &v1::GetRetentionRunResponse) -> Html {
    let removed = html! { (ui::plural(run.files, "file")) " with " (ui::bytes(run.size)) };
    let content = html! { div.pad {
        p { @match run.state.as_str() {
            "none" => { "Nothing has been removed yet." }
            "waiting" => { "A run waits for a node." }
            "running" => { "Node " (run.node) " has removed " (removed) " so far." }
            _ => { "The last run removed " (removed) ", " (ui::time(run.finished_at)) "." }
        } }
        @if !run.error.is_empty() { (ui::notice(Tone::Warn, ui::text(&run.error), "")) }
    } };
    ui::card("Retention", cx.post_button("/user/retention", &[("name", name)], "slim", "Preview a run…"), content)
}

pub async fn reset_transfer(cx: Arc<Context>) -> Outcome {
    let name = cx.form.get("name");
    if !cx.is_confirmed(None) {
        return Ok(cx.ask(Question {
            title: format!("Reset the transfer counters of {name}?"),
            consequences: html! { p { "The user can then transfer its whole quota again." } },
            command: ["transfer-quota", "reset", name].map(String::from).into(),
            button: "Reset the counters".into(),
            cancel: Some(user_url(name)),
            ..Question::default()
        }));
    }
    let change =
        cx.service.set_transfer_usage(&cx.caller, cx.request_id(), name, Transferred::default(), false).await?;
    Ok(cx.changed(&change, "The counters are reset.").at(user_url(name)))
}

pub async fn run_retention(cx: Arc<Context>) -> Outcome {
    let name = cx.form.get("name");
    if !cx.is_confirmed(None) {
        let request = v1::PreviewRetentionRunRequest { username: name.into(), ..Default::default() };
        let preview = cx.service.preview_retention(&cx.caller, &request).await?;
        return Ok(cx.ask(Question {
            title: format!("Remove the expired files of {name}?"),
            consequences: consequences(&preview),
            command: ["retention", "run", name].map(String::from).into(),
            button: "Remove the files".into(),
            cancel: Some(user_url(name)),
            ..Question::default()
        }));
    }
    let change = cx.service.start_retention(&cx.caller, cx.request_id(), name).await?;
    Ok(cx.changed(&change, "The run is started.").at(user_url(name)))
}

fn consequences(preview: &v1::PreviewRetentionRunResponse) -> Html {
    html! {
        p {
            "This removes " b { (ui::plural(preview.files, "file")) } " with " (ui::bytes(preview.size))
            ", and " (ui::plural(preview.folders, "empty folder")) "."
        }
        @if preview.files > 0 { ul {
            @for file in preview.expired.iter().take(LISTED_FILES) { li { (ui::code(&file.path)) } }
            @if preview.expired.len() > LISTED_FILES { li { "…" } }
        } }
        @for folder in preview.skipped.iter().take(LISTED_FILES) { p.small { "Skipped " (ui::text(folder)) } }
        @if !preview.error.is_empty() { p { "The list is incomplete: " (ui::text(&preview.error)) } }
    }
}

fn user_url(name: &str) -> String {
    ui::url("/user", &[("name", name)])
}
