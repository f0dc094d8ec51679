//! Spot checks while an import is planned: whether a node can use a sample of the home folders, and whether the
//! `--try-password` password matches.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::path::Path;

use flotilla_proto::admin::v1;
use flotilla_sql_import::row::{Outcome, Password, Row};
use flotilla_sql_import::summary::Summary;

use super::link::RetryingClient;
use super::options::PlanOptions;
use crate::failure::CliError;
use crate::secret;

/// The number of homes that a plan tries on a node. A larger source is only sampled.
const MAX_HOMES: usize = 200;
const MAX_NAMED: usize = 5;

pub(super) struct SpotChecks {
    /// A sample of the users' home paths, keyed by their hash. Only the lowest hashes are kept, which makes the sample
    /// independent of row order.
    homes: BTreeMap<u64, String>,
    /// The user name and password from `--try-password`.
    login: Option<(String, String)>,
    password_fits: Result<(), String>,
}

impl SpotChecks {
    pub fn new(options: &PlanOptions) -> Result<SpotChecks, CliError> {
        let read = |(name, file): &(String, String)| {
            secret::from_file(Path::new(file)).map(|password| (name.clone(), password))
        };
        let login = options.try_password.as_ref().map(read).transpose()?;
        Ok(SpotChecks { homes: BTreeMap::new(), login, password_fits: Err("the source has no such user".into()) })
    }

    pub fn note(&mut self, row: &Row) {
        if let Some((_, password)) = self.login.as_ref().filter(|(name, _)| *name == row.username) {
            self.password_fits = try_password(&row.outcome, password);
        }
        if let Outcome::User(user) = &row.outcome
            && let Some(home) = &user.home
        {
            self.homes.insert(BuildHasherDefault::<DefaultHasher>::new().hash_one(home), home.clone());
            if self.homes.len() > MAX_HOMES {
                self.homes.pop_last();
            }
        }
    }

    pub async fn finish(self, link: &mut RetryingClient, summary: &mut Summary) -> Result<(), CliError> {
        if let Some((name, _)) = self.login {
            self.password_fits
                .map_err(|why| CliError::conflict(format!("--try-password {name}: {why}. Nothing is planned")))?;
            summary.notes.push(format!("the password of {name} fits"));
        }
        let request =
            v1::FindFoldersRequest { paths: summary.homes.keys().chain(self.homes.values()).cloned().collect() };
        let mut found = link.call(async |mut node| node.find_folders(request.clone()).await).await?.folders.into_iter();
        for (homes, folder) in summary.homes.values_mut().zip(&mut found) {
            (homes.storage, homes.exists) = (Some(folder.storage).filter(|name| !name.is_empty()), folder.exists);
        }
        let mut tried = Vec::from_iter(self.homes.values().zip(found));
        tried.retain(|(_, folder)| folder.exists.is_some() || !folder.problem.is_empty());
        let (good, bad): (Vec<_>, Vec<_>) = tried.iter().partition(|(_, folder)| folder.problem.is_empty());
        let missing = good.iter().filter(|(_, folder)| folder.exists == Some(false)).count();
        summary.notes.push(format!(
            "a node tried {} homes: {missing} are not there yet, {} cannot be used",
            tried.len(),
            bad.len()
        ));
        summary.notes.extend(
            bad.iter()
                .take(MAX_NAMED)
                .map(|(home, folder)| format!("the node cannot use {home:?}: {}", folder.problem)),
        );
        Ok(())
    }
}

fn try_password(outcome: &Outcome, password: &str) -> Result<(), String> {
    let fits = match outcome {
        Outcome::Refused(why) | Outcome::Skipped(why) => return Err(why.clone()),
        Outcome::User(user) => match user.password.as_ref().ok_or("the user comes without a password")? {
            Password::Clear(text) => text == password,
            Password::Hash(hash) => flotilla_auth::verify_password(hash, password.as_bytes()).unwrap_or(false),
        },
    };
    if fits {
        Ok(())
    } else {
        Err("it does not match: check --password-format, and whether the old server adds a salt".into())
    }
}
