//! The settings that are lists, as tables of inputs. A list's text has one line per row, with tabs between the cells.

use std::collections::BTreeSet;

use flotilla_model::RecordKind;
use maud::{Html, html};

use super::grid::ADD_ROW;
use crate::fields::Fields;
use crate::ui::{self, Form, Icon};

/// The most rows that a form shows. Each repeats all choices, and no list that long can be stored.
const MAX_ROWS: usize = 256;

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
    /// A time of day.
    Time,
    /// The name of a record. The form offers the existing ones.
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

    fn removed(&self, form: &Fields) -> BTreeSet<usize> {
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

    /// Returns each row in a few words.
    pub fn summary(&self, form: &Fields) -> Vec<String> {
        let words = |line: &str| {
            let cells = line.split('\t').zip(self.columns).filter(|(text, (.., cell))| match cell {
                Cell::Choice(options) => *text != options[0],
                _ => !text.is_empty(),
            });
            let word = |(text, (name, ..)): (&str, &(&str, &str, Cell))| match *name {
                "denied" => format!("not {text}"),
                "virtual_path" => format!("at {text}"),
                "to" => format!("to {text}"),
                "age" => format!("after {text}"),
                _ => text.to_owned(),
            };
            Vec::from_iter(cells.map(word)).join(" ")
        };
        self.read(form).unwrap_or_default().lines().map(words).collect()
    }

    /// Renders the rows, which end with an empty one. `note` stands below them.
    pub fn render(&self, form: &Form<'_>, records: &Records, note: Html) -> Html {
        let (mut rows, is_added) = (self.rows(form.values), form.values.get(ADD_ROW) == self.name);
        rows.truncate(MAX_ROWS);
        if is_added || rows.last().is_none_or(|row| !self.is_blank(row)) {
            rows.push(vec![""; self.columns.len()]);
        }
        let (error, removed) = (form.error_at(self.name), self.removed(form.values));
        let focus = if error.is_some() { Some(0) } else { is_added.then(|| rows.len() - 1) };
        let remove = rows.iter().any(|row| !self.is_blank(row)).then_some(("Remove", "remove"));
        let titles = Vec::from_iter(self.columns.iter().map(|(_, title, _)| (*title, "")).chain(remove));
        let body = html! { @for (index, row) in rows.iter().enumerate() { tr {
            (self.cells(index, row, records, focus == Some(index)))
            @if remove.is_some() { td.remove { @if !self.is_blank(row) {
                input type="checkbox" name=(self.field("remove")) value=(index) checked[removed.contains(&index)]
                    aria-label={ "Remove " (self.noun) " " (index + 1) };
            } } }
        } } };
        html! {
            div.editable.rows { (ui::table(&format!("Each {}", self.noun), &titles, body)) }
            div.coverage {
                div id={ "note-" (self.name) } {
                    @if let Some(error) = error { p { b.bad { (ui::text(error)) } } }
                    p.small { (note) (self.hint) }
                }
                button.button name=(ADD_ROW) value=(self.name) formnovalidate { (Icon::Plus) "Add a " (self.noun) }
            }
        }
    }

    fn cells(&self, index: usize, row: &[&str], records: &Records, has_focus: bool) -> Html {
        html! { @for (column, (text, (name, title, cell))) in row.iter().zip(self.columns).enumerate() { td {
            @let label = format!("{title}, {} {}", self.noun, index + 1);
            @if let Cell::Choice(options) = cell {
                select name=(self.field(name)) aria-label=(label) {
                    @for word in *options { option value=(word) selected[word == text] { (word) } }
                }
            } @else if let Some(names) = cell.choices(records) {
                select name=(self.field(name)) aria-label=(label) autofocus[has_focus && column == 0] {
                    option value="" { "Choose…" }
                    @for one in names.iter().map(String::as_str).chain(Some(*text).filter(|text| !text.is_empty() && names.iter().all(|one| one != text))) {
                        option value=(one) selected[one == *text] { (ui::visible(one)) }
                    }
                }
            } @else {
                input type=(if let Cell::Time = cell { "time" } else { "text" }) name=(self.field(name)) value=(text)
                    aria-label=(label) autocomplete="off" placeholder=[cell.placeholder()] autocapitalize="off"
                    spellcheck="false" autofocus[has_focus && column == 0] aria-describedby={ "note-" (self.name) };
            }
        } } }
    }
}

impl Cell {
    fn placeholder(&self) -> Option<&'static str> {
        if let Cell::Text(placeholder) = self { Some(placeholder) } else { None }
    }

    fn choices<'a>(&self, records: &'a Records) -> Option<&'a [String]> {
        match self {
            Cell::Record(RecordKind::Group) => records.groups.as_deref(),
            Cell::Record(_) => records.folders.as_deref(),
            _ => None,
        }
    }
}

/// All names of each kind of record, if the caller may list them and they are few. Otherwise the admin types the name.
pub struct Records {
    pub groups: Option<Vec<String>>,
    pub folders: Option<Vec<String>>,
    pub roles: Option<Vec<String>>,
}
