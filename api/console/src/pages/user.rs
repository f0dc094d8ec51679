//! The page of one user: its last problem, usage, sessions, timeline and settings.

mod actions;
mod activity;
mod binding;
mod links;
mod partner;
mod password;
mod rule_status;
mod settings;
mod setup;
pub mod usage;

use std::sync::Arc;

use flotilla_api::Verb;
use flotilla_api::clock::wall_ms;
use flotilla_api::human::settings::label;
use flotilla_api::service::records::held_fields::HeldFields;
use flotilla_api::service::records::preview::flaws_of_user;
use flotilla_api::service::records::user_search::UserState;
use flotilla_model::{State, Status, User};
use maud::{Html, html};

use self::activity::RecentActivity;
use self::usage::Usage;
use super::in_force::InForce;
use crate::context::Context;
use crate::reply::{Outcome, Page};
use crate::route::Route;
use crate::ui::{self, Icon};

pub fn routes() -> Vec<Route> {
    vec![
        Route::get("/user", Verb::GetUser, show),
        Route::get("/user/sheet", Verb::GetUser, partner::sheet),
        Route::get("/user/password", Verb::ResetPassword, password::show),
        Route::post("/user/password", Verb::ResetPassword, password::reset),
        Route::get("/user/setup", Verb::SetUserSetup, setup::show),
        Route::post("/user/setup", Verb::SetUserSetup, setup::change),
        Route::get("/user/binding", Verb::SetBinding, binding::show),
        Route::post("/user/binding", Verb::SetBinding, binding::change),
        Route::post("/user/enable", Verb::UpdateUser, actions::enable),
        Route::post("/user/disable", Verb::UpdateUser, actions::disable),
        Route::post("/user/delete", Verb::DeleteUser, actions::delete),
        Route::post("/user/transfer-reset", Verb::UpdateUser, rule_status::reset_transfer),
        Route::post("/user/retention", Verb::UpdateUser, rule_status::run_retention),
        Route::post("/user/link/revoke", Verb::RevokeLink, links::revoke),
    ]
}

async fn show(cx: Arc<Context>) -> Outcome {
    let (state, stored) = cx.service.user(&cx.caller, cx.query("name"), false).await?;
    // Templates learn only whether there is a password.
    let user = &User { password_hash: stored.password_hash.as_ref().map(|_| String::new()), ..User::clone(&stored) };
    let (name, last_used) = (user.username.as_str(), state.activity(&user.username));
    let (usage, activity, partner) = futures::join!(
        Usage::read(&cx, &state, user),
        RecentActivity::read(&cx, name),
        partner::card(&cx, &state, user),
    );
    let values = InForce::of_user(&cx, &state, user);
    let heading = heading(&cx, &state, user);
    let content = html! {
        (cx.live("heading", heading))
        (cx.live("problem", activity.problem(&cx, &state, user, &last_used)))
        (cx.live("owner", owner(&cx, &state, stored.as_ref())))
        (cx.live("setup", setup::notice(&state, user)))
        (cx.live("flaws", ui::warnings(&flaws_of_user(&state, user, cx.service.storage_folders()), "")))
        (cx.live("usage", usage.figures(&cx, user)))
        div.loose.split[cx.may(Verb::ListSessions) || cx.may(Verb::ReadEvents)] {
            div.stack {
                (cx.live("sessions", usage.sessions_card(&cx, name)))
                (cx.live("timeline", activity.timeline_card(&cx, name)))
                (cx.live("folder", settings::home(&cx, user, &values, &usage, &last_used)))
                (rule_status::cards(&cx, &state, user))
                (links::card(&cx, &state, user))
            }
            div.stack {
                (partner)
                (cx.live("rights", settings::rights(&cx, &state, user, &values)))
                (cx.live("credentials", settings::login(&cx, user, &values, &last_used)))
                (binding::card(&cx, &state, user))
            }
        }
    };
    Ok(Page::new(name, content).into())
}

fn heading(cx: &Context, cluster: &State, user: &User) -> Html {
    let state = UserState::of(cluster, user, wall_ms());
    let about = Vec::from_iter([user.description.as_str(), &user.email].into_iter().filter(|text| !text.is_empty()));
    html! {
        div.head {
            div {
                p.small { a href=(ui::url("/users", &[])) { "Users" } " /" }
                div.row {
                    h1 { (ui::text(&user.username)) }
                    (super::users::state_pill(state))
                    @if let Some(role) = &user.role { span.pill { "role: " (ui::text(role)) } }
                }
                @if !about.is_empty() { p.soft { (ui::text(about.join(" · "))) } }
            }
            div.row { (buttons(cx, cluster, user)) }
        }
        @if let Some(why) = user.lockout() { @if user.is_suspended() { (suspension(why)) } @else { (lockout(why)) } }
    }
}

/// Says which fields an edit here cannot change, or has changed against the user's source.
fn owner(cx: &Context, state: &State, user: &User) -> Html {
    if let Some(source) = state.owner_of(user) {
        let mapped = state.source_mapping(source).map(|mapping| mapping.fields.iter().map(|field| label(field)));
        let text = html! {
            b { "The import " (ui::text(source)) " owns this user." }
            @match mapped {
                Some(labels) => { " Change these in its source: " (Vec::from_iter(labels).join(", ")) "." }
                None => " Make changes in its source.",
            }
        };
        return ui::notice(ui::Tone::Soft, text, "");
    }

    let HeldFields { writer, fields } = cx.service.held_fields(state, user);
    if fields.is_empty() {
        return html! {};
    }

    let labels = Vec::from_iter(fields.into_iter().map(label)).join(", ");
    let text = html! {
        b { "Held: " (labels) "." }
        " These keep the values from an edit. If " (ui::text(writer)) " changes one of them, the user is suspended."
    };
    ui::notice(ui::Tone::Soft, text, "")
}

fn suspension(why: &str) -> Html {
    let text = html! {
        b { (ui::text(ui::sentence(why))) } " The user can log in again once the cause is removed."
    };
    ui::notice(ui::Tone::Bad, text, "")
}

fn lockout(why: &str) -> Html {
    let text = html! {
        b { "Locked out: its groups do not fit it." } " " (ui::text(ui::sentence(why.trim_start_matches("invalid: "))))
        " Change the user or the group, and it can log in again."
    };
    ui::notice(ui::Tone::Bad, text, "")
}

fn buttons(cx: &Context, state: &State, user: &User) -> Html {
    let (name, revision) = (user.username.as_str(), user.revision.to_string());
    let fields = [("name", name), ("revision", &revision)];
    let others = html! {
        @if cx.may(Verb::CreateUser) { a href=(ui::url("/user/new", &[("copy", name)])) { "Duplicate" } }
        @if cx.may(Verb::ResetPassword) && user.password_hash.is_some() && !state.owns_field(user, "password") {
            a href=(ui::url("/user/password", &[("name", name)])) { "Reset password" }
        }
        @if cx.may(Verb::UpdateUser) { a href=(ui::url("/user/totp", &[("name", name)])) { "One-time codes" } }
        @if cx.may(Verb::SetUserSetup) && user.rules.portal_rights().next().is_some() {
            a href=(ui::url("/user/setup", &[("name", name)])) { "Guided setup" }
        }
        @if user.spec().status == Status::Enabled { (cx.post_button("/user/disable", &fields, "", "Disable…")) }
        @if state.owner_of(user).is_none() { (cx.post_button("/user/delete", &fields, "danger", "Delete…")) }
    };
    html! {
        @if user.spec().status == Status::Disabled { (cx.post_button("/user/enable", &fields, "", "Enable")) }
        a.button href=(ui::url("/user/access", &[("name", name)])) { (Icon::Ask) "Check access" }
        @if !ui::is_blank(&others) { details #more .menu { summary.button { "More" (Icon::Open) } div.card { (others) } } }
        @if cx.may(Verb::UpdateUser) {
            a.button.main href=(ui::url("/user/edit", &[("name", name)])) { (Icon::Edit) "Edit" }
        }
    }
}

/// Returns the address of a place in the user's form.
pub fn edit_url(name: &str, anchor: &str) -> String {
    format!("{}#{anchor}", ui::url("/user/edit", &[("name", name)]))
}
