//! Issues an admin's login token.

use super::{Scope, tokens, validate};
use crate::command::IssueToken;
use crate::event::{Detail, EventKind};
use crate::{Admin, CommandOutput, Effect, Person, Refusal, Reply, SIGN_ON, Status, Token, TokenKind};

pub(super) fn apply(scope: &mut Scope<'_>, command: &IssueToken, person: Option<Person>) -> Reply {
    let admin = command.admin.clone();
    let row = scope.get::<Admin>(&admin).filter(|row| row.spec.status == Status::Enabled);
    let row = row.ok_or_else(|| Refusal::NameNotFound { name: format!("admin {admin}") })?;
    if row.revision != command.revision {
        return Err(Refusal::RevisionMismatch { expected: command.revision, actual: row.revision });
    }
    validate::new_hash(scope, &command.hash)?;
    tokens::make_room(scope, &admin);
    let (revision, now) = (scope.index, scope.wall.0);
    let details = match &person {
        Some(person) => vec![Detail::Method(SIGN_ON.into()), Detail::Subject(person.identity.subject.clone())],
        None => Vec::new(),
    };
    scope.put(Token {
        name: Token::login_name(&admin, &command.hash),
        hash: command.hash,
        permissions: Vec::new(),
        expires_at: command.expires_at,
        kind: TokenKind::Login { admin: admin.clone() },
        created_at: now,
        updated_at: now,
        revision,
        person,
    });
    let event = EventKind::AdminLoggedIn { admin: admin.to_string(), expires_at: command.expires_at };
    scope.event_with(event, None, details);
    scope.effect(Effect::Settings);
    Ok(CommandOutput::Revision(revision))
}
