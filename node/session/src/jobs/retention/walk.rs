//! Walks the folders of a user's retention rules. The schedule, the dry run and the run all use this one walk.

use std::fmt::Display;
use std::ops::ControlFlow::{self, Break, Continue};

use flotilla_model::command::{RetentionReport, RulesStep};
use flotilla_model::{MAX_PENDING_FILES, Retention, RetentionCounts, RetentionStage, User, WallTime};
use flotilla_vfs::{NoGuard, VfsError};
use futures::future::join_all;

use super::tree::{EXEMPT, SEPARATE, Tree};
use super::{RetentionFindings, remove};
use crate::rules::patterns::path_below;
use crate::rules::wall_time;
use crate::session::services::Services;
use crate::{DirEntry, FileError, FileKind, FileStat, Session, VPath};

const ENTRIES_PER_BATCH: usize = 256;
const MAX_CONCURRENT_FILES: usize = 8;
/// The number of removed files after which the log gets the counts.
/// If the node dies, the result of its run lacks the files since the last report, which are about 70 at most.
const FILES_PER_REPORT: u64 = 64;
/// The deepest folder below a rule. Each level holds a directory open.
const MAX_DEPTH: usize = 48;
const MAX_LISTED_FILES: usize = 1_000;
const MAX_LISTED_SKIPS: usize = 100;
const MIN_SHOWN_JUMP_MINUTES: u64 = 10;

#[derive(Clone, Copy)]
pub(super) enum Mode<'a> {
    /// Stops at the first thing to remove.
    Probe,
    List,
    Remove(&'a Session),
}

pub(super) struct Walk<'a> {
    services: &'a Services,
    user: &'a User,
    mode: Mode<'a>,
    /// The findings. In a run, the counts are those that the log does not have yet.
    pub found: RetentionFindings,
    /// Whether the current rule's folders seem to form a cycle, as Tahoe-LAFS allows.
    /// Tahoe-LAFS also lets a subfolder have a second entry elsewhere. A run enters such a subfolder like any other.
    has_cycle: bool,
}

/// What has become of a folder's entries.
#[derive(Default)]
struct Tally {
    seen: usize,
    removed: usize,
}

impl<'a> Walk<'a> {
    pub fn new(services: &'a Services, user: &'a User, mode: Mode<'a>) -> Self {
        Walk { services, user, mode, found: RetentionFindings::default(), has_cycle: false }
    }

    /// Walks all rules. A problem with one file or folder does not stop it.
    pub async fn run(&mut self) -> ControlFlow<()> {
        let user = self.user;
        if let Some(pause) = user.retention_pause() {
            self.found.problem = Some(pause);
            return self.proceed();
        }

        let state = self.services.cluster.state();
        if state.pending_file_count() >= MAX_PENDING_FILES {
            self.found.problem = Some("too many files wait for automations to know which must stay".into());
            return self.proceed();
        }
        if let minutes @ MIN_SHOWN_JUMP_MINUTES.. = state.clock_jump_ms(self.distrust_ms()) / 60_000 {
            self.skip("/", &format!("the clock has jumped {minutes} minutes ahead, which ages no file yet"));
        }
        drop(state);

        for rule in &user.rules.retention {
            if rule.hours > 0 && user.has_retention() {
                self.rule(rule).await?;
            }
        }
        self.proceed()
    }

    async fn rule(&mut self, rule: &Retention) -> ControlFlow<()> {
        let user = self.user;
        if user.rules.mount_of(rule.path.as_bytes()).is_some_and(|(mount, _)| mount.read_only) {
            self.problem(&rule.path, "it is in a read-only virtual folder");
            return Continue(());
        }
        for at in user.rules.mounts.iter().map(|mount| &mount.virtual_path) {
            let has_own_rule = user.rules.retention.iter().any(|rule| rule.path == *at);
            if !has_own_rule && path_below(rule.path.as_bytes(), at.as_bytes(), false).is_some() {
                self.skip(at, "a virtual folder needs a rule of its own");
            }
        }
        self.has_cycle = false;
        match Tree::open(self.services, user, rule, self.now()).await {
            Ok(Some(tree)) if tree.is_in_other_account(&self.services.cluster.state(), &tree.top) => {
                self.problem(&rule.path, SEPARATE);
            }
            Ok(Some(tree)) if tree.is_exempt() => self.skip(&rule.path, EXEMPT),
            Ok(Some(tree)) => _ = self.folder(&tree, &tree.top, 0).await?,
            Ok(None) => {}
            Err(error) => self.problem(&rule.path, error),
        }
        Continue(())
    }

    /// Returns the time at which ages are measured. It leaves out the clock's recent jumps (protocol rule 25.2). In a run
    /// a file must also be old by the leader's clock.
    fn now(&self) -> WallTime {
        let state = self.services.cluster.state();
        let now = state.steady_time(wall_time(), self.distrust_ms());
        match (&self.mode, state.retention_run(RetentionStage::Open, &self.user.username)) {
            (Mode::Remove(_), Some(run)) => now.min(run.started_at),
            _ => now,
        }
    }

    fn distrust_ms(&self) -> u64 {
        self.services.config.clock_jump_time.as_millis() as u64
    }

    /// Walks a folder. The result is `None` if it could not be listed.
    async fn folder(&mut self, tree: &Tree<'_>, folder: &VPath, depth: usize) -> ControlFlow<(), Option<Tally>> {
        let (guard, mut tally) = (tree.guard(&NoGuard::shared(), folder), Tally::default());
        let error = match tree.root.open_dir(folder.as_bytes(), &guard).await {
            Err(error) => error,
            Ok(mut listing) => loop {
                self.proceed()?;
                match listing.next(ENTRIES_PER_BATCH, &guard).await {
                    Err(error) => break error,
                    Ok(entries) if entries.is_empty() => return Continue(Some(tally)),
                    Ok(entries) => {
                        tally.seen += entries.len();
                        tally.removed += self.entries(tree, folder, entries, depth).await?;
                    }
                }
            },
        };
        if !matches!(error, VfsError::NotFound) {
            self.problem(&tree.client_path(folder).to_log_string(), error);
        }
        Continue(None)
    }

    /// Handles some entries of a folder, and returns how many of them were removed.
    async fn entries(
        &mut self,
        tree: &Tree<'_>,
        folder: &VPath,
        entries: Vec<DirEntry>,
        depth: usize,
    ) -> ControlFlow<(), usize> {
        let (mut files, mut removed) = (Vec::new(), 0);
        for DirEntry { name, stat } in entries {
            let path = folder.join(&name);
            match stat.kind {
                _ if name.starts_with(b".flotilla-move") || tree.is_overridden(&path) => {}
                _ if tree.is_exemption(&path) => self.skip(&tree.client_path(&path).to_log_string(), EXEMPT),
                FileKind::Directory => {
                    removed += usize::from(Box::pin(self.subfolder(tree, &path, &stat, depth + 1)).await?)
                }
                _ if !remove::is_expired(tree, &path, &stat) => {}
                _ if tree.has_job(&self.services.cluster.state(), &path) => {
                    self.skip(&tree.client_path(&path).to_log_string(), "an automation has a job for it");
                }
                _ => files.push((path, stat)),
            }
        }
        for some in files.chunks(MAX_CONCURRENT_FILES) {
            removed += self.files(tree, some).await;
            self.proceed()?;
        }
        Continue(removed)
    }

    /// Walks a subfolder, and returns whether it was removed.
    async fn subfolder(
        &mut self,
        tree: &Tree<'_>,
        path: &VPath,
        stat: &FileStat,
        depth: usize,
    ) -> ControlFlow<(), bool> {
        let tally = if self.may_enter(tree, path, depth) { self.folder(tree, path, depth).await? } else { None };
        // A new empty folder stays, because a client may be about to fill it.
        let is_expired =
            tally.is_some_and(|tally| tally.removed == tally.seen && (tally.seen > 0 || tree.is_old(stat)));
        let is_needed = || tree.is_named(path) || tree.has_link(&self.services.cluster.state(), path);
        if !is_expired || !tree.rule.delete_empty_dirs || is_needed() {
            return Continue(false);
        }
        let outcome = match self.mode {
            Mode::Remove(session) => remove::folder(session, tree, path).await,
            Mode::Probe | Mode::List => Ok(()),
        };
        Continue(self.count(tree, path, outcome, RetentionCounts { folders: 1, ..RetentionCounts::default() }))
    }

    fn may_enter(&mut self, tree: &Tree<'_>, path: &VPath, depth: usize) -> bool {
        let (state, shown) = (self.services.cluster.state(), tree.client_path(path).to_log_string());
        if tree.is_in_other_account(&state, path) || tree.is_virtual_folder(&state, path) {
            self.skip(&shown, SEPARATE);
            return false;
        }
        if depth > MAX_DEPTH {
            self.problem(&shown, "it is nested too deeply");
            self.has_cycle = tree.root.objects().is_some_and(|objects| objects.links_folders());
        }
        depth <= MAX_DEPTH && !self.has_cycle
    }

    /// Removes or lists expired files, and returns their number.
    async fn files(&mut self, tree: &Tree<'_>, files: &[(VPath, FileStat)]) -> usize {
        let counts = |stat: &FileStat| RetentionCounts { files: 1, bytes: stat.size, folders: 0 };
        let Mode::Remove(session) = self.mode else {
            files.iter().for_each(|(_, stat)| self.found.counts += counts(stat));
            let listed = files.iter().take(MAX_LISTED_FILES - self.found.expired.len());
            self.found.expired.extend(listed.map(|(path, stat)| (tree.client_path(path), stat.clone())));
            return files.len();
        };
        let removals = Vec::from_iter(files.iter().map(|(path, _)| remove::file(session, tree, path)));
        let mut removed = 0;
        for (outcome, (path, stat)) in join_all(removals).await.into_iter().zip(files) {
            removed += usize::from(self.count(tree, path, outcome, counts(stat)));
        }
        if self.found.counts.files >= FILES_PER_REPORT {
            let report =
                RetentionReport { runner: session.id, removed: std::mem::take(&mut self.found.counts), outcome: None };
            // An error means that the session is over, which stops the walk.
            let _ = session.submit_rules(RulesStep::ReportRetention(report)).await;
        }
        removed
    }

    /// Records the outcome of a removal, and returns whether it took place. A client may have come first.
    fn count(
        &mut self,
        tree: &Tree<'_>,
        path: &VPath,
        outcome: Result<(), FileError>,
        counts: RetentionCounts,
    ) -> bool {
        match &outcome {
            Ok(()) => self.found.counts += counts,
            Err(FileError::NotFound | FileError::Storage(VfsError::NotEmpty | VfsError::BeingWritten)) => {}
            Err(error) => self.problem(&tree.client_path(path).to_log_string(), error),
        }
        outcome.is_ok()
    }

    fn proceed(&self) -> ControlFlow<()> {
        match self.mode {
            Mode::Probe if self.found.counts != RetentionCounts::default() => Break(()),
            Mode::Remove(session) if !remove::is_current(session, self.user) => Break(()),
            _ => Continue(()),
        }
    }

    fn problem(&mut self, path: &str, why: impl Display) {
        self.found.problem.get_or_insert_with(|| format!("{path}: {why}"));
    }

    fn skip(&mut self, path: &str, why: &str) {
        if self.found.skipped.len() < MAX_LISTED_SKIPS {
            self.found.skipped.push(format!("{path}: {why}"));
        }
    }
}
