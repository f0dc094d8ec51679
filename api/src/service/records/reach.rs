//! Warns of the files that a change makes reachable (protocol rule 21.6). Previews and real changes of users, groups
//! and automations all ask here.
//!
//! The check compares paths, so it misses the symlinks that other programs make. It does not look into a store that is
//! configured on a single user or folder. An import's plan and `loaddata` warn of leftover files only if the cluster
//! knows an earlier user of the folder.

mod exposure;
mod plans;

use std::time::Duration;

use flotilla_model::{AutomationSpec, Name, RecordKind, Referrer, State, User, Username};
use tokio::time::{Instant, timeout_at};

use self::exposure::{Exposure, Exposures, People};
use crate::service::request::request_context;
use crate::service::{Caller, Service};

/// The number of places that get a warning each. A response has room for ten warnings.
const MAX_SHOWN: usize = 6;
/// The number of users that one change examines, and that each record of a dump does.
const MAX_EXAMINED: usize = 200_000;
const MAX_EXAMINED_IN_BULK: usize = 500;
/// How long one change may look into folders.
const INSPECTION_TIME: Duration = Duration::from_secs(2);
const DOUBT: &str = "not all folders could be examined, so users may reach more files than are named here";

/// The record whose users may have new places.
pub(in crate::service) enum Changed {
    User(Username),
    Users(Vec<Username>),
    Group(Name),
    Automation(Name),
}

impl Changed {
    fn users<'a>(&'a self, state: &'a State) -> Box<dyn Iterator<Item = &'a std::sync::Arc<User>> + 'a> {
        match self {
            Changed::User(name) => Box::new(state.user(name).into_iter()),
            Changed::Users(names) => Box::new(names.iter().filter_map(move |name| state.user(name))),
            Changed::Group(name) => Box::new(state.referrers(RecordKind::Group, name).filter_map(|one| match one {
                Referrer::User(member) => state.user(member),
                _ => None,
            })),
            Changed::Automation(name) => {
                let automation = state.record::<AutomationSpec>(name).into_iter();
                let delivering = automation.filter(|row| row.spec.destinations().next().is_some());
                Box::new(delivering.flat_map(|row| state.users_selected_by(&row.spec)))
            }
        }
    }
}

impl Service {
    pub(in crate::service) async fn warn_of_reach(
        &self,
        caller: &Caller,
        before: &State,
        after: &State,
        changed: Changed,
    ) {
        let budget = if caller.in_bulk { MAX_EXAMINED_IN_BULK } else { MAX_EXAMINED };
        let mut search = Exposures::new(caller.role.clone(), budget);
        let states = [before.clone(), after.clone()];

        // The members of a large group would hold up other tasks.
        let searched = tokio::task::spawn_blocking(move || {
            let [before, after] = &states;
            search.compare(before, after, changed.users(after));
            search
        });
        let Ok(search) = searched.await else { return warn_of_doubt() };
        if !search.is_complete() {
            warn_of_doubt();
        }

        let deadline = Instant::now() + request_context::cap_timeout(INSPECTION_TIME * 2) / 2;
        let mut shown = Vec::new();
        for exposure in search.into_found() {
            let may_inspect = !caller.in_bulk || exposure.was_of_others;
            if exposure.is_certain() || may_inspect && self.may_have_files(before, &exposure, deadline).await {
                shown.push(exposure);
            }
        }

        let hidden = shown.split_off(shown.len().min(MAX_SHOWN));
        for exposure in &shown {
            request_context::warn(self.describe(before, caller.role.as_ref(), exposure));
        }
        warn_of_more(&hidden);
    }

    /// Looks into a folder, because the log does not know all files that users and other programs have left.
    async fn may_have_files(&self, state: &State, exposure: &Exposure, deadline: Instant) -> bool {
        let root = &exposure.root;
        let is_former_home = state.former_role_near(root).is_some();
        let Some(core) = self.core.as_ref().filter(|_| !root.is_on_own_store()) else { return is_former_home };

        if Instant::now() < deadline
            && let Ok(Ok(has_files)) = timeout_at(deadline, core.has_files(root)).await
        {
            return has_files;
        }

        warn_of_doubt();
        is_former_home
    }

    fn describe(&self, state: &State, tenant: Option<&Name>, exposure: &Exposure) -> String {
        let Exposure { readers, owners, .. } = exposure;
        let path = self.home_dir(&exposure.root);

        let mut text = format!("{readers} can reach all files in {path}");
        if !owners.is_empty() {
            text.push_str(&format!(", among them those of {owners}"));
        } else if exposure.is_widened {
            text.push_str(", and no longer only a part of them");
        } else {
            text.push_str(", which may hold files from before");
        }

        if let Some(Some(role)) = state.former_role_near(&exposure.root)
            && tenant.is_none()
        {
            text.push_str(&format!("; the role {role} has a former home there"));
        }
        if exposure.is_by_retention {
            text.push_str("; retention removes them, and its events name them");
        }
        text
    }
}

fn warn_of_doubt() {
    request_context::warn(DOUBT.into());
}

fn warn_of_more(hidden: &[Exposure]) {
    let mut readers = People::default();
    for exposure in hidden {
        readers.add_all(&exposure.readers);
    }

    if !hidden.is_empty() {
        request_context::warn(format!(
            "{readers} can reach files of others, in these places and {} more",
            hidden.len()
        ));
    }
}
