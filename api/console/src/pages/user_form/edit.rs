//! The page that edits a user.
//!
//! The form carries the revision and the settings that it started from, its "base". Only what differs from the base is
//! sent. If the record has changed meanwhile, the admin's changes are put on top of it and shown again.

use std::collections::BTreeSet;
use std::sync::Arc;

use flotilla_api::ApiError;
use flotilla_api::service::records::preview::inherited_rows;
use flotilla_auth::name;
use flotilla_model::User;
use maud::{Html, html};

use super::conflict::{ADVICE, Conflict};
use super::settings::{Settings, is_folder};
use super::view::{SettingsForm, StoredValues};
use super::{input, question, stays_open};
use crate::context::Context;
use crate::failure;
use crate::fields::{Fields, Parse};
use crate::pages::admins::is_outdated;
use crate::pages::{history, preview};
use crate::reply::{Notice, Outcome, Page};
use crate::ui::{self, Tone};

pub async fn show(cx: Arc<Context>) -> Outcome {
    let (user, current) = read(&cx).await?;
    let shown = changed_back(&cx, &user, &current).await?;
    let mut values = form_values(&shown, &current, &user);
    values.set("make_folders", "yes");
    let differences = shown.differences(&current).into_iter();
    let stored: StoredValues = differences.map(|key| (key.to_owned(), current.0.get(key).cloned())).collect();
    page(&cx, &values, None, |form| form.stored = stored).await
}

/// Returns the current settings without the change that `undo` names by its event number, if it names one.
async fn changed_back(cx: &Context, user: &User, current: &Settings) -> Result<Settings, ApiError> {
    let Some(number) = cx.visit.query.number("undo")? else { return Ok(current.clone()) };
    let (users, state) = (history::before_and_after(cx, user, number).await?, cx.service.state(false).await?);
    let [before, after] = users.map(|spec| Settings::of_user(&cx.service, &state, &user.username, &spec));
    Ok(before.rebased(&after, current))
}

pub async fn submit(cx: Arc<Context>) -> Outcome {
    if stays_open(&cx) {
        return page(&cx, &cx.form, None, |_| {}).await;
    }
    let error = match save(&cx).await {
        Ok(reply) => return Ok(reply),
        Err(error) => failure::for_form(error)?,
    };
    if is_outdated(&error)
        && let Ok((values, conflict)) = rebase(&cx).await
    {
        let error = ApiError { message: ADVICE.into(), ..error };
        return page(&cx, &values, Some(&error), |form| form.show_conflict(&conflict)).await;
    }
    page(&cx, &cx.form, Some(&error), |_| {}).await
}

pub async fn make_folders(cx: Arc<Context>) -> Outcome {
    let name = cx.form.get("name");
    cx.service.make_folders(&cx.caller, name).await?;
    let notice = match flotilla_api::service::request::request_context::warnings().first() {
        Some(warning) => Notice::warning(ui::warning(warning)),
        None => Notice::good(format!("All folders of {name} exist.")),
    };
    Ok(notice.at(ui::url("/user", &[("name", name)])))
}

async fn read(cx: &Context) -> Result<(Arc<User>, Settings), ApiError> {
    let name = name::username(cx.query("name"))?;
    let (state, user) = cx.service.user(&cx.caller, name.as_str(), false).await?;
    let settings = Settings::of_user(&cx.service, &state, &user.username, &user.spec());
    Ok((user, settings))
}

fn form_values(shown: &Settings, base: &Settings, user: &User) -> Fields {
    let mut values = shown.to_form();
    values.set("base", base.encode());
    values.set("revision", user.revision);
    values.set("has_password", if user.password_hash.is_some() { "yes" } else { "" });
    values
}

/// Returns the posted form's base, and its settings as the admin left them.
fn posted(cx: &Context) -> Result<(Settings, Settings), ApiError> {
    let base = Settings::decode(cx.form.get("base"));
    Settings::of_form(&cx.form, &base).map(|edited| (base, edited))
}

fn changes<'a>(form: &Fields, base: &'a Settings, edited: &'a Settings) -> Result<BTreeSet<&'a str>, ApiError> {
    let (sets, removes) = (form.has("password"), form.has("remove_password"));
    if sets && removes {
        return Err(ApiError::field("password", "give a new password or remove it, but not both"));
    }
    Ok(edited.differences(base).into_iter().chain((sets || removes).then_some("password")).collect())
}

async fn save(cx: &Context) -> Outcome {
    let revision = Some(cx.form.number("revision")?.ok_or_else(|| ApiError::invalid("the form has no revision"))?);
    let ((user, _), (base, edited)) = (read(cx).await?, posted(cx)?);
    let (name, changed) = (&user.username, changes(&cx.form, &base, &edited)?);
    let user_page = ui::url("/user", &[("name", name.as_str())]);
    if changed.is_empty() {
        return Ok(Notice::good("Nothing was changed.").at(user_page));
    }
    let input = input::parse(&edited, cx.form.get("password"), Some(&user.spec()))?;
    let patch = cx.service.patch(name, &input::mask(&changed), input).await?;
    if !cx.is_confirmed(None)
        && let Some(preview) =
            preview::if_current(cx.service.preview_update(&cx.caller, name.clone(), revision, patch.clone()).await)?
        && preview.is_risky()
    {
        return Ok(cx.ask(question::Edit { edited: &edited, changed: &changed }.question(cx, &preview)));
    }
    let change = cx.service.update_user(&cx.caller, cx.request_id(), name.clone(), revision, patch).await?;
    let have_ended = cx.form.has(question::ENDS_SESSIONS) && change.unconfirmed.is_empty();
    let ended = if have_ended { " The affected sessions have ended on all nodes." } else { "" };
    let mut notice = cx.saved(&change, &format!("{name} is saved.{ended}"));
    if cx.form.has("make_folders")
        && changed.iter().any(|key| is_folder(key) || ["home_dir", "filesystem", "groups"].contains(key))
        && let Err(error) = cx.service.make_folders(&cx.caller, name.as_str()).await
    {
        notice = notice.with_warning(&ui::sentence(&error.message));
    }
    Ok(notice.at(user_page))
}

/// Moves the posted form onto the current record.
async fn rebase(cx: &Context) -> Result<(Fields, Conflict), ApiError> {
    let ((user, current), (base, edited)) = (read(cx).await?, posted(cx)?);
    let conflict = Conflict { base, edited, current };
    let mut values = form_values(&conflict.merged(), &conflict.current, &user);
    for name in ["password", "remove_password", "make_folders"] {
        values.set(name, cx.form.get(name));
    }
    Ok((values, conflict))
}

async fn page(
    cx: &Context,
    values: &Fields,
    error: Option<&ApiError>,
    prepare: impl FnOnce(&mut SettingsForm<'_>),
) -> Outcome {
    let (name, mut form) = (cx.query("name"), SettingsForm::new(cx, values, error).await);
    if let Ok((state, user)) = cx.service.user(&cx.caller, name, true).await {
        form.inherited = inherited_rows(&state, &user, |home| cx.service.home_dir(home));
    }
    prepare(&mut form);
    Ok(Page::new(format!("Edit {name}"), form.for_edit(name, undo_notice(cx))).with_error(error).into())
}

fn undo_notice(cx: &Context) -> Html {
    let text = "The marked settings have their earlier values. Nothing is saved yet. \
                A password and the home are not changed back.";
    html! { @if cx.visit.query.has("undo") { (ui::notice(Tone::Warn, text, "")) } }
}
