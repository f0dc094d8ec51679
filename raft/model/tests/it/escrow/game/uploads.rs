//! Simulates a running process's sessions, uploads, file removals and waits for quota.

use flotilla_model::command::*;
use flotilla_model::*;
use flotilla_quota::{Action, ChargeAmount, Event, ProposalKind, QuotaEngine, Spender};

use super::super::process::*;
use super::Game;
use crate::world::*;

impl Game {
    pub(super) fn open(&mut self, process: &mut Process) {
        // The previous session's quota engine may still have a recall answer in flight.
        if !process.flights.is_empty() {
            return self.deliver(process);
        }
        process.commands += 1;
        let user = self.user_of(process);
        let command = self.world.open_command(user);
        if let Ok(CommandOutput::Opened { session }) = self.run(process.id(process.commands), command) {
            if self.rules.in_folder {
                self.enter(process, session);
            }
            process.view = self.world.state.clone();
            let incarnation = process.view.user(&name(user)).unwrap().incarnation;
            process.session = Some((session, Spender { username: name(user), incarnation }));
            (process.book, process.left) = (QuotaEngine::open(&self.row(), process.node, process.epoch), None);
            process.note(Event::Enter);
        }
    }

    pub(super) fn start_upload(&mut self, process: &mut Process) {
        if process.uploads.len() >= 3 {
            return;
        }
        let size = 1 + self.roll(16) as i64;
        let number = process.begin_upload();
        process.uploads.push(Upload { number, size, written: 0, stage: UploadStage::Running });
    }

    pub(super) fn write(&mut self, process: &mut Process) {
        if process.uploads.is_empty() {
            return;
        }
        let at = self.roll(process.uploads.len() as u64) as usize;
        let upload = &process.uploads[at];
        if upload.stage != UploadStage::Running {
            return;
        }
        if upload.written == upload.size {
            return self.publish(process, at);
        }
        let chunk = (1 + self.roll(5) as i64).min(upload.size - upload.written);
        let want = Amount::new(chunk, i64::from(process.uploads[at].written == 0));
        let (upload, spender) = (upload.number, &process.spender().clone());
        let actions = process.raise(upload, want);
        if !actions.contains(&Action::Charged) {
            process.uploads[at].stage = UploadStage::Asks(chunk);
            return self.tell(
                process,
                Event::Request { upload, want: ChargeAmount::More(want), spender, state: &process.view.clone() },
            );
        }
        process.uploads[at].written += chunk;
        if let Some(&Action::RunsLow(limits)) = actions.get(1) {
            self.tell(process, Event::Prefetch { spender, limits });
        }
    }

    pub(super) fn publish(&mut self, process: &mut Process, at: usize) {
        let upload = process.uploads.swap_remove(at);
        process.store(upload.number);
        self.seen.published += 1;
        if self.roll(3) == 0 {
            self.catch(process);
        }
        if self.rules.live {
            let (inode, folder) = (process.inode_of(upload.number), self.roll(2));
            self.folders.insert(inode, folder);
            self.files.insert(inode, upload.size);
            return;
        }
        self.files.insert(self.next_inode, upload.size);
        self.next_inode += 1;
    }

    pub(super) fn catch(&mut self, process: &mut Process) {
        if self.files.is_empty() {
            return;
        }
        let at = self.roll(self.files.len() as u64) as usize;
        let inode = *self.files.keys().nth(at).unwrap();
        let size = self.files.remove(&inode).unwrap();
        process.begun += 1;
        process.note(Event::Capture { token: process.begun, applied: process.view.applied_index() });
        process.caught.push(Caught { token: process.begun, inode, size });
        self.seen.replaced += 1;
    }

    pub(super) fn remove(&mut self, process: &mut Process) {
        if self.roll(3) == 0 {
            self.catch(process);
        }
    }

    pub(super) fn measure(&mut self, process: &mut Process) {
        let Some(file @ Caught { token, inode, size }) = process.caught.pop() else { return };
        let (amount, measured) = (Amount::new(size, 1), process.view.applied_index());
        let item = CreditItem { amount, inode: CreditedInode { inode, birth_ns: 1 }, measured };
        process.note(Event::Unlink(token));
        if process.open.contains_key(&inode) {
            process.held.push(file);
            process.note(Event::HoldCredit { token, item });
        } else {
            process.note(Event::Credit(item));
            process.note(Event::EndCapture(token));
        }
    }

    /// Discards an upload that was refused quota. One time in 20 it discards an upload in any stage instead, as if its
    /// client had given up.
    pub(super) fn discard(&mut self, process: &mut Process) {
        let given_up = self.roll(20) == 0;
        self.discard_one(process, |stage| given_up || stage == UploadStage::Refused);
    }

    pub(super) fn discard_one(&mut self, process: &mut Process, quits: impl Fn(UploadStage) -> bool) {
        if let Some(at) = process.uploads.iter().position(|upload| quits(upload.stage)) {
            let upload = process.uploads.swap_remove(at);
            self.tell(process, Event::End(upload.number));
        }
    }

    pub(super) fn wait_is_over(&mut self, process: &mut Process) {
        let time_over = self.roll(2) == 0;
        let waits =
            process.uploads.iter().map(|upload| upload.number).find(|upload| process.book().is_waiting(*upload));
        if let Some(upload) = waits {
            self.tell(process, Event::WaitExpired { upload, time_over, buffer_full: !time_over });
        }
    }

    pub(super) fn close(&mut self, process: &mut Process) {
        let quiet = process.uploads.is_empty()
            && process.caught.is_empty()
            && process.flights.is_empty()
            && process.open.is_empty()
            && process.writing.is_empty()
            && process.moving.is_empty();
        let Some(&(session, _)) = process.session.as_ref().filter(|_| quiet) else { return };
        match process.left {
            Some(changes) if process.book().may_close(changes) => {
                process.send(ProposalKind::Notice, self.leave_or_close(session))
            }
            Some(_) => {}
            None => {
                process.note(Event::Leave);
                process.left = Some(process.book().unsettled().changes());
            }
        }
    }
}
