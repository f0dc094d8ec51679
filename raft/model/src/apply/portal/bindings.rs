//! Binds a user to a person of the identity provider, and issues that person's tickets (protocol rules 27.3 and 27.4).

use super::{changed, cut_sessions, edit, end_all_tickets, issue, revoked};
use crate::apply::{Scope, sign_on, validate};
use crate::change::JsonText;
use crate::event::EventKind;
use crate::{Binding, CommandOutput, FieldChange, NodeId, Person, Refusal, Reply, Ticket, User, Username};

pub(super) fn bind(scope: &mut Scope<'_>, user: &User, name: &str) -> Reply {
    Person::check_name(name).map_err(|why| validate::invalid("name", why))?;
    if let Some(other) = scope.state.binding_of_name(name).filter(|row| row.username != user.username) {
        let why = format_args!("{} is bound to user {}: unbind that user first", other.name, other.username);
        return Err(validate::invalid("name", why));
    }

    let new = Binding { username: user.username.clone(), name: name.to_owned(), pin: None };
    let before = scope.get::<Binding>(&user.username);
    if before.as_deref() == Some(&new) {
        return Ok(CommandOutput::Revision(scope.index));
    }

    write(scope, &user.username, Some(new));
    let Some(before) = before else { return Ok(revoked(Vec::new(), scope)) };

    // The same name comes again from a repeated request, or after a change of the issuer. Nobody has left then.
    let person_leaves = before.pin.is_some() && !before.name.eq_ignore_ascii_case(name);
    let nodes = end_access(scope, user, person_leaves);
    Ok(revoked(nodes, scope))
}

pub(in crate::apply) fn unbind(scope: &mut Scope<'_>, user: &User) -> Reply {
    let Some(before) = scope.get::<Binding>(&user.username) else {
        return Err(Refusal::NameNotFound { name: format!("the binding of {}", user.username) });
    };

    write(scope, &user.username, None);
    let nodes = end_access(scope, user, before.pin.is_some());
    Ok(revoked(nodes, scope))
}

pub(super) fn sign_on(scope: &mut Scope<'_>, user: &User, ticket: &Ticket, person: &Person) -> Reply {
    sign_on::check_person(person)?;
    let binding = scope.state.binding_of_person(person).filter(|row| row.username == user.username).cloned();
    let binding = binding.ok_or_else(|| changed(user))?;
    if scope.state.sign_on_obstacle(user).is_some() {
        return Err(changed(user));
    }

    let issued = issue(scope, user, ticket, false)?;
    if binding.pin.is_none() {
        let pin = Some(person.identity.clone());
        write(scope, &user.username, Some(Binding { pin, ..Binding::clone(&binding) }));
    }
    Ok(issued)
}

/// Ends all tickets, because the state does not record which of them the bound person has made.
///
/// A person who leaves the account loses all its links too. A link would else give that person the next holder's files.
fn end_access(scope: &mut Scope<'_>, user: &User, person_leaves: bool) -> Vec<NodeId> {
    end_all_tickets(scope, &user.username);

    if person_leaves {
        edit(scope, &user.username, |row| row.lapsed = row.links.clone());
    }
    cut_sessions(scope, user, |row| Ticket::in_method(&row.method).is_some() || person_leaves && row.link().is_some())
}

/// Stores or removes a binding, and records the change in the history.
fn write(scope: &mut Scope<'_>, username: &Username, after: Option<Binding>) {
    let fields = |row: Option<&Binding>| {
        let name = row.map(|row| row.name.clone());
        let subject = row.and_then(|row| row.pin.as_ref()).map(|pin| pin.subject.clone());
        [("sign_on", name.shown()), ("sign_on_subject", subject.shown())]
    };

    let old_fields = fields(scope.get::<Binding>(username).as_deref());
    let mut changes = Vec::new();
    for ((field, before), (_, after)) in old_fields.into_iter().zip(fields(after.as_ref())) {
        if before != after {
            changes.push(FieldChange { field: field.into(), before, after });
        }
    }

    match after {
        Some(row) => scope.put(row),
        None => _ = scope.remove::<Binding>(username),
    }
    scope.event(EventKind::UserUpdated { username: username.clone(), changes });
}
