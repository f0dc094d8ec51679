//! Creates and edits a group or a folder. As for a user, an outdated form is put on top of the current record.

use std::sync::Arc;

use flotilla_api::ApiError;
use flotilla_model::LogIndex;
use maud::html;

use super::{RecordPages, list_url, url};
use crate::confirm::Question;
use crate::context::Context;
use crate::fields::{Fields, Parse};
use crate::pages::admins::{is_outdated, parse_name, taken_at};
use crate::pages::preview::if_current;
use crate::pages::user_form::conflict::{ADVICE, Conflict};
use crate::pages::user_form::settings::Settings;
use crate::pages::user_form::stays_open;
use crate::pages::user_form::view::SettingsForm;
use crate::reply::{Notice, Outcome, Page};
use crate::{failure, ui};

pub async fn show_new<S: RecordPages>(cx: Arc<Context>) -> Outcome {
    new_page::<S>(&cx, None).await
}

pub async fn create<S: RecordPages>(cx: Arc<Context>) -> Outcome {
    if stays_open(&cx) {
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
    if !cx.is_confirmed(None)
        && let Some(preview) = if_current(cx.service.preview_new_record(&cx.caller, name.clone(), spec.clone()).await)?
        && preview.is_risky()
    {
        let (title, consequences) = (format!("Create {name} like this?"), S::consequences(&preview));
        return Ok(cx.ask(Question { title, consequences, button: "Create".into(), ..Question::default() }));
    }
    let (change, ..) = cx.service.create_record(&cx.caller, cx.request_id(), name.clone(), spec).await?;
    Ok(cx.changed(&change, format!("{name} is created.")).at(url(S::KIND, "", name.as_str())))
}

async fn new_page<S: RecordPages>(cx: &Context, error: Option<&ApiError>) -> Outcome {
    let (form, word) = (SettingsForm::new(cx, &cx.form, error).await, S::KIND.word());
    let name = form.form.field("name", "Name").required().autocomplete("off");
    let name = if stays_open(cx) { name } else { name.autofocus() };
    let (title, button, sections) = (format!("New {word}"), format!("Create {word}"), S::sections(&form, name.text()));
    let content = form.wrap(url(S::KIND, "/new", ""), &title, &button, list_url(S::KIND), sections);
    Ok(Page::new(title, content).with_error(error).into())
}

pub async fn show_edit<S: RecordPages>(cx: Arc<Context>) -> Outcome {
    let (current, revision) = read::<S>(&cx).await?;
    edit_page::<S>(&cx, &form_values(&current, &current, revision), None, None).await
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
    if stays_open(&cx) {
        return edit_page::<S>(&cx, &cx.form, None, None).await;
    }
    let base = Settings::decode(cx.form.get("base"));
    let error = match save::<S>(&cx, &base).await {
        Ok(reply) => return Ok(reply),
        Err(error) => failure::for_form(error)?,
    };
    if !is_outdated(&error) {
        return edit_page::<S>(&cx, &cx.form, Some(&error), None).await;
    }
    let ((current, revision), edited) = (read::<S>(&cx).await?, Settings::of_form(&cx.form, &base)?);
    let conflict = Conflict { base, edited, current };
    let values = form_values(&conflict.merged(), &conflict.current, revision);
    edit_page::<S>(&cx, &values, Some(&ApiError { message: ADVICE.into(), ..error }), Some(&conflict)).await
}

async fn save<S: RecordPages>(cx: &Context, base: &Settings) -> Outcome {
    let revision = cx.form.number("revision")?.ok_or_else(|| ApiError::invalid("the form has no revision"))?;
    let (state, record) = cx.service.record::<S>(&cx.caller, cx.query("name"), false).await?;
    let (name, edited) = (&record.name, Settings::of_form(&cx.form, base)?);
    let record_page = url(S::KIND, "", name.as_str());
    if edited.differences(base).is_empty() {
        return Ok(Notice::good("Nothing was changed.").at(record_page));
    }
    let spec = S::parse(cx, &state, name, &edited, Some(&record.spec))?;
    let replace = |stored: &mut S| {
        stored.clone_from(&spec);
        Ok(())
    };
    if !cx.is_confirmed(None)
        && let Some(preview) = if_current(cx.service.preview_edit(&cx.caller, name, Some(revision), replace).await)?
        && S::needs_question(&preview)
    {
        let (title, consequences) = (format!("Change {name}?"), S::consequences(&preview));
        return Ok(cx.ask(Question { title, consequences, button: "Save".into(), ..Question::default() }));
    }
    let change = cx.service.replace_record(&cx.caller, cx.request_id(), name.clone(), Some(revision), spec).await?;
    Ok(cx.saved(&change, &format!("{name} is saved.")).at(record_page))
}

async fn edit_page<S: RecordPages>(
    cx: &Context,
    values: &Fields,
    error: Option<&ApiError>,
    conflict: Option<&Conflict>,
) -> Outcome {
    let (mut form, name) = (SettingsForm::new(cx, values, error).await, cx.query("name"));
    conflict.into_iter().for_each(|conflict| form.show_conflict(conflict));
    let fields = html! {
        (ui::hidden(["base", "revision"].map(|name| (name, values.get(name)))))
        (S::sections(&form, html! {}))
    };
    let title = format!("Edit {name}");
    let content = form.wrap(url(S::KIND, "/edit", name), &title, "Save changes", url(S::KIND, "", name), fields);
    Ok(Page::new(title, content).with_error(error).into())
}
