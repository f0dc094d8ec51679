//! Simulates renames, in-place writes and shrinks, and removals of open files.
//!
//! Each operation has a step in which it has reached the disk but has not completed.

use flotilla_model::*;
use flotilla_quota::{Action, Event};

use super::super::process::*;
use super::Game;
use super::live::Broken;

impl Game {
    pub(super) fn in_place(&mut self, process: &mut Process) {
        // There are five kinds of scan-only games, so that one kind of disturbance does not hide another.
        let ways: &[u64] = match self.seed % 5 {
            _ if !self.rules.scans_only => &[0, 1, 2, 2, 2, 3, 3, 3, 4, 5, 6, 6, 6, 7, 7],
            0 => &[8],
            1 => &[5, 6, 6, 8, 8],
            2 => &[0, 0, 0, 1, 2, 2, 2, 2, 3, 4, 6, 6, 6],
            3 => &[0, 0, 0, 1, 1, 3, 4, 6, 6, 6, 7],
            _ => &[0, 0, 0, 1, 1, 2, 2, 2, 3, 3, 3, 7],
        };
        match ways[self.roll(ways.len() as u64) as usize] {
            0 => self.open_file(process),
            1 => self.close_file(process),
            2 => self.begin_write(process),
            3 => self.land_writes(process),
            4 => self.shorten(process),
            5 => self.rename(process),
            6 => self.end_moves(process),
            7 => self.remove(process),
            _ => {}
        }
    }

    fn open_file(&mut self, process: &mut Process) {
        let Some((inode, size)) = self.any_file() else { return };
        if process.open.len() < 3 {
            let known_at = process.book().last_scan();
            process.open.entry(inode).or_insert(OpenFile { charged: size, known_at });
        }
    }

    fn any_file(&mut self) -> Option<(u64, i64)> {
        let at = self.roll(self.files.len().max(1) as u64) as usize;
        self.files.iter().nth(at).map(|(inode, size)| (*inode, *size))
    }

    fn any_open(&mut self, process: &Process) -> Option<u64> {
        let at = self.roll(process.open.len().max(1) as u64) as usize;
        process.open.keys().nth(at).copied()
    }

    /// Returns the size of a file that this process has open, whether it is published or removed.
    fn size_of<'a>(&'a mut self, process: &'a mut Process, inode: u64) -> Option<&'a mut i64> {
        if let Some(size) = self.files.get_mut(&inode) {
            return Some(size);
        }
        let own = process.held.iter_mut().chain(&mut process.caught).find(|file| file.inode == inode);
        own.map(|file| &mut file.size)
    }

    fn begin_write(&mut self, process: &mut Process) {
        let Some(inode) = self.any_open(process) else { return };
        let Some(size) = self.size_of(process, inode).copied() else { return };
        if process.writing.len() >= 2 {
            return;
        }
        let to = size + 1 + self.roll(4) as i64;
        let scan = process.book().last_scan();
        let file = process.open.get_mut(&inode).unwrap();
        if std::mem::replace(&mut file.known_at, scan) < scan && !self.breaks(Broken::KeepsCharged) {
            file.charged = size;
        }
        let (more, charge) = ((to - file.charged).max(0), process.begin_upload());
        if process.raise(charge, Amount::new(more, 0)).contains(&Action::Charged) {
            process.open.get_mut(&inode).unwrap().charged += more;
            if !self.breaks(Broken::SilentOldWrite) {
                process.note(Event::BeginWrite);
            }
            process.writing.push(Writing { inode, to, charge, scan });
            self.seen.grown += 1;
        } else {
            process.note(Event::End(charge));
        }
    }

    fn land_writes(&mut self, process: &mut Process) {
        let Some(writing) = process.writing.pop() else { return };
        match self.size_of(process, writing.inode) {
            Some(size) => *size = (*size).max(writing.to),
            // The file was removed meanwhile, so the charged bytes are not stored.
            None => {
                process.shrunk = true;
                process.note(Event::Mark);
            }
        }
        process.store(writing.charge);
        if !self.breaks(Broken::SilentOldWrite) {
            process.moved |= writing.scan < process.book().last_scan();
            process.note(Event::EndWrite(writing.scan));
        }
    }

    fn shorten(&mut self, process: &mut Process) {
        let Some(inode) = self.any_open(process) else { return };
        let cut = self.roll(8) as i64;
        let Some(size) = self.size_of(process, inode) else { return };
        *size = (*size).min(cut);
        self.begin_move(process, true);
        self.seen.shrunk += 1;
    }

    fn rename(&mut self, process: &mut Process) {
        let Some((inode, _)) = self.any_file() else { return };
        self.folders.entry(inode).and_modify(|folder| *folder = 1 - *folder);
        self.begin_move(process, false);
        self.seen.renamed += 1;
    }

    fn begin_move(&mut self, process: &mut Process, shrinks: bool) {
        if !self.breaks(if shrinks { Broken::SilentShrink } else { Broken::SilentRename }) {
            process.note(Event::BeginMove);
            process.moving.push(shrinks);
        }
    }

    fn end_moves(&mut self, process: &mut Process) {
        while let Some(shrinks) = process.moving.pop() {
            (process.moved, process.shrunk) = (true, process.shrunk || shrinks);
            process.note(Event::EndMove { shrinks, state: &process.view.clone() });
        }
    }

    fn close_file(&mut self, process: &mut Process) {
        let Some(inode) = self.any_open(process) else { return };
        if process.writing.iter().any(|writing| writing.inode == inode) {
            return;
        }
        let file = process.open.remove(&inode).unwrap();
        let Some(at) = process.held.iter().position(|held| held.inode == inode) else { return };
        let token = process.held.swap_remove(at).token;
        let known_at = if self.breaks(Broken::StaleCredit) { LogIndex::MAX } else { file.known_at };
        process.note(Event::ReleaseCredit { token, charged: file.charged as u64, known_at });
        process.note(Event::EndCapture(token));
    }

    /// Completes all in-place operations.
    pub(super) fn end_in_place(&mut self, process: &mut Process) {
        while !process.writing.is_empty() {
            self.land_writes(process);
        }
        self.end_moves(process);
        while !process.open.is_empty() {
            self.close_file(process);
        }
    }
}
