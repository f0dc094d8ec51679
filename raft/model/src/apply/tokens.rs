//! Limits and revokes an admin's login tokens and API keys.

use super::{Scope, delete_token};
use crate::command::DeleteToken;
use crate::{Name, Token, TokenKind};

/// The maximum number of login tokens per admin. At the limit, the token that expires first is evicted.
pub(super) const MAX_LOGINS: usize = 64;
/// The maximum number of API keys per admin.
pub(super) const MAX_KEYS: usize = 64;

/// Returns an admin's tokens as `(name, expires_at, is_login)`, in order of expiry.
fn of_admin(scope: &Scope<'_>, admin: &Name) -> Vec<(String, u64, bool)> {
    let from = (admin.clone(), 0, String::new());
    let rows = scope.state.indices.tokens_by_admin.range(from..).take_while(|row| row.0 == *admin);
    let known = rows.take(MAX_LOGINS + MAX_KEYS).filter_map(|row| scope.state.tokens.get(&row.2));
    known.map(|row| (row.name.clone(), row.expires_at, matches!(row.kind, TokenKind::Login { .. }))).collect()
}

pub(super) fn remove_all(scope: &mut Scope<'_>, admin: &Name) {
    for (name, ..) in of_admin(scope, admin) {
        scope.remove::<Token>(&name);
    }
}

pub(super) fn remove_logins(scope: &mut Scope<'_>, admin: &Name) {
    for (name, _, is_login) in of_admin(scope, admin) {
        if is_login {
            scope.remove::<Token>(&name);
        }
    }
}

/// Removes an admin's own API keys, each with its event.
pub(super) fn remove_keys(scope: &mut Scope<'_>, admin: &Name) {
    for (name, _, is_login) in of_admin(scope, admin) {
        if !is_login {
            let deletion = DeleteToken { name, expected_revision: None };
            scope.beside_budget(|scope| delete_token::apply(scope, &deletion)).expect("the key exists");
        }
    }
}

/// Removes an admin's expired login tokens, and further ones until a new token fits.
pub(super) fn make_room(scope: &mut Scope<'_>, admin: &Name) {
    let logins: Vec<_> = of_admin(scope, admin).into_iter().filter(|(_, _, is_login)| *is_login).collect();
    let surplus = (logins.len() + 1).saturating_sub(MAX_LOGINS);
    let now = scope.wall.0;
    for (at, (name, expires_at, _)) in logins.into_iter().enumerate() {
        if at < surplus || expires_at <= now {
            scope.remove::<Token>(&name);
        }
    }
}

/// Counts an admin's API keys.
pub(super) fn keys(scope: &Scope<'_>, admin: &Name) -> usize {
    of_admin(scope, admin).iter().filter(|(_, _, is_login)| !is_login).count()
}
