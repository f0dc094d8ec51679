//! A handle whose OPEN is decided again at its first change, because the offset tells a whole file from a resume
//! (protocol rule 11.5).

use std::sync::Arc;

use bytes::Bytes;
use flotilla_drafts::{Action, Draft, LastSize, NameState, Refusal, Start, decide, depends_on_start};
use flotilla_macros::async_impl;
use flotilla_vfs::{FileStat, SetStat};
use parking_lot::Mutex;
use tokio::sync::Mutex as AsyncMutex;

use super::open_draft;
use crate::files::{FileError, OpenFile, OpenFlags};
use crate::session::mount::Mount;
use crate::session::upload::{NO_EDITS, Opened};

enum Decision {
    Pending(NameState),
    Made,
    Refused(Refusal),
    /// The overlay or edit could not begin, for this reason.
    Failed(String),
}

struct FirstChange {
    mount: Mount,
    flags: OpenFlags,
    opened: Mutex<Opened>,
    decision: AsyncMutex<Decision>,
}

/// Returns the handle for the client. `name` is what its OPEN has found.
pub(super) async fn watch(
    mount: &Mount,
    opened: Opened,
    flags: OpenFlags,
    name: NameState,
) -> Result<Arc<dyn OpenFile>, FileError> {
    let action = decide(flags.into(), name, flags.start());
    let is_decided = flags.continues.is_some() || !depends_on_start(flags.into(), name);
    if is_decided && !matches!(action, Ok(Action::Append { .. })) {
        return Ok(opened.file());
    }

    let watched =
        FirstChange { mount: mount.clone(), flags, opened: opened.into(), decision: Decision::Pending(name).into() };
    if is_decided { watched.file_from(flags.start()).await } else { Ok(Arc::new(watched)) }
}

impl FirstChange {
    fn file(&self) -> Arc<dyn OpenFile> {
        self.opened.lock().file()
    }

    /// Returns the file to change, and makes the decision if this change is the first.
    async fn file_from(&self, start: Start) -> Result<Arc<dyn OpenFile>, FileError> {
        let mut decision = self.decision.lock().await;
        match &*decision {
            Decision::Pending(name) if start != Start::Unknown => {
                let action = decide(self.flags.into(), *name, start);
                let done = self.carry_out(action, start, self.continues(*name)).await;
                *decision = match (action, &done) {
                    (Err(refusal), _) => Decision::Refused(refusal),
                    (_, Err(failure)) => Decision::Failed(failure.to_string()),
                    (_, Ok(())) => Decision::Made,
                };
                done?;
            }
            Decision::Pending(_) | Decision::Made => {}
            Decision::Refused(refusal) => return Err((*refusal).into()),
            Decision::Failed(why) => return Err(FileError::UploadFailed(why.clone())),
        }
        Ok(self.file())
    }

    /// Returns whether the handle has made no change yet to the cut draft that it continues.
    async fn continues_unchanged(&self) -> bool {
        let Decision::Pending(name) = *self.decision.lock().await else { return false };
        self.continues(name)
    }

    /// Returns whether the OPEN has given the client a cut draft.
    fn continues(&self, name: NameState) -> bool {
        decide(self.flags.into(), name, Start::Unknown) == Ok(Action::Continue)
    }

    /// A job may set the size of a new file before it sends all of it. Its earlier attempt must not refuse that.
    async fn start_of_resize(&self, size: u64) -> Start {
        let Decision::Pending(name) = *self.decision.lock().await else { return Start::At(size) };

        let is_refused = decide(self.flags.into(), name, Start::At(size)).is_err();
        let may_start_anew = self.flags.create && decide(self.flags.into(), name, Start::At(0)) == Ok(Action::NewDraft);
        Start::At(if is_refused && may_start_anew { 0 } else { size })
    }

    /// Records that the client has asked for the size or the bytes, so that it knows what it continues.
    async fn note_look(&self) {
        if let Decision::Pending(name) = &mut *self.decision.lock().await
            && name.last_size == LastSize::None
            // paramiko asks before each append, which a restore would otherwise refuse for a day.
            && name.draft != Draft::Unknown
        {
            name.last_size = LastSize::Fits;
        }
    }

    /// Returns the cut draft for publishing. Another handle or a request by path may have finished it.
    async fn continued_draft(&self) -> Result<Arc<dyn OpenFile>, FileError> {
        let is_unfinished = matches!(&*self.opened.lock(), Opened::Upload(file) if file.upload.is_too_short());
        self.file_from(if is_unfinished { Start::Never } else { Start::Unknown }).await
    }

    /// A failure ends the handle like a cut, so that a part stays for a client that resumes rightly.
    async fn carry_out(&self, action: Result<Action, Refusal>, start: Start, has_part: bool) -> Result<(), FileError> {
        let done = match action {
            Ok(Action::Overlay { must_cover }) => {
                let opened = self.opened.lock().clone();
                let begun = Box::pin(open_draft::overlay(&self.mount, opened, self.flags, must_cover)).await;
                begun.map(|overlay| *self.opened.lock() = overlay)
            }
            Ok(Action::NewDraft) if has_part => {
                let opened = self.opened.lock().clone();
                Box::pin(opened.start_anew(&self.mount)).await
            }
            Ok(Action::Edit | Action::Append { .. }) if self.opened.lock().lacks_old_bytes() => Err(NO_EDITS),
            Ok(Action::Append { needs_same_file }) => {
                let opened = self.opened.lock().clone();
                let offset = if let Start::At(offset) | Start::Length(offset) = start { offset } else { 0 };
                let begun =
                    Box::pin(open_draft::append(&self.mount, opened, self.flags, offset, needs_same_file)).await;
                begun.map(|append| *self.opened.lock() = append)
            }
            Ok(_) => Ok(()),
            Err(refusal) => Err(refusal.into()),
        };

        if let Err(failure) = &done {
            self.note_interruption(&failure.to_string());
            self.abandon().await;
        }
        done
    }
}

#[async_impl]
impl OpenFile for FirstChange {
    fn read_now(&self, _offset: u64, _len: usize, _out: &mut Vec<u8>) -> Option<Result<usize, FileError>> {
        None
    }

    async fn read(&self, offset: u64, len: usize) -> Result<Bytes, FileError> {
        self.note_look().await;
        self.file_from(Start::Unknown).await?.read(offset, len).await
    }

    async fn write(&self, offset: u64, data: Bytes) -> Result<(), FileError> {
        let start = if data.is_empty() { Start::Unknown } else { Start::At(offset) };
        self.file_from(start).await?.write(offset, data).await
    }

    fn needs_ordered_writes(&self) -> bool {
        let is_decided = self.decision.try_lock().is_ok_and(|decision| matches!(*decision, Decision::Made));
        !is_decided || self.file().needs_ordered_writes()
    }

    async fn stat(&self) -> Result<FileStat, FileError> {
        self.note_look().await;
        self.file_from(Start::Unknown).await?.stat().await
    }

    async fn set_stat(&self, wanted: SetStat) -> Result<(), FileError> {
        let size = self.mount.session.effective_attributes(wanted).size;
        let start = match size {
            Some(size) => self.start_of_resize(size).await,
            None => Start::Unknown,
        };
        self.file_from(start).await?.set_stat(wanted).await
    }

    async fn sync(&self) -> Result<(), FileError> {
        if self.mount.edits_in_place() && self.continues_unchanged().await {
            return self.continued_draft().await?.sync().await;
        }
        self.file_from(Start::Unknown).await?.sync().await
    }

    async fn close(&self) -> Result<(), FileError> {
        if self.continues_unchanged().await {
            return self.continued_draft().await?.close().await;
        }
        self.file_from(Start::Never).await?.close().await
    }

    fn frees_room(&self) -> bool {
        self.file().frees_room()
    }

    fn note_interruption(&self, reason: &str) {
        self.file().note_interruption(reason);
    }

    async fn abandon(&self) {
        self.file().abandon().await;
    }
}
