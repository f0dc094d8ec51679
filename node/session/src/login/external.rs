//! Logins whose password is verified by an object store's own authentication service.
//!
//! The first such login creates a user in the cluster, so that limits, forced disconnects and bans apply.

use flotilla_model::command::CreateUser;
use flotilla_model::level::FILESYSTEMS;
use flotilla_model::{Command, CommandId};

use super::verify::{Login, LoginVerdict};
use crate::filters;
use crate::login::Credential;
use crate::login_monitor::RefusalCause;
use crate::user_storages::ExternalUser;

impl Login<'_> {
    /// Tries the object store's authentication service if the cluster has rejected a password. The password of a user
    /// whom the cluster authenticates itself is never sent there.
    pub async fn or_external(&self, verdict: LoginVerdict) -> LoginVerdict {
        let (record, factory) = (self.record(), self.core.services.storages.user_storages.factory.as_ref());
        let factory = factory.filter(|factory| factory.checks_password(record.as_ref().map(|user| &user.home)));
        let (LoginVerdict::Rejected(_), Credential::Password(password), Some(factory)) =
            (&verdict, self.credential, factory)
        else {
            return verdict;
        };
        match factory.log_in(self.username, str::from_utf8(password.expose()).unwrap_or_default()).await {
            Ok(Some(external_user)) => {
                self.register_external_user(external_user).await.unwrap_or_else(LoginVerdict::Unavailable)
            }
            Ok(None) => LoginVerdict::Rejected(
                RefusalCause::WrongCredential.because("the store's service has refused the login"),
            ),
            Err(error) => LoginVerdict::Unavailable(error.to_string()),
        }
    }

    async fn register_external_user(
        &self,
        ExternalUser { username, spec, storage }: ExternalUser,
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
        let Some(user) = cluster.state().user(&username).filter(|user| user.home == home).cloned() else {
            return Ok(LoginVerdict::Rejected(RefusalCause::WrongCredential.because(why)));
        };
        if let Err(forbidden) = filters::check_login(&user, self.attempt()) {
            return Ok(LoginVerdict::Rejected(forbidden.reason()));
        }
        self.core.services.storages.user_storages.insert(&username, storage, None);
        Ok(LoginVerdict::Valid(user))
    }
}
