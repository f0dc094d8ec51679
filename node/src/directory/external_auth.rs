//! SFTPGo's `external_auth_hook`. It gets the credential, and answers with the whole user.

use anyhow::Result;
use async_trait::async_trait;
use base64::prelude::{BASE64_STANDARD, Engine};
use flotilla_session::directory::Question;
use serde_json::{Map, Value, json};

use super::hook::{Hook, Output, parse};
use super::source::{REFUSED, Reply, Source, UNKNOWN, is_password, password, public_key};
use crate::config::directory::Scope;

pub struct ExternalAuth {
    pub hook: Hook,
    pub scope: Option<Scope>,
}

#[async_trait]
impl Source for ExternalAuth {
    fn kind(&self) -> &'static str {
        "external-auth"
    }

    fn takes(&self, question: &Question<'_>) -> bool {
        (is_password(question) && self.scope != Some(Scope::PublicKey))
            || (public_key(question).is_some() && self.scope != Some(Scope::Password))
    }

    async fn ask(&self, question: &Question<'_>, stored: Option<Value>) -> Result<Reply> {
        let Some(body) = self.call(question, stored).await? else { return Ok(REFUSED) };
        match (parse(&body)?, question.user) {
            (None, None) => Ok(UNKNOWN),
            (None, Some(user)) => Reply::of_hook(user.username.as_str(), json!({}), false, true),
            (Some(user), _) => match user["username"].as_str().unwrap_or_default() {
                "" => Ok(REFUSED),
                name => Reply::of_hook(name, user.clone(), true, true),
            },
        }
    }
}

impl ExternalAuth {
    async fn call(&self, question: &Question<'_>, stored: Option<Value>) -> Result<Output> {
        // SFTPGo sends a line of `authorized_keys` with its newline.
        let key =
            public_key(question).map(|key| format!("{} {}\n", key.kind().name(), BASE64_STANDARD.encode(key.blob())));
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
                let user = stored.as_ref().map(Value::to_string).unwrap_or_default();
                program.run("SFTPGO_AUTHD", &[&facts[..], &[("user", user.as_str())]].concat()).await
            }
            Hook::Url(url) => {
                let mut body = Map::from_iter(facts.map(|(name, value)| (name.to_owned(), json!(value))));
                body.extend(stored.map(|user| ("user".to_owned(), user)));
                url.post(None, "application/json", Value::Object(body).to_string()).await
            }
        }
    }
}
