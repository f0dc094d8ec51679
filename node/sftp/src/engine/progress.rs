//! Notices an upload that its client closes although it is unfinished (protocol rule 11.14).

use flotilla_session::{Client, Habit, OpenFlags, SetStat};
use parking_lot::Mutex;

use crate::codec::MAX_TRANSFER;

/// The number of write lengths that channels can announce.
const WRITE_LENGTHS: usize = 2_048;

/// Returns a write length to announce. It is odd, so that no round file size is a multiple of it. It is random, so that
/// the retry of a file whose size is a multiple passes.
pub(super) fn random_write_length() -> usize {
    MAX_TRANSFER - 1 - 2 * rand::random_range(0..WRITE_LENGTHS)
}

/// What the requests on a writable handle show of its upload.
#[derive(Debug)]
pub(super) struct Progress(Mutex<Signs>);

#[derive(Debug, Default)]
struct Signs {
    /// The write length that the client has asked for, as long as each WRITE has had it.
    full_length: Option<usize>,
    /// The size that the OPEN has announced, unless the client has set one since.
    announced_size: u64,
    written_bytes: u64,
    sets_attributes_last: bool,
    has_set_attributes: bool,
    /// Whether a WRITE was refused. CLOSE then fails for that reason.
    has_failed: bool,
}

impl Progress {
    /// `write_length` is set if the client has asked for it.
    pub fn new(client: Client, write_length: Option<usize>, flags: OpenFlags, attributes: SetStat) -> Self {
        let mut signs = Signs { full_length: write_length, ..Signs::default() };
        signs.sets_attributes_last = client.has(Habit::SetsAttributesLast);
        if flags.truncate && !client.has(Habit::AnnouncesTooMuch) {
            signs.announced_size = attributes.size.unwrap_or(0);
        }
        Progress(Mutex::new(signs))
    }

    pub fn note_write(&self, length: usize, is_ok: bool) {
        let mut signs = self.0.lock();
        signs.full_length.take_if(|full_length| *full_length != length);
        signs.written_bytes += length as u64;
        signs.has_set_attributes = false;
        signs.has_failed |= !is_ok;
    }

    pub fn note_attributes(&self, wanted: SetStat) {
        let mut signs = self.0.lock();
        signs.has_set_attributes = true;
        if wanted.size.is_some() {
            signs.announced_size = 0;
        }
    }

    /// Returns the reason if the client has stopped between two full WRITEs, as `sftp` does at Ctrl-C.
    pub fn interruption(&self) -> Option<String> {
        let signs = self.0.lock();
        let is_interrupted = signs.full_length.is_some() && signs.written_bytes > 0 && !signs.has_failed;
        is_interrupted.then(|| "the upload ended with a full block, so it seems interrupted: send it again".to_owned())
    }

    /// Returns why CLOSE must not publish the upload, if there is a reason.
    pub fn flaw(&self) -> Option<String> {
        let interruption = self.interruption();
        let signs = self.0.lock();
        if signs.has_failed {
            None
        } else if signs.written_bytes < signs.announced_size {
            Some(format!("only {} of the {} announced bytes have arrived", signs.written_bytes, signs.announced_size))
        } else if signs.sets_attributes_last && !signs.has_set_attributes {
            Some("the client has closed the file without finishing it".to_owned())
        } else {
            interruption
        }
    }
}
