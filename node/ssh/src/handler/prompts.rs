//! Keyboard-interactive logins (RFC 4256). Each round asks for one password or one-time code.

use flotilla_auth::Secret;
use flotilla_session::Credential;
use flotilla_session::login::Prompt;
use russh::server::Auth;

use super::{Handler, HandlerError};
use crate::policy;

/// The maximum number of prompts per connection. russh does not count them.
const MAX_PROMPTS: usize = 16;

impl Handler {
    pub(super) async fn login_interactive(&mut self, user: &str, answer: Option<Secret>) -> Result<Auth, HandlerError> {
        self.login.check_attempt(user)?;
        let Some(answer) = answer else { return self.ask() };
        match self.login_secret(user, Credential::Answer(answer)).await? {
            // Clients expect the code's prompt in the same exchange as the password's.
            Auth::Reject { partial_success: true, .. } => self.ask(),
            auth => Ok(auth),
        }
    }

    fn ask(&mut self) -> Result<Auth, HandlerError> {
        // The texts are SFTPGo's, because scripts match them.
        let text = match policy::prompt(&self.peer.shared.config.limits, self.peer.connection.login.next_step()) {
            Some(Prompt::Password) => "Password: ",
            Some(Prompt::Code) => "Authentication code: ",
            None => return Ok(self.rejection()),
        };
        self.login.prompts += 1;
        if self.login.prompts > MAX_PROMPTS {
            return Err(HandlerError::TooManyAttempts);
        }
        Ok(Auth::Partial { name: "".into(), instructions: "".into(), prompts: vec![(text.into(), false)].into() })
    }
}
