//! A simulated data folder: the log's disk, and real files for all the rest.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_raft::Config;
use flotilla_raft::testing::RosterStore;
use flotilla_raft::testing::simulation::{Lineage, START_FILE, read_value, write_value};

use crate::disk::Disk;
use crate::rng::Rng;

pub struct DataFolder {
    pub disk: Arc<Disk>,
    pub dir: PathBuf,
    /// The roster is durable as soon as it changes.
    pub rosters: Arc<RosterStore>,
}

impl DataFolder {
    pub fn new(config: &Config, rng: Rng) -> Self {
        let dir = config.data_dir.clone();
        fs::create_dir_all(&dir).expect("a data folder");
        let rosters = RosterStore::open(&config.cluster_id, &dir.join("ROSTER"), config.first_roster());
        DataFolder { disk: Disk::new(rng), dir, rosters: rosters.expect("a roster") }
    }

    /// Copies the folder in one instant, as a snapshot of a volume does.
    pub fn copy(&self, rng: &mut Rng) -> Self {
        let dir = self.dir.with_file_name(format!("copy{}", rng.number()));
        copy_files(&self.dir, &dir).expect("the copy is written");
        let roster = self.rosters.current().as_ref().clone();
        let rosters = RosterStore::open(&self.rosters.cluster_id, &dir.join("ROSTER"), roster);
        DataFolder { disk: self.disk.copy(rng.fork()), dir, rosters: rosters.expect("a roster") }
    }

    pub fn lineage(&self) -> Option<Lineage> {
        read_value(&self.dir.join(START_FILE)).expect("the starts are readable")
    }

    /// Records a start as the product does, but with seeded numbers.
    pub fn next_start(&self, config: &Config, rng: &mut Rng) -> Lineage {
        let nonce = u128::from(rng.number());
        let lineage = match self.lineage() {
            Some(mut lineage) => {
                lineage.restart(nonce, self.rosters.current().registered_start(config.node));
                lineage
            }
            None => Lineage::first(u128::from(rng.number()), nonce),
        };
        write_value(&self.dir.join(START_FILE), &lineage).expect("the start is written");
        lineage
    }
}

fn copy_files(from: &Path, to: &Path) -> std::io::Result<()> {
    if from.is_file() {
        return fs::copy(from, to).map(drop);
    }

    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        copy_files(&from.join(&name), &to.join(&name))?;
    }
    Ok(())
}
