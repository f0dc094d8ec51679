//! Fits a table to a terminal. Sentences wrap, and the columns that still do not fit are left out and named.

use std::sync::OnceLock;

use flotilla_api::human::settings::label;
use unicode_width::UnicodeWidthStr;

use super::pad;

const GAP: usize = 2;
/// The width to which a column of sentences may shrink.
const MIN_PROSE: usize = 24;
/// The columns that are left out first.
const MINOR: [&str; 6] = ["revision", "created_at", "updated_at", "client", "node", "node_name"];
const TITLES: [(&str, &str); 7] = [
    ("username", "User"),
    ("node", "Node id"),
    ("used_quota_size", "Used"),
    ("used_quota_files", "Stored files"),
    ("refused_at", "Time"),
    ("time_utc", "Time (UTC)"),
    ("node_name", "Node"),
];

static WIDTH: OnceLock<Option<usize>> = OnceLock::new();

/// Looks whether stdout is a terminal. Until then, tables are written as for a pipe.
pub(crate) fn detect() {
    WIDTH.get_or_init(|| {
        terminal_size::terminal_size_of(std::io::stdout()).map(|(width, _)| usize::from(width.0).max(40))
    });
}

pub(crate) fn width() -> Option<usize> {
    WIDTH.get().copied().flatten()
}

struct Column<'a> {
    name: &'a str,
    /// The title, and then each row's text.
    cells: Vec<String>,
    width: usize,
    /// The width below which the column cannot be read.
    least: usize,
    is_prose: bool,
}

impl Column<'_> {
    fn new(name: &str, texts: impl Iterator<Item = String>) -> Column<'_> {
        let word = |text: String| {
            if text == "true" {
                "yes".into()
            } else if text == "false" {
                "no".into()
            } else {
                text
            }
        };
        let cells = Vec::from_iter(std::iter::once(title(name)).chain(texts.map(word)));
        let width = cells.iter().map(|cell| cell.width()).max().unwrap_or(0);
        let is_prose = width > MIN_PROSE && cells[1..].iter().any(|cell| cell.contains(' '));
        Column { name, cells, width, least: if is_prose { MIN_PROSE } else { width }, is_prose }
    }
}

fn title(name: &str) -> String {
    let words = TITLES.iter().find(|(known, _)| *known == name).map_or(label(name), |(_, title)| title);
    let (first, rest) = words.split_at(words.ceil_char_boundary(1));
    first.to_uppercase() + &rest.replace('_', " ")
}

pub(super) fn table(names: &[&str], rows: Vec<Vec<String>>, width: usize) -> String {
    let column = |(at, name)| Column::new(name, rows.iter().map(move |row: &Vec<String>| String::clone(&row[at])));
    let mut columns = Vec::from_iter(names.iter().copied().enumerate().map(column));
    columns.retain(|column| rows.is_empty() || column.cells[1..].iter().any(|cell| cell != "-"));
    let left_out = fit(&mut columns, width);
    let mut text = String::new();
    for row in 0..=rows.len() {
        let cells = Vec::from_iter(columns.iter().map(|column| wrap(&column.cells[row], column.width)));
        for line in 0..cells.iter().map(Vec::len).max().unwrap_or(0) {
            let padded = cells
                .iter()
                .zip(&columns)
                .map(|(lines, column)| pad(lines.get(line).map_or("", |it| it), column.width));
            text += Vec::from_iter(padded).join(&" ".repeat(GAP)).trim_end();
            text.push('\n');
        }
    }
    if !left_out.is_empty() {
        let note = format!("No room for: {}. A wider terminal, a pipe or -o json shows all.", left_out.join(", "));
        text.extend(wrap(&note, width).into_iter().map(|line| line + "\n"));
    }
    text
}

/// Removes columns and narrows the sentences until all fit. Returns the titles of the removed ones.
fn fit(columns: &mut Vec<Column<'_>>, width: usize) -> Vec<String> {
    let total =
        |columns: &[Column<'_>], of: fn(&Column<'_>) -> usize| columns.iter().map(|it| of(it) + GAP).sum::<usize>();
    let mut left_out = Vec::new();
    while columns.len() > 2 && total(columns, |it| it.least) > width + GAP {
        let rank = |at: &usize| {
            (MINOR.contains(&columns[*at].name), !columns[*at].is_prose, columns[*at].least > MIN_PROSE, *at)
        };
        left_out.push(columns.remove((1..columns.len()).max_by_key(rank).unwrap_or(1)).cells.swap_remove(0));
    }
    while total(columns, |it| it.width) > width + GAP {
        let Some(widest) = columns.iter_mut().max_by_key(|it| (it.width > it.least, it.width)) else { break };
        widest.width -= 1;
    }
    left_out
}

/// Breaks a text at spaces, and inside the words that are longer than a line.
fn wrap(text: &str, width: usize) -> Vec<String> {
    // A break at a hyphen would split a name or an option that fits on the next line.
    let options = textwrap::Options::new(width).word_splitter(textwrap::WordSplitter::NoHyphenation);
    textwrap::wrap(text, options).into_iter().map(String::from).collect()
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;

    use super::*;

    #[test]
    fn sentences_wrap_and_a_column_without_room_is_named() {
        let row = ["ann", "-", "true", "the entry for /in does not allow upload", "/srv/files/partners/ann/inbox"];
        let names = ["username", "role", "allowed", "rule", "home_dir"];
        let expected = "User  Allowed  Rule\n\
                        ann   yes      the entry for /in does not\n               allow upload\n\
                        No room for: Home folder. A wider terminal, a\npipe or -o json shows all.\n";
        assert_eq!(table(&names, vec![row.map(String::from).into()], 45), expected);
    }

    proptest::proptest! {
        #[test]
        fn no_line_is_wider_than_the_terminal(rows in vec(vec("[a東 -]{0,90}", 4), 0..4), width in 40..130_usize) {
            let text = table(&["a", "b", "c", "d"], rows, width);
            assert!(text.lines().all(|line| line.width() <= width), "{text}");
        }
    }
}
