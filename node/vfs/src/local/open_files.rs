//! Counts this process's open files on a share, because NFS replaces those in two steps (protocol rule 8.10).

use std::collections::HashMap;

use parking_lot::Mutex;

use crate::InodeName;

#[derive(Default)]
pub(super) struct OpenFiles(Mutex<HashMap<InodeName, usize>>);

impl OpenFiles {
    pub fn add(&self, file: InodeName) {
        *self.0.lock().entry(file).or_default() += 1;
    }

    pub fn remove(&self, file: InodeName) {
        let mut counts = self.0.lock();
        if let Some(count @ 2..) = counts.remove(&file) {
            counts.insert(file, count - 1);
        }
    }

    pub fn is_empty(&self) -> bool {
        self.0.lock().is_empty()
    }

    pub fn contains(&self, file: InodeName) -> bool {
        self.0.lock().contains_key(&file)
    }
}
