//! The page for a new user, which may start with the settings of another.

use std::sync::Arc;

use flotilla_api::service::records::presets::{PRESETS, Preset};
use flotilla_api::{ApiError, Verb, WithSecret};
use flotilla_auth::name;
use flotilla_model::{UserSpec, Username};

use super::settings::Settings;
use super::view::SettingsForm;
use super::{input, stays_open};
use crate::confirm::Question;
use crate::context::Context;
use crate::fields::Fields;
use crate::pages::admins::taken_at;
use crate::pages::preview;
use crate::reply::{Outcome, Page};
use crate::{failure, ui};

/// The settings that a duplicate does not get, because they belong to one partner.
const NOT_COPIED: [&str; 6] = ["public_keys", "home_dir", "filesystem", "email", "description", "additional_info"];

pub async fn show(cx: Arc<Context>) -> Outcome {
    let mut values = match cx.query("copy") {
        "" => Fields::from_iter([("preset", PRESETS[0].name)]),
        original => {
            let (state, user) = cx.service.user(&cx.caller, original, false).await?;
            let mut settings = Settings::of_user(&cx.service, &state, &user.username, &user.spec());
            settings.0.retain(|key, _| !NOT_COPIED.contains(&key.as_str()));
            let mut values = settings.to_form();
            if cx.service.storage_folders().iter().any(|(name, _)| *name == user.own_home().storage) {
                values.set("storage", &user.own_home().storage);
            }
            values
        }
    };
    values.set("make_folders", "yes");
    page(&cx, &values, None).await
}

pub async fn submit(cx: Arc<Context>) -> Outcome {
    if stays_open(&cx) {
        return page(&cx, &cx.form, None).await;
    }
    match create(&cx).await {
        Ok(reply) => Ok(reply),
        Err(error) => page(&cx, &cx.form, Some(&taken_at("username", failure::for_form(error)?))).await,
    }
}

async fn create(cx: &Context) -> Outcome {
    let (username, spec) = parse(cx).await?;
    if !cx.is_confirmed(None)
        && let Some(preview) =
            preview::if_current(cx.service.preview_creation(&cx.caller, username.clone(), spec.clone()).await)?
        && preview.is_risky()
    {
        let (title, consequences) = (format!("Create {username} like this?"), preview::render(&preview, "home"));
        return Ok(cx.ask(Question { title, consequences, button: "Create user".into(), ..Question::default() }));
    }
    let created = cx.service.create_user(&cx.caller, cx.request_id(), username, spec).await?;
    let name = created.user.username.as_str();
    let folders = match cx.form.has("make_folders") {
        false => "",
        true if cx.service.make_first_folders(&cx.caller, &created).await => ", and its folders are ready",
        true => ", but lacks folders. Its page can make them",
    };
    let next =
        if cx.may(Verb::GetUser) { ui::url("/user/sheet", &[("name", name)]) } else { ui::url("/user/new", &[]) };
    Ok(cx.changed(&created.changed, format!("{name} is created{folders}.")).at(next))
}

async fn parse(cx: &Context) -> Result<(Username, WithSecret<UserSpec>), ApiError> {
    let username = name::username(cx.form.get("username").trim());
    let username = username.map_err(|error| ApiError::field("username", error.reason))?;
    let original = match cx.query("copy") {
        "" => None,
        original => Some(cx.service.user(&cx.caller, original, false).await?.1.spec()),
    };
    let settings = Settings::of_form(&cx.form, &Settings::default())?;
    let mut input = input::parse(&settings, cx.form.get("password"), original.as_ref())?;
    // A group may allow certificates.
    let has_other_way = input.rules.allow_certificates
        || !input.rules.checked_by.is_empty()
        || !input.groups.is_empty()
        || flotilla_model::LoginMethods::denies_all(&input.filters.denied_login_methods);
    if input.password.is_none() && input.public_keys.is_empty() && !has_other_way {
        return Err(ApiError::field("public_keys", "a user needs a public key or a password to log in"));
    }
    if cx.form.has("preset") {
        Preset::parse(cx.form.get("preset"))?.add_to(&mut input.permissions);
    }

    let names_home = !input.home_dir.is_empty();
    if !names_home && cx.form.has("storage") {
        input.home_dir = home_in_storage(cx, &username)?;
    }
    let spec = cx.service.spec(&username, input).await?;
    cx.service.check_unused(&cx.caller, &username, &spec.record, names_home).await?;
    Ok((username, spec))
}

fn home_in_storage(cx: &Context, username: &Username) -> Result<String, ApiError> {
    let chosen = cx.service.storage_folders().iter().find(|(name, _)| name.as_str() == cx.form.get("storage"));
    let (_, folder) = chosen.ok_or_else(|| ApiError::field("storage", "this node has no such storage"))?;
    Ok(folder.join(username.as_str()).to_string_lossy().into_owned())
}

async fn page(cx: &Context, values: &Fields, error: Option<&ApiError>) -> Outcome {
    let (title, subtitle) = match cx.query("copy") {
        "" => ("New user".to_owned(), "A name and a key or a password are enough. All else is optional."),
        original => (
            format!("Duplicate {original}"),
            "Permissions, limits, rules, groups and mounts are copied. Keys, password, home and an own store are not.",
        ),
    };
    let content = SettingsForm::new(cx, values, error).await.for_new_user(&title, subtitle);
    Ok(Page::new(title, content).with_error(error).into())
}
