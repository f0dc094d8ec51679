//! Enrols users and admins for one-time codes, and lets each code be used once (protocol rule 19.2).

use crate::apply::{Scope, change_user, portal, tokens, validate};
use crate::command::{LoginEvent, NewTotp, SetTotp};
use crate::event::EventKind;
use crate::{
    Admin, CommandOutput, CutReason, Effect, LogIndex, Name, NodeId, Refusal, Reply, SealedSecret, Token, Totp,
    TotpOwner, User,
};

pub(super) fn set(scope: &mut Scope<'_>, command: &SetTotp) -> Reply {
    let owner = &command.owner;
    if command.new.is_none() {
        enrolment(scope, owner)?;
    }
    let nodes = match owner {
        TotpOwner::User(name) => {
            let user = change_user::expect(scope, name, Some(command.owner_revision))?;
            end_sessions(scope, &user)
        }
        TotpOwner::Admin(name) => end_logins(scope, name, command).map(|()| Vec::new())?,
    };
    store(scope, owner, command.new.as_ref());
    let event = if command.new.is_some() { LoginEvent::TotpSet } else { LoginEvent::TotpRemoved };
    scope.event(EventKind::Login(event(owner.clone())));
    Ok(CommandOutput::Revoked { revision: scope.index, nodes })
}

/// Writes or removes an enrolment with its secret. Used steps stay used, because the secret may be the same.
pub(in crate::apply) fn store(scope: &mut Scope<'_>, owner: &TotpOwner, new: Option<&NewTotp>) {
    let (name, revision) = (owner.secret_name(), scope.index);
    let Some(new) = new else {
        scope.remove::<Totp>(owner);
        scope.remove::<SealedSecret>(&name);
        return;
    };
    let last_step = scope.get::<Totp>(owner).map_or(0, |row| row.last_step).max(new.used_step);
    scope.put(Totp { owner: owner.clone(), protocols: new.protocols.clone(), last_step, revision });
    scope.put(SealedSecret { name, sealed: new.sealed.clone(), revision });

    if let TotpOwner::User(username) = owner {
        portal::setup::user_enrolled(scope, username);
    }
}

pub(super) fn use_code(scope: &mut Scope<'_>, owner: &TotpOwner, revision: LogIndex, step: u64) -> Reply {
    let row = enrolment(scope, owner)?;
    if row.revision != revision {
        return Err(Refusal::RevisionMismatch { expected: revision, actual: row.revision });
    }
    // A step stays used when a clock that was ahead is set back. Only the removal of the enrolment frees earlier steps.
    if step <= row.last_step {
        return Err(validate::invalid("code", "it was used before"));
    }
    scope.put(Totp { last_step: step, ..row });
    Ok(CommandOutput::Revision(revision))
}

fn enrolment(scope: &Scope<'_>, owner: &TotpOwner) -> Result<Totp, Refusal> {
    let row = scope.get::<Totp>(owner).map(|row| Totp::clone(&row));
    row.ok_or_else(|| Refusal::NameNotFound { name: format!("the secret for one-time codes of {owner}") })
}

/// Cuts all sessions of the user, and returns their nodes. The revisions stay, so an import sees no manual edit.
pub(in crate::apply) fn end_sessions(scope: &mut Scope<'_>, user: &User) -> Vec<NodeId> {
    let mut after = user.clone();
    change_user::cut_all(scope, &mut after, CutReason::CredentialChanged);
    scope.put(after);
    scope.effect(Effect::User(user.username.clone()));
    scope.state.nodes_with_cuts(&user.username)
}

/// Revokes the admin's other login tokens. The new revision stops the logins that are in progress.
fn end_logins(scope: &mut Scope<'_>, name: &Name, command: &SetTotp) -> Result<(), Refusal> {
    let admin = scope.get::<Admin>(name).ok_or_else(|| Refusal::NameNotFound { name: command.owner.to_string() })?;
    if admin.revision != command.owner_revision {
        return Err(Refusal::RevisionMismatch { expected: command.owner_revision, actual: admin.revision });
    }
    let kept = command.keep_token.as_ref().and_then(|token| scope.get::<Token>(token));
    tokens::remove_logins(scope, name);
    // A sign-on has given no code, so it ends too.
    if let Some(token) = kept.filter(|token| token.person.is_none()) {
        scope.put(Token::clone(&token));
    }
    scope.put(Admin { revision: scope.index, updated_at: scope.wall.0, ..Admin::clone(&admin) });
    scope.effect(Effect::Settings);
    Ok(())
}
