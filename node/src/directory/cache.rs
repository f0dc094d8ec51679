//! Remembers accepted credentials for a user's `external_auth_cache_time`, as keyed digests in memory.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use aws_lc_rs::hmac;
use flotilla_model::User;
use flotilla_session::connection::PasswordVersion;
use flotilla_session::credentials::directory::Question;
use parking_lot::Mutex;

use super::source::{certificate, password, public_key};

const MAX_ENTRIES: usize = 10_000;

pub struct AcceptedLogins {
    key: hmac::Key,
    logins: Mutex<HashMap<Vec<u8>, Accepted>>,
}

#[derive(Clone, Copy)]
struct Accepted {
    since: Instant,
    password_version: Option<PasswordVersion>,
}

impl AcceptedLogins {
    pub fn new() -> Self {
        AcceptedLogins { key: hmac::Key::new(hmac::HMAC_SHA256, &rand::random::<[u8; 32]>()), logins: Mutex::default() }
    }

    pub fn find(&self, question: &Question<'_>) -> Option<Arc<User>> {
        let user = question.user?;
        let accepted = *self.logins.lock().get(&self.digest(question, user))?;
        if accepted.since.elapsed() >= Duration::from_secs(user.rules.external_auth_cache_seconds.into()) {
            return None;
        }

        *question.password_version.lock() = accepted.password_version;
        Some(Arc::clone(user))
    }

    pub fn insert(&self, question: &Question<'_>, user: &User) {
        if user.rules.external_auth_cache_seconds > 0 {
            let accepted = Accepted { since: Instant::now(), password_version: *question.password_version.lock() };
            let mut logins = self.logins.lock();
            if logins.len() >= MAX_ENTRIES {
                logins.clear();
            }
            logins.insert(self.digest(question, user), accepted);
        }
    }

    /// Covers all that the directory was told, so another address or an edit of the user asks it again.
    fn digest(&self, question: &Question<'_>, user: &User) -> Vec<u8> {
        let client = (question.username, question.address, question.protocol);
        let credential = (password(question), public_key(question).map(|key| key.blob()), certificate(question));
        let text = format!("{:?}", (&user.username, user.revision, client, credential));
        hmac::sign(&self.key, text.as_bytes()).as_ref().to_vec()
    }
}
