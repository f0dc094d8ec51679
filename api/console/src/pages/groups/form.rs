//! A group's form and its row in the list.

use flotilla_api::ApiError;
use flotilla_api::service::records::groups::as_user;
use flotilla_api::service::records::preview::Preview;
use flotilla_api::service::records::record_input::GroupInput;
use flotilla_model::{Group, GroupSpec, Name, State};
use maud::{Html, html};

use super::{KIND, state_pill};
use crate::context::Context;
use crate::fields::Parse;
use crate::pages::preview;
use crate::pages::records::{self, RecordPages};
use crate::pages::user_form::settings::{Settings, number};
use crate::pages::user_form::view::SettingsForm;
use crate::pages::user_form::{input, lists};
use crate::ui::{self, Icon};

impl RecordPages for GroupSpec {
    const TITLE: &str = "Groups";
    const PURPOSE: &str = "Members inherit a group's home, permissions, limits, folders and rules.";
    const ICON: Icon = Icon::Group;
    const COLUMNS: &[(&str, &str)] =
        &[("Name", ""), ("State", ""), ("Members", "n wide"), ("Mounts", "n wide"), ("Description", "wide")];
    const DELETION: &str = "A group can be deleted only if it has no members. No file is deleted.";

    fn cells(cx: &Context, state: &State, group: &Group) -> Html {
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

    fn sections(form: &SettingsForm<'_>, name: Html) -> Html {
        let hint = "A full path in a storage. %username% and %role% work in all paths of this form.";
        let basics = html! {
            p.soft { (Self::PURPOSE) }
            div.columns { (name) (form.field("description", "").textarea(1)) }
        };
        let expiry = || form.field("expires_in", "From a member's creation.").placeholder("Never").text();
        let top = "A member's own row wins, but a primary group's row for / replaces it.";
        html! {
            (form.card("about", basics))
            div.card.folds {
                (form.permissions(top, "Each member's own", html! {}))
                (form.list(&lists::MOUNTS, "None"))
                (form.limits_and_rules(expiry))
                (form.fold("home", "Home", "Each member's own", html! { div.columns {
                    (form.field("home_dir", hint).placeholder("Each member's own").text())
                    (form.start_folder())
                } }))
                (form.store("%username%"))
            }
        }
    }

    fn description(&self) -> &str {
        &self.description
    }

    fn needs_question(preview: &Preview) -> bool {
        preview.is_risky() || preview.members > 0 && !preview.changes.is_empty()
    }

    fn consequences(preview: &Preview) -> Html {
        html! {
            @if preview.members > 0 { p { "This reaches " b { (ui::plural(preview.members, "member")) } " now." } }
            (preview::render(preview, "home"))
        }
    }
}
