//! Turns the table of an import source into users. Matches its columns to user fields, then converts each row and
//! passes it to a callback.

use anyhow::{Context, Result, bail, ensure};
use flotilla_auth::stored;

use crate::catalog::Catalog;
use crate::columns::{self, Columns};
use crate::fields::{self, CellType, FIELDS, Field};
use crate::mapping::{Mapping, PasswordFormat, REPEATABLE_FIELDS, Rule};
use crate::remarks::Remarks;
use crate::row::{BoundField, Mapper, Outcome, Password, Row};
use crate::unused::UnusedColumn;
use crate::unused::values::{ColumnValues, ValueCounter};
use crate::value::{keys, number};

/// The result of reading an import source, apart from its rows: the column mapping used, the unused columns, and
/// warnings.
#[derive(Debug, Default)]
pub struct Layout {
    /// The effective mapping, including guessed columns.
    pub mapping: Mapping,
    pub unused_columns: Vec<String>,
    /// The columns of the last round whose loss the operator has yet to accept. The mapping lacks their fields,
    /// unless another column of the field remains.
    pub lost_columns: Columns,
    /// Each unused column that has a value, and that the mapping does not exclude. Any of them may restrict users.
    pub unused_values: Vec<ColumnValues>,
    /// Warnings that cells may be misread, or that passwords are weak.
    pub doubts: Vec<String>,
    /// A message for each lost column, and each unused one that seems to restrict users. The operator must map or
    /// exclude these columns before an import can be planned.
    pub questions: Vec<String>,
    /// The number of the first row whose quota has no unit and is too small to plausibly mean bytes. Such a row
    /// suggests that the whole quota column is in megabytes.
    pub doubtful_quota: Option<u64>,
    /// Notes about data in the source that is not imported.
    pub notes: Vec<String>,
    /// The source's other records, if it is SFTPGo.
    pub catalog: Option<Catalog>,
    /// Why no user may be created, although existing ones may change.
    pub hold: Option<String>,
}

/// The error returned if no column is recognized as the user name.
#[derive(Debug)]
pub(crate) struct MissingUsernameColumn {
    pub columns: Vec<String>,
    /// Whether `columns` may be a user's row, with its password.
    pub may_lack_header: bool,
    /// What the message says of the columns.
    choices: String,
}

impl std::fmt::Display for MissingUsernameColumn {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "which column holds the names? Say --field username=COLUMN, with one of: {}", self.choices)
    }
}

pub(crate) struct Intake<'a> {
    pub layout: Layout,
    /// Whether the column names may be a user's row, with its password. Errors then do not repeat them.
    pub may_lack_header: bool,
    mapper: Mapper,
    unused: Vec<UnusedColumn>,
    counters: Vec<ValueCounter>,
    /// The number of clear-text passwords that may be hashes, and the first user with one.
    possible_hashes: Option<(u64, String)>,
    remarks: Remarks,
    take: &'a mut dyn FnMut(Row) -> Result<()>,
}

impl<'a> Intake<'a> {
    pub fn new(mapping: Mapping, take: &'a mut dyn FnMut(Row) -> Result<()>) -> Self {
        Intake {
            layout: Layout { mapping, ..Layout::default() },
            may_lack_header: false,
            mapper: Mapper::default(),
            unused: Vec::new(),
            counters: Vec::new(),
            possible_hashes: None,
            remarks: Remarks::default(),
            take,
        }
    }

    /// Determines which column supplies each user field. `known` is the default mapping for this kind of source, and
    /// the operator's mapping overrides it.
    pub fn begin(&mut self, columns: &[impl AsRef<str>], known: Mapping) -> Result<()> {
        let columns: Vec<String> = columns.iter().map(|column| column.as_ref().to_owned()).collect();
        let mut mapping = std::mem::take(&mut self.layout.mapping).with_defaults(known);
        if let Some(unknown) =
            mapping.fields.keys().chain(&mapping.required).find(|name| !FIELDS.iter().any(|field| field.name == *name))
        {
            bail!("{unknown:?} is not a field: {}", FIELDS.each_ref().map(|field| field.name).join(", "));
        }
        check_exclusions(&mapping, &columns)?;
        if mapping.salt_order.is_some() {
            mapping.fields.entry("password_salt".into()).or_default();
        }
        mapping.keys.as_deref().map_or(Ok(()), keys::check_template)?;
        let is_named = |column: &String| {
            mapping
                .fields
                .values()
                .any(|rule| rule.column.as_ref() == Some(column) || rule.more_columns.contains(column))
        };
        let free: Vec<String> = columns
            .iter()
            .filter(|column| !is_named(column) && !is_listed(&mapping.without, column))
            .cloned()
            .collect();
        let choices = if self.may_lack_header {
            "the names in the file's header (add a header if it has none)".to_owned()
        } else {
            columns.join(", ")
        };
        for field in FIELDS.iter().filter(|field| !mapping.excludes(field.name)) {
            let Some(rule) = complete_rule(field, mapping.fields.get(field.name), &free) else { continue };
            check_more_columns(field, &rule)?;
            if let Some(lost) = columns::lost_by(&mapping, field.name, &rule, &columns) {
                self.layout.lost_columns.insert(field.name.into(), lost);
                // The field's other columns go on closing accounts.
                let remaining = rule.columns().filter(|_| mapping.names_column(field.name));
                for at in remaining.filter_map(|name| position(&columns, name, &choices).ok()) {
                    self.mapper.fields.push(BoundField { field, rule: rule.clone(), at: Some(at) });
                }
                continue;
            }

            let at =
                rule.column.as_ref().map(|name| position(&columns, name, &choices).context(field.name)).transpose()?;
            for name in &rule.more_columns {
                let at = Some(position(&columns, name, &choices).context(field.name)?);
                self.mapper.fields.push(BoundField { field, rule: rule.clone(), at });
            }
            self.mapper.fields.push(BoundField { field, rule, at });
        }
        mapping.fields =
            self.mapper.fields.iter().map(|bound| (bound.field.name.to_owned(), bound.rule.clone())).collect();
        if !mapping.fields.contains_key("username") {
            bail!(MissingUsernameColumn { columns, may_lack_header: self.may_lack_header, choices });
        }
        for name in &mapping.required {
            let has_column = mapping.fields.contains_key(name) || self.layout.lost_columns.contains_key(name);
            ensure!(has_column, "{name} is required, but no column gives it: say `--field {name}=COLUMN`");
        }
        ensure!(
            mapping.salt_order.is_some() == mapping.fields.contains_key("password_salt"),
            "a salt needs both --field password_salt=COLUMN and --salt-order"
        );
        let unserved = mapping.unserved.iter().filter(|name| !mapping.excludes(name));
        self.mapper.unserved =
            unserved.filter_map(|name| Some((name.clone(), position(&columns, name, &choices).ok()?))).collect();
        for (at, name) in columns.iter().enumerate().filter(|(at, name)| !self.mapper.reads(*at) && !name.is_empty()) {
            self.layout.unused_columns.push(name.clone());
            self.unused.extend(UnusedColumn::new(at, name).filter(|_| !is_excluded(&mapping, &columns, name)));
        }
        for (at, name) in columns.iter().enumerate() {
            let name = if name.is_empty() { format!("#{}", at + 1) } else { name.clone() };
            if !self.mapper.reads(at) && !is_excluded(&mapping, &columns, &name) {
                self.counters.push(ValueCounter::new(at, name));
            }
        }
        self.layout.mapping = mapping;
        Ok(())
    }

    /// Refuses the rows in which this field is empty, if a column provides it. Call it after [`Self::begin`].
    pub fn require_if_read(&mut self, field: &str) {
        let mapping = &mut self.layout.mapping;
        if mapping.names_column(field) && !mapping.required.iter().any(|name| name == field) {
            mapping.required.push(field.into());
        }
    }

    pub fn name_column(&self) -> Option<usize> {
        self.mapper.fields[0].at
    }

    /// Converts a row to a user and passes the result to the callback. `cells` has one entry per column, which is empty
    /// for NULL.
    pub fn row(&mut self, number: u64, cells: &[impl AsRef<[u8]>]) -> Result<()> {
        self.row_with_notes(number, cells, Vec::new())
    }

    /// Like [`Self::row`], with notes that the plan shows beside the user.
    pub fn row_with_notes(&mut self, number: u64, cells: &[impl AsRef<[u8]>], notes: Vec<String>) -> Result<()> {
        let cells: Vec<&[u8]> = cells.iter().map(AsRef::as_ref).collect();
        let mut row = self.mapper.row(&self.layout.mapping, number, &cells);
        self.unused.iter_mut().for_each(|column| column.note(cells[column.at], &row.username));
        for counter in &mut self.counters {
            counter.note(&cells);
        }
        if self.mapper.quota_without_unit(&cells).is_some_and(number::is_doubtful_size) {
            self.layout.doubtful_quota.get_or_insert(number);
        }
        if let Outcome::User(user) = &mut row.outcome {
            user.notes.extend(notes);
            if matches!(&user.password, Some(Password::Clear(text)) if stored::may_be_hash(text)) {
                self.possible_hashes.get_or_insert_with(|| (0, row.username.clone())).0 += 1;
            }
        }
        self.remarks.note(&row, self.mapper.allowed_addresses(&cells));
        (self.take)(row)
    }

    /// Refuses a row that has more than its `cells`. Its status and credentials still count, but its rights are unknown.
    pub fn partly_read_row(&mut self, number: u64, cells: &[impl AsRef<[u8]>], why: String) -> Result<()> {
        let cells: Vec<&[u8]> = cells.iter().map(AsRef::as_ref).collect();
        let mut row = self.mapper.row(&self.layout.mapping, number, &cells);
        if !matches!(row.outcome, Outcome::Skipped(_)) {
            row.refuse(why);
            row.rights = None;
        }
        (self.take)(row)
    }

    /// Returns the positions of the unused columns that the rows so far do not suffice to judge.
    pub fn undecided_columns(&self) -> Vec<usize> {
        self.unused.iter().filter(|column| column.needs_other_rows()).map(|column| column.at).collect()
    }

    /// Notes the cells at `positions` of a row that is not converted. Returns whether further rows are needed.
    pub fn note_other_row(&mut self, username: &[u8], positions: &[usize], cells: &[Vec<u8>]) -> bool {
        let username = String::from_utf8_lossy(username);
        let mut needs_more = false;
        for column in self.unused.iter_mut().filter(|column| column.needs_other_rows()) {
            if let Ok(place) = positions.binary_search(&column.at) {
                column.note(&cells[place], &username);
                needs_more |= column.needs_other_rows();
            }
        }
        needs_more
    }

    pub fn finish(self) -> Layout {
        let mut layout = self.layout;
        layout.questions = self.unused.iter().filter_map(|column| column.question(&layout.mapping)).collect();
        layout.lost_columns.extend(columns::absent_restrictions(&layout.mapping));
        layout.questions.extend(columns::questions(&layout.lost_columns));
        layout.unused_values = self.counters.into_iter().filter_map(ValueCounter::finish).collect();
        layout.doubts = Vec::from_iter(unused_salt(&layout));
        self.remarks.add_to(&mut layout);

        if let Some((count, user)) = self.possible_hashes {
            let doubt =
                format!("{count} of the clear passwords may be hashes, as for user {user}: each logs in as it is");
            let formats = &layout.mapping.password_formats;
            if formats.contains(&PasswordFormat::Clear) && !formats.contains(&PasswordFormat::AllClear) {
                layout.doubts.push(format!("{doubt}; `--password-format all-clear` says that none is a hash"));
            } else {
                layout.notes.push(doubt);
            }
        }
        layout
    }

    /// Reports a source row as refused or skipped, according to `outcome`, without converting it to a user. Only the
    /// user name, if present, is taken from `cells`.
    pub fn exclude_row(&mut self, number: u64, cells: &[impl AsRef<[u8]>], outcome: Outcome) -> Result<()> {
        let cell = self.mapper.fields[0].at.and_then(|at| cells.get(at)).map_or(&[][..], AsRef::as_ref);

        // A line that is not split at its own separator may have its password in this cell, and a plan prints names.
        let is_name = cells.len() > 1 && !has_separator(cell);
        (self.take)(Row::new(number, if is_name { cell } else { &[] }, outcome))
    }
}

/// Returns whether a cell has a character that separates the cells of some kind of file.
pub(crate) fn has_separator(cell: &[u8]) -> bool {
    cell.iter().any(|byte| b",;:|\t".contains(byte))
}

fn check_more_columns(field: &Field, rule: &Rule) -> Result<()> {
    if rule.more_columns.is_empty() {
        return Ok(());
    }

    let name = field.name;
    ensure!(REPEATABLE_FIELDS.contains(&name), "{name}: only {} take more_columns", REPEATABLE_FIELDS.join(", "));
    // A value that the list lacks would leave its account open.
    ensure!(
        rule.yes.is_empty() || !matches!(field.read_as, CellType::Disabled | CellType::Deleted),
        "{name}: several columns cannot share a list `yes`: combine them in a --query"
    );
    Ok(())
}

fn unused_salt(layout: &Layout) -> Option<String> {
    let name = &layout.unused_values.iter().find(|column| fields::normalize(&column.name).contains("salt"))?.name;
    Some(format!("column {name:?} may hold salts: no salted digest matches its password without --salt-order"))
}

pub(crate) fn is_listed(names: &[String], column: &str) -> bool {
    names.iter().any(|name| fields::normalize(name) == fields::normalize(column))
}

/// Returns whether `column` is unused on purpose. That is so if the mapping lists it in `without` or `harmless`, or if
/// the user field it would fill is excluded or set to a constant.
fn is_excluded(mapping: &Mapping, columns: &[String], column: &String) -> bool {
    let is_replaced = |field: &&Field| {
        mapping.excludes(field.name) || mapping.fields.get(field.name).is_some_and(|rule| rule.column.is_none())
    };
    is_listed(&mapping.without, column)
        || is_listed(&mapping.harmless, column)
        || FIELDS.iter().filter(is_replaced).any(|field| field.guess(columns) == Some(column))
}

/// Checks that each name in `mapping.without` is a field, a filter or a column. With a misspelt name, the import would
/// include data that the operator meant to exclude.
fn check_exclusions(mapping: &Mapping, columns: &[String]) -> Result<()> {
    let known = Vec::from_iter(
        FIELDS
            .iter()
            .map(|field| field.name)
            .chain(["ip_lists", "folder_quotas"])
            .chain(mapping.unserved.iter().map(String::as_str)),
    );
    match mapping
        .without
        .iter()
        .find(|name| !known.contains(&name.as_str()) && !name.starts_with("filters.") && !is_listed(columns, name))
    {
        Some(unknown) => bail!("--without {unknown:?} is none of: {}, filters.NAME, a column", known.join(", ")),
        None => Ok(()),
    }
}

/// Returns the mapping rule for `field`, guessing the column and the unit where `explicit` does not give them. Returns
/// `None` if neither a column nor a constant supplies the field.
fn complete_rule(field: &Field, explicit: Option<&Rule>, columns: &[String]) -> Option<Rule> {
    let mut rule = explicit.cloned().unwrap_or_default();
    if rule.column.is_none() && rule.value.is_none() {
        rule.column = Some(field.guess(columns).filter(|_| explicit.is_some() || !field.is_never_guessed())?.clone());
    }
    if field.read_as == CellType::Size && rule.unit.is_none() {
        rule.unit = rule.column.as_deref().and_then(fields::unit_in).map(Into::into);
    }
    Some(rule)
}

fn position(columns: &[String], name: &str, choices: &str) -> Result<usize> {
    let found: Vec<usize> =
        (0..columns.len()).filter(|at| fields::normalize(&columns[*at]) == fields::normalize(name)).collect();
    match found[..] {
        [at] => Ok(at),
        [] => bail!("there is no column {name:?}, only: {choices}"),
        _ => bail!("several columns are called {name:?}: rename all but one"),
    }
}
