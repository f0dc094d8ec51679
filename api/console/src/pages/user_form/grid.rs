//! The folders and their permissions. Row N has the fields `folder_N` and `level_N`, and without a named level `allow_N`.

use std::collections::BTreeMap;

use flotilla_api::ApiError;
use flotilla_api::human::permissions::{LEVELS, Level};
use flotilla_model::Permission;
use maud::{Html, html};

use super::settings::is_folder;
use crate::fields::Fields;
use crate::ui::{self, Form, Icon};

/// The button that asks for the form again, with one more row. Its value is `yes`, or the name of a list.
pub const ADD_ROW: &str = "add_row";
/// The maximum number of rows. Two merged sets of permissions fit.
const MAX_ROWS: usize = 600;

const CUSTOM: &str = "custom";

fn field_names(row: usize) -> (String, String) {
    (format!("folder_{row}"), format!("allow_{row}"))
}

fn names<'a>(level: Level) -> Vec<&'a str> {
    level.permissions.iter().map(|one| one.name()).collect()
}

fn level_of(held: &[&str]) -> Option<Level> {
    Level::of(&Vec::from_iter(held.iter().filter_map(|name| Permission::parse(name))))
}

/// Returns the path and the permissions of each row.
fn rows(form: &Fields) -> impl Iterator<Item = (&str, Vec<&str>)> {
    (0..MAX_ROWS).map_while(|row| {
        let ((folder, allow), chosen) = (field_names(row), form.get(&format!("level_{row}")));
        let level = LEVELS.into_iter().find(|level| level.name == chosen);
        Some((*form.all(&folder).first()?, level.map_or_else(|| form.all(&allow), names)))
    })
}

/// Returns each row in a few words.
pub fn summary(form: &Fields) -> Vec<String> {
    let words = |(path, held): (&str, Vec<&str>)| match level_of(&held) {
        Some(level) => format!("{path}: {}", level.title.to_lowercase()),
        None => format!("{path}: {}", held.join(", ")),
    };
    rows(form).filter(|(path, _)| !path.is_empty()).map(words).collect()
}

/// Joins the names of permissions in the order of the columns.
pub fn in_order(held: &[&str]) -> String {
    Vec::from_iter(Permission::NAMES.into_iter().map(|(_, name)| name).filter(|name| held.contains(name))).join(",")
}

/// Returns the permissions of each row that has a path.
pub fn read(form: &Fields) -> Result<BTreeMap<String, String>, ApiError> {
    let mut folders = BTreeMap::new();
    for (path, held) in rows(form).map(|(path, held)| (path.trim_start(), held)).filter(|(path, _)| !path.is_empty()) {
        if !is_folder(path) {
            return Err(ApiError::field("permissions", format_args!("a folder starts with a slash: /{path}")));
        }
        if folders.insert(path.to_owned(), in_order(&held)).is_some() {
            return Err(listed_twice(path));
        }
    }
    Ok(folders)
}

pub fn listed_twice(path: &str) -> ApiError {
    ApiError::field("permissions", format_args!("{path} is listed twice"))
}

pub fn write<'a>(folders: impl Iterator<Item = (&'a String, &'a String)>, form: &mut Fields) {
    for (row, (path, held)) in folders.enumerate() {
        let (folder, allow) = field_names(row);
        form.push(&folder, path);
        held.split_terminator(',').for_each(|name| form.push(&allow, name));
    }
}

/// Renders the rows of the form, which end with an empty one. `note` stands below them, and `option` beside the button.
pub fn render(form: &Form<'_>, note: Html, option: Html) -> Html {
    let (mut rows, is_added) = (Vec::from_iter(rows(form.values)), form.values.get(ADD_ROW) == "yes");
    if rows.len() < MAX_ROWS && (is_added || rows.last().is_none_or(|(path, _)| !path.is_empty())) {
        rows.push(("", Vec::new()));
    }
    let error = form.error_at("permissions");
    let focus = if error.is_some() { Some(0) } else { is_added.then(|| rows.len() - 1) };
    html! {
        div.permissions { @for (index, (path, held)) in rows.iter().enumerate() { (row(index, path, held, focus == Some(index))) } }
        div id="note-permissions" { @if let Some(error) = error { p { b.bad { (ui::text(error)) } } } (note) }
        div.row {
            button.button name=(ADD_ROW) value="yes" formnovalidate { (Icon::Plus) "Add a row" }
            (option)
        }
    }
}

fn row(index: usize, path: &str, held: &[&str], has_focus: bool) -> Html {
    let ((folder, allow), number) = (field_names(index), index + 1);
    let is_new = path.is_empty() && held.is_empty();
    let chosen = if is_new { "" } else { level_of(held).map_or(CUSTOM, |level| level.name) };
    html! { div.permission {
        input type="text" name=(folder) value=(path) placeholder="/folder" aria-label={ "Folder " (number) }
            autocapitalize="off" spellcheck="false" autofocus[has_focus] aria-describedby="note-permissions";
        select name={ "level_" (index) } aria-label={ "Allowed in folder " (number) } {
            @if is_new { option value="" { "Choose…" } }
            @for level in LEVELS {
                option value=(level.name) data-allow=(names(level).join(" ")) selected[level.name == chosen] { (level.title) }
            }
            option value=(CUSTOM) selected[chosen == CUSTOM] { "Custom…" }
        }
        div.boxes { @for (permission, name) in Permission::NAMES { label.check {
            input type="checkbox" name=(allow) value=(name) checked[held.contains(&name)]
                aria-label={ (title(permission)) " in folder " (number) };
            (title(permission))
        } } }
    } }
}

fn title(permission: Permission) -> &'static str {
    match permission {
        Permission::Any => "All",
        Permission::List => "List",
        Permission::Download => "Download",
        Permission::Upload => "Upload",
        Permission::Overwrite => "Overwrite",
        Permission::Delete => "Delete",
        Permission::DeleteFiles => "Delete files",
        Permission::DeleteDirs => "Delete folders",
        Permission::Rename => "Rename",
        Permission::RenameFiles => "Rename files",
        Permission::RenameDirs => "Rename folders",
        Permission::CreateDirs => "Make folders",
        Permission::CreateSymlinks => "Make links",
        Permission::Chmod => "Set mode",
        Permission::Chown => "Set owner",
        Permission::Chtimes => "Set times",
        Permission::Copy => "Copy",
    }
}
