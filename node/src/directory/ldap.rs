//! An LDAP server. Each login searches for the user's entry, and binds as that entry to check a password.

mod dn;
mod expiry;
mod filter;
mod groups;
mod lock;
mod replicas;

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::SystemTime;

use anyhow::{Context, Result, anyhow, bail, ensure};
use async_trait::async_trait;
use flotilla_api::sources::directories::{Answer, Entry};
use flotilla_session::credentials::directory::Question;
use futures::FutureExt;
use hyper_rustls::ConfigBuilderExt;
use ldap3::{Ldap, LdapConnAsync, LdapConnSettings, Scope, SearchEntry, SearchOptions, ldap_escape};
use rustls::ClientConfig;
use serde_json::Value;
use tokio::task::JoinSet;

use self::groups::Memberships;
use self::replicas::Replicas;
use super::source::{
    MAX_ANSWER_BYTES, Outage, REFUSED, Reply, Source, UNKNOWN, certificate, is_password, of_server, password,
    public_key, with_groups,
};
use crate::config::directory::{DirectorySection, GroupMapping, LdapSection};
use flotilla_auth::secret_file;

/// The ids of RFC 4530, of Active Directory and of 389 Directory Server.
const ID_ATTRIBUTES: [&str; 3] = ["entryUUID", "objectGUID", "nsUniqueId"];
const CREATED: &str = "createTimestamp";
const MEMBER_OF: &str = "memberOf";
/// The result codes of RFC 4511 with which servers refuse a wrong password or a locked account: constraintViolation,
/// inappropriateAuthentication, invalidCredentials and unwillingToPerform.
const REFUSALS: [u32; 4] = [19, 48, 49, 53];

pub struct LdapServer {
    section: LdapSection,
    replicas: Replicas,
    tls: Arc<ClientConfig>,
    bind_password: String,
    groups: Vec<GroupMapping>,
    /// The DNs of which a user must be a member of one. Without any, all users are admitted.
    admitting_groups: Vec<String>,
}

#[async_trait]
impl Source for LdapServer {
    fn kind(&self) -> &'static str {
        "ldap"
    }

    /// A stored key or a certificate works only while the search still finds the user.
    fn takes(&self, question: &Question<'_>) -> bool {
        let has_keys = self.section.key_attribute.is_some();
        let needs_no_secret = question.is_verified || certificate(question).is_some() || question.is_trial;
        let is_new_system_user =
            question.user.is_none() && matches!(question.credential, flotilla_session::Credential::System);
        is_password(question) || needs_no_secret || is_new_system_user || (has_keys && public_key(question).is_some())
    }

    async fn ask(&self, question: &Question<'_>, _stored: Option<Value>) -> Result<Reply> {
        let converse = |url: String| async move {
            // ldap3 panics on some malformed messages.
            let outcome = AssertUnwindSafe(self.converse(&url, question)).catch_unwind().await;
            outcome.unwrap_or_else(|_| bail!("the answer is not LDAP"))
        };
        let reply = self.replicas.ask(converse).await?;

        // Without an id, the next entry of this name would get the user's files. No other replica would show one.
        if let Reply::User(answer) = &reply {
            let has_id = answer.entry.as_ref().is_some_and(|entry| !entry.id.is_empty());
            ensure!(has_id, "the entry shows no id: let bind_dn read one, or set ldap.id_attribute");
        }
        Ok(reply)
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
        let replicas = Replicas::new(directory, &section);

        let admitting_groups = directory.admitting_groups();
        let groups = directory.groups.clone();
        Ok(LdapServer { section, replicas, tls: Arc::new(tls), bind_password, groups, admitting_groups })
    }

    async fn converse(&self, url: &str, question: &Question<'_>) -> Result<Reply> {
        let settings = LdapConnSettings::new().set_config(Arc::clone(&self.tls)).set_starttls(!self.section.plaintext);
        let (connection, mut ldap) = LdapConnAsync::with_settings(settings, url).await.context(Outage)?;
        // Dropping the set closes the connection, also after a timeout.
        let mut driver = JoinSet::new();
        driver.spawn(connection.drive());
        let reply = self.check(&mut ldap, question).await?;
        let _ = ldap.unbind().await;
        Ok(reply)
    }

    async fn check(&self, ldap: &mut Ldap, question: &Question<'_>) -> Result<Reply> {
        if !self.section.bind_dn.is_empty() {
            self.bind(ldap).await?;
        }
        let Some(entry) = self.find(ldap, question).await? else {
            let by_name = format!("({}=%username%)", self.section.username_attribute);
            let is_hidden =
                question.is_trial && matches!(self.search(ldap, &by_name, question.username).await, Ok(Some(_)));
            return Ok(if is_hidden {
                Reply::No("has an entry of this name, but the filter leaves it out")
            } else {
                UNKNOWN
            });
        };

        // OpenLDAP accepts the bind of an expired entry, and a login by key has no bind at all.
        if expiry::has_passed(|attribute| values(&entry, attribute), SystemTime::now())? {
            return Ok(Reply::No("knows the user, but its entry has expired"));
        }
        if lock::is_locked(|attribute| values(&entry, attribute))? {
            return Ok(Reply::No("knows the user, but its entry is locked"));
        }
        *question.password_version.lock() = Some(lock::password_version(|attribute| values(&entry, attribute)));

        if is_password(question) {
            let bound = ldap.simple_bind(&entry.dn, password(question)).await?;
            if REFUSALS.contains(&bound.rc) {
                return Ok(REFUSED);
            }
            bound.success()?;
        }
        let names = values(&entry, &self.section.username_attribute);
        let mut memberships = Memberships::listed(&self.groups, values(&entry, MEMBER_OF));
        if memberships.has_unmatched() {
            // The user may have other rights to the groups than the account that searches.
            if is_password(question) {
                self.bind(ldap).await?;
            }
            memberships.ask_groups(ldap, &entry.dn, names).await?;
        }

        let is_admitted = self.admitting_groups.iter().any(|dn| memberships.matched.contains(&dn.as_str()));
        if !is_admitted && !self.admitting_groups.is_empty() {
            return Ok(Reply::No(if !memberships.matched.is_empty() {
                "knows the user, but no member_of of a primary group matches"
            } else if memberships.undecided.is_empty() {
                "knows the user, but no member_of matches"
            } else {
                "knows the user, but no member_of matches, and the server does not show all of those groups"
            }));
        }
        Ok(Answer { is_vouched: is_password(question), ..self.answer(&entry, memberships)? }.into())
    }

    fn answer(&self, entry: &SearchEntry, memberships: Memberships<'_>) -> Result<Answer> {
        let mut user = with_groups(&self.groups, &memberships.matched);
        if let Some(attribute) = &self.section.key_attribute {
            user["public_keys"] = values(entry, attribute).into();
        }
        let names = values(entry, &self.section.username_attribute);
        let mut answer = of_server(names.iter().min().context("the entry lacks the username_attribute")?, user)?;
        answer.warnings.extend(memberships.undecided.iter().map(|(name, why)| format!("{why}, so {name} is left out")));

        let aliases = filter::name_attributes(&self.section.filter).flat_map(|attribute| values(entry, attribute));
        answer.entry = Some(Entry {
            aliases: aliases.filter_map(|name| flotilla_auth::name::username(name).ok()).collect(),
            dn: entry.dn.clone(),
            id: self.id(entry).unwrap_or_default(),
            names: names.iter().filter_map(|name| flotilla_auth::name::username(name).ok()).collect(),
            created: values(entry, CREATED).first().cloned().unwrap_or_default(),
            member_of: values(entry, MEMBER_OF).to_vec(),
            undecided_groups: memberships.undecided,
        });
        Ok(answer)
    }

    fn id_attributes(&self) -> Vec<&str> {
        self.section.id_attribute.as_deref().map_or(ID_ATTRIBUTES.into(), |attribute| vec![attribute])
    }

    /// Returns the entry's id as text. A binary one is in hexadecimal.
    fn id(&self, entry: &SearchEntry) -> Option<String> {
        let bytes = self.id_attributes().into_iter().find_map(|attribute| {
            let binary = entry.bin_attrs.iter().find(|(name, _)| name.eq_ignore_ascii_case(attribute));
            let text = values(entry, attribute).iter().min().map(String::as_bytes);
            text.or_else(|| binary?.1.iter().min().map(Vec::as_slice))
        })?;
        Some(if bytes.iter().all(u8::is_ascii_graphic) {
            String::from_utf8_lossy(bytes).into()
        } else {
            hex::encode(bytes)
        })
    }

    /// Binds as the account that searches, or anonymously.
    async fn bind(&self, ldap: &mut Ldap) -> Result<()> {
        let bound = ldap.simple_bind(&self.section.bind_dn, &self.bind_password).await;
        bound.and_then(|result| result.success()).map(drop).context("bind_dn cannot log in").context(Outage)
    }

    /// Finds the entry of a login or a recheck. A recheck has only the record's name. The entry may have been renamed,
    /// or the filter may take other names, such as mail addresses.
    async fn find(&self, ldap: &mut Ldap, question: &Question<'_>) -> Result<Option<SearchEntry>> {
        let named = self.search(ldap, &self.section.filter, question.username).await?;
        let Some(recheck) = question.recheck else { return Ok(named) };
        if named.as_ref().is_some_and(|entry| recheck.entry.is_none() || self.id(entry).as_deref() == recheck.entry) {
            return Ok(named);
        }

        let (attributes, value) = match recheck.entry {
            Some(id) => (self.id_attributes(), id),
            None => (vec![self.section.username_attribute.as_str()], question.username),
        };
        self.search_one(ldap, &filter::of_entry(&self.section.filter, &attributes, value)).await
    }

    async fn search(&self, ldap: &mut Ldap, filter: &str, username: &str) -> Result<Option<SearchEntry>> {
        self.search_one(ldap, &filter.replace("%username%", &ldap_escape(username))).await
    }

    async fn search_one(&self, ldap: &mut Ldap, filter: &str) -> Result<Option<SearchEntry>> {
        let LdapSection { base_dn, username_attribute, key_attribute, .. } = &self.section;
        let mut wanted = vec![username_attribute.clone(), MEMBER_OF.to_owned(), CREATED.to_owned()];
        wanted.extend(self.id_attributes().into_iter().map(String::from).chain(key_attribute.clone()));
        wanted.extend(filter::name_attributes(&self.section.filter).chain(expiry::ATTRIBUTES).map(String::from));
        wanted.extend(lock::ATTRIBUTES.map(String::from));
        ldap.with_search_options(SearchOptions::new().sizelimit(2));
        // The node reads the whole answer before it checks the size. So only the timeout limits the memory that a
        // search can take.
        let (mut entries, _) = ldap.search(base_dn, Scope::Subtree, filter, wanted).await?.success()?;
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
