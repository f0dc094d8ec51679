//! Swift as a directory (`stores.pass_through`): it checks the password, and the session uses that Swift account.

use async_trait::async_trait;
use flotilla_model::{Root, User, UserSpec};
use flotilla_session::Credential;
use flotilla_session::credentials::directory::{Directory, DirectoryVerdict, LoginUnavailable, Question, StoreUser};
use flotilla_stores::{Swift, SwiftSettings};

use super::UserStores;
use super::filesystem::root_at;

/// The prefix of the storage names of such users.
const PREFIX: &str = "passed";

pub(super) fn is_passed(home: &Root) -> bool {
    home.path().is_empty() && home.storage.as_str().split('-').next() == Some(PREFIX)
}

#[async_trait]
impl Directory for UserStores {
    fn name(&self) -> &str {
        "stores.pass_through"
    }

    fn kind(&self) -> &'static str {
        "swift"
    }

    fn checks(&self, user: &User) -> bool {
        user.rules.checked_by.is_empty() && is_passed(&user.home)
    }

    async fn log_in(&self, question: &Question<'_>) -> Result<DirectoryVerdict, LoginUnavailable> {
        let (Some(through), Credential::Password(password), false) =
            (&self.stores.section.pass_through, question.credential, question.is_verified)
        else {
            return Ok(DirectoryVerdict::Abstained);
        };
        let settings = SwiftSettings { username: question.username.to_owned(), ..through.swift.clone() };
        let password = str::from_utf8(password.expose()).unwrap_or_default();
        let swift = Swift::new(settings, password, self.stores.clients()?.unrestricted.clone())?;
        let Some(identity) = swift.identify(question.address).await.map_err(|error| error.to_string())? else {
            return Ok(DirectoryVerdict::Refused("the store's service has refused the login".into()));
        };
        // A user name cannot contain a colon.
        let username =
            flotilla_auth::name::username(&identity.username.replace(':', "+")).map_err(|error| error.to_string())?;
        // Identify the home by the Swift account only, because nodes may reach it through different proxies.
        let home = root_at(PREFIX, &[&identity.account()], "")?;
        let former_home = root_at(PREFIX, &[identity.end_of_url()], "")?;
        let storage =
            self.stores.storage(home.storage.as_str(), Box::new(swift), "", through.upload_part_size, None)?;
        let spec = UserSpec {
            max_sessions: through.max_sessions,
            quota_size: through.quota_size,
            quota_files: through.quota_files,
            description: "added at its first login through Swift".into(),
            ..UserSpec::new(home)
        };
        Ok(DirectoryVerdict::AcceptedByStore(Box::new(StoreUser { username, spec, former_home, storage })))
    }
}
