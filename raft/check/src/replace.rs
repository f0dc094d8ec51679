//! A model of an upload over a stored file that is cut and resumed, while its user downloads that name (protocol rules
//! 11.3 to 11.10 and 16.3).
//!
//! OPEN calls the real table, and the model implements the other rules itself. A file is a list of blocks. The
//! client may be cut at any step, and the node may notice that much later, or die. So an earlier attempt may still
//! write or publish beside the retry. The retry's node may not have applied the notes yet.
//!
//! Other programs use the storage too. A collector takes the new file away, and a writer reuses a draft's inode number.

mod client;
mod others;
mod reader;
mod server;
mod variant;

use stateright::{Model, Property};

pub use self::client::Uploader;
use self::client::{Client, Shown};
pub use self::reader::Downloader;
use self::reader::Reader;
use self::server::{FileId, Note, NoteState, Upload};
pub use self::variant::Variant;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Block {
    Old,
    New(usize),
    Hole,
}

const NEW: [Block; 3] = [Block::New(0), Block::New(1), Block::New(2)];

/// A state of the model.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ModelState {
    /// The file at the name. It is empty if the name is free.
    stored: Vec<Block>,
    stored_id: FileId,
    /// Whether the storage can tell a file from a later one with the same inode number.
    has_identities: bool,
    /// The file whose CLOSE the client has got an OK for.
    acknowledged: Option<FileId>,
    is_collected: bool,
    /// The notes of the name, oldest first.
    notes: Vec<Note>,
    /// The running uploads. Each is named by the number of its attempt.
    uploads: Vec<Upload>,
    client: Client,
    /// The number of the client's attempt, from 0.
    attempt: usize,
    /// What the client's session remembers of the size that it gave.
    shown: Option<Shown>,
    /// Whether the session's node has yet to apply the notes.
    is_lagging: bool,
    /// Whether the client acts on a size that its session could not check. Only the joining of versions is then
    /// excluded.
    is_unguarded: bool,
    /// The running upload that other sessions count as cut.
    stalled: Option<usize>,
    has_resumed: bool,
    reader: Reader,
}

/// A step of the model. A number names an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Client,
    Cut,
    /// The client is cut, and retries in an old session whose node lags.
    CutAndLag,
    GiveUp,
    Reader,
    Checkpoint(usize),
    Publish(usize),
    /// The node sees the cut, or dies.
    End(usize),
    /// The upload's client stalls, or sends something again.
    Stall(usize),
    Fail(usize),
    DropPart,
    Expire,
    /// The command that ends a published upload's note is applied.
    Forget(usize),
    /// The node dies before it has sent that command.
    LoseForget(usize),
    Collect,
    ReuseInode,
}

/// The model of resuming an interrupted replacement, with the parameters of one search.
pub struct ReplaceModel {
    pub variant: Variant,
    pub uploader: Uploader,
    pub downloader: Option<Downloader>,
    /// The number of times that the client may be cut.
    pub cuts: usize,
}

impl Model for ReplaceModel {
    type State = ModelState;
    type Action = Step;

    /// The old file is shorter than the new one, as long, or longer.
    fn init_states(&self) -> Vec<ModelState> {
        let mut states = Vec::new();
        for client in [Client::Starting, Client::StartingOverlay] {
            for has_identities in [false, true] {
                states.extend((1..=4).map(|size| ModelState {
                    stored: vec![Block::Old; size],
                    has_identities,
                    client,
                    ..ModelState::default()
                }));
            }
        }
        states
    }

    fn actions(&self, s: &ModelState, steps: &mut Vec<Step>) {
        use Step::*;
        steps.extend([Client, Cut, CutAndLag, GiveUp, Reader, DropPart, Expire, Collect, ReuseInode]);
        steps.extend(s.notes.iter().flat_map(|note| [Forget(note.id), LoseForget(note.id)]));
        steps.extend(
            s.uploads.iter().flat_map(|upload| [Checkpoint, Publish, End, Stall, Fail].map(|step| step(upload.id))),
        );
    }

    fn next_state(&self, s: &ModelState, step: Step) -> Option<ModelState> {
        let mut s = s.clone();
        match step {
            Step::Client => s.client = self.client(&mut s)?,
            Step::Cut | Step::CutAndLag if s.client.is_connected() && s.attempt < self.cuts => {
                (s.client, s.attempt, s.is_lagging) = (Client::Retrying, s.attempt + 1, step == Step::CutAndLag);
            }
            Step::GiveUp if s.client == Client::Retrying => s.client = Client::Failed,
            Step::Reader => s.reader = self.reader(&s)?,
            Step::Checkpoint(id) => self.checkpoint(&mut s, id)?,
            Step::Publish(id) => self.publish(&mut s, id)?,
            Step::End(id) if id != s.attempt || !s.client.is_connected() => s.end(id, false),
            Step::Stall(id) => s.toggle_stall(id)?,
            Step::Fail(id) if id != s.attempt => s.end(id, true),
            Step::DropPart => self.drop_part(&mut s)?,
            Step::Expire if s.client == Client::Failed && s.uploads.is_empty() => s.notes.clear(),
            Step::Forget(id) if s.awaits_forget(id) => s.notes.retain(|note| note.id != id),
            Step::LoseForget(id) if s.awaits_forget(id) => s.note(id)?.state = NoteState::Interrupted(Vec::new()),
            Step::Collect => s.collect()?,
            Step::ReuseInode => self.reuse_inode(&mut s)?,
            _ => return None,
        }
        s.stalled =
            s.stalled.filter(|id| s.notes.iter().any(|note| note.id == *id && note.state == NoteState::Running));
        Some(s)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("no resume joins two versions", |_, s: &ModelState| {
                !s.stored.contains(&Block::Old) || s.stored.iter().all(|block| *block == Block::Old)
            }),
            Property::always("the name holds a whole file", |_, s: &ModelState| {
                s.is_unguarded || s.has_new_file() || s.stored.contains(&Block::Old)
            }),
            Property::always("success means the new file", |_, s: &ModelState| {
                s.is_unguarded || s.client != Client::Succeeded || s.has_new_file()
            }),
            Property::always("an acknowledged file can be extended", |_, s: &ModelState| {
                s.acknowledged != Some(s.stored_id) || s.last_note().is_none()
            }),
            Property::sometimes("a note outlives its acknowledged upload", |_, s: &ModelState| {
                s.acknowledged.is_some() && s.notes.iter().any(|note| note.state != NoteState::Running)
            }),
            Property::always("a whole upload is never refused", |model: &Self, s: &ModelState| {
                let next = matches!(s.client, Client::Told(_)).then(|| model.client(&mut s.clone())).flatten();
                model.uploader != Uploader::Scp || next != Some(Client::Failed)
            }),
            Property::always("a download that succeeds is whole", |_, s: &ModelState| s.reader != Reader::Wrong),
            Property::sometimes("the reader gets the old file beside a note", |model: &Self, s: &ModelState| {
                model.downloader.is_none() || s.reader == Reader::Right { is_beside_note: true }
            }),
            Property::sometimes("a part is resumed", |model: &Self, s: &ModelState| {
                model.uploader == Uploader::Script || (s.client == Client::Succeeded && s.has_resumed)
            }),
        ]
    }
}
