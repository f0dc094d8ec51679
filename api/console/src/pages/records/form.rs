//! Creates and edits a group or a folder. As for a user, an outdated form is put on top of the current record.

use std::sync::Arc;

use flotilla_api::ApiError;
use flotilla_model::LogIndex;
use maud::html;

use super::{RecordPages, list_url, url};
use crate::confirm::Question;
use crate::context::Context;
use crate::fields::Fields;
use crate::pages::admins::{is_outdated, parse_name, taken_at};
use crate::pages::user_form::grid::ADD_ROW;
use crate::pages::user_form::settings::{Settings, label};
use crate::pages::user_form::view::{SettingsForm, StoredValues};
use crate::reply::{Notice, Outcome, Page};
use crate::{failure, ui};

pub async fn show_new<S: RecordPages>(cx: Arc<Context>) -> Outcome {
    new_page::<S>(&cx, None).await
}

pub async fn create<S: RecordPages>(cx: Arc<Context>) -> Outcome {
    if cx.form.has(ADD_ROW) {
        return new_page::<S>(&cx, None).await;
    }
    let error = match try_create::<S>(&cx).await {
        Ok(reply) => return Ok(reply),
        Err(error) => taken_at("name", failure::for_form(error)?),
    };
    new_page::<S>(&cx, Some(&error)).await
}

async fn try_create<S: RecordPages>(cx: &Context) -> Outcome {
    let (name, state) = (parse_name("name", cx.form.get("name").trim())?, cx.service.state(false).await?);
    let spec = S::parse(cx, &state, &name, &Settings::of_form(&cx.form, &Settings::default())?, None)?;
    let (change, ..) = cx.service.create_record(&cx.caller, cx.request_id(), name.clone(), spec).await?;
    Ok(cx.changed(&change, format!("{name} is created.")).at(url(S::KIND, "", name.as_str())))
}

async fn new_page<S: RecordPages>(cx: &Context, error: Option<&ApiError>) -> Outcome {
    let (form, word) = (SettingsForm::new(cx, &cx.form, error).await, S::KIND.word());
    let name = form.form.field("name", "Name").required().autocomplete("off");
    let name = if cx.form.has(ADD_ROW) { name } else { name.autofocus() };
    let about = html! { (name.text()) (form.field("description", "").textarea(2)) };
    let fields = html! {
        div.row.savebar { (cx.submit("main", format!("Create {word}"))) a.button href=(list_url(S::KIND)) { "Cancel" } }
        (S::sections(&form, about))
    };
    let title = format!("New {word}");
    let content = html! { (ui::heading(&title, S::PURPOSE, "")) (form.wrap(url(S::KIND, "/new", ""), fields)) };
    Ok(Page::new(title, content).with_error(error).into())
}

pub async fn show_edit<S: RecordPages>(cx: Arc<Context>) -> Outcome {
    let (current, revision) = read::<S>(&cx).await?;
    edit_page::<S>(&cx, &form_values(&current, &current, revision), None, StoredValues::new()).await
}

async fn read<S: RecordPages>(cx: &Context) -> Result<(Settings, LogIndex), ApiError> {
    let (state, record) = cx.service.record::<S>(&cx.caller, cx.query("name"), false).await?;
    Ok((S::settings(cx, &state, &record), record.revision))
}

fn form_values(shown: &Settings, base: &Settings, revision: LogIndex) -> Fields {
    let mut values = shown.to_form();
    values.set("base", base.encode());
    values.set("revision", revision);
    values
}

pub async fn update<S: RecordPages>(cx: Arc<Context>) -> Outcome {
    if cx.form.has(ADD_ROW) || cx.went_back() {
        return edit_page::<S>(&cx, &cx.form, None, StoredValues::new()).await;
    }
    let base = Settings::decode(cx.form.get("base"));
    let error = match save::<S>(&cx, &base).await {
        Ok(reply) => return Ok(reply),
        Err(error) => failure::for_form(error)?,
    };
    if !is_outdated(&error) {
        return edit_page::<S>(&cx, &cx.form, Some(&error), StoredValues::new()).await;
    }
    let ((current, revision), edited) = (read::<S>(&cx).await?, Settings::of_form(&cx.form, &base)?);
    let changed = current.differences(&base).into_iter().chain(edited.differences(&base));
    let stored = changed.map(|key| (key.to_owned(), current.0.get(key).cloned())).collect();
    let values = form_values(&edited.rebased(&base, &current), &current, revision);
    let message = "the form now has your changes on top of the current settings. Review it and save again".into();
    edit_page::<S>(&cx, &values, Some(&ApiError { message, ..error }), stored).await
}

async fn save<S: RecordPages>(cx: &Context, base: &Settings) -> Outcome {
    let revision = cx.form.number("revision")?.ok_or_else(|| ApiError::invalid("the form has no revision"))?;
    let (state, record) = cx.service.record::<S>(&cx.caller, cx.query("name"), false).await?;
    let (name, edited) = (&record.name, Settings::of_form(&cx.form, base)?);
    let labels = Vec::from_iter(edited.differences(base).into_iter().map(label)).join(", ");
    let record_page = url(S::KIND, "", name.as_str());
    if labels.is_empty() {
        return Ok(Notice::good("Nothing was changed.").at(record_page));
    }
    let spec = S::parse(cx, &state, name, &edited, Some(&record.spec))?;
    // The service refuses an outdated form, unless it is this same form, sent before.
    let must_ask = !cx.is_confirmed(None) && record.revision == revision;
    if must_ask && let Some(consequences) = S::consequences(cx, &state, &record, &spec) {
        let consequences = html! { (consequences) p.soft { "Changed: " (ui::text(labels)) } };
        return Ok(cx.ask(Question {
            title: format!("Change {name}?"),
            consequences,
            button: "Save".into(),
            ..Question::default()
        }));
    }
    let change = cx.service.replace_record(&cx.caller, cx.request_id(), name.clone(), Some(revision), spec).await?;
    Ok(cx.changed(&change, format!("{name} is saved.")).at(record_page))
}

async fn edit_page<S: RecordPages>(
    cx: &Context,
    values: &Fields,
    error: Option<&ApiError>,
    stored: StoredValues,
) -> Outcome {
    let (mut form, name) = (SettingsForm::new(cx, values, error).await, cx.query("name"));
    form.stored = stored;
    let fields = html! {
        (ui::hidden(["base", "revision"].map(|name| (name, values.get(name)))))
        div.row.savebar { (cx.submit("main", "Save changes")) a.button href=(url(S::KIND, "", name)) { "Cancel" } }
        (S::sections(&form, form.field("description", "").textarea(4)))
    };
    let (title, form) = (format!("Edit {name}"), form.wrap(url(S::KIND, "/edit", name), fields));
    let content = html! { (ui::heading(ui::text(&title), S::PURPOSE, "")) (form) };
    Ok(Page::new(title, content).with_error(error).into())
}
