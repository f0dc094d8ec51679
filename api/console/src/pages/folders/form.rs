//! A folder's form and its row in the list.

use flotilla_api::ApiError;
use flotilla_api::service::records::preview::Preview;
use flotilla_api::service::records::record_input::FolderInput;
use flotilla_model::{Folder, FolderSpec, Name, State};
use maud::{Html, html};

use super::{KIND, Usage, count_mounters, path};
use crate::context::Context;
use crate::fields::Parse;
use crate::pages::preview;
use crate::pages::records::RecordPages;
use crate::pages::user_form::settings::{Settings, exact_size, number};
use crate::pages::user_form::view::SettingsForm;
use crate::pages::user_form::{amounts, input};
use crate::ui::{self, Icon, Tone};

impl RecordPages for FolderSpec {
    const TITLE: &str = "Folders";
    const PURPOSE: &str = "Users and groups mount a folder to share its files and its quota.";
    const ICON: Icon = Icon::Folder;
    const COLUMNS: &[(&str, &str)] = &[("Name", ""), ("Space", ""), ("Mounted by", "wide"), ("Path", "wide")];
    const DELETION: &str = "A folder can be deleted only if nobody mounts it. Its files stay.";

    fn cells(cx: &Context, state: &State, folder: &Folder) -> Html {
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
        let mut input = FolderInput {
            mapped_path: settings.exact_text("mapped_path", stored.map_or("", |folder| &folder.mapped_path)),
            filesystem: form.parse("filesystem", input::store)?.unwrap_or_default(),
            description: form.get("description").to_owned(),
            quota_size: form.parse("quota_size", amounts::size)?.unwrap_or(0),
            quota_files: form.number("quota_files")?.unwrap_or(0),
        };
        match (input.mapped_path.is_empty(), input.filesystem.is_null()) {
            (false, false) => return Err(ApiError::field("mapped_path", "give a path or a store, but not both")),
            (true, true) if stored.is_none() => input.mapped_path = format!("{}/{name}", default_parent(cx)),
            (true, true) => return Err(ApiError::field("mapped_path", "give a path or a store")),
            _ => {}
        }
        cx.service.folder_spec(state, name, input)
    }

    fn sections(form: &SettingsForm<'_>, name: Html) -> Html {
        let storages = Vec::from_iter(form.cx.service.storage_folders().iter().map(|(_, path)| path.to_string_lossy()));
        let hint = format!("A full path below {}. It may contain %username% and %role%.", storages.join(" or "));
        let default = if ui::is_blank(&name) { String::new() } else { format!("{}/NAME", default_parent(form.cx)) };
        let basics = html! {
            p.soft { (Self::PURPOSE) }
            div.columns { (name) (form.field("description", "").textarea(1)) }
            (form.field("mapped_path", &hint).placeholder(&default).text())
            div.columns {
                (form.amount("quota_size", "For all users together.", &amounts::SIZES))
                (form.limit("quota_files", "Folders do not count."))
            }
        };
        html! { (form.card("place", basics)) div.card.folds { (form.store(form.cx.query("name"))) } }
    }

    fn description(&self) -> &str {
        &self.description
    }

    fn consequences(preview: &Preview) -> Html {
        html! {
            @if preview.members > 0 { p { "This reaches " b { (ui::plural(preview.members, "user")) } " now." } }
            (preview::render(preview, "place"))
        }
    }
}

/// Returns the folder that holds a new folder without a path.
fn default_parent(cx: &Context) -> String {
    let first = cx.service.storage_folders().first().map(|(_, path)| path.join("shared"));
    first.unwrap_or_default().to_string_lossy().into_owned()
}
