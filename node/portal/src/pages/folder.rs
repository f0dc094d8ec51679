//! Reads one page of a folder, in the order of its names. A folder of any size takes the same memory.

use std::collections::BTreeMap;

use flotilla_html::{self as ui, Fields};
use flotilla_session::{DirEntry, FileKind, Session, StatView, VPath};
use maud::{Markup, html};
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
}

/// Sorts folders before files, and ignores case.
fn place(is_file: bool, name: &[u8]) -> (bool, String, Vec<u8>) {
    (is_file, String::from_utf8_lossy(name).to_lowercase(), name.to_vec())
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
        is_shown: fn(&DirEntry) -> bool,
    ) -> Outcome<Folder> {
        let after = query.get("after").split_once('/');
        let after = after.map(|(kind, name)| place(kind == "file", &Vec::from_iter(percent_decode_str(name))));
        let (part, mut rows) = (query.get("q").trim().to_lowercase(), BTreeMap::new());
        let (mut entries, mut counts) = (session.open_dir_as(&path.absolute(), StatView::Stored).await?, [0, 0]);
        while let batch = entries.next(BATCH).await?
            && !batch.is_empty()
        {
            for entry in batch.into_iter().filter(is_shown) {
                let place = place(is_file(&entry), &entry.name);
                if place.1.contains(&part) {
                    counts[usize::from(place.0)] += 1;
                    rows.extend(after.as_ref().is_none_or(|after| place > *after).then_some((place, entry)));
                }
                if rows.len() > ROWS + 1 {
                    rows.pop_last();
                }
            }
        }
        let has_more = rows.len() > ROWS;
        Ok(Folder { rows: rows.into_values().take(ROWS).collect(), folders: counts[0], files: counts[1], has_more })
    }

    /// Renders the numbers of entries, and the search among them.
    pub fn header(&self, query: &Fields) -> Markup {
        html! { header {
            h2 { @if self.folders > 0 { (ui::plural(self.folders, "folder")) ", " } (ui::plural(self.files, "file")) }
            @if self.folders + self.files > 20 || query.has("q") {
                form role="search" {
                    input type="search" name="q" value=(query.get("q")) placeholder="Find a name"
                    aria-label="Find a name";
                }
            }
        } }
    }

    /// Renders the link to the next page, if there is one.
    pub fn footer(&self, query: &Fields) -> Markup {
        html! {
            @if let Some(last) = self.rows.last().filter(|_| self.has_more) {
                @let after = format!("{}/{}", if is_file(last) { "file" } else { "folder" }, path::encode(&last.name));
                footer {
                    a href={ "?" (Fields::from_iter([("q", query.get("q")), ("after", &after)])
                        .encode()) } { "Next page" }
                }
            }
        }
    }
}

/// Renders the cells for an entry's size and time.
pub(super) fn facts(entry: &DirEntry) -> Markup {
    html! {
        td.n { @if entry.stat.kind == FileKind::File { (ui::bytes(entry.stat.size)) } }
        td.wide.soft {
            @if entry.stat.mtime.0 > 0 { (ui::time(entry.stat.mtime.0.unsigned_abs().saturating_mul(1_000))) }
        }
    }
}
