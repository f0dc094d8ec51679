//! Records the role of each former home's last user. The files there still belong to that role.

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use crate::{LogIndex, Name, Root};

/// The maximum number of former homes. Beyond it, the oldest is evicted and its owner becomes unknown.
const MAX_FORMER_HOMES: usize = 100_000;

/// A home whose user was deleted or given another home.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FormerHome {
    pub root: Root,
    /// The role of the last user that had this home folder.
    pub role: Option<Name>,
    /// The log index at which the folder's last user was deleted or given another home.
    pub index: LogIndex,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct FormerHomes {
    rows: OrdMap<Root, FormerHome>,
    by_age: OrdSet<(LogIndex, Root)>,
}

impl FormerHomes {
    pub fn rows(&self) -> impl ExactSizeIterator<Item = &FormerHome> {
        self.rows.values()
    }

    pub fn get(&self, root: &Root) -> Option<&FormerHome> {
        self.rows.get(root)
    }

    /// Returns the former homes strictly inside `root`.
    pub fn inside<'a>(&'a self, root: &'a Root) -> impl Iterator<Item = &'a FormerHome> {
        let rows = self.rows.range(root.first_inside()..).map(|(_, row)| row);
        rows.take_while(|row| root.contains(&row.root))
    }

    pub fn remove(&mut self, row: &FormerHome) {
        self.rows.remove(&row.root);
        self.by_age.remove(&(row.index, row.root.clone()));
    }

    /// Records a former home, replacing any earlier row for it. A current user of the folder takes precedence over this
    /// row.
    pub fn put(&mut self, row: FormerHome) {
        self.by_age.insert((row.index, row.root.clone()));
        if let Some(before) = self.rows.insert(row.root.clone(), row.clone())
            && before.index != row.index
        {
            self.by_age.remove(&(before.index, before.root));
        }
        if self.rows.len() > MAX_FORMER_HOMES
            && let Some(oldest) = self.by_age.get_min().cloned()
        {
            self.by_age.remove(&oldest);
            self.rows.remove(&oldest.1);
        }
    }
}
