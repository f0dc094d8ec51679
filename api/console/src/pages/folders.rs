//! The page of a virtual folder: its usage, its place and who mounts it.

mod form;
mod share;
mod usage;

use std::sync::Arc;

use flotilla_api::Verb;
use flotilla_api::access::RecordAction::{Create, Delete, Get, List, Update};
use flotilla_api::service::callers::visibility::sees_record;
use flotilla_model::{Folder, FolderSpec, Group, GroupSpec, Mount, Name, RecordKind, Referrer, State};
use maud::{Html, html};

use self::usage::Usage;
use super::records::{self, PAGE_SIZE};
use crate::context::Context;
use crate::reply::{Outcome, Page};
use crate::route::Route;
use crate::ui::{self, Icon, Tone};

const KIND: RecordKind = RecordKind::Folder;
const COLUMNS: [(&str, &str); 4] = [("Name", ""), ("Appears at", ""), ("Subfolder", "wide"), ("Access", "")];

pub fn routes() -> Vec<Route> {
    let verb = |action| Verb::Record(action, KIND);
    vec![
        Route::get("/folders", verb(List), records::list::<FolderSpec>),
        Route::get("/folder", verb(Get), show),
        Route::get("/folder/new", verb(Create), records::show_new::<FolderSpec>),
        Route::post("/folder/new", verb(Create), records::create::<FolderSpec>),
        Route::get("/folder/edit", verb(Update), records::show_edit::<FolderSpec>),
        Route::post("/folder/edit", verb(Update), records::update::<FolderSpec>),
        Route::post("/folder/share", Verb::UpdateUser, share::submit),
        Route::post("/folder/scan", Verb::ScanQuota, scan),
        Route::post("/folder/delete", verb(Delete), records::delete::<FolderSpec>),
    ]
}

async fn show(cx: Arc<Context>) -> Outcome {
    let (state, folder) = cx.service.record::<FolderSpec>(&cx.caller, cx.query("name"), false).await?;
    let unplaced = "This folder is on no storage yet. It needs a path within a storage to be mounted.";
    let usage =
        Usage::of(&state, &folder.spec).map_or_else(|| ui::notice(Tone::Warn, unplaced, ""), |usage| usage.figures());
    let sharing = share::form(&cx, &folder.name).await;
    let content = html! {
        (cx.live("heading", records::heading(&cx, &folder, html! {}, &folder.spec.description)))
        (cx.live("usage", usage))
        div.split.loose {
            div.stack { (sharing) (cx.live("mounts", mounts(&cx, &state, &folder.name))) }
            div.stack { (cx.live("place", place(&cx, &state, &folder))) }
        }
    };
    Ok(Page::new(folder.name.as_str(), content).into())
}

/// Returns the groups that mount a folder, without those that the caller may not see.
fn groups<'a>(cx: &Context, state: &'a State, folder: &Name) -> Vec<&'a Arc<Group>> {
    Vec::from_iter(state.referrers(KIND, folder).filter_map(|referrer| match referrer {
        Referrer::Group(name) if sees_record(&cx.caller, state, RecordKind::Group, name) => {
            state.record::<GroupSpec>(name)
        }
        _ => None,
    }))
}

fn count_mounters(cx: &Context, state: &State, folder: &Name) -> String {
    let users = records::count_users(cx, state, KIND, folder, "user");
    format!("{users}, {}", ui::plural(groups(cx, state, folder).len(), "group"))
}

fn mounts(cx: &Context, state: &State, folder: &Name) -> Html {
    let after = cx.query("after");
    let users = Vec::from_iter(records::users(cx, state, KIND, folder, after).take(PAGE_SIZE + 1));
    let groups = if after.is_empty() { groups(cx, state, folder) } else { Vec::new() };
    let rows = html! {
        @for group in groups.iter().take(PAGE_SIZE) {
            @let name = html! {
                (records::link(cx, RecordKind::Group, &group.name)) " " span.pill { "group" }
                @if let Some(pill) = super::groups::pending(state, group) { " " (pill) }
            };
            (mount_rows(&name, folder, &group.spec.virtual_folders))
        }
        @for user in users.iter().take(PAGE_SIZE) {
            (mount_rows(&cx.user_link(user.username.as_str()), folder, &user.own_rules().mounts))
        }
    };
    let content = html! {
        @if users.is_empty() && groups.is_empty() {
            (ui::empty(Icon::Folder, "Not mounted", "", ""))
        } @else { (ui::table("Mounts", &COLUMNS, rows)) }
        (records::pager(cx, users.iter().map(|user| user.username.as_str())))
    };
    ui::card("Mounted by", html! { small { (count_mounters(cx, state, folder)) } }, content)
}

fn mount_rows(owner: &Html, folder: &Name, mounts: &[Mount]) -> Html {
    html! { @for mount in mounts.iter().filter(|mount| mount.folder == *folder) { tr {
        th scope="row" { (owner) }
        td { (ui::code(&mount.virtual_path)) }
        td.wide { @if mount.subpath.is_empty() { span.soft { "All of it" } } @else { (ui::code(&mount.subpath)) } }
        td { @if mount.read_only { "Read only" } @else { "Writable" } }
    } } }
}

fn path(cx: &Context, folder: &FolderSpec) -> Html {
    let path = folder.location().map_or_else(|| folder.mapped_path.clone(), |place| cx.service.home_dir(&place));
    html! { @if path.is_empty() { span.soft { "None" } } @else { (ui::code(path)) } }
}

fn place(cx: &Context, state: &State, folder: &Folder) -> Html {
    let spec = &folder.spec;
    let content = html! {
        dl.facts.pad {
            dt { "Path" } dd { (path(cx, spec)) }
            @if let Some(root) = &spec.root {
                dt { "Storage" } dd { (ui::text(&root.storage)) }
                @if !spec.subpath.is_empty() {
                    dt { "Counted in" }
                    dd { (ui::code(cx.service.home_dir(root))) small { "Usage and quota cover all files there." } }
                }
            }
            @if state.folder_limits(spec) != flotilla_model::Limits::of(spec.quota_size, spec.quota_files) {
                dt { "Quota" } dd { "The lower quota of the home or folder around it applies." }
            }
            dt { "Changed" } dd { (ui::time(folder.updated_at)) }
        }
        div.row.pad { @if spec.root.is_some() {
            (cx.post_button("/folder/scan", &[("name", folder.name.as_str())], "slim", "Count again"))
        } }
    };
    ui::card("Place", "", content)
}

async fn scan(cx: Arc<Context>) -> Outcome {
    let name = cx.form.get("name");
    let change = cx.service.request_folder_scan(&cx.caller, cx.request_id(), name, false).await?;
    Ok(cx.changed(&change, "A scan is requested.").at(records::url(KIND, "", name)))
}
