//! Condenses the lists of refused logins, hook calls and scans, cheaply enough to be read once a second.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_auth::name::find_login_user;
use flotilla_cluster::login_monitor::RefusedLogin;
use flotilla_model::{Account, AccountId, ActionSet, State, Username};
use flotilla_proto::admin::v1;
use tokio::time::Instant;

use super::Answer;
use crate::access::Verb;
use crate::clock::wall_ms;
use crate::error::{ApiError, Code};
use crate::service::{Caller, Service};

/// How long callers share one walk over all accounts.
const WALK_MAX_AGE: Duration = Duration::from_secs(60);
const MAX_STUCK_SCANS: usize = 1_000;
/// How long uploads may wait for a scan before it counts as stuck.
const SCAN_PATIENCE_MS: u64 = 600_000;

/// The time of the last walk, and the accounts whose scan was stuck then.
pub(crate) type StuckScanCache = tokio::sync::Mutex<Option<(Instant, Vec<AccountId>)>>;

/// A user who was refused within the last hour.
pub struct RefusedUser {
    pub username: Username,
    /// The latest refusal. Its `times` covers the same cause on all nodes, also before that hour.
    pub latest: RefusedLogin,
    pub has_logged_in_since: bool,
}

/// The hook calls that have not succeeded yet.
pub struct HookBacklog {
    pub waiting: u64,
    /// The time of the oldest pending call's event, in ms since 1970.
    pub oldest_at: Option<u64>,
    pub given_up: u64,
}

impl Service {
    /// Lists the caller's users who were refused within the last hour, latest first. `None` if no node reports.
    pub async fn refused_users(&self, caller: &Caller) -> Result<Option<Vec<RefusedUser>>, ApiError> {
        caller.authorize(Verb::ListRefusedLogins)?;
        let state = self.state(false).await?;
        let answers = self.ask_nodes(state.nodes().map(|node| node.id).collect()).await;
        let reports = Vec::from_iter(answers.values().filter_map(Answer::report));
        let mut by_user = BTreeMap::<_, Vec<_>>::new();
        for login in reports.iter().flat_map(|report| &report.refused_users) {
            if let Some(user) = find_login_user(&state, &login.username).filter(|user| caller.sees(user)) {
                by_user.entry(&user.username).or_default().push(login);
            }
        }
        let mut users = Vec::from_iter(by_user.iter().filter_map(|(name, logins)| refused_user(&state, name, logins)));
        users.sort_by_key(|user| Reverse(user.latest.at));
        Ok((!reports.is_empty()).then_some(users))
    }

    pub async fn hook_backlog(&self, caller: &Caller) -> Result<HookBacklog, ApiError> {
        caller.authorize(Verb::ListActions)?;
        let state = self.state(false).await?;
        let oldest_at = state.pending_actions().next().map(|pending| pending.event.at_ms);
        let waiting = state.pending_actions().len() as u64 + state.action_count(ActionSet::Backlog);
        Ok(HookBacklog { waiting, oldest_at, given_up: state.action_count(ActionSet::GivenUp) })
    }

    /// Lists one user of each home whose scan is stuck. A home enters within a minute, and leaves at once.
    pub async fn stuck_scans(&self, caller: &Caller) -> Result<Vec<v1::Quota>, ApiError> {
        caller.authorize(Verb::ListScans)?;
        let (state, now) = (self.state(false).await?, wall_ms());
        let mut last = self.stuck_scans.lock().await;
        if last.as_ref().is_none_or(|(walked, _)| walked.elapsed() >= WALK_MAX_AGE) {
            *last = Some((Instant::now(), find_stuck(Arc::clone(&state), now).await?));
        }
        let accounts = last.iter().flat_map(|(_, ids)| ids).filter_map(|id| state.account(*id));
        let stuck = accounts.filter(|account| is_stuck(&state, account, now));
        let users = stuck.filter_map(|account| state.users_of_account(account.id).find(|user| caller.sees(user)));
        Ok(users.map(|user| self.quota_message(&state, user)).collect())
    }
}

fn refused_user(state: &State, username: &Username, logins: &[&RefusedLogin]) -> Option<RefusedUser> {
    let latest = *logins.iter().max_by_key(|login| login.at)?;
    let times = logins.iter().filter(|login| login.cause == latest.cause).map(|login| login.times).sum();
    Some(RefusedUser {
        username: username.clone(),
        latest: RefusedLogin { times, ..latest.clone() },
        has_logged_in_since: state.last_login(username) >= latest.at,
    })
}

async fn find_stuck(state: Arc<State>, now: u64) -> Result<Vec<AccountId>, ApiError> {
    let walk = tokio::task::spawn_blocking(move || {
        let stuck = state.accounts().filter(|account| is_stuck(&state, account, now));
        stuck.map(|account| account.id).take(MAX_STUCK_SCANS).collect()
    });
    walk.await.map_err(|error| ApiError::new(Code::Internal, error.to_string()))
}

/// Returns whether the account's last scan was given up, or its quota has long been blocked for lack of one.
fn is_stuck(state: &State, account: &Account, now: u64) -> bool {
    let has_quota = || state.users_of_account(account.id).any(|user| !user.limits().is_none());
    let is_overdue = || account.marked && account.marked_wall.0.abs_diff(now) > SCAN_PATIENCE_MS;
    let is_blocked = || is_overdue() && state.account_is_uncertain(account) && has_quota();
    account.scan.is_none() && state.wants_scan(account) && (account.scan_given_up.is_some() || is_blocked())
}
