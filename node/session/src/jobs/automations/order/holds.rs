//! Finds the first job that holds up a folder from below.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_model::{Username, folder_key};

use super::Line;

/// Stands for all folders of a user. A job holds these while its path is unknown.
pub(crate) const ALL_FOLDERS: u64 = 0;
/// The most folders that are listed for a job. One that lies deeper holds [`ALL_FOLDERS`].
const MAX_DEPTH: usize = 16;

/// Returns the keys of the folders above the one that has the file at `path`.
pub(crate) fn folders_above(path: &[u8]) -> Vec<u64> {
    let mut ends = Vec::from_iter((0..path.len()).filter(|at| path[*at] == b'/'));
    ends.pop();
    if ends.len() > MAX_DEPTH {
        return vec![ALL_FOLDERS];
    }
    ends.into_iter().map(|end| folder_key(&path[..=end])).collect()
}

#[derive(Debug)]
struct Holder {
    username: Option<Username>,
    rank: u64,
    folders: Vec<u64>,
}

/// Jobs, each with the folders whose later jobs it holds.
#[derive(Debug, Default)]
pub(crate) struct Holds {
    jobs: BTreeMap<u64, Holder>,
    /// The folder, the rank and the number of each hold.
    by_user: BTreeMap<Option<Username>, BTreeSet<(u64, u64, u64)>>,
}

impl Holds {
    pub fn contains(&self, number: u64) -> bool {
        self.jobs.contains_key(&number)
    }

    pub fn numbers(&self) -> Vec<u64> {
        self.jobs.keys().copied().collect()
    }

    /// Sets the folders that a job holds.
    pub fn put(&mut self, (rank, number): (u64, u64), username: Option<Username>, folders: Vec<u64>) {
        self.remove(number);

        let holds = self.by_user.entry(username.clone()).or_default();
        holds.extend(folders.iter().map(|folder| (*folder, rank, number)));
        self.jobs.insert(number, Holder { username, rank, folders });
    }

    /// Changes the folders of a job, unless it has ended.
    pub fn locate(&mut self, number: u64, folders: Vec<u64>) {
        if let Some(holder) = self.jobs.get(&number) {
            self.put((holder.rank, number), holder.username.clone(), folders);
        }
    }

    pub fn remove(&mut self, number: u64) {
        let Some(Holder { username, rank, folders }) = self.jobs.remove(&number) else { return };
        let Some(holds) = self.by_user.get_mut(&username) else { return };

        for folder in folders {
            holds.remove(&(folder, rank, number));
        }
        if holds.is_empty() {
            self.by_user.remove(&username);
        }
    }

    /// Returns the rank and the number of the first job that holds a line, among those that `counts` takes.
    pub fn first(&self, line: &Line, counts: impl Fn(u64) -> bool) -> Option<(u64, u64)> {
        let holds = self.by_user.get(&line.username)?;
        let first_of = |folder: u64| {
            let of_folder = holds.range((folder, 0, 0)..=(folder, u64::MAX, u64::MAX));
            of_folder.map(|(_, rank, number)| (*rank, *number)).find(|(_, number)| counts(*number))
        };
        [line.folder, ALL_FOLDERS].into_iter().filter_map(first_of).min()
    }
}
