//! The page of a group: its state, members and settings.

mod form;
pub mod members;

use std::sync::Arc;

use flotilla_api::Verb;
use flotilla_api::access::RecordAction::{Create, Delete, Get, List, Update};
use flotilla_api::clock::wall_ms;
use flotilla_api::human::settings::membership;
use flotilla_api::service::activity::events::EventSearch;
use flotilla_api::service::records::groups::as_user;
use flotilla_api::service::records::preview::flaws_of_group;
use flotilla_api::service::records::user_search::UserState;
use flotilla_model::{Group, GroupSpec, RecordKind, State, User};
use maud::{Html, html};

use super::admins::parse_name;
use super::in_force::InForce;
use super::records::{self, PAGE_SIZE, RecordPages};
use crate::confirm::Question;
use crate::context::Context;
use crate::fields::Parse;
use crate::reply::{Outcome, Page};
use crate::route::Route;
use crate::ui::{self, Icon, Tone};

const KIND: RecordKind = RecordKind::Group;

pub fn routes() -> Vec<Route> {
    let verb = |action| Verb::Record(action, KIND);
    vec![
        Route::get("/groups", verb(List), records::list::<GroupSpec>),
        Route::get("/group", verb(Get), show),
        Route::get("/group/new", verb(Create), records::show_new::<GroupSpec>),
        Route::post("/group/new", verb(Create), records::create::<GroupSpec>),
        Route::get("/group/edit", verb(Update), records::show_edit::<GroupSpec>),
        Route::post("/group/edit", verb(Update), records::update::<GroupSpec>),
        Route::post("/group/activate", verb(Update), activate),
        Route::post("/group/members", Verb::UpdateUser, members::change),
        Route::post("/group/delete", verb(Delete), records::delete::<GroupSpec>),
    ]
}

/// Renders the group's state, if not all members have its settings.
pub fn pending(state: &State, group: &Group) -> Option<Html> {
    let word = state.group_update(&group.name).map(|_| "Updating").or(group.spec.is_dormant().then_some("Dormant"));
    word.map(|word| ui::pill(Tone::Warn, word))
}

fn state_pill(state: &State, group: &Group) -> Html {
    let (tone, word) = if group.spec.has_settings() { (Tone::Good, "Active") } else { (Tone::Soft, "No settings") };
    pending(state, group).unwrap_or_else(|| ui::pill(tone, word))
}

async fn show(cx: Arc<Context>) -> Outcome {
    let (state, group) = cx.service.record::<GroupSpec>(&cx.caller, cx.query("name"), false).await?;
    let (adder, changes) = futures::join!(members::form(&cx, &group.name), changes(&cx, group.name.as_str()));
    let content = html! {
        (cx.live("heading", records::heading(&cx, &group, state_pill(&state, &group), &group.spec.description)))
        (cx.live("state", state_notice(&cx, &state, &group)))
        div.split.loose {
            div.stack { (adder) (cx.live("members", members(&cx, &state, &group))) (cx.live("changes", changes)) }
            div.stack { (cx.live("settings", settings(&cx, &group.spec))) }
        }
    };
    Ok(Page::new(group.name.as_str(), content).into())
}

async fn changes(cx: &Context, name: &str) -> Html {
    const MAX_CHANGES: usize = 5;
    if !cx.may(Verb::ReadEvents) || cx.caller.role().is_some() {
        return html! {};
    }
    let timeline =
        super::history::timeline(cx, EventSearch { group: name.to_owned(), ..Default::default() }, MAX_CHANGES);
    ui::card("Changes", html! { a href=(ui::url("/history", &[("group", name)])) { "History" } }, timeline.await)
}

fn state_notice(cx: &Context, state: &State, group: &Group) -> Html {
    let revision = group.revision.to_string();
    let fields = [("name", group.name.as_str()), ("revision", &revision)];
    let dormant = html! {
        b { "These settings are not in force." }
        " An earlier version stored them without effect. Review them, and then activate the group."
    };
    let updating = "The latest change has not reached all members yet. The cluster finishes this by itself.";
    html! {
        @if group.spec.is_dormant() {
            (ui::notice(Tone::Warn, dormant, cx.post_button("/group/activate", &fields, "slim", "Activate…")))
        }
        @if state.group_update(&group.name).is_some() { (ui::notice(Tone::Warn, updating, "")) }
        (ui::warnings(&flaws_of_group(&group.spec, cx.service.storage_folders()), ""))
    }
}

fn members(cx: &Context, state: &State, group: &Group) -> Html {
    let users = Vec::from_iter(records::users(cx, state, KIND, &group.name, cx.query("after")).take(PAGE_SIZE + 1));
    let columns = [("Name", ""), ("Kind", ""), ("State", ""), ("Home", "wide"), ("", "n")];
    let columns = if cx.may(Verb::GetUser) { &columns[..] } else { &columns[..2] };
    let rows = html! { @for user in users.iter().take(PAGE_SIZE) { (member(cx, state, group, user)) } };
    let content = html! {
        @if users.is_empty() { (ui::empty(Icon::Users, "No members", "", "")) }
        @else { (ui::table("Members", columns, rows)) }
        (records::pager(cx, users.iter().map(|user| user.username.as_str())))
    };
    ui::card("Members", html! { small { (records::count_users(cx, state, KIND, &group.name, "user")) } }, content)
}

fn member(cx: &Context, state: &State, group: &Group, user: &User) -> Html {
    html! { tr {
        th scope="row" { (cx.user_link(user.username.as_str())) }
        td { @for one in user.groups.iter().filter(|one| one.group == group.name) { (membership(one.membership)) } }
        @if cx.may(Verb::GetUser) {
            td {
                @if user.lockout().is_some() { (ui::pill(Tone::Bad, "Locked out")) }
                @else { (super::users::state_pill(UserState::of(state, user, wall_ms()))) }
            }
            td.wide.cut { (ui::code(&user.home)) }
            td.n { (members::remove_button(cx, &group.name, user)) }
        }
    } }
}

fn settings(cx: &Context, group: &GroupSpec) -> Html {
    let (values, days) = (InForce::of_group(cx, as_user(group)), group.settings.expires_in);
    let home = group.home.as_ref().map_or_else(|| group.settings.home_dir.clone(), |home| cx.service.home_dir(home));
    let limits = html! {
        dl.facts.pad {
            dt { "Home" } @if home.is_empty() { dd.soft { "Each member's own" } } @else { dd { (ui::code(home)) } }
            (values.limits())
            @if days > 0 { dt { "Expires" } dd { (ui::plural(days, "day")) " after a member's creation" } }
        }
        footer.small { "These apply to each primary member by itself." }
    };
    let cards = [
        ("Home and limits", Some(limits)),
        ("Permissions", values.permissions()),
        ("Mounted folders", values.mounts()),
        ("File rules", values.file_rules()),
        ("Login", Some(html! { dl.facts.pad { (values.login_rules()) } })),
    ];
    html! { @for (title, content) in cards { @if let Some(content) = content { (ui::card(title, "", content)) } } }
}

async fn activate(cx: Arc<Context>) -> Outcome {
    let name = parse_name("name", cx.form.get("name"))?;
    let page = records::url(KIND, "", name.as_str());
    if !cx.is_confirmed(None) {
        let preview =
            cx.service.preview_edit(&cx.caller, &name, None, |spec| cx.service.activate_spec(&name, spec)).await?;
        return Ok(cx.ask(Question {
            title: format!("Activate {name}?"),
            consequences: GroupSpec::consequences(&preview),
            command: ["group", "activate", name.as_str()].map(String::from).into(),
            button: "Activate".into(),
            cancel: Some(page),
            ..Question::default()
        }));
    }
    match cx.service.activate_group(&cx.caller, cx.request_id(), &name, cx.form.number("revision")?).await {
        Ok(change) => Ok(cx.changed(&change, format!("{name} is active, and all members have its settings.")).at(page)),
        Err(error) => records::show_refusal(KIND, &name, error),
    }
}
