//! The pages that list and show automations, and resend or dismiss their jobs.

mod form;
mod pickers;

use std::sync::Arc;

use flotilla_api::access::RecordAction;
use flotilla_api::human::automation::{details, needs_attention, steps};
use flotilla_api::service::activity::actions::{ActionChange, ActionSelection};
use flotilla_api::service::activity::automations::TestRequest;
use flotilla_api::service::request::rows::PageRequest;
use flotilla_api::{ApiError, Verb};
use flotilla_proto::admin::v1::{Automation, AutomationOutcome, AutomationStatus, AutomationTrial, ExpectedFile};
use maud::{Html, html};

use crate::confirm::Question;
use crate::context::Context;
use crate::fields::Parse;
use crate::reply::{Notice, Outcome, Page};
use crate::route::Route;
use crate::ui::{self, Icon, Tone};

const READ: Verb = Verb::of_automation(RecordAction::List);
const CHANGE: Verb = Verb::of_automation(RecordAction::Update);
const RESEND: &str = "/automation/resend";
const DISMISS: &str = "/automation/dismiss";
const REMOVE: &str = "/automation/remove";
const SEND: &str = "/automation/send";
const MAX_OUTCOMES: usize = 50;

pub fn routes() -> Vec<Route> {
    vec![
        Route::get("/automations", READ, list),
        Route::get("/automation", READ, show),
        Route::get("/automation/edit", CHANGE, form::show),
        Route::post("/automation/edit", CHANGE, form::submit),
        Route::post(RESEND, CHANGE, resend),
        Route::post(DISMISS, CHANGE, dismiss),
        Route::post(REMOVE, CHANGE, remove),
        Route::post(SEND, CHANGE, send),
    ]
}

pub fn url(name: &str) -> String {
    ui::url("/automation", &[("name", name)])
}

/// Returns all of the caller's automations. A cluster has at most 1,000.
pub async fn all(cx: &Context) -> Result<Vec<Automation>, ApiError> {
    Ok(cx.service.automations(&cx.caller, PageRequest { limit: usize::MAX, ..PageRequest::default() }).await?.1)
}

async fn list(cx: Arc<Context>) -> Outcome {
    let expected = expected_card(&cx, usize::MAX).await;
    let mut all = all(&cx).await?;
    all.sort_by_key(|one| !needs_attention(one));

    let rows = html! { @for one in &all {
        tr {
            td { a href=(url(&one.name)) { (ui::text(&one.name)) } }
            td { (one.on) } td.wide { (ui::text(steps(one))) } td { (state(one)) }
        }
    } };
    let table = match all.is_empty() {
        true => ui::empty(
            Icon::Bolt,
            "No automation yet",
            "One can move a file when it comes, or tell you when it does not.",
            "",
        ),
        false => ui::table("Automations", &[("Name", ""), ("Fires on", ""), ("Steps", "wide"), ("State", "")], rows),
    };
    let add = html! {
        @if cx.may(CHANGE) { a.button.main href=(ui::url("/automation/edit", &[])) { (Icon::Plus) "New automation" } }
    };
    let content = html! {
        (ui::heading("Automations", "Copies, moves, mails and calls.", add))
        (cx.live("automations", html! { section.card { (table) } }))
        @if let Some(card) = expected { (cx.live("expected", card)) }
    };
    Ok(Page::new("Automations", content).into())
}

fn state(one: &Automation) -> Html {
    let status = one.status.clone().unwrap_or_default();
    let waiting = status.owed.saturating_sub(status.owed_mails);

    html! {
        @if status.stopped_by_restore { (ui::pill(Tone::Bad, "Stopped by a restore")) " " }
        @else if one.disabled { (ui::pill(Tone::Soft, "Disabled")) " " }
        @if status.stuck > 0 { (ui::pill(Tone::Bad, format!("{} stuck", ui::count(status.stuck)))) " " }
        @if !status.refused_addresses.is_empty() { (ui::pill(Tone::Warn, "Mail refused")) " " }
        @if status.given_up > 0 { (ui::pill(Tone::Bad, format!("{} given up", ui::count(status.given_up)))) " " }
        @for name in &status.removed_users { (ui::pill(Tone::Warn, format!("{name} was removed"))) " " }
        @if status.missed > 0 { (ui::pill(Tone::Bad, format!("{} missed", ui::count(status.missed)))) " " }
        @if waiting > 0 { (ui::pill(Tone::Soft, format!("{} waiting", ui::count(waiting)))) }
        @else if !one.disabled && status.given_up + status.missed == 0 { (ui::pill(Tone::Good, "Active")) }
    }
}

/// Renders up to `most` of today's expected files, if there are any.
pub async fn expected_card(cx: &Context, most: usize) -> Option<Html> {
    let (_, files) = cx.service.expected_files(&cx.caller).await.ok().filter(|(_, files)| !files.is_empty())?;
    let row = |file: &ExpectedFile| {
        let tone = match file.state.as_str() {
            "come" => Tone::Good,
            "waiting" => Tone::Soft,
            "missing" => Tone::Bad,
            _ => Tone::Warn,
        };
        html! { tr {
            td { (cx.user_link(&file.username)) } td { a href=(url(&file.automation)) { (ui::text(&file.automation)) } }
            td { (ui::time(file.due_at)) } td { (ui::pill(tone, ui::sentence(&file.state).trim_end_matches('.'))) }
        } }
    };
    let rows = html! { @for file in files.iter().take(most) { (row(file)) } };
    let more =
        html! { @if files.len() > most { a href=(ui::url("/automations", &[])) { "All " (ui::count(files.len())) } } };
    let columns = [("User", ""), ("Automation", ""), ("Due", ""), ("State", "")];
    Some(ui::card("Expected today", more, ui::table("Expected files", &columns, rows)))
}

async fn show(cx: Arc<Context>) -> Outcome {
    let (_, one) = cx.service.automation(&cx.caller, cx.query("name")).await?;
    let (status, name) = (one.status.clone().unwrap_or_default(), [("name", one.name.as_str())]);
    let buttons = html! {
        a.button href=(cx.url_with(&[("test", "yes")])) { "Try on the last 7 days" }
        @if !one.call.is_empty() || one.mail.iter().any(|to| to != flotilla_model::AutomationSpec::THE_USER) {
            (cx.post_button(SEND, &name, "", "Send a test notice"))
        }
        (cx.post_button(REMOVE, &name, "danger", "Remove…"))
        @if cx.may(CHANGE) { a.button.main href=(ui::url("/automation/edit", &name)) { (Icon::Edit) "Edit" } }
    };
    let work = html! {
        dl.facts.pad {
            dt { "State" } dd { (state(&one)) }
            @if !status.problem.is_empty() { dt { "Waits because" } dd { (ui::text(&status.problem)) } }
            @if status.next_due_at > 0 { dt { "Next deadline" } dd { (ui::time(status.next_due_at)) } }
            @if status.owed_mails > 0 { dt { "Not mailed yet" } dd { (ui::plural(status.owed_mails, "notice")) } }
            @if status.next_mail_at > 0 { dt { "Next mail" } dd { (ui::time(status.next_mail_at)) } }
            @for node in &status.runners { dt { "Runs on" } dd { "Node " (node) } }
            @for refusal in &status.refused_addresses { dt { "Could not mail" } dd { (ui::text(refusal)) } }
        }
        @if status.recent.is_empty() { (ui::empty(Icon::Clock, "No outcome yet", "", "")) }
        @else { (outcomes(&cx, status.recent.iter())) }
    };
    let work = html! { div.stack {
        (failures_card(&cx, &one.name, &status)) (waiting_card(&cx, &status.waiting)) (ui::card("Last outcomes", "", work))
    } };
    // A live page would search the history again each second.
    let main = match cx.visit.query.has("test") || cx.visit.query.has("event") {
        true => html! { (test(&cx, &one.name).await) (work) },
        false => cx.live("outcomes", work),
    };
    let content = html! {
        (ui::heading(ui::text(&one.name), ui::text(ui::sentence(&steps(&one))), buttons))
        div.split {
            div.stack { (main) }
            div.stack { (ui::card("Settings", "", form::facts(&one))) (why_card(&cx, &one.name)) }
        }
    };
    Ok(Page::new(one.name.clone(), content).into())
}

/// Lists the oldest waiting jobs, if there are any.
fn waiting_card(cx: &Context, waiting: &[AutomationOutcome]) -> Html {
    if waiting.is_empty() {
        return html! {};
    }

    let rows = html! { @for one in waiting {
        tr {
            td { (one.job) } td.wide { @if one.timestamp > 0 { (ui::time(one.timestamp)) } }
            td { @if !one.username.is_empty() { (cx.user_link(&one.username)) } } td.prose { (ui::text(details(one))) }
        }
    } };
    let columns = [("Job", ""), ("Since", "wide"), ("User", ""), ("Details", "")];
    ui::card("Waiting", html! { small { "Oldest first" } }, ui::table("Waiting jobs", &columns, rows))
}

/// Lists the stuck and the given-up jobs, if there are any.
fn failures_card(cx: &Context, name: &str, status: &AutomationStatus) -> Html {
    if status.stuck + status.given_up == 0 {
        return html! {};
    }

    let row = |one: &AutomationOutcome| {
        let job = one.job.to_string();
        let fields = [("name", name), ("job", job.as_str())];
        html! { tr {
            td { (job) } td { (ui::pill(Tone::Bad, &one.outcome)) }
            td { @if !one.username.is_empty() { (cx.user_link(&one.username)) } } td.prose { (ui::text(details(one))) }
            td { div.row {
                @if one.outcome != "stuck" { (cx.post_button(RESEND, &fields, "slim", "Resend")) }
                (cx.post_button(DISMISS, &fields, "slim danger", "Dismiss…"))
            } }
        } }
    };
    let rows = html! { @for one in &status.failures { (row(one)) } };
    let columns = [("Job", ""), ("Outcome", ""), ("User", ""), ("Details", ""), ("Actions", "")];

    let buttons = html! { @if status.given_up > 0 { div.row {
        (cx.post_button(RESEND, &[("name", name)], "slim", "Resend all"))
        (cx.post_button(DISMISS, &[("name", name)], "slim danger", "Dismiss all…"))
    } } };
    ui::card("Failures", buttons, ui::table("Failures", &columns, rows))
}

async fn test(cx: &Context, name: &str) -> Html {
    let tried = async {
        let request = TestRequest { event: cx.visit.query.number("event")?.unwrap_or(0), ..TestRequest::default() };
        cx.service.test_automation(&cx.caller, name, request).await
    };
    match tried.await {
        Ok((_, found)) => ui::card("Test", "", html! { div.pad { (trial(cx, &found)) } }),
        Err(error) => ui::notice(Tone::Warn, ui::text(ui::sentence(&error.message)), ""),
    }
}

fn why_card(cx: &Context, name: &str) -> Html {
    let form = ui::Form::new(&cx.visit.query, None);
    let content = html! {
        form.form.pad method="get" action=(ui::url("/automation", &[])) {
            input type="hidden" name="name" value=(name);
            (form.field("event", "Event number").hint("As the history shows it.").required().text())
            div { button.button { "Check" } }
        }
    };
    ui::card("Why did an event not fire?", "", content)
}

fn trial(cx: &Context, trial: &AutomationTrial) -> Html {
    html! {
        p { b { (ui::text(ui::sentence(&trial.summary))) } }
        @for gap in &trial.gaps { p { "Not known: " (ui::text(gap)) "." } }
        (ui::warnings(&trial.warnings, ""))
        @if !trial.firings.is_empty() { (outcomes(cx, trial.firings.iter().rev())) }
    }
}

fn outcomes<'a>(cx: &Context, all: impl Iterator<Item = &'a AutomationOutcome>) -> Html {
    let rows = html! { @for one in all.take(MAX_OUTCOMES) {
        tr {
            td { (ui::time(one.timestamp)) } td { (one.outcome.replace('_', " ")) }
            td { @if !one.username.is_empty() { (cx.user_link(&one.username)) } } td.prose { (ui::text(details(one))) }
        }
    } };
    ui::table("Outcomes", &[("Time", ""), ("Outcome", ""), ("User", ""), ("Details", "")], rows)
}

async fn change_jobs(cx: &Context, change: ActionChange, done: &str) -> Outcome {
    let name = cx.form.get("name");
    let job = cx.form.number("job")?;
    let jobs = ActionSelection { ids: Vec::from_iter(job), all: job.is_none() };

    let changed = cx.service.change_automation_jobs(&cx.caller, cx.request_id(), (name, change), jobs).await?;
    let done = if changed.has_changed_nothing() { "No job is given up, so nothing has changed." } else { done };
    Ok(cx.changed(&changed, done).at(url(name)))
}

async fn resend(cx: Arc<Context>) -> Outcome {
    change_jobs(&cx, ActionChange::Resend, "The given-up jobs are queued again.").await
}

fn question(title: String, consequences: &str, command: &[&str], button: &str) -> Question {
    let (cancel, command) = (Some(url(command[2])), command.iter().map(ToString::to_string).collect());
    Question {
        title,
        consequences: html! { p { (consequences) } },
        command,
        button: button.into(),
        cancel,
        ..Question::default()
    }
}

async fn dismiss(cx: Arc<Context>) -> Outcome {
    if cx.is_confirmed(None) {
        let done =
            if cx.form.get("job").is_empty() { "The given-up jobs are dismissed." } else { "The job is dismissed." };
        return change_jobs(&cx, ActionChange::Dismiss, done).await;
    }

    let name = cx.form.get("name");
    let (title, jobs) = match cx.form.get("job") {
        "" => (format!("Dismiss the given-up jobs of {name}?"), "--all"),
        job => (format!("Dismiss the job {job} of {name}?"), job),
    };
    let text = "A dismissed job cannot be resent. Its file and its events stay, and later jobs go on. \
        The command `flotilla automation run` gives a file that is still there a new job.";
    Ok(cx.ask(question(title, text, &["automation", "dismiss", name, jobs], "Dismiss")))
}

async fn remove(cx: Arc<Context>) -> Outcome {
    let name = cx.form.get("name");
    if !cx.is_confirmed(None) {
        let text = "Its waiting and given-up jobs are dropped. No file is removed.";
        return Ok(cx.ask(question(format!("Remove {name}?"), text, &["automation", "remove", name], "Remove")));
    }
    let changed = cx.service.delete_automation(&cx.caller, cx.request_id(), name, None).await?;
    Ok(cx.changed(&changed, format!("{name} is removed.")).at(ui::url("/automations", &[])))
}

async fn send(cx: Arc<Context>) -> Outcome {
    let (name, request) = (cx.form.get("name"), TestRequest { send: true, ..TestRequest::default() });
    let notice = match cx.service.test_automation(&cx.caller, name, request).await {
        Ok((_, trial)) => Notice::good(ui::sentence(&trial.summary)),
        Err(error) => Notice::warning(ui::sentence(&crate::failure::for_form(error)?.message)),
    };
    Ok(notice.at(url(name)))
}
