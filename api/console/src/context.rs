//! The context of one request by an admin who is logged in.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::body::Body;
use flotilla_api::human::settings::label;
use flotilla_api::service::AppliedChange;
use flotilla_api::service::request::request_context;
use flotilla_api::{Caller, Service, Verb};
use flotilla_model::RequestId;
use maud::{Html, ToHtml, html};
use parking_lot::Mutex;
use uuid::Uuid;

use crate::fields::{CSRF, Fields, REQUEST_ID};
use crate::reply::Notice;
use crate::ui;
use crate::visit::Visit;

/// The HTML of a page's live parts, by id.
pub type Parts = BTreeMap<&'static str, String>;

pub struct Context {
    pub service: Arc<Service>,
    pub config: crate::Config,
    pub caller: Caller,
    pub visit: Visit,
    /// The route's path.
    pub path: &'static str,
    /// The posted form. It is empty for a GET.
    pub form: Fields,
    /// The file of an upload route.
    pub upload: Mutex<Body>,
    /// The request id for the forms on the page that is being rendered.
    pub next_request_id: Uuid,
    pub parts: Mutex<Parts>,
}

impl Context {
    pub fn may(&self, verb: Verb) -> bool {
        self.caller.authorize(verb).is_ok()
    }

    /// Returns the value of a query parameter, or "".
    pub fn query(&self, name: &str) -> &str {
        self.visit.query.get(name)
    }

    /// Returns this page's address with some query parameters replaced. An empty value removes one.
    pub fn url_with(&self, changes: &[(&str, &str)]) -> String {
        let mut query = self.visit.query.clone();
        changes.iter().for_each(|(name, value)| query.set(name, value));
        ui::url(self.path, &Vec::from_iter(query.iter()))
    }

    /// Returns the request id of the posted form. Every POST that reaches a handler has one.
    pub fn request_id(&self) -> Option<RequestId> {
        let id = Uuid::try_parse(self.form.get(REQUEST_ID)).ok().filter(|id| id.get_version_num() == 7)?;
        Some(RequestId(id.as_u128()))
    }

    /// Returns the request id for one of several changes that a form makes.
    pub fn request_id_of_part(&self, part: usize) -> Option<RequestId> {
        self.request_id().map(|id| RequestId(id.0 ^ (part as u128 + 1)))
    }

    /// Marks a part of the page as live. The browser then gets the part again whenever it changes.
    pub fn live(&self, id: &'static str, content: Html) -> Html {
        self.parts.lock().insert(id, content.clone().into_string());
        html! { div data-part=(id) { (content) } }
    }

    /// Renders a user's name, as a link if the caller may open the user.
    pub fn user_link(&self, name: &str) -> Html {
        html! {
            @if self.may(Verb::GetUser) { a.name href=(ui::url("/user", &[("name", name)])) { (ui::text(name)) } }
            @else { b { (ui::text(name)) } }
        }
    }

    /// Renders the hidden fields that every POST form needs.
    pub fn form_tokens(&self) -> Html {
        let (csrf, id) = (self.visit.cookies.csrf_token(), self.next_request_id.to_string());
        ui::hidden([(CSRF, csrf.as_str()), (REQUEST_ID, id.as_str())])
    }

    /// Renders a form that posts to the current address.
    pub fn form_card(&self, form: &ui::Form<'_>, fields: Html, button: &str, cancel: String) -> Html {
        html! {
            form.card.form.admin-form method="post" action=(self.visit.target) {
                (form.problem()) (fields) (self.form_tokens())
                div.row { (self.submit("main", button)) a.button href=(cancel) { "Cancel" } }
            }
        }
    }

    /// Renders a submit button with further CSS classes. It is off without a quorum.
    pub fn submit(&self, classes: &str, label: impl ToHtml) -> Html {
        let reason = (!self.caller.has_quorum()).then_some("Nothing can be changed without a quorum.");
        html! { button class={ "button " (classes) } disabled[reason.is_some()] title=[reason] { (label) } }
    }

    /// Renders a button that posts `fields` to `path`. It is absent if the caller may not use that route.
    pub fn post_button(&self, path: &str, fields: &[(&str, &str)], classes: &str, label: impl ToHtml) -> Html {
        let is_allowed = crate::route_table().any(|route| (route.0, route.1) == ("POST", path) && self.may(route.2));
        html! {
            @if is_allowed {
                form.inline method="post" action=(ui::url(path, &[])) {
                    (self.form_tokens()) (ui::hidden(fields.iter().copied())) (self.submit(classes, label))
                }
            }
        }
    }

    /// Like [`Self::changed`], and repeats a few new values as they were understood.
    pub fn saved(&self, change: &AppliedChange, text: &str) -> Notice {
        const MAX_VALUES: usize = 4;
        let changes = request_context::changes();
        let values = changes.iter().filter(|one| changes.len() <= MAX_VALUES && !one.after.is_empty());
        let values = values.map(|one| format!(" {}: {:.80}.", label(&one.field), one.after));
        self.changed(change, text.to_owned() + &String::from_iter(values))
    }

    /// Builds the notice for a change. It adds the service's warnings, and the nodes that have not confirmed.
    pub fn changed(&self, change: &AppliedChange, text: impl Into<String>) -> Notice {
        let unconfirmed = change.unconfirmed.iter().map(|node| {
            let node = self.service.node_name(*node);
            format!("{node} has not confirmed that the sessions ended. They end at the latest with its lease.")
        });
        let warnings = request_context::warnings().into_iter().map(|warning| ui::warning(&warning));
        unconfirmed.chain(warnings).fold(Notice::good(text), |notice, warning| notice.with_warning(&warning))
    }
}
