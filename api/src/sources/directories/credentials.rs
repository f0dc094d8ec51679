//! Decides which credentials an answer gives a user, and whether the client has presented one of them.

use std::collections::BTreeSet;

use flotilla_auth::{PublicKey, Secret, Verdict};
use flotilla_model::{HookCredentials, KeyFingerprint, User};
use flotilla_session::Credential;
use sha2::{Digest, Sha256};

use super::round::Round;
use crate::clock::wall_ms;
use crate::error::{ApiError, Code};
use crate::service::request::checks::{self, Password, PasswordKind};

impl Round<'_> {
    /// Returns the hash to store. The stored one stays while it fits, because a new salt would end the user's sessions.
    pub(super) async fn password_hash(
        &self,
        given: Option<String>,
        kind: PasswordKind,
    ) -> Result<Option<String>, ApiError> {
        let stored = self.user.and_then(|user| user.password_hash.clone());
        let keeps_stored = if self.answer.is_vouched {
            // A hook that checks only keys can take away no password but its own.
            !self.answer.leaves_passwords || (given.is_none() && !self.last_credentials().has_password)
        } else {
            given.is_none() && !self.answer.is_whole
        };
        if keeps_stored {
            return Ok(stored);
        }
        let Some(given) = given.filter(|given| !given.is_empty()) else { return Ok(None) };
        // Without the typed password, a new salt cannot be told from a new password.
        if self.question.recheck.is_some() {
            return Ok(stored);
        }

        // A held password is not the hook's. A new salt for the hook's own would look like its change.
        let last = self.user.and_then(|user| self.state.last_answer(user)).map(|row| row.given.password_hash.clone());
        let mut known = Vec::from_iter(stored.into_iter().chain(last.flatten()));
        known.dedup();

        for hash in known {
            if self.fits(&given, kind, &hash).await? {
                return Ok(Some(hash));
            }
        }
        self.service.hash(given, kind).await.map(Some)
    }

    /// Returns whether `known` is a hash of the password that a hook has given.
    async fn fits(&self, given: &str, kind: PasswordKind, known: &str) -> Result<bool, ApiError> {
        Ok(match (checks::password(given.to_owned(), kind)?, self.question.credential) {
            (Password::ToHash(plain), _) => self.matches(Some(known), &plain.into()).await?,
            (Password::Hashed(hash), Credential::Password(typed)) if hash != known => {
                self.matches(Some(&hash), typed).await? && self.matches(Some(known), typed).await?
            }
            (Password::Hashed(hash), _) => hash == known,
        })
    }

    /// Returns what to remember of a hook's answer, which has listed `keys`.
    ///
    /// An answer without a list leaves the user's keys, because many hooks list them only at some logins. Removing them
    /// would end sessions and break a login in two steps. An empty answer no longer accepts them, as in SFTPGo.
    pub(super) fn hook_credentials(&self, keys: &mut Vec<String>) -> HookCredentials {
        if !self.answer.checks_keys {
            return HookCredentials::default();
        }
        if !self.answer.is_whole {
            return self.last_credentials();
        }
        let set_of = |lines: &[String]| BTreeSet::from_iter(lines.iter().filter_map(|line| KeyFingerprint::of(line)));
        let mut accepted = set_of(keys);
        if let Credential::PublicKeyOffer(key) | Credential::PublicKey(key) = self.question.credential {
            accepted.insert(KeyFingerprint::of_blob(key.blob()));
        }
        if let Some(user) = self.user.filter(|_| self.answer.fields["public_keys"].is_null()) {
            keys.clone_from(&user.public_keys);
        }
        let has_password = self.answer.fields["password"].as_str().is_some_and(|text| !text.is_empty());
        HookCredentials {
            keys: (accepted != set_of(keys)).then(|| Vec::from_iter(accepted)),
            has_password: has_password && self.answer.leaves_passwords,
        }
    }

    /// Returns what to remember of an LDAP entry. `listed` are its keys, if the directory reads any.
    pub(super) fn entry_credentials(&self, listed: Vec<KeyFingerprint>) -> HookCredentials {
        if self.answer.fields["public_keys"].is_null() {
            let last = self.user.and_then(|user| self.state.last_answer(user)).map(|row| row.credentials.clone());
            return last.unwrap_or(HookCredentials { keys: Some(Vec::new()), has_password: false });
        }
        HookCredentials { keys: Some(listed), has_password: false }
    }

    /// Returns why the credential is not that of `user`, or `None` if it is.
    pub(super) async fn credential_refusal(&self, user: &User) -> Result<Option<String>, ApiError> {
        let question = self.question;
        let is_right = match question.credential {
            Credential::PublicKeyOffer(key) | Credential::PublicKey(key) if self.is_removed(key) => false,
            _ if self.answer.is_vouched || question.is_trial => true,
            Credential::Password(typed) => self.matches(user.password_hash.as_deref(), typed).await?,
            Credential::PublicKeyOffer(key) | Credential::PublicKey(key) => self.has_key(user, key),
            Credential::Certificate(certificate) => {
                let checked = certificate.check(self.state, user, question.address, wall_ms() / 1_000);
                return Ok(checked.err().map(|refusal| refusal.to_string()));
            }
            // sshd has verified this very name. A search also finds its other spellings.
            Credential::System if question.user.is_none() => {
                self.answer.entry.iter().flat_map(|entry| &entry.names).any(|name| name.as_str() == question.username)
            }
            _ => self.was_right(),
        };
        Ok((!is_right).then(|| "the credential is none of the user's".into()))
    }

    /// Returns whether the stored record has accepted the credential. That counts for no other user.
    pub(super) fn was_right(&self) -> bool {
        self.question.is_verified && self.question.user.is_some_and(|asked| asked.username == *self.username())
    }

    fn is_removed(&self, key: &PublicKey) -> bool {
        self.user.is_some_and(|user| self.state.is_removed_key(user, KeyFingerprint::of_blob(key.blob())))
    }

    fn has_key(&self, user: &User, key: &PublicKey) -> bool {
        if self.answer.checks_keys {
            let accepted = self.user.map(|stored| self.state.accepted_keys(stored)).unwrap_or_default();
            return accepted.contains(&KeyFingerprint::of_blob(key.blob()));
        }
        user.public_keys.iter().any(|line| PublicKey::parse_line(line).is_ok_and(|known| known == *key))
    }

    fn last_credentials(&self) -> HookCredentials {
        self.user.and_then(|user| self.state.last_answer(user)).map(|row| row.credentials.clone()).unwrap_or_default()
    }

    async fn matches(&self, hash: Option<&str>, password: &Secret) -> Result<bool, ApiError> {
        let Some(hash) = hash else { return Ok(false) };
        // The verifier caches successes by name and revision. No stored user has revision 0.
        match self.question.verifier.verify(&hex::encode(Sha256::digest(hash)), 0, hash, password).await {
            Verdict::Busy => Err(ApiError::new(Code::TooMany, "too many logins at this moment")),
            verdict => Ok(matches!(verdict, Verdict::Right)),
        }
    }
}
