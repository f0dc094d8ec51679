//! Passes a change of a group on to its next members, within the bounds of one command (protocol rule 18.2).

use super::scope::Scope;
use super::{change_user, tenancy, validate};
use crate::command::{COMMAND_ROWS, Put};
use crate::{
    Command, CommandId, CommandOutput, Entry, Envelope, GroupSpec, GroupUpdate, Name, Refusal, Reply, State, User,
    WallTime,
};

/// The most rows that a member without sessions touches, with a reserve for the command's own rows.
const MEMBER_ROWS: u64 = 200;
/// The rows that ending one session touches.
const SESSION_ROWS: u64 = 7;
/// The bytes of a member's record that count as one more row, because merging takes time in proportion to them.
const BYTES_PER_ROW: usize = 64;

pub(super) fn apply(scope: &mut Scope<'_>, group: &Name) -> Reply {
    let Some(update) = scope.get::<GroupUpdate>(group) else { return Ok(CommandOutput::Nothing) };
    let (mut after, mut spent) = (update.after.clone(), 0);
    loop {
        let Some(member) = scope.state.members_after(group, after.as_ref()).next().cloned() else {
            scope.remove::<GroupUpdate>(group);
            return Ok(CommandOutput::Nothing);
        };
        if spent > 0 && spent + most_rows(scope.state, &member) > COMMAND_ROWS {
            scope.put(GroupUpdate { group: group.clone(), after });
            return Ok(CommandOutput::Nothing);
        }
        spent += update_member(scope, &member);
        after = Some(member.username.clone());
    }
}

fn most_rows(state: &State, member: &User) -> u64 {
    let sessions: u32 = state.user_slots(&member.username).map(|(_, _, count)| count.sessions).sum();
    MEMBER_ROWS + SESSION_ROWS * u64::from(sessions)
}

/// Returns the cost of the update, in rows.
fn update_member(scope: &mut Scope<'_>, member: &User) -> u64 {
    let before = scope.meter.rows();
    scope.meter.touch(1);
    change_user::follow_groups(scope, member);
    let bytes = validate::stored_size(&scope.get::<User>(&member.username));
    scope.meter.rows() - before + (bytes / BYTES_PER_ROW) as u64
}

impl State {
    /// Tries a change of a group on a copy of the state, and returns that copy once all members have the change. Fails
    /// if it would lock out a member whose tenant is not the cause. This takes time in proportion to their number.
    pub fn try_group(&self, put: &Put<GroupSpec>, wall: WallTime) -> Result<State, Refusal> {
        let (mut copy, mut command) = (self.clone(), Some(Command::PutGroup(put.clone())));
        while let Some(next) = command {
            let commands = vec![Envelope { id: CommandId::Unnumbered, actor: String::new(), command: next }];
            copy.apply(copy.applied_index() + 1, &Entry { time: copy.meta.time, wall, commands });
            command = copy.group_update(&put.name).map(|_| Command::UpdateMembers(put.name.clone()));
        }
        for (before, after) in self.members_after(&put.name, None).zip(copy.members_after(&put.name, None)) {
            if let (None, Some(why)) = (before.lockout(), after.lockout())
                && !tenancy::is_tenants_doing(&copy, after, wall)
            {
                let why = format_args!("they do not fit the member {}: {why}", after.username);
                return Err(validate::invalid("user_settings", why));
            }
        }
        Ok(copy)
    }
}
