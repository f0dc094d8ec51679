//! Encodes the whole state as a stream of bounded chunks, and decodes it again.
//!
//! A chunk is a version byte, a section byte and a sequence of postcard rows. Files and network transports add their
//! own checksums. The header comes first and counts each section's rows, so that a missing chunk is detected.
//!
//! Sections are written in numeric order, which the first version of the program requires. They are read in any order,
//! because some existing snapshots have another.

use std::iter;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::history::{Changes, EventsBefore, FormerHome};
use crate::state::Meta;
use crate::table::{self, Row};
use crate::*;

const V1: u8 = 1;
/// The version of the header from feature level `FULL_HISTORY` on. It ends with a list of further row counts.
const V2: u8 = 2;
/// The size in bytes at which a chunk is closed. A row is at most 1 MiB minus this.
const CHUNK: usize = 512 * 1024;
const HEADER: u8 = 0;
const EVENTS: u8 = 12;
/// The number of the snapshot section that identifies the last evicted administrative event. The section exists only
/// once the cluster's feature level retains such events separately.
const CHANGES_BEFORE: u8 = 17;
/// The number of the section with the administrative events that are retained beyond the window of recent events.
const CHANGES: u8 = 18;
/// The section with users' former homes.
pub(crate) const HOMES: u8 = 19;
const SECTIONS: usize = 24;
/// The row counts of the first [`SECTIONS`] sections, and of the later ones.
type Rows = ([u64; SECTIONS], Vec<u64>);

/// The functions that count, encode and decode one table.
struct Section {
    number: u8,
    len: fn(&State) -> usize,
    encode: fn(&State) -> EncodedRows<'_>,
    decode: fn(&mut Restore, &[u8]) -> Result<(), SnapshotError>,
}

type EncodedRows<'a> = Box<dyn Iterator<Item = (u8, Vec<u8>)> + Send + 'a>;

const fn section<R: Row>() -> Section {
    Section {
        number: R::TABLE,
        len: |state| R::table(state).len(),
        encode: |state| Box::new(rows_of::<R>(state)),
        decode: Restore::table::<R>,
    }
}

/// The tables from [`SECTIONS`] on. The header counts their rows in this order, so a new table goes to the end.
const LATER_SECTIONS: &[Section] = &[
    section::<Move>(),
    section::<Activity>(),
    section::<ActionBlock>(),
    section::<BatchId>(),
    section::<crate::GroupUpdate>(),
    section::<crate::RecordOrigin>(),
    section::<crate::Visit>(),
    section::<crate::Totp>(),
    section::<crate::SshAuthority>(),
    section::<crate::Ban>(),
    section::<crate::DirectoryUser>(),
    section::<crate::TransferUsage>(),
    section::<crate::RetentionRun>(),
    section::<crate::ImportedValues>(),
    section::<crate::ImportFailure>(),
    section::<crate::DirectoryLink>(),
    section::<crate::record::tenancy::Authorship>(),
    section::<crate::LostPeriod>(),
    section::<crate::SshClients>(),
    section::<crate::Automation>(),
    section::<crate::JobBlock>(),
    section::<crate::QueueState>(),
    section::<crate::AutomationMark>(),
    section::<crate::record::portal::PortalUser>(),
    section::<crate::Link>(),
    section::<crate::ImportedGroup>(),
    section::<crate::Suspension>(),
    section::<crate::FollowedSource>(),
    section::<crate::RowIdentity>(),
    section::<crate::SourceColumns>(),
    section::<crate::record::tenancy::ReservedName>(),
    section::<crate::record::tenancy::StatusLock>(),
    section::<crate::record::tenancy::FormerDelivery>(),
    section::<crate::LastScan>(),
    section::<crate::PendingFile>(),
    section::<crate::LeaderClock>(),
    section::<crate::record::portal::ScriptTokens>(),
    section::<crate::Setup>(),
    section::<crate::RecentDownloads>(),
    section::<crate::Closure>(),
    section::<crate::DirectoryShare>(),
    section::<crate::SourceDirectory>(),
    section::<crate::Restoration>(),
    section::<crate::LastBackup>(),
    section::<crate::DeletedRows>(),
    section::<crate::StorageBreak>(),
    section::<crate::DroppedFiles>(),
    section::<crate::OwningSource>(),
    section::<crate::Binding>(),
    section::<crate::UserMarks>(),
    section::<crate::SourceMapping>(),
    section::<crate::GivenRecord>(),
    section::<crate::CheckedOnly>(),
];

/// An error in reading a snapshot.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    #[error("snapshot version {0} is newer than this program knows (2): start a newer program on this data")]
    NewerVersion(u8),
    #[error("snapshot is damaged: {0}")]
    Damaged(#[from] crate::codec::PostcardError),
    #[error("snapshot is damaged: {0}")]
    Misplaced(&'static str),
}

#[derive(Serialize, Deserialize)]
struct Header {
    meta: Meta,
    settings: Option<Settings>,
    events_before: EventsBefore,
    /// The row counts of the first sections. The counts of later sections follow the header. In version 1 that is only
    /// the number of moves, unless it is zero.
    rows: [u64; SECTIONS],
}

impl State {
    /// Encodes the state lazily, in chunks of at most 1 MiB.
    pub fn to_snapshot(&self) -> impl Iterator<Item = Vec<u8>> + Send + '_ {
        let mut rows = self.encoded_rows().peekable();
        let mut header = Some(self.header());
        iter::from_fn(move || {
            if let Some(header) = header.take() {
                if self.feature_level() >= level::FULL_HISTORY {
                    return Some(encoded(vec![V2, HEADER], &(header, self.later_rows())));
                }
                let (chunk, moves) = (encoded(vec![V1, HEADER], &header), self.moves.len() as u64);
                return Some(if moves == 0 { chunk } else { encoded(chunk, &moves) });
            }
            let (section, first) = rows.next()?;
            let mut chunk = vec![V1, section];
            chunk.extend_from_slice(&first);
            while let Some((_, row)) = rows.next_if(|(next, row)| *next == section && chunk.len() + row.len() <= CHUNK)
            {
                chunk.extend_from_slice(&row);
            }
            Some(chunk)
        })
    }

    /// Decodes the chunks from [`State::to_snapshot`].
    pub fn from_snapshot<C: AsRef<[u8]>>(chunks: impl IntoIterator<Item = C>) -> Result<State, SnapshotError> {
        let mut restore = Restore::default();
        for chunk in chunks {
            restore.chunk(chunk.as_ref())?;
        }
        restore.finish()
    }

    fn header(&self) -> Header {
        Header {
            meta: self.meta.clone(),
            settings: self.settings.as_deref().cloned(),
            events_before: self.history.before,
            rows: self.section_rows(),
        }
    }

    /// Returns the row counts of the sections from [`SECTIONS`] on, without trailing zeros.
    fn later_rows(&self) -> Vec<u64> {
        let tables: Vec<usize> = LATER_SECTIONS.iter().map(|section| (section.len)(self)).collect();
        let used = tables.iter().rposition(|len| *len > 0).map_or(0, |last| last + 1);
        tables[..used].iter().map(|len| *len as u64).collect()
    }

    fn section_rows(&self) -> [u64; SECTIONS] {
        let tables = [
            self.nodes.len(),
            self.users.len(),
            self.sessions.len(),
            self.accounts.len(),
            self.storages.len(),
            self.secrets.len(),
            self.tokens.len(),
            self.answered_requests.len(),
            self.answered_numbers.len(),
            self.dead_epochs.len(),
        ];
        let mut rows = [0; SECTIONS];
        for (section, len) in tables.into_iter().enumerate() {
            rows[section + 1] = len as u64;
        }
        rows[usize::from(Admin::TABLE)] = self.admins.len() as u64;
        rows[usize::from(Group::TABLE)] = self.groups.len() as u64;
        rows[usize::from(Folder::TABLE)] = self.folders.len() as u64;
        rows[usize::from(Role::TABLE)] = self.roles.len() as u64;
        rows[usize::from(Uploads::TABLE)] = self.uploads.len() as u64;
        rows[usize::from(PendingAction::TABLE)] = self.pending_actions.len() as u64;
        rows[usize::from(Source::TABLE)] = self.sources.len() as u64;
        rows[usize::from(Origin::TABLE)] = self.origins.len() as u64;
        rows[usize::from(EVENTS)] = self.history.window.len() as u64;
        if let Some(changes) = &self.history.changes {
            rows[usize::from(CHANGES_BEFORE)] = 1;
            rows[usize::from(CHANGES)] = changes.rows.len() as u64;
        }
        rows[usize::from(HOMES)] = self.history.homes.rows().len() as u64;
        rows[usize::from(MarkedRequest::TABLE)] = self.marked_requests.len() as u64;
        rows
    }

    fn encoded_rows(&self) -> impl Iterator<Item = (u8, Vec<u8>)> + Send + '_ {
        let events = self.history.window.values().map(|event| (EVENTS, encoded(Vec::new(), event)));
        let kept = self.history.changes.iter();
        let before = kept.clone().map(|changes| (CHANGES_BEFORE, encoded(Vec::new(), &changes.before)));
        let changes = kept.flat_map(|changes| changes.rows.values());
        let changes = changes.map(|event| (CHANGES, encoded(Vec::new(), event)));
        let homes = self.history.homes.rows().map(|row| (HOMES, encoded(Vec::new(), row)));
        rows_of::<Node>(self)
            .chain(rows_of::<User>(self))
            .chain(rows_of::<Session>(self))
            .chain(rows_of::<Account>(self))
            .chain(rows_of::<Storage>(self))
            .chain(rows_of::<SealedSecret>(self))
            .chain(rows_of::<Token>(self))
            .chain(rows_of::<AnsweredRequest>(self))
            .chain(rows_of::<AnsweredNumber>(self))
            .chain(rows_of::<DeadEpoch>(self))
            .chain(rows_of::<Uploads>(self))
            .chain(events)
            .chain(rows_of::<Source>(self))
            .chain(rows_of::<Origin>(self))
            .chain(rows_of::<PendingAction>(self))
            .chain(rows_of::<MarkedRequest>(self))
            .chain(before)
            .chain(changes)
            .chain(homes)
            .chain(rows_of::<Admin>(self))
            .chain(rows_of::<Group>(self))
            .chain(rows_of::<Folder>(self))
            .chain(rows_of::<Role>(self))
            .chain(LATER_SECTIONS.iter().flat_map(|section| (section.encode)(self)))
    }
}

fn rows_of<R: Row>(state: &State) -> impl Iterator<Item = (u8, Vec<u8>)> + Send + '_ {
    R::table(state).rows().map(|row| (R::TABLE, encoded(Vec::new(), row)))
}

fn encoded(mut head: Vec<u8>, value: &impl Serialize) -> Vec<u8> {
    crate::codec::append(&mut head, value);
    head
}

/// Rebuilds a state from a snapshot, one chunk at a time.
#[derive(Default)]
pub struct Restore {
    state: State,
    expected: Option<Rows>,
}

impl Restore {
    /// Decodes the next chunk.
    pub fn chunk(&mut self, chunk: &[u8]) -> Result<(), SnapshotError> {
        let (version, section, rows) = match chunk {
            [version @ V1, section, rows @ ..] | [version @ V2, section @ HEADER, rows @ ..] => {
                (*version, *section, rows)
            }
            [version, ..] if *version > V2 => return Err(SnapshotError::NewerVersion(*version)),
            _ => return Err(SnapshotError::Misplaced("a chunk has no valid version and section")),
        };
        if (section == HEADER) != self.expected.is_none() {
            return Err(SnapshotError::Misplaced("the header must come first, once"));
        }
        if section == HEADER { self.header(version, rows) } else { self.rows(section, rows) }
    }

    /// Returns the state. Fails unless all rows that the header counts have arrived.
    pub fn finish(self) -> Result<State, SnapshotError> {
        match self.expected {
            Some(expected) if expected == (self.state.section_rows(), self.state.later_rows()) => Ok(self.state),
            _ => Err(SnapshotError::Misplaced("rows are missing")),
        }
    }

    fn rows(&mut self, section: u8, rows: &[u8]) -> Result<(), SnapshotError> {
        match section {
            Node::TABLE => self.table::<Node>(rows),
            User::TABLE => self.table::<User>(rows),
            Session::TABLE => self.table::<Session>(rows),
            Account::TABLE => self.table::<Account>(rows),
            Storage::TABLE => self.table::<Storage>(rows),
            SealedSecret::TABLE => self.table::<SealedSecret>(rows),
            Token::TABLE => self.table::<Token>(rows),
            AnsweredRequest::TABLE => self.table::<AnsweredRequest>(rows),
            AnsweredNumber::TABLE => self.table::<AnsweredNumber>(rows),
            DeadEpoch::TABLE => self.table::<DeadEpoch>(rows),
            EVENTS => each(rows, |event: Event| self.state.history.insert(Arc::new(event))),
            CHANGES_BEFORE => each(rows, |before| self.state.history.changes = Some(Changes::after(before))),
            CHANGES => {
                let changes = self.state.history.changes.as_mut();
                let changes = changes.ok_or(SnapshotError::Misplaced("changes come before their start marker"))?;
                each(rows, |event: Event| changes.insert(Arc::new(event)))
            }
            HOMES => each(rows, |row: FormerHome| self.state.history.homes.put(row)),
            MarkedRequest::TABLE => self.table::<MarkedRequest>(rows),
            Uploads::TABLE => self.table::<Uploads>(rows),
            PendingAction::TABLE => self.table::<PendingAction>(rows),
            Source::TABLE => self.table::<Source>(rows),
            Origin::TABLE => self.table::<Origin>(rows),
            Admin::TABLE => self.table::<Admin>(rows),
            Group::TABLE => self.table::<Group>(rows),
            Folder::TABLE => self.table::<Folder>(rows),
            Role::TABLE => self.table::<Role>(rows),
            _ => {
                let later = LATER_SECTIONS.iter().find(|later| later.number == section);
                (later.ok_or(SnapshotError::Misplaced("a section is unknown"))?.decode)(self, rows)
            }
        }
    }

    fn header(&mut self, version: u8, bytes: &[u8]) -> Result<(), SnapshotError> {
        let (header, rest) = postcard::take_from_bytes::<Header>(bytes)?;
        let later = match version {
            V1 if rest.is_empty() => Vec::new(),
            V1 => vec![postcard::from_bytes(rest)?],
            _ => postcard::from_bytes(rest)?,
        };
        self.state.meta = header.meta;
        self.state.settings = header.settings.map(Arc::new);
        self.state.history.before = header.events_before;
        self.expected = Some((header.rows, later));
        Ok(())
    }

    fn table<R: Row>(&mut self, rows: &[u8]) -> Result<(), SnapshotError> {
        each(rows, |row: R| table::restore(&mut self.state, row))
    }
}

/// Reads the rows of a chunk.
fn each<R: DeserializeOwned>(mut rows: &[u8], mut take: impl FnMut(R)) -> Result<(), SnapshotError> {
    while !rows.is_empty() {
        let (row, rest) = postcard::take_from_bytes::<R>(rows)?;
        take(row);
        rows = rest;
    }
    Ok(())
}
