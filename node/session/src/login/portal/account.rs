//! Lets a user change its own password, keys and second factor (protocol rule 24.7).

use std::sync::Arc;

use flotilla_auth::{Secret, totp};
use flotilla_model::command::{NewTotp, OwnCredential, PortalStep};
use flotilla_model::{TotpOwner, User};

use super::{Holder, PasswordLogin, PortalRefusal, unavailable};
use crate::connection::Connection;
use crate::core::Core;
use crate::rules::wall_time;

impl Core {
    /// Verifies the holder's present password and code, and then stores what `new` makes for the user as it is.
    pub async fn change_credential(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        holder: &Holder,
        (password, code): (Secret, Option<Secret>),
        new: impl FnOnce(&User) -> OwnCredential,
    ) -> Result<(), PortalRefusal> {
        let given = PasswordLogin { username: holder.user.username.to_string(), password, code };
        let (user, proof) = self.prove(connection, given).await?;
        // A directory may have answered with another user.
        if (&user.username, user.incarnation) != (&holder.user.username, holder.user.incarnation) {
            return Err(PortalRefusal::Unknown);
        }
        let step = PortalStep::ChangeCredential { new: new(&user), enrolment: proof.enrolment };
        self.submit_for(connection, &user, step).await
    }

    /// Seals a new secret, which is given in base32. `code` must show that the user's app has it.
    pub fn new_enrolment(
        &self,
        user: &User,
        secret: &str,
        code: &str,
        protocols: Vec<String>,
    ) -> Result<NewTotp, PortalRefusal> {
        let secret = totp::decode(secret).map_err(|error| PortalRefusal::Invalid(format!("secret: {error}")))?;
        let used_step = totp::matching_step(&secret, code.as_bytes(), wall_time().0 / 1_000);
        let used_step = used_step.ok_or_else(|| PortalRefusal::Invalid("new_code: the code is wrong".into()))?;
        let codes = self.services.config.codes.as_ref().ok_or_else(|| unavailable("this node has no cluster key"))?;
        let sealed = codes.sealer.seal(&TotpOwner::User(user.username.clone()).secret_name(), &secret);
        Ok(NewTotp { sealed: sealed.map_err(unavailable)?, protocols, used_step })
    }
}
