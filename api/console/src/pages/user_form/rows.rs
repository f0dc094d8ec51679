//! The settings that are lists, as tables of inputs. A list's text has one line per row, with tabs between the cells.

use flotilla_model::RecordKind;
use maud::{Markup, html};

use super::grid::ADD_ROW;
use crate::fields::Fields;
use crate::ui::{self, Form, Icon};

/// A list setting. Each column is one repeated field, named `LIST.COLUMN`.
pub struct List {
    pub name: &'static str,
    /// What one row is called.
    pub noun: &'static str,
    pub hint: &'static str,
    /// The name, the title and the input of each column.
    pub columns: &'static [(&'static str, &'static str, Cell)],
}

pub enum Cell {
    /// Text, with its placeholder.
    Text(&'static str),
    /// The name of a record. The form suggests the existing ones.
    Record(RecordKind),
    Choice(&'static [&'static str]),
}

/// Returns the line for a row's cells.
pub fn line(cells: &[impl AsRef<str>]) -> String {
    Vec::from_iter(cells.iter().map(|cell| ui::visible(cell.as_ref()))).join("\t")
}

impl List {
    fn field(&self, column: &str) -> String {
        format!("{}.{column}", self.name)
    }

    fn rows<'a>(&self, form: &'a Fields) -> Vec<Vec<&'a str>> {
        let columns = Vec::from_iter(self.columns.iter().map(|(name, ..)| form.all(&self.field(name))));
        let row =
            |index| columns.iter().map(|cells: &Vec<&str>| cells.get(index).copied().unwrap_or_default()).collect();
        (0..columns[0].len()).map(row).collect()
    }

    fn is_blank(&self, row: &[&str]) -> bool {
        row.iter().zip(self.columns).all(|(text, (.., cell))| matches!(cell, Cell::Choice(_)) || text.trim().is_empty())
    }

    fn removed(&self, form: &Fields) -> Vec<usize> {
        form.all(&self.field("remove")).into_iter().filter_map(|index| index.parse().ok()).collect()
    }

    /// Returns the list's text, or `None` if the form does not have this list.
    pub fn read(&self, form: &Fields) -> Option<String> {
        let (rows, removed) = (self.rows(form), self.removed(form));
        let kept = rows.iter().enumerate().filter(|(index, row)| !removed.contains(index) && !self.is_blank(row));
        (!rows.is_empty()).then(|| Vec::from_iter(kept.map(|(_, row)| line(row))).join("\n"))
    }

    pub fn write(&self, text: &str, form: &mut Fields) {
        for (cell, (name, ..)) in text.lines().flat_map(|line| line.split('\t').zip(self.columns)) {
            form.push(&self.field(name), cell);
        }
    }

    /// Renders the rows, which end with an empty one. `note` stands below them.
    pub fn render(&self, form: &Form<'_>, note: Markup) -> Markup {
        let (mut rows, is_added) = (self.rows(form.values), form.values.get(ADD_ROW) == self.name);
        if is_added || rows.last().is_none_or(|row| !self.is_blank(row)) {
            rows.push(vec![""; self.columns.len()]);
        }
        let (error, removed) = (form.error_at(self.name), self.removed(form.values));
        let focus = if error.is_some() { Some(0) } else { is_added.then(|| rows.len() - 1) };
        let remove = rows.iter().any(|row| !self.is_blank(row)).then_some(("Remove", "remove"));
        let titles = Vec::from_iter(self.columns.iter().map(|(_, title, _)| (*title, "")).chain(remove));
        let body = html! { @for (index, row) in rows.iter().enumerate() { tr {
            (self.cells(index, row, focus == Some(index)))
            @if remove.is_some() { td.remove { @if !self.is_blank(row) {
                input type="checkbox" name=(self.field("remove")) value=(index) checked[removed.contains(&index)]
                    aria-label={ "Remove " (self.noun) " " (index + 1) };
            } } }
        } } };
        html! {
            div.editable.rows { (ui::table(&format!("Each {}", self.noun), &titles, body)) }
            footer.coverage {
                div id={ "note-" (self.name) } {
                    @if let Some(error) = error { p { b.bad { (ui::text(error)) } } }
                    p.small { (note) (self.hint) }
                }
                button.button name=(ADD_ROW) value=(self.name) formnovalidate { (Icon::Plus) "Add a " (self.noun) }
            }
        }
    }

    fn cells(&self, index: usize, row: &[&str], has_focus: bool) -> Markup {
        html! { @for (column, (text, (name, title, cell))) in row.iter().zip(self.columns).enumerate() { td {
            @let label = format!("{title}, {} {}", self.noun, index + 1);
            @if let Cell::Choice(options) = cell {
                select name=(self.field(name)) aria-label=(label) {
                    @for word in *options { option value=(word) selected[word == text] { (word) } }
                }
            } @else {
                input type="text" name=(self.field(name)) value=(text) aria-label=(label) autocomplete="off"
                    placeholder=[cell.placeholder()] list=[cell.suggestions()] autocapitalize="off" spellcheck="false"
                    autofocus[has_focus && column == 0] aria-describedby={ "note-" (self.name) };
            }
        } } }
    }
}

impl Cell {
    fn placeholder(&self) -> Option<&'static str> {
        if let Cell::Text(placeholder) = self { Some(placeholder) } else { None }
    }

    fn suggestions(&self) -> Option<String> {
        if let Cell::Record(kind) = self { Some(suggestions_id(*kind)) } else { None }
    }
}

/// Returns the id of the `datalist` with the names of one kind of record.
pub fn suggestions_id(kind: RecordKind) -> String {
    format!("known-{}s", kind.word())
}
