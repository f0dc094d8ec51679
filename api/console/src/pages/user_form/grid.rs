//! The grid of folders by permissions. Row N has the fields `folder_N` and `allow_N`.

use std::collections::BTreeMap;

use flotilla_api::ApiError;
use flotilla_model::Permission;
use maud::{Markup, html};

use super::settings::is_folder;
use crate::fields::Fields;
use crate::ui::{self, Form, Icon};

/// The button that asks for the form again, with one more row. Its value is `yes`, or the name of a list.
pub const ADD_ROW: &str = "add_row";
/// The maximum number of rows. Two merged sets of permissions fit.
const MAX_ROWS: usize = 600;

fn field_names(row: usize) -> (String, String) {
    (format!("folder_{row}"), format!("allow_{row}"))
}

/// Returns the path and the ticked permissions of each row.
fn rows(form: &Fields) -> impl Iterator<Item = (&str, Vec<&str>)> {
    (0..MAX_ROWS).map(field_names).map_while(|(folder, allow)| Some((*form.all(&folder).first()?, form.all(&allow))))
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
pub fn render(form: &Form<'_>, note: Markup, option: Markup) -> Markup {
    let (mut rows, is_added) = (Vec::from_iter(rows(form.values)), form.values.get(ADD_ROW) == "yes");
    if rows.len() < MAX_ROWS && (is_added || rows.last().is_none_or(|(path, _)| !path.is_empty())) {
        rows.push(("", Vec::new()));
    }
    let error = form.error_at("permissions");
    let focus = if error.is_some() { Some(0) } else { is_added.then(|| rows.len() - 1) };
    let titles = ["Folder"].into_iter().chain(Permission::NAMES.map(|(permission, _)| title(permission)));
    let body = html! { @for (index, (path, held)) in rows.iter().enumerate() {
        (row(index, path, held, focus == Some(index)))
    } };
    html! {
        div.rights.editable { (ui::table("Folders", &Vec::from_iter(titles.map(|title| (title, ""))), body)) }
        footer.form {
            div id="note-permissions" { @if let Some(error) = error { p { b.bad { (ui::text(error)) } } } (note) }
            div.row {
                button.button name=(ADD_ROW) value="yes" formnovalidate { (Icon::Plus) "Add a row" }
                (option)
            }
        }
    }
}

fn row(index: usize, path: &str, held: &[&str], has_focus: bool) -> Markup {
    let ((folder, allow), number) = (field_names(index), index + 1);
    html! { tr {
        td {
            input type="text" name=(folder) value=(path) placeholder="/folder" aria-label={ "Folder " (number) }
                autocapitalize="off" spellcheck="false" autofocus[has_focus] aria-describedby="note-permissions";
        }
        @for (permission, name) in Permission::NAMES { td {
            input type="checkbox" name=(allow) value=(name) checked[held.contains(&name)]
                aria-label={ (title(permission)) " in folder " (number) };
        } }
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
