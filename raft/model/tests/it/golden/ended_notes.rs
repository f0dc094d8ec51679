//! Pins the encoding of what feature level 16 added for notes that end by themselves.

use flotilla_model::command::NoteStep;
use flotilla_model::{CreditedInode, ReplacedFile, UploadOrigin, codec};

use super::full_history::hex;
use super::hold_against_golden;

#[test]
fn a_note_with_its_draft_stays_the_same() {
    let old = ReplacedFile { inode: CreditedInode { inode: 1, birth_ns: 2 }, size: 3, modified: (4, 5) };
    let origin = UploadOrigin::Replacing { old, draft: CreditedInode { inode: 6, birth_ns: 7 } };

    let now = format!("{}\n", hex(&codec::encode(&(origin, NoteStep::ForgetEnded))));

    hold_against_golden("ended_notes.txt", &now, "the stored bytes of level 16 have changed");
}
