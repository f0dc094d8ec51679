//! A folder's form and its row in the list.

use flotilla_api::ApiError;
use flotilla_api::human::size;
use flotilla_api::service::record_input::FolderInput;
use flotilla_model::{Folder, FolderSpec, Name, State};
use maud::{Markup, html};

use super::{KIND, Usage, count_mounters, path};
use crate::context::Context;
use crate::pages::records::RecordPages;
use crate::pages::user_form::input;
use crate::pages::user_form::settings::{Settings, exact_size, number};
use crate::pages::user_form::view::{SettingsForm, section};
use crate::ui::{self, Icon, Tone};

impl RecordPages for FolderSpec {
    const TITLE: &str = "Folders";
    const PURPOSE: &str = "Users and groups mount a folder to share its files and its quota.";
    const ICON: Icon = Icon::Folder;
    const COLUMNS: &[(&str, &str)] = &[("Name", ""), ("Space", ""), ("Mounted by", "wide"), ("Path", "wide")];
    const DELETION: &str = "A folder can be deleted only if nobody mounts it. Its files stay.";

    fn cells(cx: &Context, state: &State, folder: &Folder) -> Markup {
        let usage = Usage::of(state, &folder.spec).map(|usage| usage.brief());
        html! {
            td { (usage.unwrap_or_else(|| ui::pill(Tone::Warn, "On no storage"))) }
            td.wide { (count_mounters(cx, state, &folder.name)) }
            td.wide.cut { (path(cx, &folder.spec)) }
        }
    }

    fn settings(cx: &Context, state: &State, folder: &Folder) -> Settings {
        let (spec, store) = (&folder.spec, cx.service.record_filesystem(state, KIND, &folder.name));
        let texts = [
            ("description", spec.description.clone()),
            ("quota_size", exact_size(spec.quota_size)),
            ("quota_files", number(spec.quota_files)),
        ];
        Settings::default().with(texts).with_place("mapped_path", ui::visible(&spec.mapped_path), store)
    }

    fn parse(
        cx: &Context,
        state: &State,
        name: &Name,
        settings: &Settings,
        stored: Option<&Self>,
    ) -> Result<Self, ApiError> {
        let form = settings.to_form();
        let input = FolderInput {
            mapped_path: settings.exact_text("mapped_path", stored.map_or("", |folder| &folder.mapped_path)),
            filesystem: form.parse("filesystem", input::store)?.unwrap_or_default(),
            description: form.get("description").to_owned(),
            quota_size: form.parse("quota_size", size::parse)?.unwrap_or(0),
            quota_files: form.number("quota_files")?.unwrap_or(0),
        };
        if input.mapped_path.is_empty() == input.filesystem.is_null() {
            return Err(ApiError::field("mapped_path", "give either a path or store settings"));
        }
        cx.service.folder_spec(state, name, input)
    }

    fn sections(form: &SettingsForm<'_>, about: Markup) -> Markup {
        let storages = Vec::from_iter(form.cx.service.storage_folders().iter().map(|(_, path)| path.to_string_lossy()));
        let hint = format!("A full path below {}. It may contain %username% and %role%.", storages.join(" or "));
        let place = html! {
            (form.field("mapped_path", &hint).text())
            div.columns {
                (form.limit("quota_size", "For all users together, such as 50 GiB."))
                (form.limit("quota_files", "Folders do not count."))
            }
            (form.store("The folder's own object store"))
        };
        html! { div.halves { (section("about", "About", about)) (section("place", "Place and quota", place)) } }
    }

    fn consequences(_: &Context, _: &State, before: &Folder, after: &Self) -> Option<Markup> {
        let left = before.spec.location().filter(|place| after.location().as_ref() != Some(place))?;
        Some(html! { p {
            b { "The files stay in the old place." }
            @if left.is_on_own_store() { " The old store's keys and passphrase are not kept." }
        } })
    }
}
