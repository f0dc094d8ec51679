//! Reads users from CSV files as spreadsheets save them. Detects the separator, and tolerates title lines above the
//! header, empty rows and empty columns.

use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use csv_core::{ReadRecordResult, Reader, ReaderBuilder};

use super::file::{self, MAX_RECORD_BYTES};
use crate::fields::{FIELDS, normalize};
use crate::intake::{Intake, is_listed};
use crate::mapping::Mapping;
use crate::row::Outcome;

const SEPARATORS: [u8; 4] = *b",;\t|";
/// The number of leading lines that are searched for the header.
const HEAD_LINES: usize = 20;
const MAX_COLUMNS: usize = 20_000;

pub(super) fn read(path: &Path, intake: &mut Intake<'_>) -> Result<()> {
    let mut lines = file::lines(path, &intake.layout.mapping)?
        .map(|line| line.and_then(|(number, line)| Ok((number, file::utf8(number, line)?))));
    let head: Vec<(u64, String)> = lines.by_ref().take(HEAD_LINES).collect::<Result<_>>()?;
    let (at, separator, header) = header(&head, &intake.layout.mapping).context("it is empty")?;
    intake.may_lack_header = !has_username_column(&header, &intake.layout.mapping);
    let names = column_names(&header, &head[at + 1..], separator, &intake.layout.mapping);
    intake.begin(&names, Mapping::default())?;
    let named = header.iter().rposition(|name| !name.is_empty()).map_or(0, |last| last + 1);
    let mut lines = head.into_iter().skip(at + 1).map(Ok).chain(lines);
    let mut records = Records::new(separator);
    while let Some((number, cells)) = records.next(&mut lines)? {
        let are_empty = |cells: &[String]| cells.iter().all(String::is_empty);
        if are_empty(&cells) || cells == header {
            continue;
        }
        if cells.len() >= named && are_empty(cells.get(header.len()..).unwrap_or_default()) {
            intake.row(number, &cells)?;
        } else {
            let why = format!("{} cells, where the header has {}", cells.len(), header.len());
            intake.exclude_row(number, &cells, Outcome::Refused(why))?;
        }
    }
    Ok(())
}

/// Returns the cells of a file that needs no header, with their line numbers. The first line chooses the separator.
/// Comments and Excel's line `sep=` are left out.
pub fn rows(path: &Path, encoding: Option<String>, max_rows: usize) -> Result<Vec<(u64, Vec<String>)>> {
    let is_hint = |line: &Result<(u64, String)>| line.as_ref().is_ok_and(|(_, line)| line.starts_with("sep="));
    let mut lines = file::entries(path, &Mapping { encoding, ..Mapping::default() })?.skip_while(is_hint).peekable();
    let first = lines.peek().and_then(|line| line.as_ref().ok()).map(|(_, line)| line.as_str()).unwrap_or_default();
    let mut records = Records::new(first.bytes().find(|byte| SEPARATORS.contains(byte)).unwrap_or(b','));

    let mut rows = Vec::new();
    while let Some(row) = records.next(&mut lines)? {
        ensure!(rows.len() < max_rows, "it has more than {max_rows} lines");
        rows.push(row);
    }
    Ok(rows)
}

fn has_username_column(header: &[String], mapping: &Mapping) -> bool {
    match mapping.fields.get("username").and_then(|rule| rule.column.as_deref()) {
        Some(column) => header.iter().any(|name| normalize(name) == normalize(column)),
        None => FIELDS[0].guess(header).is_some(),
    }
}

/// Returns the names of the columns, with a number such as `#2` in place of each that may be a password.
///
/// In a file without a header, a row with a cell such as `user` passes for one, and a plan prints the columns' names.
/// Such a row has no column of passwords, so the names of a header that has one all stay. `user` alone proves no
/// header, because it is also a common role and account.
fn column_names(header: &[String], below: &[(u64, String)], separator: u8, mapping: &Mapping) -> Vec<String> {
    let mut known = Vec::from_iter(FIELDS.iter().filter_map(|field| field.guess(header)).cloned());
    known.extend(mapping.fields.values().flat_map(|rule| rule.columns()).cloned());
    known.extend(mapping.harmless.iter().chain(&mapping.without).chain(&mapping.unserved).cloned());

    let has_passwords = FIELDS.iter().any(|field| field.name == "password" && field.guess(header).is_some());
    if has_passwords || mapping.names_column("password") {
        return header.to_vec();
    }

    let has_only_user = header.iter().filter(|name| is_listed(&known, name)).all(|name| normalize(name) == "user");
    let is_row = has_only_user || repeats_name_cell(header, below, separator);
    let mut names = header.to_vec();
    for (at, name) in names.iter_mut().enumerate() {
        let is_odd = name.contains(|c: char| c.is_ascii_digit() || "!$%&*+=@^~{}".contains(c));
        if (is_row || is_odd) && !name.is_empty() && !is_listed(&known, name) {
            *name = format!("#{}", at + 1);
        }
    }
    names
}

/// Returns whether another row has the word that heads the user names, as in a column of roles that says `user`.
fn repeats_name_cell(header: &[String], below: &[(u64, String)], separator: u8) -> bool {
    let Some(name) = FIELDS[0].guess(header) else { return false };

    let mut lines = below.iter().cloned().map(Ok);
    let mut records = Records::new(separator);
    while let Ok(Some((_, cells))) = records.next(&mut lines) {
        if cells != header && cells.iter().zip(header).any(|(cell, above)| cell == name && above == name) {
            return true;
        }
    }
    false
}

/// Finds the CSV header in `head`, the file's first lines. Returns the header's index, its separator and its column
/// names.
///
/// Each line is tried with each separator, and the pair with the most recognized column names wins. Ties go to the
/// earliest line, and then to the most columns.
fn header(head: &[(u64, String)], mapping: &Mapping) -> Option<(usize, u8, Vec<String>)> {
    let tries = head.iter().enumerate().flat_map(|(at, line)| SEPARATORS.map(|separator| (at, separator, line)));
    let split = tries.filter_map(|(at, separator, line)| {
        let (_, cells) = Records::new(separator).next(&mut [Ok(line.clone())].into_iter()).ok()??;
        Some((at, separator, cells))
    });
    split.min_by_key(|(at, _, cells)| {
        let mapped = mapping.fields.values().filter_map(|rule| rule.column.as_deref());
        let mapped = mapped.filter(|column| cells.iter().any(|cell| normalize(cell) == normalize(column))).count();
        let known = FIELDS.iter().filter(|field| field.guess(cells).is_some()).count();
        // A data row with "active" is not a header. Without a user name column, choose the first line, so that the
        // error does not show a line with a password.
        let has_names = mapped > 0 || FIELDS[0].guess(cells).is_some();
        (std::cmp::Reverse(if has_names { mapped + known } else { 0 }), *at, std::cmp::Reverse(cells.len()))
    })
}

/// A CSV parser that is fed one line at a time. This keeps reported line numbers exact, and makes an unclosed quote an
/// error instead of a cell that swallows the rest of the file.
struct Records {
    reader: Reader,
    bytes: Vec<u8>,
    ends: Vec<usize>,
}

impl Records {
    fn new(separator: u8) -> Records {
        Records {
            reader: ReaderBuilder::new().delimiter(separator).build(),
            bytes: vec![0; MAX_RECORD_BYTES],
            ends: vec![0; MAX_COLUMNS],
        }
    }

    fn next(&mut self, lines: &mut impl Iterator<Item = Result<(u64, String)>>) -> Result<Option<(u64, Vec<String>)>> {
        let (mut first, mut bytes, mut cells) = (None, 0, 0);
        for line in lines {
            let (number, line) = line?;
            if first.is_none() && line.is_empty() {
                continue;
            }
            let first = *first.get_or_insert(number);
            let (result, _, more_bytes, more_cells) =
                self.reader.read_record((line + "\n").as_bytes(), &mut self.bytes[bytes..], &mut self.ends[cells..]);
            (bytes, cells) = (bytes + more_bytes, cells + more_cells);
            if result == ReadRecordResult::Record {
                return Ok(Some((first, self.cells(cells))));
            }
            ensure!(
                result == ReadRecordResult::InputEmpty,
                "line {first}: more than 1 MiB or {MAX_COLUMNS} cells; is a quote not closed?"
            );
        }
        first.map_or(Ok(None), |first| bail!("line {first}: a quote is not closed"))
    }

    /// Returns the record's trimmed cells. `NULL` and `\N`, which exports write for NULL, become empty.
    fn cells(&self, count: usize) -> Vec<String> {
        let starts = [0].iter().chain(&self.ends);
        let cell = |(start, end): (&usize, &usize)| match String::from_utf8_lossy(&self.bytes[*start..*end]).trim() {
            "NULL" | "\\N" => String::new(),
            text => text.to_owned(),
        };
        starts.zip(&self.ends[..count]).map(cell).collect()
    }
}
