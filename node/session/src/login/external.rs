//! Lets the directories decide a login. Their users get ordinary records, so limits and forced disconnects apply.

use std::sync::Arc;

use flotilla_model::command::CreateUser;
use flotilla_model::level::FILESYSTEMS;
use flotilla_model::{Command, CommandId, Status, User};

use super::verify::{Login, LoginVerdict};
use crate::directory::{DirectoryVerdict, Question, StoreUser};
use crate::filters;
use crate::login::Credential;
use crate::login_monitor::RefusalCause;

impl Login<'_> {
    /// Asks the user's directory, or each directory if the name has no record. `verdict` is that of the stored record.
    /// The credentials of other users never leave the node.
    pub async fn or_external(&self, mut verdict: LoginVerdict) -> LoginVerdict {
        let (user, is_verified) = match &verdict {
            LoginVerdict::Valid(user) => (Some(Arc::clone(user)), true),
            LoginVerdict::Rejected(_) => (self.record(), false),
            LoginVerdict::Unavailable(_) => return verdict,
        };
        let is_offer = matches!(self.credential, Credential::PublicKeyOffer(_));
        let mut directories = Vec::from_iter(self.core.directories());
        directories.retain(|one| user.as_ref().is_none_or(|user| one.directory.checks(user)));
        if let Some(user) = user.as_ref().filter(|user| !user.rules.checked_by.is_empty()) {
            // The offer may be a certificate's, whose bare key no directory knows. The signed request follows.
            let awaits_signature = is_offer && is_verified && user.rules.allow_certificates;
            if awaits_signature || self.is_disabled_by_admin(user) {
                return verdict;
            }
            if directories.is_empty() {
                return LoginVerdict::Unavailable(format!("this node has no directory {}", user.rules.checked_by));
            }
        }
        let question = Question {
            username: self.username,
            credential: self.credential,
            address: self.connection.remote().ip().to_canonical(),
            protocol: self.connection.protocol(),
            user: user.as_ref(),
            is_verified,
            verifier: &self.core.verifier,
        };
        for directory in directories {
            match directory.ask(&question).await {
                Ok(DirectoryVerdict::Abstained) => {}
                Ok(DirectoryVerdict::Refused(why)) => verdict = wrong_credential(why),
                Ok(DirectoryVerdict::Accepted(user)) => return self.unless_forbidden(user),
                Ok(DirectoryVerdict::AcceptedByStore(user)) => {
                    return self.register_store_user(*user).await.unwrap_or_else(LoginVerdict::Unavailable);
                }
                // The client can go on to its password, which a hook that fails on keys may well accept.
                Err(why) if is_offer => {
                    return LoginVerdict::Rejected(RefusalCause::Unavailable.because(why));
                }
                // A later directory must not take a name that this one may have.
                Err(why) => return LoginVerdict::Unavailable(why),
            }
        }
        verdict
    }

    fn is_disabled_by_admin(&self, user: &User) -> bool {
        user.status == Status::Disabled && self.core.services.cluster.state().edited_fields(user).contains(&"status")
    }

    fn unless_forbidden(&self, user: Arc<User>) -> LoginVerdict {
        match filters::check_login(&user, self.attempt()) {
            Ok(()) => LoginVerdict::Valid(user),
            Err(forbidden) => LoginVerdict::Rejected(forbidden.reason()),
        }
    }

    async fn register_store_user(
        &self,
        StoreUser { username, spec, storage }: StoreUser,
    ) -> Result<LoginVerdict, String> {
        let (cluster, home) = (&self.core.services.cluster, spec.home.clone());
        if cluster.state().feature_level() < FILESYSTEMS {
            return Err("this login needs all nodes upgraded".into());
        }
        let mut why = "a user of this name has another home".to_owned();
        if cluster.state().user(&username).is_none() {
            let (actor, create) = (format!("node {}", cluster.node()), CreateUser { username: username.clone(), spec });
            let made =
                cluster.submit(CommandId::Unnumbered, &actor, Command::CreateUser(create), self.election_wait()).await;
            why = made.map_err(|error| error.to_string())?.reply.err().map_or(why, |refusal| refusal.to_string());
        }
        let stored = cluster.state().user(&username).cloned();
        let Some(user) = stored.filter(|user| user.home == home && user.rules.checked_by.is_empty()) else {
            return Ok(wrong_credential(why));
        };
        let verdict = self.unless_forbidden(user);
        if matches!(verdict, LoginVerdict::Valid(_)) {
            self.core.services.storages.user_storages.insert(&username, storage, None);
        }
        Ok(verdict)
    }
}

fn wrong_credential(why: String) -> LoginVerdict {
    LoginVerdict::Rejected(RefusalCause::WrongCredential.because(why))
}
