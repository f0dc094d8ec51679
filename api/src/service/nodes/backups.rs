//! A consistent snapshot of the replicated state and its history, for backups, and the operator's consent after a
//! restore.

use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::{History, Page, Search};
use flotilla_cluster::Cluster;
use flotilla_model::command::Note;
use flotilla_model::{Command, CommandId, State};
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::save_backup_response::Part;
use tokio::sync::{mpsc, oneshot};

use crate::access::Verb;
use crate::backup::file::{Manifest, Writer};
use crate::backup::history::{self, HistoryReader};
use crate::backup::seal::BackupKey;
use crate::clock::wall_ms;
use crate::error::ApiError;
use crate::service::request::download::Download;
use crate::service::{Caller, Service};

const RECORD_TIMEOUT: Duration = Duration::from_secs(10);

/// A backup that is ready to be sent.
pub struct Backup {
    pub state: Arc<State>,
    /// The pages of the history, if it was requested.
    pages: Option<mpsc::Receiver<Page>>,
    /// Tells that the last part was sent.
    sent: oneshot::Sender<()>,
}

impl Service {
    /// Returns a snapshot of the replicated state to back up. It includes every change acknowledged before this call.
    pub async fn backup(&self, caller: &Caller, with_history: bool) -> Result<Backup, ApiError> {
        caller.authorize(Verb::SaveBackup)?;
        let state = self.state(false).await?;
        tracing::info!(
            sender = "backup",
            caller = caller.name,
            log_index = state.applied_index(),
            with_history,
            "a backup was begun"
        );

        let (sent, is_sent) = oneshot::channel();
        // Below the floor, an old member may be unable to read `BackupSaved`, and would stop.
        if !state.is_below_floor() {
            tokio::spawn(record_time(Arc::clone(&self.cluster), is_sent));
        }
        Ok(Backup { pages: with_history.then(|| read_pages(self.history.clone(), Arc::clone(&state))), state, sent })
    }

    /// Lets a restored cluster remove files by itself (protocol rule 12.10).
    pub async fn allow_removals(&self, caller: &Caller) -> Result<(), ApiError> {
        caller.authorize(Verb::AllowRemovals)?;
        if self.state(false).await?.removals_are_stopped() {
            self.change(caller, None, Command::Note(Note::RemovalsAllowed)).await?;
        }
        Ok(())
    }

    /// Returns whether this node knows that a restore has stopped removals.
    pub fn removals_are_stopped(&self, caller: &Caller) -> Result<bool, ApiError> {
        caller.authorize(Verb::GetStatus)?;
        Ok(self.local_state().removals_are_stopped())
    }

    /// Returns the file that `flotilla backup save` writes, encrypted if a key is given.
    pub async fn backup_file(
        &self,
        caller: &Caller,
        with_history: bool,
        key: Option<BackupKey>,
    ) -> Result<Download, ApiError> {
        let backup = self.backup(caller, with_history).await?;
        Ok(Download::written_by(backup.state.applied_index(), move |out| {
            backup.write_file(out, key.as_ref()).inspect_err(|error| {
                tracing::warn!(sender = "backup", error = format!("{error:#}"), "a backup was not completed");
            })
        }))
    }
}

impl Backup {
    fn write_file(self, out: impl Write, key: Option<&BackupKey>) -> anyhow::Result<()> {
        let mut writer = Writer::new(out, Manifest::from(&self.manifest()), key)?;
        self.send(|part| match part {
            Part::Chunk(chunk) => writer.chunk(&chunk),
            Part::History(chunk) => writer.history_chunk(&chunk),
            Part::Manifest(_) | Part::End(_) => Ok(()),
        })?;
        writer.finish().map(drop)
    }

    /// Describes the backup as taken now.
    pub(crate) fn manifest(&self) -> v1::BackupManifest {
        let state = &self.state;
        v1::BackupManifest {
            cluster_id: state.settings().map(|settings| settings.cluster_id.clone()).unwrap_or_default(),
            log_index: state.applied_index(),
            state_hash: state.hash().to_vec(),
            saved_at: wall_ms(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            users: state.user_count() as u64,
            secrets: state.secrets().map(|secret| secret.name.clone()).collect(),
            with_history: self.pages.is_some(),
        }
    }

    /// Passes each part after the manifest to `send`. It blocks. The history is checked as a restore checks it, so that
    /// a backup that could not be restored fails now.
    pub(crate) fn send(mut self, send: impl FnMut(Part) -> anyhow::Result<()>) -> anyhow::Result<()> {
        self.send_parts(send)?;
        let _ = self.sent.send(());
        Ok(())
    }

    fn send_parts(&mut self, mut send: impl FnMut(Part) -> anyhow::Result<()>) -> anyhow::Result<()> {
        let mut end = v1::BackupEnd::default();
        let mut counted = |chunk: Vec<u8>| {
            (end.chunks, end.bytes) = (end.chunks + 1, end.bytes + chunk.len() as u64);
            chunk
        };
        for chunk in self.state.to_snapshot() {
            send(Part::Chunk(counted(chunk)))?;
        }
        let Some(mut pages) = self.pages.take() else { return send(Part::End(end)) };
        let mut reader = HistoryReader::new(&self.state);
        while let Some(page) = pages.blocking_recv() {
            anyhow::ensure!(
                !page.is_worth_retry,
                "the history is incomplete, because an archive does not answer: try again"
            );
            for chunk in history::encode(&page.events) {
                reader.chunk(&chunk)?;
                send(Part::History(counted(chunk)))?;
            }
        }
        let coverage = reader.finish()?;
        for (first, last) in coverage.missing.into_iter().map(|gap| gap.into_inner()) {
            tracing::warn!(sender = "backup", first, last, "the backup lacks events that no reachable node has");
            end.missing.push(v1::BackupGap { first, last });
        }
        send(Part::End(v1::BackupEnd { events: coverage.events, ..end }))
    }
}

/// Records the time of a backup in the state, if it is sent to its end.
async fn record_time(cluster: Arc<dyn Cluster>, is_sent: oneshot::Receiver<()>) {
    if is_sent.await.is_ok()
        && let Err(error) = cluster.submit(CommandId::Unnumbered, "backup", Command::BackupSaved, RECORD_TIMEOUT).await
    {
        tracing::warn!(sender = "backup", %error, "the time of a backup was not recorded");
    }
}

/// Reads the history up to the state's last event, one page ahead of the receiver, until that is dropped.
fn read_pages(history: History, state: Arc<State>) -> mpsc::Receiver<Page> {
    let (sender, pages) = mpsc::channel(1);
    tokio::spawn(async move {
        let mut rest = 1..=state.last_event_number();
        while !rest.is_empty()
            && let Ok(slot) = sender.reserve().await
        {
            let page = history.search(&state, Search::of(rest)).await;
            rest = page.rest.clone();
            slot.send(page);
        }
    });
    pages
}
