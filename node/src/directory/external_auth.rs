//! SFTPGo's `external_auth_hook`. It gets the credential, and answers with the whole user or with nothing.

use anyhow::{Result, ensure};
use async_trait::async_trait;
use base64::prelude::{BASE64_STANDARD, Engine};
use flotilla_api::sources::directories::Answer;
use flotilla_session::credentials::directory::Question;
use serde_json::{Map, Value, json};

use super::hook::{Hook, Output, parse};
use super::source::{REFUSED, Reply, Source, UNKNOWN, certificate, is_password, of_hook, password, public_key};
use crate::config::directory::Scope;

pub struct ExternalAuth {
    pub hook: Hook,
    pub scope: Option<Scope>,
    pub empty_answer_accepts: bool,
}

#[async_trait]
impl Source for ExternalAuth {
    fn kind(&self) -> &'static str {
        "external-auth"
    }

    fn takes(&self, question: &Question<'_>) -> bool {
        // A hook's consent must not stand in for the authority's signature, so it gets only valid certificates.
        let has_key = public_key(question).is_some() || (certificate(question).is_some() && question.is_verified);
        (is_password(question) && self.scope != Some(Scope::PublicKey))
            || (has_key && self.scope != Some(Scope::Password))
    }

    fn replaces_passwords(&self) -> bool {
        self.scope != Some(Scope::PublicKey)
    }

    fn may_cache(&self, _: &Answer) -> bool {
        true
    }

    async fn ask(&self, question: &Question<'_>, mut stored: Option<Value>) -> Result<Reply> {
        let (checks_keys, leaves_passwords) = (self.scope != Some(Scope::Password), !self.replaces_passwords());
        // A hook may send the user back with one change, and must not lose the password by that.
        let hash = question.user.and_then(|user| user.password_hash.as_deref()).filter(|_| leaves_passwords);
        if let (Some(stored), Some(hash)) = (&mut stored, hash) {
            stored["password"] = hash.into();
        }
        let Some(body) = self.call(question, stored.as_ref()).await? else { return Ok(REFUSED) };
        match (parse(&body)?, question.user) {
            (None, None) => Ok(UNKNOWN),
            // A hook may answer with nothing because it does not know this spelling or alias.
            (None, Some(user)) if user.username.as_str() != question.username => {
                self.ask(&Question { username: user.username.as_str(), ..*question }, stored).await
            }
            // An empty answer leaves a key to be compared with the stored keys.
            (None, Some(_)) => {
                // A script that prints what `curl -s` returns is silent while its service is down. A URL's status 200
                // is a stated yes.
                let accepts_passwords = self.empty_answer_accepts || matches!(self.hook, Hook::Url(_));
                ensure!(
                    accepts_passwords || !is_password(question),
                    "the program's answer to a password is empty: let it print the user for a right password and not \
                     for a key, or set empty_answer_accepts"
                );

                let answer = of_hook(question.username, json!({}))?;
                Ok(Answer { is_vouched: is_password(question), checks_keys, ..answer }.into())
            }
            (Some(user), _) => match user["username"].as_str().unwrap_or_default() {
                "" => Ok(REFUSED),
                name => {
                    let answer = of_hook(name, user.clone())?;
                    Ok(Answer { is_whole: true, is_vouched: true, checks_keys, leaves_passwords, ..answer }.into())
                }
            },
        }
    }
}

impl ExternalAuth {
    async fn call(&self, question: &Question<'_>, stored: Option<&Value>) -> Result<Output> {
        // SFTPGo sends a line of `authorized_keys` with its newline.
        let key =
            public_key(question).map(|key| format!("{} {}\n", key.kind().name(), BASE64_STANDARD.encode(key.blob())));
        let key = key.or_else(|| certificate(question).map(|line| format!("{line}\n")));
        let address = question.address.to_string();
        let facts = [
            ("username", question.username),
            ("ip", address.as_str()),
            ("protocol", question.protocol.filter_name()),
            ("password", password(question)),
            ("public_key", key.as_deref().unwrap_or_default()),
            ("keyboard_interactive", ""),
            ("tls_cert", ""),
        ];
        match &self.hook {
            Hook::Program(program) => {
                let user = stored.map(Value::to_string).unwrap_or_default();
                let command = program.command("SFTPGO_AUTHD", &[&facts[..], &[("user", user.as_str())]].concat());
                program.run(command, password(question)).await
            }
            Hook::Url(url) => {
                let mut body = Map::from_iter(facts.map(|(name, value)| (name.to_owned(), json!(value))));
                body.extend(stored.map(|user| ("user".to_owned(), user.clone())));
                url.post(None, "application/json", Value::Object(body).to_string()).await
            }
        }
    }
}
