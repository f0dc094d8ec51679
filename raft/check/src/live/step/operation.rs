//! The steps of a client's operation: notify the quota engine, change the disk, and notify the engine again.

use flotilla_model::command::CreditItem;
use flotilla_model::{Amount, CreditedInode, State};
use flotilla_quota::Event;

use super::super::{
    File, LiveScanModel, ModelState, Operation, OperationKind, OperationRef, Phase, Place, UPLOADED, Variant,
};
use super::view;
use crate::quota::limits;

const GONE: File = File { place: Place::Nowhere, size: 0 };

pub fn advance(model: &LiveScanModel, s: &mut ModelState, at: usize) {
    let Operation { node, kind, phase } = s.operations[at];
    s.operations[at].phase = match phase {
        Phase::Idle => begin(model, s, node, kind),
        Phase::Begun(mark) => call(s, node, kind, mark),
        Phase::Done(mark) => done(model, s, node, kind, mark),
        Phase::Measuring { token, index } => measure(s, node, kind, (token, index)),
        Phase::Unlinked { token, index, size } => credit(model, s, node, kind, (token, index, size)),
        Phase::Held { token } => {
            s.files[0] = GONE;
            let known = s.known[node];
            let at = if model.variant == Variant::StaleCredit { u64::MAX } else { known.at };
            s.processes[node].on(Event::ReleaseCredit { token, charged: known.charged as u64, known_at: at });
            s.processes[node].measured(token, None);
            Phase::Finished
        }
        Phase::Finished => Phase::Finished,
    };
}

fn begin(model: &LiveScanModel, s: &mut ModelState, node: usize, kind: OperationKind) -> Phase {
    let mut mark = OperationRef::default();
    if kind != OperationKind::Upload && s.files[0].place == Place::Nowhere {
        return Phase::Finished;
    }
    match kind {
        OperationKind::Upload => {
            mark.number = Some(charge(model, s, node, Amount::new(UPLOADED, 1)));
            s.files[1] = File { place: Place::Staging(node), size: UPLOADED };
        }
        OperationKind::Rename if model.variant != Variant::SilentRename => s.processes[node].on(Event::BeginMove),
        OperationKind::Rename => {}
        OperationKind::Remove | OperationKind::RemoveOpen => {
            let index = view(model, s, node).applied_index();
            mark.number = Some(s.processes[node].measuring(index));
        }
        OperationKind::Grow(to) | OperationKind::Shrink(to) => mark = write(model, s, node, to),
    }
    Phase::Begun(mark)
}

/// Begins an in-place write and charges the file's growth. If a scan has started since the node read the file's size,
/// it reads the size again first. Mirrors `Growth::up_to`.
fn write(model: &LiveScanModel, s: &mut ModelState, node: usize, to: i64) -> OperationRef {
    let last = s.processes[node].engine.last_scan();
    if model.variant != Variant::SilentOldWrite {
        s.processes[node].on(Event::BeginWrite);
    }
    let mut mark = OperationRef { scan: last, ..OperationRef::default() };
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

fn charge(model: &LiveScanModel, s: &mut ModelState, node: usize, amount: Amount) -> u64 {
    let limits = limits(&view(model, s, node));
    let process = &mut s.processes[node];
    let number = process.begin_upload();
    assert!(process.raise_to(number, limits, amount), "there is room for all");
    number
}

/// Performs the operation's system call. Uploads and removals fail if the node's staging folder was deleted after its
/// lease ended.
fn call(s: &mut ModelState, node: usize, kind: OperationKind, mark: OperationRef) -> Phase {
    let is_fenced = node == 0 && s.fenced;
    match kind {
        OperationKind::Upload | OperationKind::Remove | OperationKind::RemoveOpen if is_fenced => {
            return give_up(s, node, kind, mark);
        }
        OperationKind::Upload => s.files[1].place = Place::Folder(0),
        OperationKind::Rename => s.files[0].place = Place::Folder(0),
        OperationKind::Remove | OperationKind::RemoveOpen => s.files[0].place = Place::Staging(node),
        // The file is removed and has no open handle.
        OperationKind::Grow(_) | OperationKind::Shrink(_) if s.files[0].place == Place::Nowhere => {}
        OperationKind::Grow(to) => s.files[0].size = s.files[0].size.max(to),
        OperationKind::Shrink(to) => s.files[0].size = to,
    }
    Phase::Done(mark)
}

fn done(model: &LiveScanModel, s: &mut ModelState, node: usize, kind: OperationKind, mark: OperationRef) -> Phase {
    let state = view(model, s, node);
    let variant = model.variant;
    let process = &mut s.processes[node];
    match kind {
        OperationKind::Rename if variant == Variant::SilentRename => {}
        OperationKind::Rename => process.on(Event::EndMove { shrinks: false, state: &state }),
        OperationKind::Remove | OperationKind::RemoveOpen => {
            let token = mark.number.expect("it is being measured");
            if variant != Variant::NamelessOnceHeld {
                process.on(Event::Unlink(token));
            }
            return Phase::Measuring { token, index: state.applied_index() };
        }
        OperationKind::Upload | OperationKind::Grow(_) | OperationKind::Shrink(_) => {
            if let Some(number) = mark.number {
                process.store(number);
            }
            if mark.shrinks && variant == Variant::SilentShrink {
                process.on(Event::Mark);
            } else if mark.shrinks {
                process.on(Event::EndMove { shrinks: true, state: &state });
            }
            if kind != OperationKind::Upload && variant != Variant::SilentOldWrite {
                process.on(Event::EndWrite(mark.scan));
            }
        }
    }
    Phase::Finished
}

fn measure(s: &mut ModelState, node: usize, kind: OperationKind, (token, index): (u64, u64)) -> Phase {
    if s.files[0].place != Place::Staging(node) {
        // A fence removed the file before it could be measured.
        s.processes[node].measured(token, None);
        s.processes[node].on(Event::Mark);
        return Phase::Finished;
    }
    let size = s.files[0].size;
    s.files[0] = if kind == OperationKind::RemoveOpen { File { place: Place::Nameless, size } } else { GONE };
    Phase::Unlinked { token, index, size }
}

fn credit(
    model: &LiveScanModel,
    s: &mut ModelState,
    node: usize,
    kind: OperationKind,
    (token, index, size): (u64, u64, i64),
) -> Phase {
    let inode = CreditedInode { inode: 7, birth_ns: 1 };
    let item = CreditItem { amount: Amount::new(size, 1), inode, measured: index };
    let process = &mut s.processes[node];
    if kind == OperationKind::RemoveOpen {
        if model.variant == Variant::NamelessOnceHeld {
            process.on(Event::Unlink(token));
        }
        process.on(Event::HoldCredit { token, item });
        return Phase::Held { token };
    }
    process.measured(token, Some(item));
    Phase::Finished
}

/// Ends an operation whose system call failed or was never made.
fn give_up(s: &mut ModelState, node: usize, kind: OperationKind, mark: OperationRef) -> Phase {
    let process = &mut s.processes[node];
    match (kind, mark.number) {
        (OperationKind::Remove | OperationKind::RemoveOpen, Some(token)) => process.measured(token, None),
        (_, Some(number)) => process.on(Event::End(number)),
        (_, None) => {}
    }
    Phase::Finished
}

/// Aborts an operation before its system call, because the node's lease ended while its process was paused.
pub fn never_called(s: &mut ModelState, state: &State, at: usize, mark: OperationRef) {
    let Operation { node, kind, .. } = s.operations[at];
    if kind == OperationKind::Rename || mark.shrinks {
        s.processes[node].on(Event::EndMove { shrinks: mark.shrinks, state });
    }
    match kind {
        OperationKind::Upload => s.files[1] = GONE,
        OperationKind::Grow(_) | OperationKind::Shrink(_) => s.processes[node].on(Event::EndWrite(mark.scan)),
        OperationKind::Rename | OperationKind::Remove | OperationKind::RemoveOpen => {}
    }
    s.operations[at].phase = give_up(s, node, kind, mark);
}
