//! Tahoe-LAFS's account server (`accounts.url`). It answers a password with the user's root capability, or with `0`.

use anyhow::{Result, bail};
use async_trait::async_trait;
use flotilla_api::sources::directories::Answer;
use flotilla_session::credentials::directory::Question;
use serde_json::{Value, json};

use super::hook::Endpoint;
use super::source::{REFUSED, Reply, Source, is_password, of_server, password, with_groups};
use crate::config::directory::DirectorySection;

pub struct AccountServer {
    url: Endpoint,
    /// The fields that all users have in common.
    user: Value,
}

impl AccountServer {
    pub fn new(section: &DirectorySection) -> Result<Self> {
        let mut user = with_groups(&section.groups, &[]);
        user["filesystem"] = json!({"provider": 101, "tahoeconfig": {"endpoint": section.gateway}});
        Ok(AccountServer { url: Endpoint::new(section)?, user })
    }
}

#[async_trait]
impl Source for AccountServer {
    fn kind(&self) -> &'static str {
        "tahoe"
    }

    fn takes(&self, question: &Question<'_>) -> bool {
        // The server knows only passwords, so it is not asked about a key that an admin has added.
        is_password(question)
    }

    async fn ask(&self, question: &Question<'_>, _stored: Option<Value>) -> Result<Reply> {
        let name = question.user.map_or(question.username, |user| user.username.as_str());
        // The server expects a form with the fields `action`, `email` and `passwd`.
        let (content_type, form) =
            multipart([("action", "authenticate"), ("email", name), ("passwd", password(question))]);
        let Some(body) = self.url.post(None, &content_type, form).await? else { return Ok(REFUSED) };
        match str::from_utf8(body.trim_ascii()) {
            Ok("0") => Ok(REFUSED),
            Ok(capability) if capability.starts_with("URI:DIR2") => {
                let mut user = self.user.clone();
                user["filesystem"]["tahoeconfig"]["root_cap"] = json!({"status": "Plain", "payload": capability});
                Ok(Answer { is_vouched: true, ..of_server(name, user)? }.into())
            }
            _ => bail!("the answer is neither 0 nor the capability of a folder"),
        }
    }
}

/// Returns a form's content type and body. The boundary is random, so that no value can contain it.
fn multipart(fields: [(&str, &str); 3]) -> (String, String) {
    let boundary = hex::encode(rand::random::<[u8; 16]>());
    let part = |(name, value): (&str, &str)| {
        format!("--{boundary}\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n")
    };
    (format!("multipart/form-data; boundary={boundary}"), format!("{}--{boundary}--\r\n", fields.map(part).concat()))
}
