//! Enables, disables or scans the ticked users, and shows a result for each.

use std::sync::Arc;

use flotilla_api::service::AppliedChange;
use flotilla_api::service::records::user_search::UserSummary;
use flotilla_api::{ApiError, Code, Verb};
use flotilla_model::{LogIndex, Status, UserPatch, Username};
use futures::future::join_all;
use maud::{Html, html};

use super::PAGE_SIZE;
use crate::confirm::Question;
use crate::context::Context;
use crate::failure;
use crate::pages::groups::members;
use crate::reply::{Notice, Outcome, Page};
use crate::ui::{self, Tone};

/// The field of a ticked row. Its value is `REVISION:NAME`.
const TICKED: &str = "user";

#[derive(Clone, Copy, PartialEq)]
pub enum Action {
    Enable,
    Disable,
    Scan,
}

const BUTTONS: [(Action, &str); 3] = [(Action::Enable, "Enable"), (Action::Disable, "Disable"), (Action::Scan, "Scan")];

impl Action {
    pub fn path(self) -> &'static str {
        match self {
            Action::Enable => "/users/enable",
            Action::Disable => "/users/disable",
            Action::Scan => "/users/scan",
        }
    }

    pub fn verb(self) -> Verb {
        if self == Action::Scan { Verb::ScanQuota } else { Verb::UpdateUser }
    }

    /// Returns the title of the results, and the text for a user that succeeded.
    fn texts(self) -> (&'static str, &'static str) {
        match self {
            Action::Enable => ("Enable users", "Enabled."),
            Action::Disable => ("Disable users", "Disabled."),
            Action::Scan => ("Scan homes", "A scan is requested."),
        }
    }
}

/// A ticked user, with the revision that the list showed.
struct Ticked {
    name: Username,
    revision: LogIndex,
}

type RowResult = Result<AppliedChange, ApiError>;

pub fn is_offered(cx: &Context) -> bool {
    BUTTONS.iter().any(|(action, _)| cx.may(action.verb()))
}

pub fn tick(user: &UserSummary) -> Html {
    let name = user.username.as_str();
    html! { input type="checkbox" name=(TICKED) value={ (user.revision) ":" (name) } aria-label={ "Select " (name) }; }
}

pub fn tick_all() -> Html {
    html! { span.unseen { "Selected" } input.scripted type="checkbox" data-check-all=(TICKED) aria-label="Select all"; }
}

/// Wraps the table in a form with the buttons that the caller may use.
pub fn form(cx: &Context, groups: &[String], table: Html) -> Html {
    let buttons = Vec::from_iter(BUTTONS.into_iter().filter(|(action, _)| cx.may(action.verb())));
    let Some((first, _)) = buttons.first() else { return table };
    let has_quorum = cx.caller.has_quorum();
    html! {
        form method="post" action=(list_url(cx, first.path())) {
            (cx.form_tokens())
            // A disabled first button keeps Enter on a checkbox from sending the form.
            button hidden disabled {}
            div.row.user-actions {
                span.small { @if has_quorum { "Selected users" } @else { "Nothing can be changed without a quorum." } }
                @for (action, label) in &buttons {
                    button.button.slim formaction=(list_url(cx, action.path())) disabled[!has_quorum] { (label) }
                }
                @if !groups.is_empty() && cx.may(Verb::UpdateUser) {
                    select name="name" aria-label="Group" { @for name in groups { option value=(name) { (ui::visible(name)) } } }
                    select name="kind" aria-label="Kind of membership" { @for (kind, _) in members::kinds() { option value=(kind) { (kind) } } }
                    button.button.slim formaction=(ui::url(members::PATH, &[])) disabled[!has_quorum] { "Add to group" }
                }
            }
            (table)
        }
    }
}

/// Returns an address that retains the list's filter, order and page.
fn list_url(cx: &Context, path: &str) -> String {
    ui::url(path, &["q", "sort", "after"].map(|name| (name, cx.query(name))))
}

pub async fn run(cx: Arc<Context>, action: Action) -> Outcome {
    let users = ticked(&cx)?;
    if users.is_empty() {
        return Ok(Notice::warning("Select at least one user first.").at(list_url(&cx, "/users")));
    }
    if action == Action::Disable && !cx.is_confirmed(None) {
        return Ok(cx.ask(question(&cx, &users).await));
    }
    let results = join_all(users.iter().enumerate().map(|(part, user)| change(&cx, action, part, user))).await;
    // The results are too long for a notice. Reloading them changes nothing twice, because the ids stay the same.
    Ok(results_page(&cx, action, &users, &results).into())
}

fn ticked(cx: &Context) -> Result<Vec<Ticked>, ApiError> {
    let parse = |value: &str| {
        let (revision, name) = value.split_once(':')?;
        Some(Ticked { name: Username::parse(name).ok()?, revision: revision.parse().ok()? })
    };
    let users: Option<Vec<_>> = cx.form.all(TICKED).into_iter().map(parse).collect();
    let invalid = || ApiError::invalid(format!("select up to {PAGE_SIZE} users from the list"));
    users.filter(|users| users.len() <= PAGE_SIZE).ok_or_else(invalid)
}

async fn question(cx: &Context, users: &[Ticked]) -> Question {
    let is_ticked = |name: &Username| users.iter().any(|user| user.name == *name);
    let sessions = match cx.service.list_sessions(&cx.caller, false).await {
        Ok((_, all)) => ui::plural(all.iter().filter(|session| is_ticked(&session.username)).count(), "session"),
        Err(_) => "their sessions".to_owned(),
    };
    let consequences = html! {
        p { "This ends " b { (sessions) } " now and refuses further logins. Stored files stay." }
        code.command { @for user in users {
            "flotilla user update " (ui::text(ui::shell_words(&[user.name.as_str()]))) " --disable\n"
        } }
    };
    let button = format!("Disable {}", ui::plural(users.len(), "user"));
    let cancel = Some(list_url(cx, "/users"));
    Question { title: format!("{button}?"), consequences, button, cancel, ..Question::default() }
}

async fn change(cx: &Context, action: Action, part: usize, user: &Ticked) -> RowResult {
    let id = cx.request_id_of_part(part);
    let status = match action {
        Action::Enable => Status::Enabled,
        Action::Disable => Status::Disabled,
        Action::Scan => return cx.service.request_scan(&cx.caller, id, user.name.as_str(), false).await,
    };
    let patch = UserPatch { status: Some(status), ..UserPatch::default() };
    cx.service.update_user(&cx.caller, id, user.name.clone(), Some(user.revision), patch.into()).await
}

fn results_page(cx: &Context, action: Action, users: &[Ticked], results: &[RowResult]) -> Page {
    let (title, success) = action.texts();
    let errors = Vec::from_iter(results.iter().filter_map(|result| result.as_ref().err()));
    let text = format!("Done for {} of {}.", users.len() - errors.len(), ui::plural(users.len(), "user"));
    let summary = Notice { is_warning: !errors.is_empty(), text };
    let buttons = html! {
        @if errors.iter().any(|error| matches!(error.code, Code::Unknown | Code::Unavailable)) {
            form.inline method="post" action=(cx.visit.target) {
                (ui::hidden(cx.form.iter())) button.button.main { "Ask again" }
            }
        }
        a.button href=(list_url(cx, "/users")) { "Back to the users" }
    };
    let rows =
        html! { ul.list { @for (user, result) in users.iter().zip(results) { (row(cx, user, result, success)) } } };
    Page::new(title, html! { (ui::heading(title, "", buttons)) (summary) (ui::card("Results", "", rows)) })
}

fn row(cx: &Context, user: &Ticked, result: &RowResult, success: &str) -> Html {
    let (tone, text) = match result.as_ref().map(|change| cx.changed(change, success)) {
        Ok(notice) => (if notice.is_warning { Tone::Warn } else { Tone::Good }, notice.text),
        Err(error) => {
            let tone = if error.definite { Tone::Bad } else { Tone::Warn };
            (tone, format!("{} {}", failure::advice(error), ui::sentence(&error.message)))
        }
    };
    html! {
        li { (ui::mark(tone, tone.icon())) div { (cx.user_link(user.name.as_str())) " " small { (ui::text(text)) } } }
    }
}
