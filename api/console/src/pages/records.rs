//! What the pages of groups and folders share: their addresses, list, heading and deletion.

mod form;

use std::sync::Arc;

use flotilla_api::access::RecordAction::{Create, Get, Update};
use flotilla_api::service::activity::events::NamePart;
use flotilla_api::service::callers::visibility::sees_record;
use flotilla_api::service::records::generic::RecordPolicy;
use flotilla_api::service::records::preview::Preview;
use flotilla_api::{ApiError, Verb};
use flotilla_model::{Name, Record, RecordKind, Referrer, State, User};
use maud::{Html, html};

pub use self::form::{create, show_edit, show_new, update};
use super::admins::{is_outdated, parse_name};
use super::user_form::settings::Settings;
use super::user_form::view::SettingsForm;
use crate::confirm::Question;
use crate::context::Context;
use crate::failure;
use crate::fields::Parse;
use crate::reply::{Notice, Outcome, Page};
use crate::ui::{self, Icon};

pub const PAGE_SIZE: usize = 50;
/// The most users that a row of a list counts.
const MAX_COUNTED: usize = 10_000;

/// A kind of record with a list, a page and a form.
pub trait RecordPages: RecordPolicy {
    /// The title of the list.
    const TITLE: &str;
    const PURPOSE: &str;
    const ICON: Icon;
    const COLUMNS: &[(&str, &str)];
    /// What deleting a record means.
    const DELETION: &str;

    /// Renders the cells that follow the name in the list.
    fn cells(cx: &Context, state: &State, record: &Record<Self>) -> Html;
    fn settings(cx: &Context, state: &State, record: &Record<Self>) -> Settings;
    /// Parses the form. `stored` gives what the form does not show.
    fn parse(
        cx: &Context,
        state: &State,
        name: &Name,
        settings: &Settings,
        stored: Option<&Self>,
    ) -> Result<Self, ApiError>;
    /// Renders the form's sections. `name` is the input for a new record's name, or empty.
    fn sections(form: &SettingsForm<'_>, name: Html) -> Html;
    fn description(&self) -> &str;
    /// Returns whether the admin must confirm a change.
    fn needs_question(preview: &Preview) -> bool {
        preview.is_risky()
    }
    /// Renders what a change would do.
    fn consequences(preview: &Preview) -> Html;
}

/// Returns the records that the caller may see and whose name or description has all the words, after the name `after`.
pub fn find<'a, S: RecordPages>(
    cx: &'a Context,
    state: &'a State,
    words: &str,
    after: &str,
) -> impl Iterator<Item = &'a Arc<Record<S>>> + use<'a, S> {
    let words = NamePart::new(words);
    let all = state.records_after::<S>(Name::parse(after).ok().as_ref());
    all.filter(move |row| words.is_in(&format!("{} {}", row.name, row.spec.description())))
        .filter(|row| sees_record(&cx.caller, state, S::KIND, &row.name))
}

pub fn table<S: RecordPages>(cx: &Context, state: &State, records: &[&Arc<Record<S>>]) -> Html {
    let rows = html! { @for record in records {
        tr { th scope="row" { (link(cx, S::KIND, &record.name)) } (S::cells(cx, state, record)) }
    } };
    ui::table(S::TITLE, S::COLUMNS, rows)
}

/// Renders suggestions for an input that takes a user's name. `others` come first.
pub async fn user_suggestions(cx: &Context, id: &str, others: Vec<String>) -> Html {
    const MAX_SUGGESTED: usize = 500;
    let users = cx.service.users_after(&cx.caller, None, MAX_SUGGESTED, true).await.map(|(_, users)| users);
    let names = others.into_iter().chain(users.into_iter().flatten().map(|user| user.username.to_string()));
    html! { datalist id=(id) { @for name in names { option value=(name) {} } } }
}

/// Returns the address of a record's page, or of the page `below` it.
pub fn url(kind: RecordKind, below: &str, name: &str) -> String {
    ui::url(&format!("/{}{below}", kind.word()), &[("name", name)])
}

fn list_url(kind: RecordKind) -> String {
    ui::url(&format!("/{}s", kind.word()), &[])
}

/// Renders a record's name, as a link if the caller may open it.
pub fn link(cx: &Context, kind: RecordKind, name: &Name) -> Html {
    html! {
        @if cx.may(Verb::Record(Get, kind)) { a.name href=(url(kind, "", name.as_str())) { (ui::text(name)) } }
        @else { b { (ui::text(name)) } }
    }
}

/// Returns the caller's users that refer to a record, in name order, after the name `after`.
pub fn users<'a>(
    cx: &'a Context,
    state: &'a State,
    kind: RecordKind,
    name: &Name,
    after: &'a str,
) -> impl Iterator<Item = &'a Arc<User>> + use<'a> {
    state.referrers(kind, name).filter_map(move |referrer| match referrer {
        Referrer::User(name) if name.as_str() > after => state.user(name).filter(|user| cx.caller.sees(user)),
        _ => None,
    })
}

/// Counts the users that refer to a record, such as "3 members".
pub fn count_users(cx: &Context, state: &State, kind: RecordKind, name: &Name, noun: &str) -> String {
    let count = users(cx, state, kind, name, "").take(MAX_COUNTED + 1).count();
    format!("{}{}", if count > MAX_COUNTED { "over " } else { "" }, ui::plural(count.min(MAX_COUNTED), noun))
}

/// Renders the links to other pages of a list. `names` are those of this page, and of the next row if there is one.
pub fn pager<'a>(cx: &Context, mut names: impl Iterator<Item = &'a str>) -> Html {
    let (last, is_first) = (names.nth(PAGE_SIZE - 1).filter(|_| names.next().is_some()), cx.query("after").is_empty());
    html! { @if last.is_some() || !is_first { footer.row {
        @if !is_first { a.button.slim href=(cx.url_with(&[("after", "")])) { "First page" } }
        @if let Some(last) = last { a.button.slim href=(cx.url_with(&[("after", last)])) { "Next page" } }
    } } }
}

pub async fn list<S: RecordPages>(cx: Arc<Context>) -> Outcome {
    let (state, word, wanted) = (cx.service.state(false).await?, S::KIND.word(), cx.query("q").trim());
    let records = Vec::from_iter(find::<S>(&cx, &state, wanted, cx.query("after")).take(PAGE_SIZE + 1));
    let clear = html! { a.button href=(list_url(S::KIND)) { "Clear the filter" } };
    let new = html! { @if cx.may(Verb::Record(Create, S::KIND)) {
        a.button.main href=(url(S::KIND, "/new", "")) { (Icon::Plus) "New " (word) }
    } };
    let content = html! {
        (ui::heading(S::TITLE, S::PURPOSE, new))
        section.card.users aria-label="List" {
            form.user-filter role="search" aria-label=(S::TITLE) action=(list_url(S::KIND)) {
                input name="q" value=(cx.query("q")) aria-label="Filter" placeholder="Part of a name or a description";
                button.button { "Filter" }
            }
            @if !records.is_empty() { (table(&cx, &state, &records[..records.len().min(PAGE_SIZE)])) }
            @else if wanted.is_empty() { (ui::empty(S::ICON, format!("No {word}s yet"), "", "")) }
            @else { (ui::empty(Icon::Find, "No match", "", clear)) }
            (pager(&cx, records.iter().map(|record| record.name.as_str())))
        }
    };
    Ok(Page::new(S::TITLE, content).into())
}

/// Renders the heading of a record's page.
pub fn heading<S: RecordPages>(cx: &Context, record: &Record<S>, pill: Html, description: &str) -> Html {
    let (name, revision) = (record.name.as_str(), record.revision.to_string());
    let delete = format!("/{}/delete", S::KIND.word());
    html! { div.head {
        div {
            p.small { a href=(list_url(S::KIND)) { (S::TITLE) } " /" }
            div.row { h1 { (ui::text(name)) } (pill) }
            @if !description.is_empty() { p.soft { (ui::text(description)) } }
        }
        div.row {
            (cx.post_button(&delete, &[("name", name), ("revision", &revision)], "danger", "Delete…"))
            @if cx.may(Verb::Record(Update, S::KIND)) {
                a.button.main href=(url(S::KIND, "/edit", name)) { (Icon::Edit) "Edit" }
            }
        }
    } }
}

pub async fn delete<S: RecordPages>(cx: Arc<Context>) -> Outcome {
    let (name, word) = (parse_name("name", cx.form.get("name"))?, S::KIND.word());
    if !cx.is_confirmed(Some(name.as_str())) {
        return Ok(cx.ask(Question {
            title: format!("Delete the {word} {name}?"),
            consequences: html! { p { (S::DELETION) " The keys and the passphrase of an own store are not kept." } },
            command: [word, "remove", name.as_str()].map(String::from).into(),
            button: "Delete".into(),
            name_to_type: Some(name.to_string()),
            cancel: Some(url(S::KIND, "", name.as_str())),
            ..Question::default()
        }));
    }
    match cx.service.delete_record::<S>(&cx.caller, cx.request_id(), name.clone(), cx.form.number("revision")?).await {
        Ok(change) => Ok(cx.changed(&change, format!("The {word} {name} is deleted.")).at(list_url(S::KIND))),
        Err(error) => show_refusal(S::KIND, &name, error),
    }
}

/// Shows why a button had no effect, above the record as it is now.
pub fn show_refusal(kind: RecordKind, name: &Name, error: ApiError) -> Outcome {
    let error = failure::for_form(error)?;
    let text = if is_outdated(&error) { failure::advice(&error).to_owned() } else { ui::sentence(&error.message) };
    Ok(Notice::warning(text).at(url(kind, "", name.as_str())))
}
