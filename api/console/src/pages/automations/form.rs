//! The form that adds or edits an automation. A dry run over the history comes before each save.

use std::sync::Arc;

use flotilla_api::ApiError;
use flotilla_api::human::size;
use flotilla_model::command::WriteCondition;
use flotilla_proto::admin::v1::Automation;
use maud::{Html, html};

use super::pickers::Pickers;
use crate::confirm::Question;
use crate::context::Context;
use crate::failure;
use crate::fields::{Fields, Parse};
use crate::pages::user_form::stays_open;
use crate::reply::{Outcome, Page, Reply};
use crate::ui::{self, Form};

const TRIGGERS: [(&str, &str, &str); 7] = [
    ("arrival", "A file comes", "By an upload or a rename."),
    ("missing", "A file does not come", "By a due time."),
    ("download", "A file is fetched", "To its end."),
    ("delete", "A file is removed", "By a user or by retention."),
    ("failure", "An upload fails", "For any reason."),
    ("quota", "A quota fills up", "Of a user or a folder."),
    ("expiry", "A user expires soon", "Once for each date."),
];

/// An input: its field, label and hint, the triggers that use it (all if none), and whether it has one item a line.
struct Input(&'static str, &'static str, &'static str, &'static str, bool);

const FILES: &str = "arrival missing download delete failure";
const INPUTS: [Input; 19] = [
    Input("users", "Users", "Empty means all.", "", true),
    Input("groups", "Groups", "Empty means all.", "", true),
    Input("role", "Role", "", "", false),
    Input("path", "Folder", "In the user's view, with its subfolders, such as /in.", FILES, false),
    Input(
        "names",
        "File names",
        "One pattern a line, such as *.csv. For a deadline, %date% or %date:YYYYMMDD% is the due date.",
        FILES,
        true,
    ),
    Input("min_size", "Least size", "Such as 1 KiB.", FILES, false),
    Input("due", "Due times", "One a line, such as mon-fri=06:00.", "missing", true),
    Input("skip", "Holidays", "One date a line, such as 2027-01-01.", "missing", true),
    Input("zone", "Time zone", "Such as Europe/Berlin. Empty means the node's.", "missing", false),
    Input(
        "within_hours",
        "Window in hours",
        "How long before the due time a file counts. Empty means 12.",
        "missing",
        false,
    ),
    Input("percent", "Percent of the quota", "6 to 100.", "quota", false),
    Input("folder", "Virtual folder", "Watches this folder instead of users.", "quota", false),
    Input("days", "Days before the expiry", "", "expiry", false),
    Input("copy_to", "Copy to", "Such as /archive/%date% or folder:inbox/%username%.", "arrival", false),
    Input("move_to", "Move to", "Like the copy, and after it.", "arrival", false),
    Input("mail", "Mail to", "One address a line. The word user stands for the user's own.", "", true),
    Input("call", "Call", "A receiver in the nodes' configuration.", "", false),
    Input("digest_seconds", "Seconds between mails", "Empty means 300.", "", false),
    Input("after_seconds", "Seconds to wait for renames", "Empty means 5.", "arrival", false),
];

fn inputs_of(on: &str) -> impl Iterator<Item = &'static Input> {
    INPUTS.iter().filter(move |input| input.3.is_empty() || input.3.split(' ').any(|trigger| trigger == on))
}

fn values_of(one: &Automation) -> Fields {
    let mut values = Fields::from_iter([
        ("name", one.name.as_str()),
        ("on", &one.on),
        ("disabled", if one.disabled { "yes" } else { "" }),
    ]);
    values.set("revision", one.revision);
    let record = serde_json::to_value(one).unwrap_or_default();
    for Input(field, ..) in inputs_of(&one.on) {
        let text = match &record[field] {
            serde_json::Value::Array(items) => Vec::from_iter(items.iter().filter_map(|item| item.as_str())).join("\n"),
            serde_json::Value::Number(number) if *field == "after_seconds" || number.as_u64() != Some(0) => {
                number.to_string()
            }
            other => other.as_str().unwrap_or_default().to_owned(),
        };
        values.set(field, text);
    }
    values
}

/// Returns the items of a list, from all of its inputs.
pub(super) fn lines(form: &Fields, field: &str) -> Vec<String> {
    let lines = form.all(field).into_iter().flat_map(str::lines);
    lines.map(str::trim).filter(|line| !line.is_empty()).map(str::to_owned).collect()
}

fn parse(form: &Fields) -> Result<Automation, ApiError> {
    let text = |field| form.get(field).trim().to_owned();
    let lines = |field| lines(form, field);
    let number = |field| form.number(field).map(Option::unwrap_or_default);
    Ok(Automation {
        name: text("name"),
        on: text("on"),
        disabled: form.has("disabled"),
        users: lines("users"),
        groups: lines("groups"),
        role: text("role"),
        path: text("path"),
        names: lines("names"),
        min_size: form.parse("min_size", size::parse)?.unwrap_or(0),
        after_seconds: form.number("after_seconds")?,
        copy_to: text("copy_to"),
        move_to: text("move_to"),
        mail: lines("mail"),
        digest_seconds: number("digest_seconds")?,
        call: text("call"),
        due: lines("due"),
        zone: text("zone"),
        within_hours: number("within_hours")?,
        skip: lines("skip"),
        percent: number("percent")?,
        folder: text("folder"),
        days: number("days")?,
        ..Automation::default()
    })
}

fn trigger_label(on: &str) -> &'static str {
    TRIGGERS.iter().find(|trigger| trigger.0 == on).map_or("", |trigger| trigger.1)
}

/// Lists the fields that are set.
pub fn facts(one: &Automation) -> Html {
    let values = values_of(one);
    html! { dl.facts.pad {
        dt { "Fires when" } dd { (trigger_label(&one.on)) }
        @if !one.owner.is_empty() { dt { "Belongs to" } dd { (ui::text(&one.owner)) } }
        @for Input(field, label, ..) in inputs_of(&one.on).filter(|input| values.has(input.0)) {
            dt { (label) } dd { (ui::text(values.get(field).replace('\n', ", "))) }
        }
    } }
}

pub async fn show(cx: Arc<Context>) -> Outcome {
    let values = match (cx.query("name"), cx.query("on")) {
        ("", on) if trigger_label(on).is_empty() => return Ok(choose_trigger()),
        ("", on) => Fields::from_iter([("on", on)]),
        (name, _) => values_of(&cx.service.automation(&cx.caller, name).await?.1),
    };
    Ok(page(&cx, &values, None).await)
}

fn choose_trigger() -> Reply {
    let content = html! {
        (ui::heading("New automation", "What should fire it?", ""))
        section.card.narrow { ul.list { @for (on, label, explanation) in TRIGGERS {
            li { div { a href=(ui::url("/automation/edit", &[("on", on)])) { (label) } small { (explanation) } } }
        } } }
    };
    Page::new("New automation", content).into()
}

pub async fn submit(cx: Arc<Context>) -> Outcome {
    if stays_open(&cx) {
        return Ok(page(&cx, &cx.form, None).await);
    }
    match ask_or_save(&cx).await {
        Ok(reply) => Ok(reply),
        Err(error) => Ok(page(&cx, &cx.form, Some(&failure::for_form(error)?)).await),
    }
}

async fn ask_or_save(cx: &Context) -> Outcome {
    let (automation, revision) = (parse(&cx.form)?, cx.form.number("revision")?);
    let name = automation.name.clone();
    if !cx.is_confirmed(None) {
        let consequences = match cx.service.preview_automation(&cx.caller, automation, revision.is_none(), 0).await {
            Ok((_, trial)) => super::trial(cx, &trial),
            Err(error) if error.code == flotilla_api::Code::TooLarge => {
                let warnings = flotilla_api::service::request::request_context::warnings();
                html! { (ui::warnings(&warnings, "")) p { "The history is too large for a dry run here." } }
            }
            Err(error) => return Err(error),
        };
        return Ok(cx.ask(Question {
            title: format!("Save {name}?"),
            consequences,
            button: "Save".into(),
            ..Question::default()
        }));
    }
    let expected = revision.map_or(WriteCondition::Absent, WriteCondition::Revision);
    let changed = cx.service.put_automation(&cx.caller, cx.request_id(), automation, expected).await?;
    Ok(cx.changed(&changed, format!("{name} is saved.")).at(super::url(&name)))
}

async fn page(cx: &Context, values: &Fields, error: Option<&ApiError>) -> Reply {
    let pickers = Pickers::load(cx).await;
    let (form, on, is_new) = (Form::new(values, error), values.get("on"), !values.has("revision"));
    let title = if is_new { "New automation".to_owned() } else { format!("Edit {}", values.get("name")) };
    let hidden = ["on", "revision", "name"].into_iter().take(if is_new { 1 } else { 3 });
    let fields = html! {
        // Enter presses the form's first button, so that must be the one that saves.
        button.unseen tabindex="-1" aria-hidden="true" {}
        @for field in hidden { input type="hidden" name=(field) value=(values.get(field)); }
        @if is_new { (form.field("name", "Name").autocomplete("off").required().autofocus().text()) }
        div.columns { @for &Input(field, label, hint, _, is_list) in inputs_of(on) {
            @if let Some(picker) = pickers.input(&form, field, label, hint) { (picker) }
            @else if is_list { (form.field(field, label).hint(hint).textarea(2)) }
            @else { (form.field(field, label).hint(hint).text()) }
        } }
        (pickers.suggestions())
        (form.checkbox("disabled", "yes", "Disabled"))
    };
    let content = html! {
        (ui::heading(ui::text(&title), trigger_label(on), ""))
        (cx.form_card(&form, fields, "Try and review", ui::url("/automations", &[])))
    };
    Page::new(title, content).with_error(error).into()
}
