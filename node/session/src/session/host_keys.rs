//! Records which announced host keys a session's client has fetched (protocol rule 22.2).

use std::time::Duration;

use flotilla_model::command::LoginCommand;
use flotilla_model::{Command, CommandId, KeyFingerprint};

use super::Session;

/// The client's other requests wait this long at most.
const TIMEOUT: Duration = Duration::from_secs(2);

impl Session {
    /// Returns whether the cluster has recorded that the client fetches these keys.
    pub async fn note_fetched_host_keys(&self, keys: Vec<KeyFingerprint>) -> bool {
        let cluster = &self.services.cluster;
        // A session has a handshake only if all members can read this command.
        if cluster.state().session(self.id()).is_none_or(|row| row.handshake.is_none()) {
            return false;
        }
        let command = Command::Login(LoginCommand::FetchHostKeys { session: self.id(), keys });
        cluster.submit(CommandId::Unnumbered, "login", command, TIMEOUT).await.is_ok_and(|done| done.reply.is_ok())
    }
}
