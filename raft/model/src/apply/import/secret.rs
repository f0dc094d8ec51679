//! Stores imported users' secrets, and retains the former settings of stores for an undo.

use crate::apply::login::totp;
use crate::apply::{Scope, validate};
use crate::command::{LoginEvent, UserSecrets};
use crate::event::EventKind;
use crate::level::ACCOUNTS;
use crate::{ImportState, NewSecret, Refusal, SavedSecret, SealedSecret, TotpOwner, User, Username};

pub(in crate::apply) fn read(scope: &Scope<'_>, name: &str) -> NewSecret {
    scope.state.secret(name).map(|secret| secret.sealed.clone())
}

fn write(scope: &mut Scope<'_>, name: String, sealed: Option<&[u8]>) {
    match sealed {
        Some(sealed) => scope.put(SealedSecret { name, sealed: sealed.into(), revision: scope.index }),
        None if scope.state.secret(&name).is_some() => _ = scope.remove::<SealedSecret>(&name),
        None => {}
    }
}

pub(in crate::apply) fn check(scope: &Scope<'_>, username: &Username, secrets: &UserSecrets) -> Result<(), Refusal> {
    if secrets.totp.is_some() && scope.state.totp(&TotpOwner::User(username.clone())).is_some() {
        return Err(validate::invalid("filters.totp_config", "the user is enrolled already"));
    }
    check_sizes(secrets)
}

pub(super) fn check_sizes(secrets: &UserSecrets) -> Result<(), Refusal> {
    let mut all = secrets.filesystem.iter().chain(secrets.totp.as_ref().map(|totp| &totp.sealed));
    all.try_for_each(|sealed| validate::sealed(sealed))
}

pub(super) fn store(scope: &mut Scope<'_>, username: &Username, secrets: &UserSecrets) {
    if let Some(sealed) = &secrets.filesystem {
        let name = SealedSecret::name_for(username);
        write(scope, name.clone(), Some(sealed));
        scope.event(EventKind::SecretChanged { name });
    }
    if let Some(new) = &secrets.totp {
        let owner = TotpOwner::User(username.clone());
        totp::store(scope, &owner, Some(new));
        scope.event(EventKind::Login(LoginEvent::TotpSet(owner)));
    }
}

/// Stores an existing user's new secrets. The user's revision rises, so that conditional updates notice.
pub(in crate::apply) fn replace(scope: &mut Scope<'_>, username: &Username, secrets: &UserSecrets) {
    let Some(user) = scope.get::<User>(username).filter(|_| secrets != UserSecrets::NONE) else { return };
    let user = User { revision: scope.index, updated_at: scope.wall.0, ..User::clone(&user) };
    match secrets.totp {
        Some(_) => _ = totp::end_sessions(scope, &user),
        None => scope.put(user),
    }
    store(scope, username, secrets);
}

/// Undoes [`replace`]. `imported` is the user as the import left it.
pub(super) fn restore(scope: &mut Scope<'_>, imported: &User, all: bool) {
    let name = SealedSecret::name_for(&imported.username);
    let filesystem = take_saved(scope, &name, all);
    if filesystem != read(scope, &name) {
        replace(scope, &imported.username, &UserSecrets { filesystem, totp: None });
    }
    remove_totp(scope, imported);
}

/// Removes the user's enrolment for one-time codes, if it came with the user's last change.
pub(super) fn remove_totp(scope: &mut Scope<'_>, imported: &User) {
    let owner = TotpOwner::User(imported.username.clone());
    if scope.state.totp(&owner).is_some_and(|row| row.revision == imported.revision) {
        totp::store(scope, &owner, None);
        scope.event(EventKind::Login(LoginEvent::TotpRemoved(owner)));
    }
}

/// Retains `former`, which the secret `name` held before this run.
pub(in crate::apply) fn save(scope: &mut Scope<'_>, name: &str, former: Option<&[u8]>, standing: &ImportState) {
    if scope.state.feature_level() < ACCOUNTS {
        return;
    }
    write(scope, SavedSecret::BeforeRun.name(name), former);
    if *standing == ImportState::MadeByHand {
        write(scope, SavedSecret::MadeByHand.name(name), former);
    }
}

/// Removes and returns the copy that an undo of the last run, or of `all` runs, restores.
pub(super) fn take_saved(scope: &mut Scope<'_>, name: &str, all: bool) -> NewSecret {
    let name = if all { SavedSecret::MadeByHand } else { SavedSecret::BeforeRun }.name(name);
    let sealed = read(scope, &name);
    write(scope, name, None);
    sealed
}

pub(in crate::apply) fn forget_saved_secrets(scope: &mut Scope<'_>, name: &str) {
    SavedSecret::ALL.iter().for_each(|copy| write(scope, copy.name(name), None));
}
