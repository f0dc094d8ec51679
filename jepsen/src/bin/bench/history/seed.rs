//! Gives a node a long history, by applying file events to its backup and restoring that.

use std::time::Duration;

use anyhow::Result;
use flotilla_api::backup::file;
use flotilla_archive::{ChainedEvent, DAY_MS, Store};
use flotilla_jepsen::lab::Lab;
use flotilla_model::command::{FileReport, FilesCommand};
use flotilla_model::*;

const USERS: u64 = 200;
const DAYS: u64 = 365;
const BATCH_EVENTS: u64 = 100;

pub fn username(file: u64) -> String {
    format!("partner-{:04}", file % USERS)
}

pub fn file_name(file: u64) -> String {
    format!("invoice-{file:08}.csv")
}

/// Restarts the lab's only node with `events` further events, spread over a year. Returns the time of the first.
pub async fn restore_with_events(lab: &mut Lab, events: u64) -> Result<u64> {
    lab.shell("flotilla backup save empty.backup").await?;
    lab.stop(1).await?;
    let mut saved = file::open(&lab.folder().join("empty.backup"), None)?;
    let chunks: Result<Vec<_>> = std::iter::from_fn(|| saved.chunk().transpose()).collect();
    let (mut state, first_time) = (State::from_snapshot(chunks?)?, saved.manifest.saved_at);
    let (store, mut archived) = (Store::open(&lab.folder().join("history")), 0);
    apply(&mut state, Command::RaiseFeatureLevel(level::FEATURE_LEVEL), first_time)?;
    for first in (0..events).step_by(BATCH_EVENTS as usize) {
        apply_batch(&mut state, first, first_time + DAYS * DAY_MS / events * first)?;
        if state.last_event_number() - archived > 9_000 {
            let new = state.events_after(archived)?.cloned();
            store.append(&Vec::from_iter(
                new.map(|event| ChainedEvent { previous: state.event_hash(event.number - 1), event }),
            ))?;
            archived = state.last_event_number();
        }
    }
    let manifest =
        file::Manifest { log_index: state.applied_index(), state_hash: hex::encode(state.hash()), ..saved.manifest };
    let mut full = file::Writer::new(file::create(&lab.folder().join("full.backup"))?, manifest, None)?;
    state.to_snapshot().try_for_each(|chunk| full.chunk(&chunk))?;
    full.finish()?;
    lab.shell(
        "rm -r node1/data $FILES/.flotilla; sed -i /^cluster_id/d node1/flotilla.toml
        flotilla backup restore full.backup --config node1/flotilla.toml; mv -T history node1/data/history",
    )
    .await?;
    lab.restart(1).await?;
    lab.until_ready(Duration::from_secs(30)).await?;
    Ok(first_time)
}

/// Applies the uploads of one batch of files, numbered from `first`.
fn apply_batch(state: &mut State, first: u64, at_ms: u64) -> Result<()> {
    let (node, epoch) = (NodeId(1), Epoch(1_000_000));
    let report = |file: u64| {
        let event = FileEvent {
            verb: FileVerb::Upload,
            status: FileStatus::Ok,
            session: SessionId { node, epoch, number: file },
            username: Username::parse(&username(file))?,
            role: None,
            address: format!("198.51.100.{}", file % USERS),
            protocol: "SFTP".into(),
            home: Root::new(StorageName::parse("files")?, &username(file))?,
            path: format!("/outbox/{}", file_name(file)).into(),
            target: Vec::new(),
            command: String::new(),
            size: 100_000,
            elapsed_ms: 200,
            at_ms,
            mounts: Vec::new(),
        };
        Ok(FileReport { event, details: Vec::new(), owes_action: false })
    };
    let reports = (first..first + BATCH_EVENTS).map(report).collect::<Result<_>>()?;
    let command = Command::Files(FilesCommand::Record { batch: BatchId { node, epoch, sequence: first }, reports });
    apply(state, command, at_ms)
}

fn apply(state: &mut State, command: Command, at_ms: u64) -> Result<()> {
    let commands = vec![Envelope { id: CommandId::Unnumbered, actor: "node 1".into(), command }];
    state
        .apply(state.applied_index() + 1, &Entry { time: state.time(), wall: WallTime(at_ms), commands })
        .replies
        .remove(0)?;
    Ok(())
}
