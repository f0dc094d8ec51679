//! A model of an upload that overwrites a file, is interrupted, and resumes from the size that the server reports
//! (protocol rules 11.7 to 11.9).
//!
//! The model implements the protocol's rules itself, without calling the real code. A file is a list of blocks. The
//! client may disconnect at any step, and the node may notice that much later, or die. Reads of the replicated state
//! are never stale here, which also holds for a real session that has just begun.

use stateright::{Model, Property};

/// Selects the protocol to model-check: the real one, or a mutant that omits one rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    Product,
    /// OPEN is answered before the Raft log has recorded the upload as resumable.
    NotesLate,
    /// The record of an interrupted upload is deleted when its partial file is evicted or cannot be kept.
    ForgetsWithPart,
    ForgetsBeforePublish,
    /// The upload's recorded resume offset is not reset before the new and the old file swap places. A client could
    /// then resume on the old file's data.
    PublishesWithLength,
    /// OPEN without TRUNC resumes a partial upload, even if its length differs from the size that was reported to the
    /// client.
    IgnoresShownSize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Block {
    Old,
    New(usize),
}

const NEW: [Block; 3] = [Block::New(0), Block::New(1), Block::New(2)];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Client {
    Starting,
    Writing { offset: usize },
    Reconnecting,
    Shown { size: usize, is_part: bool },
    Succeeded,
    Failed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Writer {
    Staging,
    Closing,
    Published,
}

/// A state of the model.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ModelState {
    stored: Vec<Block>,
    /// The content of the upload's temporary file, whether the upload is running or interrupted.
    staged: Vec<Block>,
    noted_length: Option<usize>,
    writer: Option<Writer>,
    client: Client,
    has_resumed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Client,
    Disconnect,
    Checkpoint,
    Publish,
    EndWriter,
    DropPart,
}

/// The model of resuming an interrupted overwrite, with the parameters of one search.
pub struct ReplaceModel {
    pub variant: Variant,
    pub old_size: usize,
}

impl ReplaceModel {
    fn client(&self, s: &mut ModelState) -> Option<Client> {
        let part = s.noted_length.filter(|_| s.writer.is_none());
        Some(match s.client {
            Client::Starting => {
                (s.writer, s.noted_length) = (Some(Writer::Staging), (self.variant != Variant::NotesLate).then_some(0));
                Client::Writing { offset: 0 }
            }
            Client::Writing { offset } if offset < NEW.len() => {
                s.staged.push(NEW[offset]);
                Client::Writing { offset: offset + 1 }
            }
            Client::Writing { .. } if s.writer == Some(Writer::Staging) => {
                s.noted_length = match self.variant {
                    Variant::ForgetsBeforePublish => None,
                    Variant::PublishesWithLength => s.noted_length,
                    _ => s.noted_length.map(|_| 0),
                };
                s.writer = Some(Writer::Closing);
                s.client
            }
            Client::Reconnecting => Client::Shown { size: part.unwrap_or(s.stored.len()), is_part: part.is_some() },
            Client::Shown { size, is_part } => self.resume(s, size, is_part),
            _ => return None,
        })
    }

    fn resume(&self, s: &mut ModelState, size: usize, is_part: bool) -> Client {
        let fits = |length| (is_part && length == size) || self.variant == Variant::IgnoresShownSize;
        match s.noted_length {
            Some(length) if s.writer.is_none() && fits(length) => {
                s.staged.truncate(length);
                (s.writer, s.has_resumed) = (Some(Writer::Staging), length > 0);
                Client::Writing { offset: size }
            }
            None if !is_part && size == s.stored.len() => {
                s.stored.extend(NEW.iter().skip(size));
                Client::Succeeded
            }
            _ => Client::Failed,
        }
    }
}

impl Model for ReplaceModel {
    type State = ModelState;
    type Action = Step;

    fn init_states(&self) -> Vec<ModelState> {
        let stored = vec![Block::Old; self.old_size];
        vec![ModelState {
            stored,
            staged: Vec::new(),
            noted_length: None,
            writer: None,
            client: Client::Starting,
            has_resumed: false,
        }]
    }

    fn actions(&self, _: &ModelState, steps: &mut Vec<Step>) {
        steps.extend([
            Step::Client,
            Step::Disconnect,
            Step::Checkpoint,
            Step::Publish,
            Step::EndWriter,
            Step::DropPart,
        ]);
    }

    fn next_state(&self, s: &ModelState, step: Step) -> Option<ModelState> {
        let (mut s, is_connected) = (s.clone(), matches!(s.client, Client::Writing { .. }));
        match (step, s.writer) {
            (Step::Client, _) => s.client = self.client(&mut s)?,
            (Step::Disconnect, _) if is_connected => s.client = Client::Reconnecting,
            (Step::Checkpoint, Some(Writer::Staging)) => s.noted_length = Some(s.staged.len().saturating_sub(1)),
            (Step::Publish, Some(Writer::Closing)) => {
                std::mem::swap(&mut s.stored, &mut s.staged);
                s.writer = Some(Writer::Published);
            }
            (Step::Publish, Some(Writer::Published)) => {
                (s.writer, s.noted_length) = (None, None);
                s.client = if is_connected { Client::Succeeded } else { s.client };
            }
            (Step::EndWriter, Some(_)) if !is_connected => s.writer = None,
            (Step::DropPart, None) => {
                s.noted_length = s.noted_length.filter(|_| self.variant != Variant::ForgetsWithPart).map(|_| 0)
            }
            _ => return None,
        }
        Some(s)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("success means the new file", |_, s: &ModelState| {
                s.client != Client::Succeeded || s.stored == NEW
            }),
            Property::always("the name holds a whole file", |model: &Self, s: &ModelState| {
                s.stored == NEW || s.stored == vec![Block::Old; model.old_size]
            }),
            Property::sometimes("a part is resumed", |_, s: &ModelState| {
                s.client == Client::Succeeded && s.has_resumed
            }),
        ]
    }
}
