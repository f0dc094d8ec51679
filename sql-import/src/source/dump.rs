//! Streams SFTPGo's JSON dump, holding only one user in memory at a time.

mod section;
mod unread;

use std::cell::Cell;
use std::fmt;
use std::io::{self, BufReader, Read};
use std::path::Path;
use std::rc::Rc;

use anyhow::{Result, ensure};
use serde::de::{DeserializeOwned, DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

use self::section::Section;
use super::{FieldCheck, Preset, file};
use crate::catalog::{Catalog, Kind};
use crate::fields::FIELDS;
use crate::intake::Intake;
use crate::value::sftpgo::cell;

/// The importable user fields that do not occur in an SFTPGo dump.
const NON_SFTPGO_FIELDS: [&str; 11] = [
    "password_salt",
    "disabled_until",
    "deleted",
    "disabled",
    "shell",
    "password_expires",
    "writable",
    "read_only",
    "allowed_ip",
    "denied_ip",
    "checked_by",
];
const MAX_USER_BYTES: usize = 16 << 20;
/// The most sections that a plan names as not imported.
const MAX_NOTES: usize = 100;

pub(super) fn read(path: &Path, check: FieldCheck, intake: &mut Intake<'_>) -> Result<()> {
    let mut known = Preset::Sftpgo.mapping();
    // When SFTPGo loads a dump, it treats a value that is not a hash as a clear-text password.
    known.password_formats.push(crate::mapping::PasswordFormat::Clear);
    let fields =
        FIELDS.iter().map(|field| field.name).filter(|name| !NON_SFTPGO_FIELDS.contains(name)).chain(["deleted_at"]);
    let columns: Vec<String> = fields.map(Into::into).collect();
    intake.begin(&columns, known)?;
    let remaining = Rc::new(Cell::new(usize::MAX));
    let file = BoundedReader { inner: file::open(path, &intake.layout.mapping)?, remaining: remaining.clone() };
    let mut json = serde_json::Deserializer::from_reader(BufReader::new(file));
    let mut dump =
        Dump { intake, check, columns, has_users: false, remaining, section: None, catalog: Catalog::default() };
    dump.deserialize(&mut json)?;
    ensure!(dump.has_users, "it has no list \"users\": is it a dump of SFTPGo?");
    dump.intake.layout.catalog = Some(dump.catalog);
    Ok(json.end()?)
}

/// A reader that fails after `remaining` bytes. The limit is reset for each user record, so an oversized record is
/// rejected before it is fully in memory.
struct BoundedReader<R> {
    inner: R,
    remaining: Rc<Cell<usize>>,
}

impl<R: Read> Read for BoundedReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        self.remaining.set(
            self.remaining
                .get()
                .checked_sub(count)
                .ok_or_else(|| io::Error::other("a record is longer than 16 MiB"))?,
        );
        Ok(count)
    }
}

struct Dump<'a, 'b> {
    remaining: Rc<Cell<usize>>,
    intake: &'a mut Intake<'b>,
    check: FieldCheck,
    columns: Vec<String>,
    has_users: bool,
    /// The kind of the records that are being read, or `None` for users.
    section: Option<Kind>,
    catalog: Catalog,
}

impl Dump<'_, '_> {
    /// Reads a section that is held in memory as a whole. `null` counts as empty.
    fn whole<'de, T: DeserializeOwned + Default, A: MapAccess<'de>>(&self, sections: &mut A) -> Result<T, A::Error> {
        self.remaining.set(MAX_USER_BYTES);
        let content = sections.next_value::<Option<T>>()?;
        self.remaining.set(usize::MAX);
        Ok(content.unwrap_or_default())
    }

    fn note(&mut self, note: String) {
        let notes = &mut self.intake.layout.notes;
        if notes.len() < MAX_NOTES {
            notes.push(note);
        }
    }

    fn take(&mut self, number: u64, mut record: Map<String, Value>) -> Result<()> {
        let mapping = &self.intake.layout.mapping;
        if let Some(kind) = self.section {
            let refusal = unread::of_record(kind, &record, mapping, self.check);
            return self.catalog.add(kind, record.into(), refusal, mapping);
        }
        let refusal = unread::of_user(&self.columns, &record, mapping, self.check);

        // The first versions had no status.
        record.entry("status").or_insert(1.into());
        let cells = self.columns.iter().map(|column| record.get(column).map(cell).unwrap_or_default());
        match refusal {
            Some(why) => self.intake.partly_read_row(number, &Vec::from_iter(cells), why),
            None => self.intake.row(number, &Vec::from_iter(cells)),
        }
    }
}

impl<'de> DeserializeSeed<'de> for &mut Dump<'_, '_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        from.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &mut Dump<'_, '_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a dump, or its list of users")
    }

    fn visit_unit<E: Error>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut sections: A) -> Result<(), A::Error> {
        while let Some(section) = sections.next_key::<String>()? {
            match Section::named(&section) {
                Section::Users => {
                    self.section = None;
                    sections.next_value_seed(&mut *self)?;
                }
                Section::Catalog(kind) => {
                    self.section = Some(kind);
                    sections.next_value_seed(&mut *self)?;
                }
                Section::EventRules => self.catalog.event_rules = self.whole(&mut sections)?,
                Section::EventActions => self.catalog.event_actions = self.whole(&mut sections)?,
                Section::NotImported(advice) => {
                    let rows = sections.next_value::<Option<Vec<IgnoredAny>>>()?.unwrap_or_default();
                    if !rows.is_empty() {
                        self.note(format!("the dump's {section} are not imported: {advice}"));
                    }
                }
                Section::Configs => {
                    let configs: Value = self.whole(&mut sections)?;
                    if flotilla_sftpgo::has_content(&configs) {
                        self.note("the dump's configs are not imported: each node reads its configuration file".into());
                    }
                }
                Section::LeftOut => {
                    self.catalog.is_own = true;
                    sections.next_value::<IgnoredAny>()?;
                }
                Section::Metadata => {
                    sections.next_value::<IgnoredAny>()?;
                }
                Section::Unknown => {
                    sections.next_value::<IgnoredAny>()?;
                    let name = format!("{section:.64}");
                    self.note(format!("the dump's section {name:?} is unknown, and is not imported"));
                }
            }
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut records: A) -> Result<(), A::Error> {
        self.has_users |= self.section.is_none();
        // SFTPGo writes `null` for a section that was not asked for.
        self.catalog.listed.extend(self.section);
        let mut number = 0;
        self.remaining.set(MAX_USER_BYTES);
        while let Some(record) = records.next_element()? {
            number += 1;
            self.remaining.set(MAX_USER_BYTES);
            self.take(number, record).map_err(A::Error::custom)?;
        }
        self.remaining.set(usize::MAX);
        Ok(())
    }
}
