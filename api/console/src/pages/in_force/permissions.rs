//! The table of permissions by folder.

use flotilla_model::Permission;
use maud::{Html, html};

use super::{InForce, MAX_ITEMS, rest};
use crate::ui::{self, Icon};

const COLUMNS: [(&str, Permission); 5] = [
    ("List", Permission::List),
    ("Download", Permission::Download),
    ("Upload", Permission::Upload),
    ("Overwrite", Permission::Overwrite),
    ("Delete", Permission::Delete),
];

impl InForce<'_> {
    /// Renders the permissions as the content of a card, if there are any.
    pub fn permissions(&self) -> Option<Html> {
        let folders = &self.spec.permissions;
        let columns = [[("Folder", "")].as_slice(), &COLUMNS.map(|(title, _)| (title, ""))].concat();
        let rows = html! { @for (folder, held) in folders.iter().take(MAX_ITEMS) { (self.folder_row(folder, held)) } };
        let content = html! {
            div.rights { (ui::table("Permissions by folder", &columns, rows)) }
            @if folders.len() > MAX_ITEMS { footer { (rest(folders.len())) } }
        };
        (!folders.is_empty()).then_some(content)
    }

    fn folder_row(&self, folder: &str, held: &[Permission]) -> Html {
        let has_all = held.contains(&Permission::Any);
        let others = held.iter().filter(|one| COLUMNS.iter().all(|(_, column)| column != *one));
        let others = Vec::from_iter(others.map(|one| one.name())).join(", ");
        html! {
            tr {
                th scope="row" { (ui::code(folder)) }
                @for (_, permission) in COLUMNS {
                    td {
                        @if has_all || held.contains(&permission) { (Icon::Ok.labelled("good", "allowed")) }
                        @else if permission == Permission::Delete && held.contains(&Permission::DeleteFiles) { "files" }
                        @else { (Icon::Dash.labelled("soft", "not allowed")) }
                    }
                }
            }
            @if !others.is_empty() || !self.groups("permissions", Some(folder)).is_empty() {
                tr { td.small.further colspan="6" {
                    @if has_all { "Also everything else" } @else if !others.is_empty() { "Also " (others) }
                    (self.origin("permissions", Some(folder)))
                } }
            }
        }
    }
}
