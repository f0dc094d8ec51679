//! The last stage of moving a home. It empties the old home, or the new one if the move was cancelled, and reports
//! files that cannot be removed safely (protocol rule 15.5).

use std::collections::BTreeMap;
use std::os::unix::ffi::OsStrExt;

use flotilla_model::MoveStage;
use flotilla_model::command::RunnerStep;
use flotilla_vfs::FileKind;

use super::attempt::{MoveAttempt, MoveError};
use super::home::Home;
use super::journal::Journal;
use super::removal::Removal;
use crate::VPath;

impl MoveAttempt {
    pub async fn clear(&self) -> Result<(), MoveError> {
        let row = &self.row;
        if !row.options.keeps_files {
            let (given_up, kept, journal) = match row.stage {
                MoveStage::Removing => (&row.from, &row.to, Journal::originals_path(row)),
                _ => (&row.to, &row.from, Journal::path_of(row)),
            };
            let home = Home::open(self, given_up).await?;
            if row.owns_target {
                // A deleted user's keys are gone. Then the journal alone decides which files may be removed.
                let (twin, journal) = (Home::open(self, kept).await.ok(), Journal::load(journal.clone(), &home).await?);
                let spared = self.homes_within(&home).await;
                Removal { home: &home, journal: &journal, other_home: twin.as_ref(), spared: &spared }
                    .run(&VPath::root(), FileKind::Directory)
                    .await?;
            }
            home.remove_file(&journal).await?;
            home.leave().await?;
            if row.owns_target {
                self.check_empty(&home).await?;
            }
        }
        self.step(RunnerStep::Finish).await
    }

    /// Returns the folders inside `home` that may be other users' homes. Homes can overlap if two storage names lead to
    /// the same location.
    async fn homes_within(&self, home: &Home) -> Vec<VPath> {
        let (state, own) = (self.services.cluster.state(), home.storage.location_of(home.place.path()).await);
        let (mut tops, mut found) = (BTreeMap::new(), Vec::new());
        for root in state.accounts().map(|row| &row.root).filter(|root| ![&self.row.from, &self.row.to].contains(root))
        {
            if !tops.contains_key(&root.storage) {
                let top =
                    async { Some(self.services.storages.of(root, None).await.ok()?.storage.location_of("").await) };
                tops.insert(&root.storage, top.await);
            }
            let place = tops[&root.storage].as_ref().map(|top| top.join(root.path()));
            found.extend(place.and_then(|place| {
                Some(VPath::from_storage(place.strip_prefix(&own).ok()?.as_os_str().as_bytes().to_vec()))
            }));
            tokio::task::consume_budget().await;
        }
        found
    }

    /// Fails if files remain in `home`. It uses a scan, which also counts object keys that no client can name.
    async fn check_empty(&self, home: &Home) -> Result<(), MoveError> {
        // Leftovers that stay are no files of the user.
        let _ = home.storage.remove_leftovers(home.place.path(), self.row.number.0, &home.guard).await;

        let scan = || home.storage.scan(home.place.path(), self.row.number.0, &home.guard);
        let mut left = scan().await?;
        if left.files > 0 {
            self.await_late(home).await?;
            left = scan().await?;
        }
        if left.files == 0 {
            return Ok(());
        }
        Err(MoveError::Permanent(format!(
            "{} files of {} bytes stay in {}: they were added or changed by another program, have names that clients \
             cannot use, or lie in another user's home. Move them by hand and resume, or cancel with --keep-files",
            left.files, left.bytes, home.place
        )))
    }
}
