//! Shares a folder with a user or a group. That adds a mount, and the permissions without which it would be useless.

use std::collections::BTreeMap;
use std::sync::Arc;

use flotilla_api::human::permissions::{DROP, Level, READ, WRITE};
use flotilla_api::service::records::preview::Preview;
use flotilla_api::{ApiError, Verb};
use flotilla_model::{GroupSpec, Mount, Name, Permission, Rule, UserPatch};
use maud::{Html, html};

use super::KIND;
use crate::confirm::Question;
use crate::context::Context;
use crate::pages::admins::parse_name;
use crate::pages::user_form::view::names;
use crate::pages::{preview, records};
use crate::reply::Outcome;
use crate::ui::{self, Form};

/// What stands before a group's name. No user's name has a colon.
const GROUP: &str = "group:";
const LEVELS: [Level; 3] = [READ, WRITE, DROP];

pub async fn form(cx: &Context, folder: &Name) -> Html {
    if !cx.may(Verb::UpdateUser) {
        return html! {};
    }
    let groups = names::<GroupSpec>(cx).await.unwrap_or_default().into_iter().map(|name| format!("{GROUP}{name}"));
    let suggestions = records::user_suggestions(cx, "known-names", groups.collect()).await;
    let (form, path) = (Form::new(&cx.form, None), format!("/{folder}"));
    let content = html! { form.pad.adder method="post" action=(ui::url("/folder/share", &[])) {
        (cx.form_tokens()) (ui::hidden([("name", folder.as_str())])) (suggestions)
        (form.field("with", "User or group").required().autocomplete("off").suggesting("known-names"))
        (form.field("path", "Appears at").placeholder(&path).autocomplete("off").text())
        (form.field("level", "Allowed").select(&LEVELS.map(|level| (level.name, level.title))))
        (cx.submit("", "Share"))
    } };
    ui::card("Share with", "", content)
}

struct Share {
    mount: Mount,
    level: Level,
}

impl Share {
    fn add_to(&self, mounts: &mut Vec<Mount>, permissions: &mut BTreeMap<String, Vec<Permission>>) {
        mounts.retain(|mount| (&mount.folder, &mount.virtual_path) != (&self.mount.folder, &self.mount.virtual_path));
        mounts.push(self.mount.clone());
        permissions.insert(self.mount.virtual_path.clone(), self.level.permissions.to_vec());
    }
}

pub async fn submit(cx: Arc<Context>) -> Outcome {
    let folder = parse_name("name", cx.form.get("name"))?;
    share(&cx, &folder).await.or_else(|error| records::show_refusal(KIND, &folder, error))
}

async fn share(cx: &Context, folder: &Name) -> Outcome {
    let level = LEVELS.into_iter().find(|level| level.name == cx.form.get("level")).unwrap_or(READ);
    let typed = cx.form.get("path").trim().trim_matches('/');
    let path = format!("/{}", if typed.is_empty() { folder.as_str() } else { typed });
    let share =
        Share { mount: Mount { read_only: level.name == READ.name, ..Mount::new(folder.clone(), &path) }, level };
    let (with, page) = (cx.form.get("with").trim(), records::url(KIND, "", folder.as_str()));
    let question = |preview: Preview| {
        let (title, consequences) = (format!("Share {folder} with {with}?"), preview::render(&preview, "home"));
        let question =
            Question { title, consequences, button: "Share".into(), cancel: Some(page.clone()), ..Question::default() };
        (preview.is_risky() && !cx.is_confirmed(None)).then(|| cx.ask(question))
    };
    let user = cx.service.user(&cx.caller, with, false).await;
    let is_only_a_group =
        user.is_err() && names::<GroupSpec>(cx).await.is_some_and(|all| all.iter().any(|it| it == with));
    let change = if let Some(group) = with.strip_prefix(GROUP).or(is_only_a_group.then_some(with)) {
        let group = parse_name("with", group.trim())?;
        let edit = |spec: &mut GroupSpec| -> Result<(), ApiError> {
            share.add_to(&mut spec.virtual_folders, &mut spec.settings.permissions);
            cx.service.activate_spec(&group, spec)
        };
        if let Some(question) = question(cx.service.preview_edit(&cx.caller, &group, None, edit).await?) {
            return Ok(question);
        }
        cx.service.edit_record(&cx.caller, cx.request_id(), &group, None, edit).await?
    } else {
        let (_, user) = user?;
        let (mut mounts, mut permissions) = (user.own_rules().mounts.clone(), user.spec().permissions);
        share.add_to(&mut mounts, &mut permissions);
        let patch =
            UserPatch { permissions: Some(permissions), rules: vec![Rule::Mounts(mounts)], ..Default::default() };
        let (name, revision) = (user.username.clone(), Some(user.revision));
        if let Some(question) =
            question(cx.service.preview_update(&cx.caller, name.clone(), revision, patch.clone().into()).await?)
        {
            return Ok(question);
        }
        cx.service.update_user(&cx.caller, cx.request_id(), name, revision, patch.into()).await?
    };
    Ok(cx.changed(&change, format!("{folder} appears at {path} for {with}.")).at(page))
}
