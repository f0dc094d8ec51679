//! Reads one page of a folder, in the order that the query asks for. A folder of any size takes the same memory.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use flotilla_html::{self as ui, Fields, Icon};
use flotilla_session::{DirEntry, FileKind, Session, StatView, VPath};
use maud::{Html, html};
use percent_encoding::percent_decode_str;

use crate::failure::Outcome;
use crate::listing::BATCH;
use crate::path;

const ROWS: usize = 200;

pub(super) struct Folder {
    pub rows: Vec<DirEntry>,
    folders: usize,
    files: usize,
    has_more: bool,
    order: Order,
    /// The text that the names contain.
    search: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Column {
    Name,
    Size,
    Date,
}

#[derive(Clone, Copy)]
struct Order {
    column: Column,
    is_descending: bool,
}

/// The column's number, the name in natural order, and the name.
type SortKey = (i64, Vec<u8>, Vec<u8>);

/// An entry's place. Folders come before files in both directions.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    Ascending { is_file: bool, key: SortKey },
    Descending { is_file: bool, key: Reverse<SortKey> },
}

impl Column {
    fn word(self) -> &'static str {
        match self {
            Column::Name => "name",
            Column::Size => "size",
            Column::Date => "date",
        }
    }

    fn number(self, entry: &DirEntry) -> i64 {
        match self {
            Column::Size if entry.stat.kind == FileKind::File => entry.stat.size.cast_signed(),
            Column::Date => entry.stat.mtime.0,
            Column::Name | Column::Size => 0,
        }
    }
}

impl Order {
    fn of(query: &Fields) -> Order {
        let column = [Column::Size, Column::Date].into_iter().find(|column| column.word() == query.get("sort"));
        Order { column: column.unwrap_or(Column::Name), is_descending: query.get("order") == "desc" }
    }

    fn place(self, is_file: bool, number: i64, name: &[u8]) -> Place {
        let key = (number, natural_key(name), name.to_vec());
        if self.is_descending {
            Place::Descending { is_file, key: Reverse(key) }
        } else {
            Place::Ascending { is_file, key }
        }
    }

    /// Returns the place of the previous page's last entry.
    fn last_place(self, query: &Fields) -> Option<Place> {
        let (kind, name) = query.get("after").split_once('/')?;
        let number = query.get("at").parse().unwrap_or(0);
        Some(self.place(kind == "file", number, &Vec::from_iter(percent_decode_str(name))))
    }

    fn fields(self) -> Fields {
        Fields::from_iter([("sort", self.column.word()), ("order", if self.is_descending { "desc" } else { "asc" })])
    }
}

/// Adds the order of this request's `query` to an address, so that a form leads back to the folder as it was sorted.
pub(super) fn keep_order(address: &str, query: &Fields) -> String {
    if !query.has("sort") {
        return address.to_owned();
    }

    let separator = if address.contains('?') { '&' } else { '?' };
    format!("{address}{separator}{}", Order::of(query).fields().encode())
}

fn lowercase(name: &[u8]) -> String {
    String::from_utf8_lossy(name).to_lowercase()
}

/// Returns a key that ignores case and orders numbers by value, so that `report-2` comes before `report-10`.
fn natural_key(name: &[u8]) -> Vec<u8> {
    let mut key = Vec::new();

    for run in lowercase(name).as_bytes().chunk_by(|one, next| one.is_ascii_digit() == next.is_ascii_digit()) {
        if run[0].is_ascii_digit() {
            // A number with more digits is larger. The leading 0 keeps the place of digits among other characters.
            let zeros = run.iter().take_while(|digit| **digit == b'0').count();
            key.push(b'0');
            key.extend(((run.len() - zeros) as u32).to_be_bytes());
            key.extend(&run[zeros..]);
        } else {
            key.extend(run);
        }
    }
    key
}

fn is_file(entry: &DirEntry) -> bool {
    entry.stat.kind != FileKind::Directory
}

impl Folder {
    /// Reads the entries whose names contain the query's `q`, and that follow its `after`.
    pub async fn read(
        session: &Session,
        path: &VPath,
        query: &Fields,
        is_shown: impl Fn(&DirEntry) -> bool,
    ) -> Outcome<Folder> {
        let order = Order::of(query);
        let after = order.last_place(query);
        let search = query.get("q").trim().to_owned();
        let part = search.to_lowercase();

        let mut entries = session.open_dir_as(&path.absolute(), StatView::Stored).await?;
        let mut rows = BTreeMap::new();
        let mut counts = [0, 0];

        while let batch = entries.next(BATCH).await?
            && !batch.is_empty()
        {
            for entry in batch {
                if !is_shown(&entry) || !part.is_empty() && !lowercase(&entry.name).contains(&part) {
                    continue;
                }
                counts[usize::from(is_file(&entry))] += 1;

                let place = order.place(is_file(&entry), order.column.number(&entry), &entry.name);
                if after.as_ref().is_none_or(|after| place > *after) {
                    rows.insert(place, entry);
                }
                if rows.len() > ROWS + 1 {
                    rows.pop_last();
                }
            }
        }

        let has_more = rows.len() > ROWS;
        let rows = rows.into_values().take(ROWS).collect();
        Ok(Folder { rows, folders: counts[0], files: counts[1], has_more, order, search })
    }

    /// Renders the numbers of entries, and the search among them.
    pub fn header(&self) -> Html {
        html! { header {
            h2 { @if self.folders > 0 { (ui::plural(self.folders, "folder")) ", " } (ui::plural(self.files, "file")) }
            @if self.folders + self.files > 20 || !self.search.is_empty() {
                form role="search" {
                    (ui::hidden(self.order.fields().iter()))
                    input type="search" name="q" value=(self.search) placeholder="Find a name" aria-label="Find a name";
                }
            }
        } }
    }

    /// Renders the heads of the columns for name, size and date. On a phone, size and date stand below the name.
    pub fn column_heads(&self) -> Html {
        html! {
            th.name aria-sort=[self.direction(Column::Name)] {
                (self.sort_link(Column::Name, "Name"))
                span.slender { (self.sort_link(Column::Size, "Size")) }
                span.slender { (self.sort_link(Column::Date, "Changed")) }
            }
            th.n.roomy aria-sort=[self.direction(Column::Size)] { (self.sort_link(Column::Size, "Size")) }
            th.wide aria-sort=[self.direction(Column::Date)] { (self.sort_link(Column::Date, "Changed")) }
        }
    }

    fn direction(&self, column: Column) -> Option<&'static str> {
        (self.order.column == column).then_some(if self.order.is_descending { "descending" } else { "ascending" })
    }

    /// The first click brings the newest or the largest to the top, and the next one turns the order round.
    fn sort_link(&self, column: Column, label: &str) -> Html {
        let is_current = self.order.column == column;
        let is_descending = if is_current { !self.order.is_descending } else { column != Column::Name };

        html! {
            a.sort href=(self.address(Order { column, is_descending }.fields())) {
                (label) @if is_current { (if self.order.is_descending { Icon::Down } else { Icon::Up }) }
            }
        }
    }

    /// Renders the link to the next page, if there is one.
    pub fn footer(&self) -> Html {
        let Some(last) = self.rows.last().filter(|_| self.has_more) else { return Html::default() };
        let kind = if is_file(last) { "file" } else { "folder" };

        let mut query = self.order.fields();
        query.push("after", format!("{kind}/{}", path::encode(&last.name)));
        query.push("at", self.order.column.number(last));
        html! { footer { a rel="next" href=(self.address(query)) { "Next page" } } }
    }

    fn address(&self, mut query: Fields) -> String {
        if !self.search.is_empty() {
            query.push("q", &self.search);
        }
        format!("?{}", query.encode())
    }
}

/// Renders the cells for an entry's name, size and date.
pub(super) fn cells(entry: &DirEntry, name: Html) -> Html {
    let seconds = entry.stat.mtime.0;
    let date = html! { @if seconds > 0 { (ui::time(seconds.unsigned_abs().saturating_mul(1_000))) } };
    let size = (entry.stat.kind == FileKind::File).then(|| ui::bytes(entry.stat.size));

    html! {
        td.name { (name) small.slender { @if let Some(size) = &size { (size) @if seconds > 0 { " · " } } (date) } }
        td.n.roomy { @if let Some(size) = &size { (size) } }
        td.wide.soft { (date) }
    }
}
