//! Finds a user's files that match an automation and have no job, for `automation run` and after a node's death.
//!
//! The search compares no contents, so a new automation also delivers the files that its target has already. The
//! history proves only copies and calls, so `automation run` repeats the mails of an automation that only mails.

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use flotilla_model::command::{FileReport, FileStep};
use flotilla_model::event::Detail;
use flotilla_model::{
    Automation, Epoch, FileEvent, FilePlace, FileStatus, FileVerb, GroupSpec, JobState, Loss, Mount, PendingFile,
    Queue, Root, SessionId, State, UploadMode, User, folder_key,
};
use flotilla_vfs::{FileStat, VfsResult, split_side_name};

use super::order::folders_above;
use super::user_folder::UserFolder;
use crate::events::file_trail::{MAX_NEIGHBOURS, periods_in_doubt, seconds_between};
use crate::events::folder_trail::{FolderTrail, PastDelivery};
use crate::rules::patterns::path_below;
use crate::rules::wall_time;
use crate::session::mount::{is_jobs_side_name, pending_files_at};
use crate::session::reporting::announcements::can_list;
use crate::session::reporting::file_search::{find_files, version_of};
use crate::storages::breaks::is_older;
use crate::{Core, VPath};

pub struct ExistingFile {
    /// What queues its job.
    pub report: FileReport,
    pub standing: Standing,
    /// Whether an event has recorded this very file.
    pub is_recorded: bool,
    /// Whether a restore or a copy of the storage may hide a delivery of it.
    pub may_repeat: bool,
    /// Whether a dismissed job may have made its copy already, but not its move.
    pub may_have_copy: bool,
    /// Its place among the waiting jobs of its folder, unless it goes last.
    pub rank: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standing {
    /// The history shows no delivery of it.
    Undelivered,
    /// Its copy or move was given up.
    GivenUp,
    Delivered,
    /// The history cannot show whether it was delivered.
    Unknown,
    /// Its last upload has failed and has left it as it is, or that upload still runs.
    Unfinished,
    /// A node has died while the user may have been writing it in place.
    InDoubt,
    /// Other selected users see it too, and the history does not show that this user has sent it.
    Shared,
    /// It is an earlier version under its side name, and its job is lost.
    SetAside,
}

/// A version that was kept for a given-up job after the backup of a restored cluster.
pub struct KeptVersion {
    pub job: u64,
    /// The step that records it as kept.
    pub step: FileStep,
    /// The path that it had in the user's view.
    pub path: Vec<u8>,
    pub size: u64,
}

#[derive(Default)]
pub struct ExistingFiles {
    /// The files in the order of their arrival.
    pub files: Vec<ExistingFile>,
    pub kept: Vec<KeptVersion>,
    /// Whether a folder has more files than one search returns.
    pub is_cut_short: bool,
}

impl Core {
    /// Lists the user's files that match an automation, apart from those whose job is pending.
    pub async fn existing_files(&self, automation: &Automation, user: &User) -> VfsResult<ExistingFiles> {
        let state = self.services.cluster.state();
        let spec = &automation.spec;

        let mut targets = Vec::from_iter(state.targets_of(user, automation).into_iter().map(|place| place.root));
        let mut found = Vec::new();
        let mut is_cut_short = false;
        for (at, (mount, top)) in folders_below(user, &spec.path).into_iter().enumerate() {
            let Some(folder) = UserFolder::open(&self.services, user, mount).await? else { continue };
            if at == 0 {
                // A target around the filter's folder holds new files too.
                targets.retain(|root| !holds(root, &folder.location, &top));
            }

            let is_wanted = |path: &VPath| {
                let shown = folder.client_path(path);
                let is_covered = user.rules.mount_of(&shown).map(|(covering, _)| covering) != mount;

                // A version that the state knows as kept goes by its side name, which matches nothing.
                let is_kept = is_jobs_side_name(&state, &folder.location, path);
                let is_known = is_kept && unlogged_keeper(&state, automation, &folder, path).is_none();
                let former = if is_known { None } else { former_path(path) };
                let meant = former.map_or_else(|| shown.clone(), |former| folder.client_path(&former));
                let matches = spec.path_mismatch(&meant).is_none();

                let is_delivered = spec.is_in_own_target(&user.username, &shown)
                    || targets.iter().any(|root| holds(root, &folder.location, path));
                let job = job_at(&state, automation, &folder, path);
                matches && !is_covered && !is_delivered && job != Some(JobState::Pending)
            };

            let searched = find_files(&folder.root, &top, &|within| folder.guard(within), &is_wanted).await?;
            is_cut_short |= searched.is_cut_short;
            found.push((folder, searched.files));
        }
        if found.iter().all(|(_, files)| files.is_empty()) {
            return Ok(ExistingFiles { is_cut_short, ..ExistingFiles::default() });
        }

        let trail = FolderTrail::read(&self.services.history(), &state, user, spec.path.as_bytes()).await;
        let waiting = waiting_jobs(&state, automation, user, &trail);

        let mut ranked = Vec::new();
        let mut kept = Vec::new();
        for (folder, files) in &found {
            let shared = shared_roots(&state, automation, user, &folder.location);
            let doubts = self.doubts_of_direct_writers(&state, user, &folder.location).await;
            for (path, file) in files.iter().filter(|(_, file)| file.size >= spec.min_size) {
                let keeper = unlogged_keeper(&state, automation, folder, path);
                if let Some(row) = keeper.filter(|row| row.version.size == file.size) {
                    let step = keep_step(&row, (path, file), files);
                    let former = former_path(path).expect("a kept version has a side name");
                    kept.push(KeptVersion { job: row.job, step, path: folder.client_path(&former), size: file.size });
                    continue;
                }

                let shown = folder.client_path(path);
                let is_recorded = trail.has_recorded(&shown, &folder.location, file);

                // A tenant, and a mail to the user, must not learn the names in a drop box.
                let needs_listing = spec.owner.is_some() && folder.mount.is_some() || spec.mails_user();
                if needs_listing && !is_recorded && !can_list(&state, user, &shown) {
                    continue;
                }

                let has_job = job_at(&state, automation, folder, path).is_some();
                let standing = if trail.may_be_delivered(automation, &shown, &folder.location, file, has_job) {
                    Standing::Unknown
                } else if has_job {
                    Standing::GivenUp
                } else if !is_recorded && shared.iter().any(|root| holds(root, &folder.location, path)) {
                    Standing::Shared
                } else if former_path(path).is_some() {
                    Standing::SetAside
                } else if trail.is_unfinished(&shown, file) {
                    Standing::Unfinished
                } else if !is_recorded && doubts.iter().any(|seconds| is_changed_within(file, seconds)) {
                    Standing::InDoubt
                } else if spec.move_to.is_some() {
                    Standing::Undelivered
                } else {
                    match trail.delivery(automation, &shown, &folder.location, file) {
                        PastDelivery::Done => Standing::Delivered,
                        PastDelivery::NotDone => Standing::Undelivered,
                        PastDelivery::Unknown => Standing::Unknown,
                    }
                };
                let may_repeat = may_hide_delivery(&state, automation, &folder.location, file);
                let may_have_copy = spec.copy_to.is_some()
                    && !has_job
                    && trail.may_have_copy(automation, &shown, &folder.location, file);

                // A file without an event has come after the backup of a restored cluster, or from another program.
                let arrival = if is_recorded { trail.arrival_at(&shown) } else { None };
                let rank = arrival.or_else(|| rank_by_time(&waiting, &shown, file));
                let order = (rank.unwrap_or(u64::MAX), file.ctime, shown.clone());

                let report = self.report_of(user, folder, shown, file);
                ranked.push((order, ExistingFile { report, standing, is_recorded, may_repeat, may_have_copy, rank }));
            }
        }

        ranked.sort_by(|(one, _), (other, _)| one.cmp(other));
        Ok(ExistingFiles { files: ranked.into_iter().map(|(_, file)| file).collect(), kept, is_cut_short })
    }

    /// Returns the periods in which a node's death or a restore may have left half a file in a folder, without an event.
    async fn doubts_of_direct_writers(
        &self,
        state: &Arc<State>,
        user: &User,
        location: &Root,
    ) -> Vec<RangeInclusive<i64>> {
        let place = self.upload_place(self.storage_of(location));
        let mut writers = vec![user];
        for other in state.users_near(location).take(MAX_NEIGHBOURS) {
            if other.username != user.username && state.places_of(other).iter().any(|own| own.overlaps(location)) {
                writers.push(other);
            }
        }

        let mut periods = Vec::new();
        for writer in writers {
            let is_direct = place.mode(&writer.rules) == UploadMode::Direct;
            if place.has_versions || (!is_direct && writer.rules.upload_mode.is_empty()) {
                continue;
            }

            // An operator is likely to choose another mode after just such a death.
            let changed = last_change_seconds(state, writer);
            let mut of_writer = periods_in_doubt(&self.services.history(), state, writer).await;
            of_writer.extend(state.lost_periods().map(|lost| seconds_between(lost.from, lost.until)));
            periods.extend(of_writer.into_iter().filter(|period| is_direct || changed >= *period.start()));
        }
        periods
    }

    fn report_of(&self, user: &User, folder: &UserFolder, path: Vec<u8>, file: &FileStat) -> FileReport {
        let event = FileEvent {
            verb: FileVerb::Upload,
            status: FileStatus::Ok,
            session: SessionId { node: self.services.cluster.node(), epoch: Epoch(0), number: 0 },
            username: user.username.clone(),
            role: user.role.clone(),
            address: String::new(),
            protocol: String::new(),
            home: user.home.clone(),
            mounts: Vec::from_iter(folder.mount.clone()),
            path,
            target: Vec::new(),
            command: String::new(),
            size: file.size,
            elapsed_ms: 0,
            at_ms: wall_time().0,
        };
        FileReport { event, details: vec![Detail::Version(version_of(file, false))], owes_action: false }
    }
}

/// Returns whether the automation may have delivered a file before the last break of its storage. A move would have
/// taken the file away.
fn may_hide_delivery(state: &State, automation: &Automation, root: &Root, file: &FileStat) -> bool {
    let mut breaks = state.last_copy(&root.storage).into_iter().chain(state.last_loss());
    automation.spec.move_to.is_none()
        && breaks.any(|last| automation.created_at < last.wall.0 && is_older(file, last.wall))
}

/// A copy of the storage retains only the time of the last write.
fn is_changed_within(file: &FileStat, seconds: &RangeInclusive<i64>) -> bool {
    seconds.contains(&file.ctime.0) || seconds.contains(&file.mtime.0)
}

/// Returns the Unix time of the last change of a user or one of its groups.
fn last_change_seconds(state: &State, user: &User) -> i64 {
    let groups = user.groups.iter().filter_map(|member| state.record::<GroupSpec>(&member.group));
    let changed_ms = groups.map(|group| group.updated_at).fold(user.updated_at, u64::max);
    (changed_ms / 1_000).cast_signed()
}

/// Returns the home and the mounts that hold files below a folder of the user's view, each with the path to search.
fn folders_below<'a>(user: &'a User, folder: &str) -> Vec<(Option<&'a Mount>, VPath)> {
    let (holding, within) = user.rules.mount_of(folder.as_bytes()).unzip();
    let within = within.unwrap_or(folder.trim_matches('/').as_bytes());
    let mut folders = vec![(holding, VPath::from_storage(within.to_vec()))];

    for mount in user.rules.mounts.iter().filter(|mount| Some(*mount) != holding) {
        if path_below(folder.as_bytes(), mount.virtual_path.as_bytes(), false).is_some() {
            folders.push((Some(mount), VPath::root()));
        }
    }
    folders
}

/// The waiting jobs of a user by their folders. Each has the wall time of its arrival in ms, and its rank.
type WaitingJobs = HashMap<u64, Vec<(i64, u64)>>;

/// Leaves out the jobs that are older than the trail, so that no file overtakes them.
fn waiting_jobs(state: &State, automation: &Automation, user: &User, trail: &FolderTrail) -> WaitingJobs {
    let mut jobs = WaitingJobs::new();

    for file in state.pending_files_of(&automation.id()).filter(|file| file.username == user.username) {
        // `queued_at` gives no wall time, because the log's time stands still while the cluster is down.
        if let Some(arrived_ms) = trail.time_of(file.job) {
            jobs.entry(file.folder).or_default().push((arrived_ms.cast_signed(), file.rank));
        }
    }
    jobs
}

/// Returns a rank before the waiting jobs that have arrived after a file without an event, in its folder or above it.
fn rank_by_time(waiting: &WaitingJobs, path: &[u8], file: &FileStat) -> Option<u64> {
    let changed_ms = file.ctime.0.saturating_mul(1_000).saturating_add(i64::from(file.ctime.1 / 1_000_000));
    let folders = folders_above(path).into_iter().chain([folder_key(path)]);
    let near = folders.filter_map(|folder| waiting.get(&folder)).flatten();

    let later = near.filter(|(arrived_ms, _)| *arrived_ms >= changed_ms);
    later.map(|(_, rank)| rank.saturating_sub(1)).min()
}

/// Returns the given-up job whose side name is at `path`, if the state does not know that its version was kept.
fn unlogged_keeper(
    state: &State,
    automation: &Automation,
    folder: &UserFolder,
    path: &VPath,
) -> Option<Arc<PendingFile>> {
    let (mark, _) = split_side_name(path.name())?;
    let mut rows = pending_files_at(state, &folder.location, path).into_iter();

    let row = rows.find(|row| row.id == automation.id() && row.side_mark() == mark)?;
    let is_given_up = state.has_job(&row.id, Queue::Files, JobState::GivenUp, row.job);
    (is_given_up && row.kept_as.is_none()).then_some(row)
}

/// Returns the step that records a kept version. `files` holds the file that now has its name, if any.
fn keep_step(row: &PendingFile, (side, kept): (&VPath, &FileStat), files: &[(VPath, FileStat)]) -> FileStep {
    let name = former_path(side);
    let named = files.iter().find(|(path, _)| Some(path) == name.as_ref()).map(|(_, file)| file);
    let is_version =
        |file: &FileStat| (file.inode.inode, file.size, file.mtime) == (row.version.inode, kept.size, kept.mtime);

    let loss = if named.is_some_and(is_version) { Loss::None } else { Loss::Content };
    FileStep::Keep { inode: kept.inode.inode, birth_ns: kept.inode.birth_ns, loss }
}

fn former_path(side: &VPath) -> Option<VPath> {
    split_side_name(side.name()).map(|(_, name)| side.parent().join(name))
}

/// Returns the state of the job that the file at a path has.
fn job_at(state: &Arc<State>, automation: &Automation, folder: &UserFolder, path: &VPath) -> Option<JobState> {
    let file = state.pending_file_at(&automation.id(), FilePlace::new(&folder.location, path.as_bytes()))?;
    let is_given_up = state.has_job(&file.id, Queue::Files, JobState::GivenUp, file.job);
    Some(if is_given_up { JobState::GivenUp } else { JobState::Pending })
}

/// Returns the folders at, around or inside `location` that other selected users can fill.
fn shared_roots(state: &State, automation: &Automation, user: &User, location: &Root) -> Vec<Root> {
    let mut roots = Vec::new();
    for (seen, other) in state.users_near(location).enumerate() {
        if seen == MAX_NEIGHBOURS {
            return vec![location.clone()];
        }
        if other.username == user.username || !automation.spec.selects(other) {
            continue;
        }

        let places = state.places_of(other).into_iter();
        let filled =
            places.filter(|place| place.has_own_files && place.filled_by.is_none() && place.overlaps(location));
        roots.extend(filled.map(|place| place.root));
    }
    roots
}

/// Returns whether `root` holds the file at `path` in `location`.
fn holds(root: &Root, location: &Root, path: &VPath) -> bool {
    let place = VPath::from_storage(location.path().into()).join(path.as_bytes());
    root.storage == location.storage && path_below(root.path().as_bytes(), place.as_bytes(), false).is_some()
}
