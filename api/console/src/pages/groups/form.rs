//! A group's form and its row in the list.

use flotilla_api::ApiError;
use flotilla_api::service::record_input::GroupInput;
use flotilla_model::{Group, GroupSpec, Name, Root, Rule, State, StorageName, UserSpec};
use maud::{Markup, html};

use super::{KIND, state_pill};
use crate::context::Context;
use crate::pages::in_force::{is_new_retention, retention_warning};
use crate::pages::records::{self, RecordPages};
use crate::pages::user_form::settings::{Settings, number};
use crate::pages::user_form::view::{SettingsForm, section};
use crate::pages::user_form::{input, lists};
use crate::ui::{self, Icon};

impl RecordPages for GroupSpec {
    const TITLE: &str = "Groups";
    const PURPOSE: &str = "Members inherit a group's home, permissions, limits, folders and rules.";
    const ICON: Icon = Icon::Group;
    const COLUMNS: &[(&str, &str)] =
        &[("Name", ""), ("State", ""), ("Members", "n wide"), ("Mounts", "n wide"), ("Description", "wide")];
    const DELETION: &str = "A group can be deleted only if it has no members. No file is deleted.";

    fn cells(cx: &Context, state: &State, group: &Group) -> Markup {
        html! {
            td { (state_pill(state, group)) }
            td.n.wide { (records::count_users(cx, state, KIND, &group.name, "user")) }
            td.n.wide { (group.spec.virtual_folders.len()) }
            td.wide.cut { (ui::text(&group.spec.description)) }
        }
    }

    fn settings(cx: &Context, state: &State, group: &Group) -> Settings {
        let (settings, store) = (&group.spec.settings, cx.service.record_filesystem(state, KIND, &group.name));
        let texts = Settings::of_spec(&as_user(&group.spec)).with([("expires_in", number(settings.expires_in.into()))]);
        texts.with_place("home_dir", ui::visible(&settings.home_dir), store)
    }

    fn parse(
        cx: &Context,
        state: &State,
        name: &Name,
        settings: &Settings,
        stored: Option<&Self>,
    ) -> Result<Self, ApiError> {
        let user = input::parse(settings, "", stored.map(as_user).as_ref())?;
        let group = GroupInput {
            description: user.description,
            home_dir: settings.exact_text("home_dir", stored.map_or("", |group| &group.settings.home_dir)),
            filesystem: user.filesystem,
            max_sessions: user.max_sessions,
            quota_size: user.quota_size,
            quota_files: user.quota_files,
            permissions: user.permissions,
            upload_bandwidth: user.upload_bandwidth,
            download_bandwidth: user.download_bandwidth,
            expires_in: settings.to_form().number("expires_in")?.unwrap_or(0),
            filters: user.filters,
            rules: user.rules,
        };
        cx.service.group_spec(state, name, group)
    }

    fn sections(form: &SettingsForm<'_>, about: Markup) -> Markup {
        let hint = "A full path in a storage. %username% and %role% work in all paths of this form.";
        let home = html! {
            (form.field("home_dir", hint).placeholder("Each member's own").text())
            (form.start_folder())
            (form.store("The members' object store"))
        };
        let expiry = form.field("expires_in", "From a member's creation.").placeholder("Never").text();
        html! {
            div.halves { (section("about", "About", about)) (section("home", "Home", home)) }
            (form.permissions("A member's own row wins, but a primary group's row for / replaces it.", html! {}))
            (form.list(&lists::MOUNTS))
            div.halves { (form.limits_and_rules(expiry)) }
        }
    }

    fn consequences(cx: &Context, state: &State, before: &Group, after: &Self) -> Option<Markup> {
        let has_members = state.referrers(KIND, &before.name).next().is_some();
        let is_passed_on = GroupSpec { description: before.spec.description.clone(), ..after.clone() } != before.spec;
        let leaves_store =
            before.spec.home.as_ref().is_some_and(Root::is_on_own_store) && before.spec.home != after.home;
        (has_members && is_passed_on || leaves_store).then(|| effect_on_members(cx, state, before, after))
    }
}

/// Says what it means for the members if `after` comes into force.
pub fn effect_on_members(cx: &Context, state: &State, group: &Group, after: &GroupSpec) -> Markup {
    let before = if group.spec.is_active { &group.spec } else { &GroupSpec::default() };
    html! {
        p {
            @if group.spec.is_dormant() { "All settings of the group come into force. " }
            "This reaches " b { (records::count_users(cx, state, KIND, &group.name, "member")) } " now."
            " Sessions that lose access end, with any running transfers."
        }
        @if before.home != after.home || before.settings.home_dir != after.settings.home_dir { p {
            b { "Primary members get another home, and the files stay in the old one." }
            @if before.home.as_ref().is_some_and(Root::is_on_own_store) {
                " The old store's keys and passphrase are not kept."
            }
        } }
        @if is_new_retention(&as_user(before).rules, &as_user(after).rules) { (retention_warning()) }
    }
}

/// Returns a group's settings in a user's shape, for the parts that show both. Its home means nothing.
pub fn as_user(group: &GroupSpec) -> UserSpec {
    let GroupSpec { description, settings, virtual_folders, mut rules, .. } = group.clone();
    let nowhere = StorageName::parse("none").and_then(|storage| Root::new(storage, "")).expect("a valid root");
    rules.set(Rule::Mounts(virtual_folders));
    UserSpec {
        max_sessions: settings.max_sessions,
        quota_size: settings.quota_size,
        quota_files: settings.quota_files,
        permissions: settings.permissions,
        upload_bandwidth: settings.upload_bandwidth,
        download_bandwidth: settings.download_bandwidth,
        filters: settings.filters,
        description,
        rules,
        ..UserSpec::new(nowhere)
    }
}
