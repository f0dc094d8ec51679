//! The filter line, and the menu that adds terms to it.

use std::collections::BTreeSet;

use flotilla_api::ApiError;
use flotilla_api::service::records::user_search::{NEAR_EXPIRY, NEAR_QUOTA, UserSummary, quote, with_term};
use maud::{Html, html};

use crate::context::Context;
use crate::ui::{self, Form, Icon};

/// The label and the term of each entry in the menu.
const TERMS: [(&str, &str); 10] = [
    ("Enabled", "enabled"),
    ("Disabled", "disabled"),
    ("Expired", "expired"),
    ("Moving", "moving"),
    ("Near the quota", NEAR_QUOTA),
    ("No quota", "quota:none"),
    ("Expires soon", NEAR_EXPIRY),
    ("Recent login", "login<7d"),
    ("No recent login", "login>90d"),
    ("No login recorded", "login:never"),
];
const MAX_ROLES: usize = 5;

/// Renders the filter line. Its menu also offers the roles of the listed `users`.
pub fn line(cx: &Context, users: &[UserSummary], error: Option<&ApiError>) -> Html {
    let problem = Form::new(&cx.visit.query, error).error_at("filter");
    html! {
        form.user-filter role="search" aria-label="Filter the users" action=(ui::url("/users", &[])) {
            input #filter name="q" value=(cx.query("q")) aria-label="Filter" aria-describedby="filter-note"
                placeholder="Name, e-mail or key, or terms such as group:partners quota>90"
                autocomplete="off" autocapitalize="off" spellcheck="false"
                autofocus[problem.is_some()] aria-invalid=[problem.as_ref().map(|_| "true")];
            (ui::hidden(cx.visit.query.iter().filter(|(name, _)| *name == "sort")))
            button.button { (Icon::Find) "Find" }
            @if !cx.query("q").is_empty() { a.button href=(cx.url_with(&[("q", ""), ("after", "")])) { "Clear" } }
            (menu(cx, users))
            small #filter-note { @if let Some(problem) = &problem { b.bad { (ui::text(problem)) } } }
        }
    }
}

fn menu(cx: &Context, users: &[UserSummary]) -> Html {
    let roles = users.iter().filter_map(|user| user.role.as_ref()).filter(|_| cx.caller.role().is_none());
    let entry = |label: &str, term: &str| {
        let url = cx.url_with(&[("q", &with_term(cx.query("q"), term)), ("after", "")]);
        html! { a.between href=(url) { (label) " " span.soft { (ui::code(term)) } } }
    };
    html! {
        details #filters .menu {
            summary.button { "Filters" (Icon::Open) }
            div.card {
                @for (label, term) in TERMS { (entry(label, term)) }
                @for role in BTreeSet::from_iter(roles).into_iter().take(MAX_ROLES) {
                    (entry("Role", &format!("role:{}", quote(role.as_str()))))
                }
            }
        }
    }
}
