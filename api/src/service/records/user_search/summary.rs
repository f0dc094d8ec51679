//! What a list shows of a user. It holds no credentials.

use flotilla_model::{Amount, LogIndex, Name, State, Status, User, Username, WallTime};

/// A user's state in one word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UserState {
    Enabled,
    Disabled,
    Expired,
    Moving,
}

impl UserState {
    /// All states. If several apply to a user, the first one is shown.
    pub const ALL: [UserState; 4] = [UserState::Disabled, UserState::Expired, UserState::Moving, UserState::Enabled];

    /// Returns the state to show at the time `now`, in ms since 1970.
    pub fn of(state: &State, user: &User, now: u64) -> UserState {
        Self::ALL.into_iter().find(|one| one.applies(state, user, now)).unwrap_or(UserState::Enabled)
    }

    /// Returns the state's word in a filter line and in the API.
    pub fn word(self) -> &'static str {
        match self {
            UserState::Enabled => "enabled",
            UserState::Disabled => "disabled",
            UserState::Expired => "expired",
            UserState::Moving => "moving",
        }
    }

    pub(super) fn applies(self, state: &State, user: &User, now: u64) -> bool {
        match self {
            UserState::Enabled => user.status == Status::Enabled && !user.expired(WallTime(now)),
            UserState::Disabled => user.status == Status::Disabled,
            UserState::Expired => user.expired(WallTime(now)),
            UserState::Moving => state.move_of(&user.username).is_some_and(|row| row.is_open()),
        }
    }
}

/// One row of a list of users. Times are ms since 1970. A time or a limit of 0 means none.
#[derive(Clone, Debug, PartialEq)]
pub struct UserSummary {
    pub username: Username,
    pub revision: LogIndex,
    pub state: UserState,
    pub role: Option<Name>,
    pub groups: Vec<Name>,
    pub email: String,
    pub quota_size: u64,
    pub quota_files: u64,
    /// The bytes that are stored, or granted to nodes for uploads.
    pub taken_size: u64,
    pub taken_files: u64,
    /// The taken share of the fuller of the two limits. `None` without a quota.
    pub quota_percent: Option<f64>,
    /// Whether the home has been counted. If not, it may hold more than is shown as taken.
    pub is_counted: bool,
    pub expiration_date: u64,
    pub last_login: u64,
}

impl UserSummary {
    /// Returns whether [`UserSummary::quota_percent`] refers to the limit on files.
    pub fn is_limited_by_files(&self) -> bool {
        percent(self.taken_files, self.quota_files) > percent(self.taken_size, self.quota_size)
    }

    pub(super) fn of(state: &State, user: &User, now: u64) -> UserSummary {
        let (taken, account) = (taken(state, user), state.account(user.account));
        UserSummary {
            username: user.username.clone(),
            revision: user.revision,
            state: UserState::of(state, user, now),
            role: user.role.clone(),
            groups: user.groups.iter().map(|one| one.group.clone()).collect(),
            email: user.email.clone(),
            quota_size: user.quota_size,
            quota_files: user.quota_files,
            taken_size: taken.bytes.unsigned_abs(),
            taken_files: taken.files.unsigned_abs(),
            quota_percent: quota_percent(state, user),
            is_counted: account.is_some_and(|account| account.inspected && !state.account_is_uncertain(account)),
            expiration_date: user.expiration_date,
            last_login: state.last_login(&user.username),
        }
    }
}

fn taken(state: &State, user: &User) -> Amount {
    state.account(user.account).map_or(Amount::ZERO, |account| account.taken().at_least_zero())
}

/// Returns [`UserSummary::quota_percent`].
pub(super) fn quota_percent(state: &State, user: &User) -> Option<f64> {
    let taken = (!user.limits().is_none()).then(|| taken(state, user))?;
    let bytes = percent(taken.bytes.unsigned_abs(), user.quota_size);
    let files = percent(taken.files.unsigned_abs(), user.quota_files);
    if files > bytes { files } else { bytes }
}

fn percent(taken: u64, limit: u64) -> Option<f64> {
    (limit > 0).then(|| taken as f64 * 100.0 / limit as f64)
}

/// Converts an expiration date to a time that compares: "never" is later than every date.
pub(super) fn expiry_time(expiration_date: u64) -> u64 {
    if expiration_date == 0 { u64::MAX } else { expiration_date }
}
