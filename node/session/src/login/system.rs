//! The steps before the login of a system user behind sshd.

use std::sync::Arc;

use flotilla_auth::name;
use flotilla_model::User;

use super::Credential;
use crate::connection::Connection;
use crate::core::Core;
use crate::credentials::directory::DirectoryVerdict;
use crate::login_monitor::{RefusalCause, RefusedClient};

impl Core {
    /// Returns the user that an LDAP server would give a name without a record. Fails if a server has the name and
    /// refuses it, or does not answer. An automatic record would lack the server's restrictions.
    pub async fn system_user_in_directory(&self, username: &str) -> Result<Option<Arc<User>>, String> {
        for server in self.directories().iter().map(|one| &*one.directory) {
            let finding = if server.has_entries() { self.look_up(server, username).await } else { None };
            match finding.filter(|finding| !finding.is_unknown).map(|finding| finding.verdict) {
                Some(Ok(DirectoryVerdict::Accepted(user))) => return Ok(Some(user)),
                Some(Ok(DirectoryVerdict::Refused(why))) => return Err(why),
                Some(Err(why)) => return Err(format!("directory {} gave no usable answer: {why}", server.name())),
                _ => {}
            }
        }
        Ok(None)
    }

    /// Shows the refusal in the list of refused logins.
    pub fn refuse_system_user(&self, connection: &Connection, username: &str, why: String) {
        let visitor = RefusedClient {
            address: connection.remote().ip(),
            client: connection.client(),
            username,
            method: Credential::System.method(),
            is_user: name::find_login_user(&self.services.cluster.state(), username).is_some(),
            guessed_nothing: true,
        };
        let why = RefusalCause::NoSession.because(why);
        self.services.login_monitor.refused(&visitor, connection.protocol().name(), &why);
    }
}
