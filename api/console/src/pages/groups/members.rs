//! Adds users to a group, and takes one out.

use std::sync::Arc;

use flotilla_api::human::settings::MEMBERSHIPS;
use flotilla_api::service::request::request_context;
use flotilla_api::{ApiError, Code, Verb};
use flotilla_model::{MemberOf, Membership, Name, User, UserPatch};
use maud::{Html, html};

use super::KIND;
use crate::confirm::Question;
use crate::context::Context;
use crate::failure;
use crate::fields::Fields;
use crate::pages::admins::parse_name;
use crate::pages::preview;
use crate::pages::records::{self, PAGE_SIZE};
use crate::reply::{Notice, Outcome};
use crate::ui::{self, Form};

pub const PATH: &str = "/group/members";
/// The most previews that a question shows.
const MAX_PREVIEWS: usize = 5;
/// The longest list of names that an address carries back to the form.
const MAX_KEPT_BYTES: usize = 2_000;

pub async fn form(cx: &Context, group: &Name) -> Html {
    if !cx.may(Verb::UpdateUser) {
        return html! {};
    }
    let suggestions = records::user_suggestions(cx, "known-users", Vec::new()).await;
    let mut typed = Fields::default();
    typed.push("users", cx.query("users"));
    let form = Form::new(&typed, None);
    let content = html! { form.pad.adder method="post" action=(ui::url(PATH, &[])) {
        (cx.form_tokens()) (ui::hidden([("name", group.as_str())])) (suggestions)
        (form.field("users", "Users").placeholder("Names, separated by commas").required().autocomplete("off").suggesting("known-users"))
        (form.field("kind", "Kind").select(&kinds()))
        (cx.submit("", "Add"))
    } };
    ui::card("Add members", "", content)
}

pub fn kinds() -> [(&'static str, &'static str); 2] {
    [MEMBERSHIPS[0], MEMBERSHIPS[1]].map(|kind| (kind, kind))
}

pub fn remove_button(cx: &Context, group: &Name, user: &User) -> Html {
    let fields = [("name", group.as_str()), ("member", user.username.as_str()), ("remove", "yes")];
    cx.post_button(PATH, &fields, "slim", html! { "Remove" span.unseen { " " (ui::text(&user.username)) } })
}

pub async fn change(cx: Arc<Context>) -> Outcome {
    let group = parse_name("name", cx.form.get("name"))?;
    match try_change(&cx, &group).await {
        // The page shows the typed names again, so that one typo does not cost the list.
        Err(error) if error.code == Code::NotFound && cx.form.get("users").len() <= MAX_KEPT_BYTES => {
            let page = ui::url("/group", &[("name", group.as_str()), ("users", cx.form.get("users"))]);
            Ok(Notice::warning(ui::sentence(&error.message)).at(page))
        }
        outcome => outcome.or_else(|error| records::show_refusal(KIND, &group, error)),
    }
}

async fn try_change(cx: &Context, group: &Name) -> Outcome {
    let (users, page) = (chosen(cx).await?, records::url(KIND, "", group.as_str()));
    let changes = Vec::from_iter(users.iter().map(|user| (user, patch(cx, group, user))));
    let count = ui::plural(users.len(), "user");
    let (question, done) = match cx.form.has("remove") {
        true => (format!("Take {count} out of {group}?"), format!("Took {count} out of {group}.")),
        false => (format!("Add {count} to {group}?"), format!("Added {count} to {group}.")),
    };
    if !cx.is_confirmed(None)
        && let Some(consequences) = risks(cx, &changes).await?
    {
        let (button, cancel) = (question.trim_end_matches('?').to_owned(), Some(page));
        return Ok(cx.ask(Question { title: question, consequences, button, cancel, ..Question::default() }));
    }
    let mut notice = Notice::good(done);
    for (part, (user, patch)) in changes.into_iter().enumerate() {
        let (id, name) = (cx.request_id_of_part(part), user.username.clone());
        match cx.service.update_user(&cx.caller, id, name, Some(user.revision), patch.into()).await {
            Ok(change) if !change.unconfirmed.is_empty() => notice = cx.changed(&change, notice.text),
            Ok(_) => {}
            Err(error) => {
                let (name, why) = (&user.username, ui::sentence(&failure::for_form(error)?.message));
                return Ok(Notice::warning(format!("Done for {part} of {count}. It stopped at {name}. {why}")).at(page));
            }
        }
    }
    Ok(notice.at(page))
}

/// Returns the users that were typed, or ticked in the list of users.
async fn chosen(cx: &Context) -> Result<Vec<Arc<User>>, ApiError> {
    let ticked = cx.form.all("user").into_iter().filter_map(|value| Some(value.split_once(':')?.1));
    let typed = cx.form.get("users").split([',', ';']).map(str::trim).filter(|name| !name.is_empty());
    let names = std::collections::BTreeSet::from_iter(ticked.chain(typed).chain(cx.form.all("member")));
    if !(1..=PAGE_SIZE).contains(&names.len()) {
        return Err(ApiError::invalid(format!("name 1 to {PAGE_SIZE} users")));
    }
    let read = names.into_iter().map(async |name| cx.service.user(&cx.caller, name, false).await.map(|(_, user)| user));
    futures::future::try_join_all(Vec::from_iter(read)).await
}

/// A new primary group takes the place of the former one.
fn patch(cx: &Context, group: &Name, user: &User) -> UserPatch {
    let membership = if cx.form.get("kind") == MEMBERSHIPS[1] { Membership::Secondary } else { Membership::Primary };
    let added = (!cx.form.has("remove")).then(|| MemberOf { group: group.clone(), membership });
    let replaces_primary = added.is_some() && membership == Membership::Primary;
    let stays = |one: &&MemberOf| one.group != *group && !(replaces_primary && one.membership == Membership::Primary);
    UserPatch { groups: Some(user.groups.iter().filter(stays).cloned().chain(added).collect()), ..UserPatch::default() }
}

/// Renders the risky previews, if there are any. Fails if any of the changes would be refused.
async fn risks(cx: &Context, changes: &[(&Arc<User>, UserPatch)]) -> Result<Option<Html>, ApiError> {
    let mut risky = Vec::new();
    for (user, patch) in changes {
        let preview = cx.service.preview_update(&cx.caller, user.username.clone(), None, patch.clone().into()).await;
        let named = |error: ApiError| ApiError { message: format!("{}: {}", user.username, error.message), ..error };
        risky.extend(Some(preview.map_err(named)?).filter(|it| it.is_risky()).map(|it| (&user.username, it)));
        request_context::clear_warnings();
    }

    if changes.len() > 1 {
        let updates = Vec::from_iter(changes.iter().map(|(user, patch)| (user.username.clone(), patch.clone())));
        cx.service.warn_of_joint_reach(&cx.caller, updates).await?;
    }
    let joint = request_context::warnings();

    let others = Vec::from_iter(risky.iter().skip(MAX_PREVIEWS).map(|(name, _)| name.as_str())).join(", ");
    Ok((!risky.is_empty() || !joint.is_empty()).then(|| html! {
        (ui::warnings(&joint, ""))
        @for (name, preview) in risky.iter().take(MAX_PREVIEWS) { h2 { (ui::text(name)) } (preview::render(preview, "home")) }
        @if !others.is_empty() { p { "The change has such effects on these users too: " (ui::text(&others)) "." } }
    }))
}
