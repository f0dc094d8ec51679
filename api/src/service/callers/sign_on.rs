//! Logs a browser in as an admin, for a person whom an identity provider has confirmed (protocol rule 27.1).

use std::net::SocketAddr;
use std::time::Duration;

use flotilla_auth::name;
use flotilla_model::Person;

use super::browser::hash;
use super::identity::by_sign_on;
use super::throttle::Attempt;
use super::tokens::new_secret;
use crate::error::ApiError;
use crate::requests;
use crate::service::Service;

/// A provider's code that is being tried. It counts against the client's address only if it was wrong.
pub struct CodeAttempt<'a>(Attempt<'a>);

impl CodeAttempt<'_> {
    pub fn was_wrong(self) {
        self.0.counts();
    }
}

impl Service {
    /// Lets a client try a code, unless its failed logins make it wait.
    ///
    /// `client` stands for it where a password login has a name. With one name for all, any client could hold them up.
    pub fn admit_code<'a>(&'a self, source: Option<SocketAddr>, client: &'a str) -> Result<CodeAttempt<'a>, ApiError> {
        self.admit_login(source, client).map(CodeAttempt)
    }

    /// Returns the token for the browser's cookie.
    pub async fn sign_on_browser(
        &self,
        admin: &str,
        person: &Person,
        source: Option<SocketAddr>,
        lifetime: Duration,
    ) -> Result<String, ApiError> {
        let state = self.state(false).await?;
        let caller = by_sign_on(&state, &name::record_name(admin)?, person, source)?;
        requests::record_caller(&caller.name);

        let token = new_secret();
        self.log_in_for(&caller, None, &hash(&token), lifetime, Some(person.clone())).await?;
        Ok(token)
    }
}
