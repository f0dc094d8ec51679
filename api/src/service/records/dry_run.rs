//! Dry runs. They apply the real command to a clone of the state, so they have no rules of their own.

mod access;
mod address;
mod limits;
mod upload;

use flotilla_model::{Command, CommandId, Entry, Envelope, Refusal, State, WallTime};

pub use self::access::{AccessAnswer, AccessQuestion, Finding};
pub(super) use self::access::{lacks_credential, obstacle_to_all_logins};
pub use self::address::FtpOffer;
use crate::clock::wall_ms;

/// Returns the state that `command` would lead to. A clone is cheap, because it shares the tables' rows.
pub(crate) fn apply_to_clone(state: &State, id: CommandId, command: Command) -> Result<State, Refusal> {
    command.check_bounds()?;
    let commands = vec![Envelope { id, actor: "dry run".into(), command }];
    let entry = Entry { time: state.time(), wall: WallTime(wall_ms()), commands };
    let mut clone = state.clone();
    clone.apply(state.applied_index() + 1, &entry).replies.pop().transpose()?;
    Ok(clone)
}
