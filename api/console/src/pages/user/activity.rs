//! A user's timeline, and the notice about its last refused login or failed upload.

use std::collections::BTreeSet;

use flotilla_api::clock::wall_ms;
use flotilla_api::service::activity::events::{EventSearch, EventView};
use flotilla_api::service::activity::logins::LoginFilter;
use flotilla_api::{ApiError, Protocol, Verb};
use flotilla_archive::DAY_MS;
use flotilla_cluster::login_monitor::RefusedLogin;
use flotilla_model::{Activity, FileStatus, State, User};
use maud::{Html, html};

use super::edit_url;
use crate::context::Context;
use crate::pages::history::{Found, KIND_GROUPS, Query, Timeline, address, detail};
use crate::pages::logins;
use crate::ui::{self, Tone};

/// How far back the page looks. It is read again each second, so it leaves the rest to the History page.
const DAYS: u64 = 30;
const MAX_EVENTS: usize = 300;
const MAX_ENTRIES: usize = 12;

pub struct RecentActivity {
    events: Result<Found, ApiError>,
    /// The refused logins, newest first.
    refusals: Vec<RefusedLogin>,
    /// The reason why refused logins may be missing.
    refusals_warning: Option<Html>,
    failed_upload: Option<EventView>,
    /// Whether the file of `failed_upload` has arrived since.
    has_arrived: bool,
}

impl RecentActivity {
    /// Reads as much as the caller may see.
    pub async fn read(cx: &Context, name: &str) -> RecentActivity {
        let since = (wall_ms() / DAY_MS).saturating_sub(DAYS) * DAY_MS;
        let search = EventSearch { username: name.to_owned(), from_time: since, ..Default::default() };
        let failures = Query::new(search.clone(), "upload_failed,upload_refused", 1);
        let filter = LoginFilter { username: name.to_owned(), since, ..Default::default() };
        let (events, failures, report) = futures::join!(
            Query::new(search, cx.query("kind"), MAX_EVENTS).run(cx),
            failures.read(cx),
            cx.service.refused_logins(&cx.caller, &filter, false),
        );
        let refusals_warning = match &report {
            Ok(report) => logins::silent_nodes(cx, &report.unanswered, "refused logins"),
            Err(error) => Some(html! { "Refused logins are left out: " (ui::text(&error.message)) "." }),
        };
        let refusals = report.into_iter().flat_map(|report| report.rows).map(|(_, login)| login).collect();
        let failed_upload = failures.ok().and_then(|mut page| page.events.pop());
        let has_arrived = match &failed_upload {
            Some(failure) => has_arrived_since(cx, failure).await,
            None => false,
        };
        RecentActivity { events, refusals, refusals_warning, failed_upload, has_arrived }
    }

    /// Renders the newest problem with its remedy. One that a success has followed is grey, and goes after a day.
    pub fn problem(&self, cx: &Context, state: &State, user: &User, last: &Activity) -> Html {
        html! { (self.ban(cx, state)) (self.last_problem(cx, user, last)) }
    }

    /// Renders a notice if an address that the user came from is refused now. Such a refusal bears no user's name.
    fn ban(&self, cx: &Context, state: &State) -> Html {
        let protocol = Protocol::of_name;
        let refused = self.refusals.first().map(|login| (login.address, protocol(login.protocol())));
        let mut logins = self.events.iter().flat_map(|found| &found.page.events).filter(|it| it.is_login());
        let login = logins.next().and_then(|event| Some((address(event)?, protocol(detail(event, "protocol")))));
        let Some((address, ruling)) = cx.service.barred_address(&cx.caller, state, refused.into_iter().chain(login))
        else {
            return html! {};
        };
        let text = html! {
            b { "The user's address is refused, whatever its key or password." } " " (ui::text(ui::sentence(&ruling.rule)))
        };
        ui::notice(Tone::Bad, text, logins::address_button(cx, address))
    }

    fn last_problem(&self, cx: &Context, user: &User, last: &Activity) -> Html {
        let refusal = self.refusals.first().map(|login| Problem::of_refusal(cx, user, login, last));
        let upload = self.failed_upload.as_ref().map(|event| Problem::of_upload(cx, event, last, self.has_arrived));
        let problems = refusal.into_iter().chain(upload).filter(|one| one.at >= user.created_at);
        let current = problems.filter(|one| one.success.is_none() || wall_ms().saturating_sub(one.at) < DAY_MS);
        let worst = current.max_by_key(|one| (one.success.is_none(), one.at));
        worst.map(|problem| problem.notice(user)).unwrap_or_default()
    }

    pub fn timeline_card(self, cx: &Context, name: &str) -> Html {
        if !cx.may(Verb::ReadEvents) {
            return Html::default();
        }
        let kind = cx.query("kind");
        let has_logins = ["", "logins"].contains(&kind);
        let refusals = if has_logins { self.refusals } else { Vec::new() };
        let content = match self.events {
            Ok(mut found) => {
                if kind.is_empty() {
                    remove_routine_sessions(&mut found.page.events);
                }

                found.coverage.warnings.extend(self.refusals_warning.filter(|_| has_logins));
                let all = html! { @if kind.is_empty() { span { "The tab Logins lists every session." } } @if has_logins { span { "Refused logins are known since each node's start." } } a href=(ui::url("/history", &[("user", name), ("kind", kind)])) { "Whole history" } };
                Timeline::of_user(cx, found, &refusals, MAX_ENTRIES).render(all)
            }
            Err(error) => ui::unavailable(&error),
        };
        let tabs = KIND_GROUPS.map(|(group, label)| (label, cx.url_with(&[("kind", group)]), group == kind));
        ui::card("Timeline", ui::tabs("Kinds", tabs), content)
    }
}

/// Returns whether the file of a failed upload was stored afterwards.
async fn has_arrived_since(cx: &Context, failure: &EventView) -> bool {
    let search = EventSearch {
        username: detail(failure, "username").to_owned(),
        path: failure.details.get("sent_as").unwrap_or(&failure.object_name).clone(),
        status: "ok".to_owned(),
        from_time: failure.timestamp,
        ..EventSearch::default()
    };

    let page = Query::new(search, "upload", 1).read(cx).await;
    page.is_ok_and(|page| page.events.iter().any(|event| event.number > failure.number))
}

/// Removes the ends of sessions, and all but the newest start from each address and protocol. Browsers and polling
/// jobs open so many sessions that these would crowd out everything else. `events` is newest first.
fn remove_routine_sessions(events: &mut Vec<EventView>) {
    let mut seen = BTreeSet::new();
    events.retain(|event| match event.kind.as_str() {
        "session_closed" => false,
        "session_opened" => seen.insert((address(event), detail(event, "protocol").to_owned())),
        _ => true,
    });
}

/// A refused login or a failed upload.
struct Problem<'a> {
    at: u64,
    title: Html,
    reason: &'a str,
    remedy: &'static str,
    button: Html,
    /// A sentence about a later success.
    success: Option<&'static str>,
}

impl<'a> Problem<'a> {
    fn of_refusal(cx: &Context, user: &User, login: &'a RefusedLogin, last: &Activity) -> Self {
        Problem {
            at: login.at,
            title: html! { "A login from " (ui::text(login.address)) " was refused" },
            reason: &login.reason,
            remedy: logins::cause(&login.cause).remedy,
            button: logins::remedy_button(cx, user.username.as_str(), login),
            success: (last.last_login > login.at).then_some("The user has logged in since."),
        }
    }

    fn of_upload(cx: &Context, event: &'a EventView, last: &Activity, has_arrived: bool) -> Self {
        let reason = event.details.get("reason").map_or("no reason was recorded", String::as_str);
        let (remedy, section) = match reason {
            _ if reason.contains("is larger than") => ("Raise the limit for one file.", Some("limits")),
            _ if detail(event, "status").parse() == Ok(FileStatus::QuotaExceeded as u8) => {
                ("Raise the quota, or have files removed.", Some("limits"))
            }
            _ if reason.contains("is not allowed here") => {
                ("Allow it, or ask the partner to use another folder.", Some("permissions"))
            }
            _ if reason.contains("hook") => ("Look at the hook's log.", None),
            _ if reason.contains("permission denied") => ("Check access names the rule that refuses it.", None),
            _ if reason.contains("no such file") => ("Check that the folder exists.", None),
            _ => ("The partner can try again.", None),
        };
        let button = html! {
            @if let Some(section) = section.filter(|_| cx.may(Verb::UpdateUser)) {
                a.button.slim href=(edit_url(detail(event, "username"), section)) { "Change the " (section) }
            }
        };
        let title = html! { "The upload of " (ui::text(&event.object_name)) " failed" };
        let success = if has_arrived {
            Some("This file has arrived since.")
        } else if last.last_upload > event.timestamp {
            Some("Only files of other names have arrived since.")
        } else {
            None
        };
        Problem { at: event.timestamp, title, reason, remedy, button, success }
    }

    fn notice(self, user: &User) -> Html {
        let text = html! {
            b { (self.title) } " (" (ui::time(self.at)) "). " (ui::text(ui::sentence(self.reason))) " "
            (self.success.unwrap_or(self.remedy))
            @if self.success.is_none() && user.updated_at > self.at { " The settings have changed since." }
        };
        ui::notice(if self.success.is_some() { Tone::Soft } else { Tone::Warn }, text, self.button)
    }
}
