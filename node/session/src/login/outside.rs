//! Logins whose password is verified by a store's own authentication service.
//!
//! Such a user gets a record, so that limits, kicks and bans apply.

use flotilla_model::command::CreateUser;
use flotilla_model::level::FILESYSTEMS;
use flotilla_model::{Command, CommandId};

use super::judge::{Judged, Login};
use crate::door::Cause;
use crate::filters;
use crate::login::Credential;
use crate::own_storages::Vouched;

impl Login<'_> {
    /// Falls back to the external service if the cluster has rejected a password. An ordinary user's password is never
    /// sent there.
    pub async fn or_outside(&self, judged: Judged) -> Judged {
        let (record, opener) = (self.record(), self.core.services.storages.own.opener.as_ref());
        let opener = opener.filter(|opener| opener.checks_password(record.as_ref().map(|user| &user.home)));
        let (Judged::Wrong(_), Credential::Password(password), Some(opener)) = (&judged, self.credential, opener)
        else {
            return judged;
        };
        match opener.log_in(self.username, str::from_utf8(password.expose()).unwrap_or_default()).await {
            Ok(Some(vouched)) => self.take_in(vouched).await.unwrap_or_else(Judged::Unavailable),
            Ok(None) => Judged::Wrong(Cause::WrongCredential.because("the store's service has refused the login")),
            Err(error) => Judged::Unavailable(error.to_string()),
        }
    }

    async fn take_in(&self, Vouched { username, spec, storage }: Vouched) -> Result<Judged, String> {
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
            return Ok(Judged::Wrong(Cause::WrongCredential.because(why)));
        };
        if let Err(forbidden) = filters::judge(&user, self.attempt()) {
            return Ok(Judged::Wrong(forbidden.why()));
        }
        self.core.services.storages.own.keep(&username, storage, None);
        Ok(Judged::Right(user))
    }
}
