//! Begins moving a user's files to another home. No other user may have write access to either home (protocol rule
//! 15.1).

use super::super::tenancy::{self, Change};
use super::super::{Scope, change_user, root, validate};
use super::{emit_event, open, store};
use crate::event::MoveTransition;
use crate::{LogTime, Move, MoveOptions, MoveRefusal, MoveStage, Refusal, Reply, Root, SealedSecret, State};
use crate::{User, UserSpec, Username};

const MAX_OPEN: usize = 100;
/// The maximum number of retained moves, including finished ones. The move that ended first is evicted.
const MAX_RETAINED: usize = 200;
const MAX_GRACE_SECONDS: u32 = 24 * 3_600;

pub(super) fn apply(
    scope: &mut Scope<'_>,
    username: &Username,
    to: &Root,
    sealed: Option<&[u8]>,
    options: MoveOptions,
) -> Reply {
    let user = change_user::expect(scope, username, None)?;
    scope.state.check_field_not_owned(&user, "home_dir", "home_dir")?;
    scope.state.check_removals_allowed()?;
    sealed.map_or(Ok(()), validate::sealed)?;
    if options.grace_seconds > MAX_GRACE_SECONDS {
        return Err(validate::invalid("grace_seconds", "give at most a day"));
    }
    if open(scope, username).is_ok() {
        return Err(MoveRefusal::Moving { username: username.clone() }.into());
    }
    validate::movable(scope.state, &user.groups)?;
    check(scope.state, &user, to)?;
    let (spec, merged) =
        (UserSpec { home: to.clone(), ..user.spec() }, UserSpec { home: to.clone(), ..user.effective() });
    let (writer, now) = (scope.writer, scope.wall);
    tenancy::check(scope.state, Change { writer, username, before: Some(&*user), spec: &spec, merged: &merged, now })?;
    evict_if_full(scope);
    if let Some(sealed) = sealed {
        let name = SealedSecret::name_for_move(username);
        scope.put(SealedSecret { name, sealed: sealed.to_vec(), revision: scope.index });
    }
    let row = new(scope, &user, to, options);
    emit_event(scope, &row, MoveTransition::Begun);
    store(scope, row)
}

fn check(state: &State, user: &User, to: &Root) -> Result<(), Refusal> {
    let overlap = |one: &Root, other: &Root| one == other || one.contains(other) || other.contains(one);
    if overlap(&user.home, to) {
        return Err(validate::invalid("home_dir", "the new home is the old one, contains it or lies in it"));
    }
    if state.moves().filter(|row| row.is_open()).count() >= MAX_OPEN {
        return Err(MoveRefusal::TooMany { most: MAX_OPEN as u32 }.into());
    }
    for home in [&user.home, to] {
        if let Some(row) = state.moves().find(|row| row.reserved().any(|other| overlap(home, other))) {
            return Err(MoveRefusal::Moving { username: row.username.clone() }.into());
        }
        // An account that outlives its users has nodes that may still write there.
        let is_left = home == to && state.account_by_root(to).is_some();
        if let Some(other) = root::shared_with(state, user, home).or(is_left.then(|| to.clone())) {
            return Err(MoveRefusal::Shared { home: home.to_string(), other: other.to_string() }.into());
        }
    }
    root::check(state, Some(user), &UserSpec { home: to.clone(), ..user.effective() })
}

fn evict_if_full(scope: &mut Scope<'_>) {
    let first_ended = scope.state.moves().filter(|row| !row.is_open()).min_by_key(|row| row.revision).cloned();
    if let Some(row) = first_ended.filter(|_| scope.state.moves.len() >= MAX_RETAINED) {
        scope.remove::<Move>(&row.username);
    }
}

fn new(scope: &mut Scope<'_>, user: &User, to: &Root, options: MoveOptions) -> Move {
    Move {
        username: user.username.clone(),
        number: root::next_account(scope),
        from: user.home.clone(),
        to: to.clone(),
        options,
        stage: MoveStage::Copying,
        owns_target: false,
        runner: None,
        is_paused: false,
        failures: 0,
        error: String::new(),
        retry_at: LogTime(0),
        progress: Default::default(),
        begun: scope.wall,
        revision: scope.index,
    }
}
