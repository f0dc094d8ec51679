//! Finds rows of an import source whose user names or home folders conflict with each other.
//!
//! All rows are read before any is checked, so their order does not matter. They are buffered in an unnamed temporary
//! file. Memory holds only hashes of names and homes, and the secrets, which never reach a disk.
//!
//! Conflicts with the cluster's existing users are checked separately, by a node. A conflict always involves just two
//! users, so rows that pass both checks can be imported in any order.

mod folders;
mod overlaps;
mod spool;

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use flotilla_auth::name;

pub use self::overlaps::Overlaps;
use self::spool::Spool;
use crate::catalog::Kind;
use crate::row::{DELETED, Outcome, Row, User};
use crate::value::number::UNIT_HINT;
use crate::{Layout, web_access};

/// The maximum number of rows in an import source. A node could not hold this many users in memory anyway.
const MAX_ROWS: u64 = 20_000_000;

const RENAME_NOTE: &str = "SFTP's plain RENAME replaces a file in SFTPGo, and fails here unless the nodes set \
    sftp.rename_replaces";

/// Collects the rows of an import source in a temporary file, and indexes their names and homes for the later conflict
/// check.
pub struct Survey {
    spool: Spool,
    folder: PathBuf,
    /// Whether a row refers to a group, a folder or a login hook.
    has_references: bool,
    default_parent: String,
    index: RowIndex,
}

/// An index of the names and homes of all rows.
#[derive(Default)]
pub struct RowIndex {
    pub rows: u64,
    pub overlaps: Overlaps,
    digests: RandomState,
    /// The hash of each user name, with its row number. The list is sorted once all rows have been read.
    names: Vec<NameDigest>,
    /// The hashes of the names in the rows that are marked as deleted.
    deleted: HashSet<u64>,
    /// The list is sorted once all rows have been read.
    homes: Vec<Home>,
    doubtful_quota: Option<u64>,
    /// For each folder that contains a user's home at any depth, one such user's row. The key is the hash of the
    /// folder's path.
    below: HashMap<u64, NestedHome>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct NameDigest {
    folded: u64,
    row: u32,
    exact: u32,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Home {
    /// The hash of the path.
    path: u64,
    row: u32,
    has_quota: bool,
    writes: bool,
}

/// One example of a row whose home is inside a given folder, used to detect nested homes. If any such row has a quota,
/// the example is one that does.
struct NestedHome {
    row: u32,
    has_quota: bool,
}

impl Survey {
    /// Creates an empty survey that buffers rows in a temporary file in `folder`. A user whose row gives no home folder
    /// gets the home `default_parent/USERNAME`.
    pub fn new(folder: &Path, default_parent: String) -> Result<Survey> {
        Ok(Survey {
            spool: Spool::new(folder)?,
            folder: folder.into(),
            has_references: false,
            default_parent,
            index: RowIndex::default(),
        })
    }

    /// Adds a row, and returns the number of rows so far.
    pub fn take(&mut self, mut row: Row) -> Result<u64> {
        ensure!(row.number <= MAX_ROWS, "more than {MAX_ROWS} rows");
        if let Outcome::User(user) = &mut row.outcome {
            self.has_references |= user.needs.iter().any(|key| key.kind != Kind::Role);
            self.has_references |= user.json.contains(flotilla_sftpgo::CACHE_TIME);
            if user.place().is_none() {
                user.home = Some(format!("{}/{}", self.default_parent, row.username));
            }
        }
        self.index.note(&row);
        self.spool.push(row)?;
        Ok(self.index.rows)
    }

    /// Ends the collection of rows. Returns the index of their user names and homes, and the rows themselves in their
    /// original order. The folders in the layout's catalog get their quotas and places.
    ///
    /// `login_hooks` names the cluster's directories that run a login hook of SFTPGo.
    pub fn finish(
        self,
        layout: &mut Layout,
        login_hooks: &[String],
    ) -> Result<(RowIndex, impl Iterator<Item = Result<Row>> + use<>)> {
        let Survey { spool, mut index, .. } = self.resolved(layout, login_hooks)?;
        index.names.sort_unstable();
        index.homes.sort_unstable();
        index.doubtful_quota = layout.doubtful_quota;
        let records = layout.catalog.iter_mut().flat_map(|catalog| &mut catalog.records);
        records.filter(|(key, _)| key.kind == Kind::Folder).for_each(|(_, folder)| index.place_folder(folder));
        Ok((index, spool.into_rows()?))
    }

    /// Surveys the rows again with the homes that their groups give them. A dump has its groups after its users.
    fn resolved(mut self, layout: &mut Layout, login_hooks: &[String]) -> Result<Survey> {
        let Some(catalog) = &mut layout.catalog else {
            ensure!(!layout.mapping.web_access, "--web-access is only for SFTPGo's users");
            return Ok(self);
        };
        let mut portal = Vec::new();
        if !catalog.is_own {
            let (rights, note) = web_access::rights(catalog, &layout.mapping);
            portal = rights;
            layout.notes.push(note);
            layout.notes.push(RENAME_NOTE.into());
        }
        let mut installation = catalog.fit_groups(&layout.mapping, login_hooks);
        if self.has_references || installation.concerns_every_user() || !portal.is_empty() {
            let again = Survey::new(&self.folder, self.default_parent.clone())?;
            for row in std::mem::replace(&mut self, again).spool.into_rows()? {
                let mut row = row?;
                web_access::grant(&mut row, &portal)?;
                catalog.fit_row(&mut installation, &mut row);
                self.take(row)?;
            }
        }
        catalog.fit_folders(&installation);
        if !catalog.is_own && !layout.mapping.fields.contains_key("checked_by") {
            layout.notes.push("no login hook is asked about these users: if SFTPGo has one, say --checked-by".into());
        }
        layout.notes.extend_from_slice(installation.event_rule_notes());
        layout.hold = installation.hold();
        Ok(self)
    }
}

impl RowIndex {
    fn note(&mut self, Row { number, username, outcome, .. }: &Row) {
        self.rows += 1;
        let row = *number as u32;
        match outcome {
            Outcome::Skipped(why) if why == DELETED => {
                _ = self.deleted.insert(self.digests.hash_one(username.as_str()))
            }
            Outcome::Skipped(_) => {}
            _ => self.names.push(self.name_digest(username, row)),
        }
        let Outcome::User(user @ User { has_quota, writes, .. }) = outcome else { return };
        self.overlaps.add(row, user);
        let Some(home) = user.place() else { return };
        self.homes.push(Home {
            path: self.digests.hash_one(Path::new(home)),
            row,
            has_quota: *has_quota,
            writes: *writes,
        });
        for above in Path::new(home).ancestors().skip(1) {
            let below = self.below.entry(self.digests.hash_one(above)).or_insert(NestedHome { row, has_quota: false });
            if *has_quota && !below.has_quota {
                *below = NestedHome { row, has_quota: true };
            }
        }
    }

    fn name_digest(&self, username: &str, row: u32) -> NameDigest {
        NameDigest {
            folded: self.digests.hash_one(name::folded(username)),
            row,
            exact: self.digests.hash_one(username) as u32,
        }
    }

    fn alike(&self, folded: u64) -> impl Iterator<Item = &NameDigest> {
        self.names[self.names.partition_point(|other| other.folded < folded)..]
            .iter()
            .take_while(move |other| other.folded == folded)
    }

    fn homes_at<'a>(&'a self, path: &Path) -> impl Iterator<Item = &'a Home> + use<'a> {
        let path = self.digests.hash_one(path);
        self.homes[self.homes.partition_point(|home| home.path < path)..]
            .iter()
            .take_while(move |home| home.path == path)
    }

    fn nested_in(&self, path: &Path) -> Option<&NestedHome> {
        self.below.get(&self.digests.hash_one(path))
    }

    /// Returns whether the source has a user with this name, even in a refused row.
    pub fn has(&self, username: &str) -> bool {
        let own = self.name_digest(username, 0);
        self.alike(own.folded).any(|other| other.exact == own.exact)
    }

    pub fn has_deleted(&self, username: &str) -> bool {
        self.deleted.contains(&self.digests.hash_one(username))
    }

    /// Marks the row as refused if it conflicts with another row.
    ///
    /// All rows that share a user name are refused. If a home conflicts with a home nested inside it, the outer one is
    /// refused. Otherwise one user with a top-level home would block the import of every user below it.
    pub fn check_conflicts(&self, mut row: Row) -> Row {
        let Outcome::User(user) = &mut row.outcome else { return row };
        if let Some(home) = user.place()
            && let Some(other) =
                self.homes_at(home.as_ref()).map(|home| home.row).find(|at| u64::from(*at) != row.number)
        {
            user.notes.push(format!("shares the home {home} with row {other}"));
        }
        let own = self.name_digest(&row.username, row.number as u32);
        let twin = self.alike(own.folded).find(|other| other.row != own.row);
        let below = user.place().and_then(|home| self.nested_in(home.as_ref()));
        let why = match (twin, below) {
            (Some(twin), _) if twin.exact == own.exact => format!("username: row {} has the same name", twin.row),
            (Some(twin), _) => format!("username: that of row {} differs only by case", twin.row),
            _ if user.has_bare_quota
                && let Some(other) = self.doubtful_quota =>
            {
                format!("quota_size: row {other} shows that the column {UNIT_HINT}")
            }
            (_, Some(below)) if user.has_quota => {
                format!("home_dir: it has a quota and contains the home of row {}", below.row)
            }
            (_, Some(below)) if user.writes && below.has_quota => {
                format!(
                    "home_dir: it contains the home of row {}, which has a quota; only list and download are allowed there",
                    below.row
                )
            }
            _ => return row,
        };
        row.refuse(why);
        row
    }
}
