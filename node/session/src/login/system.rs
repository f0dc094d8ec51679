//! Reports system users behind sshd who are refused before their login.

use flotilla_auth::name;

use super::Credential;
use crate::connection::Connection;
use crate::core::Core;
use crate::login_monitor::{RefusalCause, RefusedClient};

impl Core {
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
