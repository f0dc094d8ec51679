//! The directories that this node asks.

use std::net::Ipv4Addr;
use std::sync::Arc;

use flotilla_auth::name;
use flotilla_model::State;
use parking_lot::Mutex;

use crate::credentials::directory::{Directory, Finding, MonitoredDirectory, Question};
use crate::{Core, Credential, Protocol};

impl Core {
    /// Sets the directories, in the order in which they are asked. Call it once, before clients connect.
    pub fn set_directories(&self, directories: Vec<Arc<dyn Directory>>) {
        let monitored =
            |directory| MonitoredDirectory { directory, health: Mutex::default(), recent: Default::default() };
        let _ = self.directories.set(directories.into_iter().map(monitored).collect());
    }

    /// Asks a directory about a name, as a login from the node's own address would. The directory's health stays.
    pub async fn look_up(&self, directory: &dyn Directory, username: &str) -> Option<Finding> {
        self.look_up_in(None, directory, username).await
    }

    /// Like [`Self::look_up`]. `planned` takes the place of the cluster's state.
    pub async fn look_up_in(
        &self,
        planned: Option<&Arc<State>>,
        directory: &dyn Directory,
        username: &str,
    ) -> Option<Finding> {
        let state = planned.cloned().unwrap_or_else(|| self.services.cluster.state());
        // No client takes part in `directory check`, so a `pre-login` hook sees a login by key from 127.0.0.1.
        let question = Question {
            username,
            credential: &Credential::System,
            address: Ipv4Addr::LOCALHOST.into(),
            protocol: Protocol::Ssh,
            user: name::find_login_user(&state, username).filter(|user| directory.checks(user)),
            is_verified: false,
            is_trial: true,
            planned,
            recheck: None,
            verifier: &self.verifier,
            password_version: &Mutex::default(),
        };
        directory.look_up(&question).await
    }

    pub fn directories(&self) -> &[MonitoredDirectory] {
        self.directories.get().map_or(&[], Vec::as_slice)
    }
}
