//! The page that edits a user.
//!
//! The form carries the revision and the settings that it started from, its "base". Only what differs from the base is
//! sent. If the record has changed meanwhile, the admin's changes are put on top of it and shown again.

use std::collections::BTreeSet;
use std::sync::Arc;

use flotilla_api::{ApiError, Code};
use flotilla_auth::name;
use flotilla_model::{GroupSpec, State, User, UserPatch, UserSpec, merge};
use maud::{Markup, html};

use super::settings::{Settings, is_folder};
use super::view::{SettingsForm, StoredValues};
use super::{grid, input, question};
use crate::context::Context;
use crate::failure;
use crate::fields::Fields;
use crate::pages::history;
use crate::pages::in_force::is_new_retention;
use crate::reply::{Notice, Outcome, Page};
use crate::ui::{self, Tone};

pub async fn show(cx: Arc<Context>) -> Outcome {
    let (user, current) = read(&cx).await?;
    let shown = changed_back(&cx, &user, &current).await?;
    let mut values = form_values(&shown, &current, &user);
    values.set("make_folders", "yes");
    let differences = shown.differences(&current).into_iter();
    let stored: StoredValues = differences.map(|key| (key.to_owned(), current.0.get(key).cloned())).collect();

    page(&cx, &values, None, stored).await
}

/// Returns the current settings without the change that `undo` names by its event number, if it names one.
async fn changed_back(cx: &Context, user: &User, current: &Settings) -> Result<Settings, ApiError> {
    let Some(number) = cx.visit.query.number("undo")? else { return Ok(current.clone()) };
    let (users, state) = (history::before_and_after(cx, user, number).await?, cx.service.state(false).await?);
    let [before, after] = users.map(|spec| Settings::of_user(&cx.service, &state, &user.username, &spec));
    Ok(before.rebased(&after, current))
}

pub async fn submit(cx: Arc<Context>) -> Outcome {
    if cx.form.has(grid::ADD_ROW) || cx.went_back() {
        return page(&cx, &cx.form, None, StoredValues::new()).await;
    }
    let error = match save(&cx).await {
        Ok(reply) => return Ok(reply),
        Err(error) => failure::for_form(error)?,
    };
    if matches!(error.code, Code::RevisionMismatch | Code::RequestExpired | Code::RequestReused)
        && let Ok((values, stored)) = rebase(&cx).await
    {
        let message = "the form now has your changes on top of the current settings. Review it and save again".into();
        return page(&cx, &values, Some(&ApiError { message, ..error }), stored).await;
    }
    page(&cx, &cx.form, Some(&error), StoredValues::new()).await
}

pub async fn make_folders(cx: Arc<Context>) -> Outcome {
    let name = cx.form.get("name");
    cx.service.make_folders(&cx.caller, name).await?;
    Ok(Notice::good(format!("All folders of {name} exist.")).at(ui::url("/user", &[("name", name)])))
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
    if !cx.is_confirmed(None) {
        let after = in_force_after(&*cx.service.state(false).await?, &user, &patch.record);
        let (leaves_home, deletes_files) = (after.home != user.home, is_new_retention(&user.rules, &after.rules));
        match cx.service.preview_update(&cx.caller, name.clone(), revision, patch.clone()).await {
            Ok(preview) if preview.ending_sessions > 0 || leaves_home || deletes_files => {
                let edit =
                    question::Edit { base: &base, edited: &edited, changed: &changed, leaves_home, deletes_files };
                return Ok(cx.ask(edit.question(cx, &preview)));
            }
            Err(error) if error.code != Code::RevisionMismatch => return Err(error),
            // A mismatch may come from this same form, sent before. The request id tells.
            _ => {}
        }
    }
    let change = cx.service.update_user(&cx.caller, cx.request_id(), name.clone(), revision, patch).await?;
    let have_ended = cx.form.has(question::ENDS_SESSIONS) && change.unconfirmed.is_empty();
    let ended = if have_ended { " The affected sessions have ended on all nodes." } else { "" };
    let mut notice = cx.changed(&change, format!("{name} is saved.{ended}"));
    if cx.form.has("make_folders")
        && changed.iter().any(|key| is_folder(key) || ["home_dir", "filesystem", "groups"].contains(key))
        && let Err(error) = cx.service.make_folders(&cx.caller, name.as_str()).await
    {
        notice = notice.with_warning(&ui::sentence(&error.message));
    }
    Ok(notice.at(user_page))
}

/// Returns the values that would be in force after a patch. The service refuses a patch whose merge fails.
fn in_force_after(state: &State, user: &User, patch: &UserPatch) -> UserSpec {
    let mut own = user.spec();
    patch.clone().apply(&mut own);
    merge::merge(&user.username, user.created_at, &own, |name| Some(&state.record::<GroupSpec>(name)?.spec))
        .unwrap_or(own)
}

/// Moves the posted form onto the current record. Also returns the stored value of all that either side changed.
async fn rebase(cx: &Context) -> Result<(Fields, StoredValues), ApiError> {
    let ((user, current), (base, edited)) = (read(cx).await?, posted(cx)?);
    let mut values = form_values(&edited.rebased(&base, &current), &current, &user);
    for name in ["password", "remove_password", "make_folders"] {
        values.set(name, cx.form.get(name));
    }
    let changed = current.differences(&base).into_iter().chain(edited.differences(&base));
    Ok((values, changed.map(|key| (key.to_owned(), current.0.get(key).cloned())).collect()))
}

async fn page(cx: &Context, values: &Fields, error: Option<&ApiError>, stored: StoredValues) -> Outcome {
    let name = cx.query("name");
    let form = SettingsForm::new(cx, values, error).await.for_edit(name, stored);
    let subtitle = html! {
        "Only what you change is saved. If sessions would end, you are asked first."
        @if values.has("groups.name") { " What the user has from its groups is not shown here." }
    };
    let button = cx.post_button("/user/folders", &[("name", name)], "", "Make missing folders");
    let content =
        html! { (ui::heading(html! { "Edit " (ui::text(name)) }, subtitle, button)) (undo_notice(cx)) (form) };
    Ok(Page::new(format!("Edit {name}"), content).with_error(error).into())
}

fn undo_notice(cx: &Context) -> Markup {
    let text = "The marked settings have their earlier values. Nothing is saved yet. \
                A password and the home are not changed back.";
    html! { @if cx.visit.query.has("undo") { (ui::notice(Tone::Warn, text, "")) } }
}
