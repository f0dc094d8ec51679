//! An LDAP server. Each login searches for the user's entry, and binds as that entry to check a password.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, bail, ensure};
use async_trait::async_trait;
use flotilla_auth::PublicKey;
use flotilla_session::directory::Question;
use futures::FutureExt;
use hyper_rustls::ConfigBuilderExt;
use ldap3::{Ldap, LdapConnAsync, LdapConnSettings, Scope, SearchEntry, SearchOptions, ldap_escape};
use rustls::ClientConfig;
use serde_json::Value;
use tokio::task::JoinSet;

use super::source::{
    MAX_ANSWER_BYTES, REFUSED, Reply, Source, UNKNOWN, is_password, password, public_key, with_groups,
};
use crate::config::directory::{DirectorySection, GroupMapping, LdapSection};
use crate::config::secret_file;

const MEMBER_OF: &str = "memberOf";
/// The result codes of RFC 4511 with which servers refuse a wrong password or a locked account: constraintViolation,
/// inappropriateAuthentication, invalidCredentials and unwillingToPerform.
const REFUSALS: [u32; 4] = [19, 48, 49, 53];

pub struct LdapServer {
    section: LdapSection,
    tls: Arc<ClientConfig>,
    bind_password: String,
    groups: Vec<GroupMapping>,
}

#[async_trait]
impl Source for LdapServer {
    fn kind(&self) -> &'static str {
        "ldap"
    }

    /// A stored key or a certificate works only while the search still finds the user.
    fn takes(&self, question: &Question<'_>) -> bool {
        let has_keys = self.section.key_attribute.is_some();
        is_password(question) || question.is_verified || (has_keys && public_key(question).is_some())
    }

    async fn ask(&self, question: &Question<'_>, _stored: Option<Value>) -> Result<Reply> {
        // ldap3 panics on some malformed messages.
        let outcome = AssertUnwindSafe(self.converse(question)).catch_unwind().await;
        outcome.unwrap_or_else(|_| bail!("the answer is not LDAP"))
    }
}

impl LdapServer {
    pub fn new(directory: &DirectorySection) -> Result<Self> {
        let section = directory.ldap.clone().context("ldap: it is missing")?;
        let secret = section.bind_password_file.as_deref().map(|file| secret_file::read("bind_password_file", file));
        let bind_password = secret.transpose()?.unwrap_or_default().trim_end_matches(['\r', '\n']).to_owned();
        ensure!(section.bind_dn.is_empty() || !bind_password.is_empty(), "bind_password_file: it is empty");
        let tls = match &directory.ca_file {
            Some(file) => flotilla_stores::tls_trusting(file).map_err(|error| anyhow!("ca_file: {error}"))?,
            None => ClientConfig::builder_with_provider(rustls::crypto::aws_lc_rs::default_provider().into())
                .with_safe_default_protocol_versions()?
                .with_native_roots()?
                .with_no_client_auth(),
        };
        Ok(LdapServer { section, tls: Arc::new(tls), bind_password, groups: directory.groups.clone() })
    }

    async fn converse(&self, question: &Question<'_>) -> Result<Reply> {
        let settings = LdapConnSettings::new().set_config(Arc::clone(&self.tls)).set_starttls(!self.section.plaintext);
        let (connection, mut ldap) = LdapConnAsync::with_settings(settings, &self.section.url).await?;
        // Dropping the set closes the connection, also after a timeout.
        let mut driver = JoinSet::new();
        driver.spawn(connection.drive());
        let reply = self.check(&mut ldap, question).await?;
        let _ = ldap.unbind().await;
        Ok(reply)
    }

    async fn check(&self, ldap: &mut Ldap, question: &Question<'_>) -> Result<Reply> {
        let Some(entry) = self.search(ldap, question.username).await? else { return Ok(UNKNOWN) };
        if is_password(question) {
            let bound = ldap.simple_bind(&entry.dn, password(question)).await?;
            if REFUSALS.contains(&bound.rc) {
                return Ok(REFUSED);
            }
            bound.success()?;
        }
        let mut user = with_groups(&self.groups, values(&entry, MEMBER_OF));
        if let Some(attribute) = &self.section.key_attribute {
            let keys = values(&entry, attribute).iter().map(|line| line.trim());
            user["public_keys"] = keys.filter(|line| PublicKey::parse_line(line).is_ok()).collect();
        }
        // An entry with several names is still one user.
        let name = values(&entry, &self.section.username_attribute).iter().min();
        Reply::of_server(name.context("the entry lacks the username_attribute")?, user, is_password(question))
    }

    async fn search(&self, ldap: &mut Ldap, username: &str) -> Result<Option<SearchEntry>> {
        let LdapSection { bind_dn, base_dn, filter, username_attribute, key_attribute, .. } = &self.section;
        if !bind_dn.is_empty() {
            ldap.simple_bind(bind_dn, &self.bind_password).await?.success().context("bind_dn cannot log in")?;
        }
        let filter = filter.replace("%username%", &ldap_escape(username));
        let mut wanted = vec![username_attribute.clone(), MEMBER_OF.to_owned()];
        wanted.extend(key_attribute.clone());
        ldap.with_search_options(SearchOptions::new().sizelimit(2));
        let (mut entries, _) = ldap.search(base_dn, Scope::Subtree, &filter, wanted).await?.success()?;
        ensure!(entries.len() < 2, "the filter finds several entries");
        let Some(entry) = entries.pop().map(SearchEntry::construct) else { return Ok(None) };
        ensure!(!entry.dn.is_empty(), "the entry has no DN");
        ensure!(
            entry.attrs.values().flatten().map(String::len).sum::<usize>() <= MAX_ANSWER_BYTES,
            "the answer is too long"
        );
        // Active Directory sends a long list in ranges. A missing group could be one that restricts the user.
        ensure!(!entry.attrs.keys().any(|name| name.contains(";range=")), "the entry has too many groups");
        Ok(Some(entry))
    }
}

fn values<'a>(entry: &'a SearchEntry, attribute: &str) -> &'a [String] {
    entry.attrs.iter().find(|(name, _)| name.eq_ignore_ascii_case(attribute)).map_or(&[], |(_, values)| values)
}
