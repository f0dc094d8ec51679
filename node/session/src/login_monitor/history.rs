//! A bounded history of the node's refused logins.
//!
//! Similar refusals share one row. Rows of unknown usernames evict only each other.

use std::collections::VecDeque;
use std::time::Duration;

use flotilla_cluster::login_monitor::RefusedLogin;
use flotilla_cluster::report::Refusals;
use parking_lot::Mutex;
use tokio::time::Instant;

/// The number of refusal records kept for existing users, and again for unknown usernames. With names and reasons of
/// usual length, all together take 1 MB.
const MAX_ROWS: usize = 1_000;
/// The minimum interval between two log lines about repeats of the same refusal.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct RefusalHistory {
    users: Mutex<VecDeque<Row>>,
    unknown_users: Mutex<VecDeque<Row>>,
    pub count: Mutex<Refusals>,
}

struct Row {
    login: RefusedLogin,
    logged_at: Instant,
    /// The number of similar refused logins since the last log line about them.
    unlogged: u64,
}

impl RefusalHistory {
    /// Records a refusal. If a log line is due, returns the number of similar refusals since the last one.
    pub(super) fn record(&self, login: RefusedLogin, is_user: bool) -> Option<u64> {
        self.increment(is_user);
        let rows = if is_user { &self.users } else { &self.unknown_users };
        let mut rows = rows.lock();
        let now = Instant::now();
        let known = rows.iter().position(|row| is_alike(&row.login, &login)).and_then(|at| rows.remove(at));
        let mut row = match known {
            Some(old) => {
                let login = RefusedLogin { times: old.login.times + 1, ..login };
                Row { login, unlogged: old.unlogged + 1, ..old }
            }
            None => Row { login, logged_at: now, unlogged: 1 },
        };
        let is_due = row.login.times == 1 || now.duration_since(row.logged_at) >= LOG_INTERVAL;
        let count = is_due.then_some(row.unlogged);
        if is_due {
            (row.logged_at, row.unlogged) = (now, 0);
        }
        rows.push_front(row);
        rows.truncate(MAX_ROWS);
        count
    }

    fn increment(&self, is_user: bool) {
        let mut count = self.count.lock();
        count.all += 1;
        count.of_known_users += u64::from(is_user);
    }

    pub(super) fn of_users(&self, since: u64) -> Vec<RefusedLogin> {
        self.users.lock().iter().map(|row| &row.login).filter(|login| login.at >= since).cloned().collect()
    }

    /// Returns all recorded login refusals, newest first.
    pub(super) fn rows(&self) -> Vec<RefusedLogin> {
        let mut all = Vec::new();
        for rows in [&self.users, &self.unknown_users] {
            all.extend(rows.lock().iter().map(|row| row.login.clone()));
        }
        all.sort_by_key(|login| std::cmp::Reverse(login.at));
        all
    }
}

fn is_alike(one: &RefusedLogin, other: &RefusedLogin) -> bool {
    one.address == other.address
        && one.cause == other.cause
        && one.method == other.method
        && one.protocol() == other.protocol()
        && one.username == other.username
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    fn login(address: u32, username: &str) -> RefusedLogin {
        RefusedLogin {
            at: u64::from(address),
            times: 1,
            username: username.into(),
            address: IpAddr::from(address.to_be_bytes()),
            method: "password".into(),
            client: String::new(),
            cause: "wrong_credential".into(),
            reason: String::new(),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn what_is_alike_is_one_row_and_told_of_once_a_minute() {
        let history = RefusalHistory::default();
        assert_eq!(history.record(login(1, "ann"), true), Some(1));
        for _ in 0..9 {
            assert_eq!(history.record(login(1, "ann"), true), None);
        }
        tokio::time::advance(LOG_INTERVAL).await;
        assert_eq!(history.record(login(1, "ann"), true), Some(10));
        assert_eq!(history.record(login(1, "bob"), true), Some(1), "another name");
        let rows = history.rows();
        assert_eq!(rows.iter().map(|row| row.times).collect::<Vec<_>>(), [1, 11], "newest first");
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_of_strangers_is_bounded_and_leaves_what_happened_to_users() {
        let history = RefusalHistory::default();
        history.record(login(1, "ann"), true);
        for n in 0..5_000 {
            history.record(login(n, &n.to_string()), false);
        }
        let rows = history.rows();
        assert_eq!(rows.len(), MAX_ROWS + 1);
        assert_eq!((rows[0].username.as_str(), rows[MAX_ROWS].username.as_str()), ("4999", "ann"));
    }
}
