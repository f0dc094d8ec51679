//! SFTPGo's `pre_login_hook`. It never sees the credential: the node checks that against the user in the answer.

use std::sync::Weak;

use anyhow::{Context, Result, ensure};
use async_trait::async_trait;
use flotilla_api::Service;
use flotilla_api::sources::directories::{Answer, DirectoryLogins};
use flotilla_auth::name::folded;
use flotilla_session::credentials::directory::Question;
use flotilla_sql_import::columns::LOOKUP_VARIABLE;
use serde_json::{Value, json};

use super::hook::{Hook, Output, parse};
use super::source::{REFUSED, Reply, Source, UNKNOWN, certificate, is_password, of_hook, public_key};

pub struct PreLogin {
    pub hook: Hook,
    /// The directory's name.
    pub name: String,
    pub service: Weak<Service>,
}

#[async_trait]
impl Source for PreLogin {
    fn kind(&self) -> &'static str {
        "pre-login"
    }

    fn takes(&self, question: &Question<'_>) -> bool {
        let needs_no_secret = question.is_verified || certificate(question).is_some() || question.is_trial;
        is_password(question) || public_key(question).is_some() || needs_no_secret
    }

    fn replaces_passwords(&self) -> bool {
        false
    }

    async fn ask(&self, question: &Question<'_>, stored: Option<Value>) -> Result<Reply> {
        let asked = question.user.map_or(question.username, |user| user.username.as_str());
        let mut user = stored.unwrap_or_else(|| json!({"id": 0, "status": 0, "username": asked, "filters": {}}));
        // A hook may send the user back with one change, and must not lose the password by that.
        if let Some(hash) = question.user.and_then(|user| user.password_hash.as_deref()) {
            user["password"] = hash.into();
        }
        let Some(body) = self.call(question, user.to_string()).await? else { return Ok(REFUSED) };
        let Some(fields) = parse(&body)?.or_else(|| question.user.map(|_| json!({}))) else { return Ok(UNKNOWN) };
        let name = fields["username"].as_str().unwrap_or(asked).to_owned();
        if name.is_empty() {
            return Ok(REFUSED);
        }
        ensure!(folded(&name) == folded(asked), "the answer is about another user");
        // Older versions of SFTPGo merge a partial user, and newer ones expect a whole one.
        let is_whole = ["username", "status", "permissions"].iter().all(|key| !fields[key].is_null());
        Ok(Answer { is_whole, ..of_hook(if question.user.is_some() { asked } else { &name }, fields)? }.into())
    }
}

impl PreLogin {
    async fn call(&self, question: &Question<'_>, user: String) -> Result<Output> {
        let by_password = is_password(question) || question.recheck.is_some_and(|recheck| recheck.by_password);
        let method = if by_password { "password" } else { "publickey" };
        let (ip, protocol) = (question.address.to_string(), question.protocol.filter_name());
        match &self.hook {
            Hook::Program(program) => {
                let facts = [("user", user.as_str()), ("method", method), ("ip", ip.as_str()), ("protocol", protocol)];
                let mut command = program.command("SFTPGO_LOGIND", &facts);

                let service = self.service.upgrade().context("this node is shutting down")?;
                if let Some(columns) = DirectoryLogins::new(&service).import_columns(&self.name) {
                    command.env(LOOKUP_VARIABLE, json!(columns).to_string());
                }
                program.run(command, "").await
            }
            Hook::Url(url) => {
                let query = format!("ip={ip}&login_method={method}&protocol={protocol}");
                url.post(Some(&query), "application/json", user).await
            }
        }
    }
}
