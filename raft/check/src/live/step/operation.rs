//! The steps of a client's operation: notify the quota engine, change the disk, and notify the engine again.

use flotilla_book::Event;
use flotilla_model::command::CreditItem;
use flotilla_model::{Amount, CreditedInode, State};

use super::super::{File, Live, Mark, Operation, Phase, Place, S, UPLOADED, Variant, What};
use super::view;
use crate::quota::limits;

const GONE: File = File { place: Place::Nowhere, size: 0 };

pub fn go(model: &Live, s: &mut S, at: usize) {
    let Operation { node, what, phase } = s.operations[at];
    s.operations[at].phase = match phase {
        Phase::Idle => begin(model, s, node, what),
        Phase::Begun(mark) => call(s, node, what, mark),
        Phase::Done(mark) => done(model, s, node, what, mark),
        Phase::Measuring { token, index } => measure(s, node, what, (token, index)),
        Phase::Unlinked { token, index, size } => credit(model, s, node, what, (token, index, size)),
        Phase::Held { token } => {
            s.files[0] = GONE;
            let known = s.known[node];
            let at = if model.variant == Variant::StaleCredit { u64::MAX } else { known.at };
            s.processes[node].on(Event::ReleaseCredit { token, charged: known.charged as u64, known_at: at });
            s.processes[node].measured(token, None);
            Phase::Over
        }
        Phase::Over => Phase::Over,
    };
}

fn begin(model: &Live, s: &mut S, node: usize, what: What) -> Phase {
    let mut mark = Mark::default();
    if what != What::Upload && s.files[0].place == Place::Nowhere {
        return Phase::Over;
    }
    match what {
        What::Upload => {
            mark.number = Some(charge(model, s, node, Amount::new(UPLOADED, 1)));
            s.files[1] = File { place: Place::Staging(node), size: UPLOADED };
        }
        What::Rename if model.variant != Variant::SilentRename => s.processes[node].on(Event::BeginMove),
        What::Rename => {}
        What::Remove | What::RemoveOpen => {
            let index = view(model, s, node).applied_index();
            mark.number = Some(s.processes[node].measuring(index));
        }
        What::Grow(to) | What::Shrink(to) => mark = write(model, s, node, to),
    }
    Phase::Begun(mark)
}

/// Begins a write in place and charges its growth. The charged size is read again after a scan. Mirrors
/// `Session::charge_growth`.
fn write(model: &Live, s: &mut S, node: usize, to: i64) -> Mark {
    let last = s.processes[node].book.last_scan();
    if model.variant != Variant::SilentOldWrite {
        s.processes[node].on(Event::BeginWrite);
    }
    let mut mark = Mark { scan: last, ..Mark::default() };
    if s.known[node].at < last && model.variant != Variant::KeepsCharged {
        (s.known[node].charged, s.known[node].at) = (s.files[0].size, last);
    }
    let more = to - s.known[node].charged;
    if more > 0 {
        mark.number = Some(charge(model, s, node, Amount::new(more, 0)));
        s.known[node].charged = to;
    }
    mark.shrinks = more < 0;
    if mark.shrinks && model.variant != Variant::SilentShrink {
        s.processes[node].on(Event::BeginMove);
    }
    mark
}

fn charge(model: &Live, s: &mut S, node: usize, amount: Amount) -> u64 {
    let limits = limits(&view(model, s, node));
    let process = &mut s.processes[node];
    let number = process.begin_upload();
    assert!(process.raise_to(number, limits, amount), "there is room for all");
    number
}

/// Performs the system call. No file can enter or leave a fenced staging folder.
fn call(s: &mut S, node: usize, what: What, mark: Mark) -> Phase {
    let is_fenced = node == 0 && s.fenced;
    match what {
        What::Upload | What::Remove | What::RemoveOpen if is_fenced => return give_up(s, node, what, mark),
        What::Upload => s.files[1].place = Place::Folder(0),
        What::Rename => s.files[0].place = Place::Folder(0),
        What::Remove | What::RemoveOpen => s.files[0].place = Place::Staging(node),
        // The file is removed and has no open handle.
        What::Grow(_) | What::Shrink(_) if s.files[0].place == Place::Nowhere => {}
        What::Grow(to) => s.files[0].size = s.files[0].size.max(to),
        What::Shrink(to) => s.files[0].size = to,
    }
    Phase::Done(mark)
}

fn done(model: &Live, s: &mut S, node: usize, what: What, mark: Mark) -> Phase {
    let state = view(model, s, node);
    let variant = model.variant;
    let process = &mut s.processes[node];
    match what {
        What::Rename if variant == Variant::SilentRename => {}
        What::Rename => process.on(Event::EndMove { shrinks: false, state: &state }),
        What::Remove | What::RemoveOpen => {
            let token = mark.number.expect("it is being measured");
            if variant != Variant::NamelessOnceHeld {
                process.on(Event::Unlink(token));
            }
            return Phase::Measuring { token, index: state.applied_index() };
        }
        What::Upload | What::Grow(_) | What::Shrink(_) => {
            if let Some(number) = mark.number {
                process.store(number);
            }
            if mark.shrinks && variant == Variant::SilentShrink {
                process.on(Event::Mark);
            } else if mark.shrinks {
                process.on(Event::EndMove { shrinks: true, state: &state });
            }
            if what != What::Upload && variant != Variant::SilentOldWrite {
                process.on(Event::EndWrite(mark.scan));
            }
        }
    }
    Phase::Over
}

fn measure(s: &mut S, node: usize, what: What, (token, index): (u64, u64)) -> Phase {
    if s.files[0].place != Place::Staging(node) {
        // A fence removed the file before it could be measured.
        s.processes[node].measured(token, None);
        s.processes[node].on(Event::Mark);
        return Phase::Over;
    }
    let size = s.files[0].size;
    s.files[0] = if what == What::RemoveOpen { File { place: Place::Nameless, size } } else { GONE };
    Phase::Unlinked { token, index, size }
}

fn credit(model: &Live, s: &mut S, node: usize, what: What, (token, index, size): (u64, u64, i64)) -> Phase {
    let inode = CreditedInode { inode: 7, birth_ns: 1 };
    let item = CreditItem { amount: Amount::new(size, 1), inode, measured: index };
    let process = &mut s.processes[node];
    if what == What::RemoveOpen {
        if model.variant == Variant::NamelessOnceHeld {
            process.on(Event::Unlink(token));
        }
        process.on(Event::HoldCredit { token, item });
        return Phase::Held { token };
    }
    process.measured(token, Some(item));
    Phase::Over
}

/// Ends an operation whose system call failed or was never made.
fn give_up(s: &mut S, node: usize, what: What, mark: Mark) -> Phase {
    let process = &mut s.processes[node];
    match (what, mark.number) {
        (What::Remove | What::RemoveOpen, Some(token)) => process.measured(token, None),
        (_, Some(number)) => process.on(Event::End(number)),
        (_, None) => {}
    }
    Phase::Over
}

/// Aborts an operation whose lease check fails because the process thawed after its lease ended.
pub fn never_called(s: &mut S, state: &State, at: usize, mark: Mark) {
    let Operation { node, what, .. } = s.operations[at];
    if what == What::Rename || mark.shrinks {
        s.processes[node].on(Event::EndMove { shrinks: mark.shrinks, state });
    }
    match what {
        What::Upload => s.files[1] = GONE,
        What::Grow(_) | What::Shrink(_) => s.processes[node].on(Event::EndWrite(mark.scan)),
        What::Rename | What::Remove | What::RemoveOpen => {}
    }
    s.operations[at].phase = give_up(s, node, what, mark);
}
