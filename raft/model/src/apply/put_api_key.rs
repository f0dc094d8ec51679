//! Creates an API key or updates its attributes. The key's text and hash never change.

use std::sync::Arc;

use super::named::display_name;
use super::{Scope, personal_tokens, tokens, validate};
use crate::command::{PutApiKey, WriteCondition};
use crate::event::EventKind;
use crate::{Admin, CommandOutput, Effect, Person, RecordKind, Refusal, Reply, Token, TokenKind};

pub(super) fn bounds(command: &PutApiKey) -> Result<(), Refusal> {
    validate::text("name", &command.label, 0, 256)?;
    validate::text("description", &command.description, 0, validate::MAX_TEXT)
}

pub(super) fn apply(scope: &mut Scope<'_>, command: &PutApiKey, person: Option<Person>) -> Reply {
    let name = display_name(RecordKind::ApiKey, command.id.as_str());
    let before = scope.get::<Token>(&Token::api_key_name(&command.id));
    let hash = match (command.expected, &before, command.hash) {
        (WriteCondition::Absent, Some(_), _) => return Err(Refusal::NameExists { name }),
        (WriteCondition::Absent, None, None) => return Err(validate::invalid("hash", "it is missing")),
        (WriteCondition::Absent, None, Some(hash)) => {
            validate::new_hash(scope, &hash)?;
            hash
        }
        (_, None, _) => return Err(Refusal::NameNotFound { name }),
        (WriteCondition::Revision(expected), Some(row), _) if expected != row.revision => {
            return Err(Refusal::RevisionMismatch { expected, actual: row.revision });
        }
        (_, Some(row), _) => row.hash,
    };
    bounds(command)?;
    check_admin(scope, command, before.as_deref())?;

    // An update gives its caller no secret, so the key remains its maker's.
    let person = before.as_ref().map_or(person, |row| row.person.clone());
    write(scope, command, hash, before, person)
}

fn check_admin(scope: &Scope<'_>, command: &PutApiKey, before: Option<&Token>) -> Result<(), Refusal> {
    let Some(admin) = &command.admin else { return Ok(()) };
    if scope.get::<Admin>(admin).is_none() {
        return Err(validate::invalid("admin", format_args!("admin {admin} does not exist")));
    }
    let newly = before.and_then(Token::admin) != Some(admin);
    if newly && tokens::keys(scope, admin) >= tokens::MAX_KEYS {
        return Err(validate::invalid(
            "admin",
            format_args!("admin {admin} has {} API keys already", tokens::MAX_KEYS),
        ));
    }
    Ok(())
}

fn write(
    scope: &mut Scope<'_>,
    command: &PutApiKey,
    hash: [u8; 32],
    before: Option<Arc<Token>>,
    person: Option<Person>,
) -> Reply {
    let (revision, now, kind) = (scope.index, scope.wall.0, RecordKind::ApiKey);
    let after = Token {
        name: Token::api_key_name(&command.id),
        hash,
        permissions: Vec::new(),
        expires_at: personal_tokens::expiry_after_update(scope, before.as_deref(), command.expires_at),
        kind: TokenKind::ApiKey {
            id: command.id.clone(),
            label: command.label.clone(),
            description: command.description.clone(),
            admin: command.admin.clone(),
        },
        created_at: before.as_ref().map_or(now, |row| row.created_at),
        updated_at: now,
        revision,
        person,
    };
    let field_changes = scope.changes(before.as_ref().map(|row| row.fields()).as_ref(), Some(&after.fields()));
    if field_changes.is_empty()
        && let Some(before) = before
    {
        return Ok(CommandOutput::Revision(before.revision));
    }
    scope.put(after);
    let name = command.id.to_string();
    scope.event(match before {
        Some(_) => EventKind::RecordUpdated { kind, name, changes: field_changes },
        None => EventKind::RecordCreated { kind, name, changes: field_changes },
    });
    scope.effect(Effect::Settings);
    Ok(CommandOutput::Revision(revision))
}
