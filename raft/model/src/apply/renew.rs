//! Applies one round of lease renewals. Outdated renewals and those of ended epochs are ignored (protocol rule 1.2).
//!
//! Renewals come every few seconds, so they also show the jumps of the leader's clock (protocol rule 25.1).

use super::Scope;
use crate::command::Renew;
use crate::event::EventKind;
use crate::level::CLOCK_JUMPS;
use crate::{CommandOutput, Node, Refusal, Reply};

const MAX_RENEWALS: usize = 256;

pub(super) fn apply(scope: &mut Scope<'_>, command: &Renew) -> Reply {
    if command.renewals.len() > MAX_RENEWALS {
        return Err(Refusal::Invalid(format!("renewals: more than {MAX_RENEWALS}")));
    }

    if scope.state.feature_level() >= CLOCK_JUMPS {
        scope.beside_budget(follow_clock);
    }

    let mut renewed = false;
    for (node, epoch, number) in &command.renewals {
        let Some(row) = scope.get::<Node>(node) else { continue };
        if row.alive && !row.leaving && row.last_epoch == *epoch && row.renewal < *number {
            let (renewed_index, renewed_at) = (scope.index, scope.time);
            scope.put(Node { renewal: *number, renewed_index, renewed_at, ..Node::clone(&row) });
            renewed = true;
        }
    }
    Ok(if renewed { CommandOutput::Revision(scope.index) } else { CommandOutput::Nothing })
}

fn follow_clock(scope: &mut Scope<'_>) {
    let Some((mut clock, setback_ms)) = scope.state.clock_after(scope.time, scope.wall) else { return };

    if let Some(by_ms) = setback_ms {
        scope.event(EventKind::ClockSetBack { by_ms });
        clock.last_setback = scope.state.last_event_number();
    }
    scope.put(clock);
}
