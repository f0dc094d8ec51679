//! Rehashes an imported password with argon2id after a successful login.

use std::sync::Arc;

use flotilla_model::command::PasswordOwner;
use flotilla_model::{Command, CommandId, User};

use super::Credential;
use super::verify::{ELECTION_WAIT, Login};

/// Spawns a task that replaces the user's imported password hash with an argon2id hash. A failure is not retried until
/// the next login.
pub(super) fn begin(login: &Login<'_>, user: &User) {
    // A directory would write its own hash back, and that change would end the user's sessions.
    if !user.rules.checked_by.is_empty() || login.core.services.cluster.state().given_by(user).is_some() {
        return;
    }
    let (Credential::Password(password), Some(stored)) = (login.credential, user.password_hash.clone()) else { return };
    let (core, owner, password) =
        (Arc::clone(login.core), PasswordOwner::User(user.username.clone()), password.clone());
    tokio::spawn(async move {
        let Some(upgrade) = core.verifier.upgrade(owner, &stored, &password).await else { return };
        let _ = core
            .services
            .cluster
            .submit(CommandId::Unnumbered, "login", Command::UpgradePassword(upgrade), ELECTION_WAIT)
            .await;
    });
}
