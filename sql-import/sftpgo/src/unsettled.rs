//! The parts of a user that depend on the cluster. They travel in the user's JSON until a node settles them.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::json::text;

const FIELD: &str = "unsettled";
pub(crate) const TRANSFER_LIMITS: [&str; 3] = ["upload_data_transfer", "download_data_transfer", "total_data_transfer"];

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Unsettled {
    /// Whether the primary group gives the home.
    pub has_unused_home: bool,
    pub retention: Vec<Value>,
    /// The transfer limits that are reset each month. A user cannot inherit a limit and have a reset of its own.
    pub monthly_limits: Option<[u64; 3]>,
    pub is_for_existing: bool,
}

/// What an earlier import has given to a user who is here already. It goes on following the event rules.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stored {
    pub has_retention: bool,
    pub has_monthly_reset: bool,
}

impl Unsettled {
    pub fn attach(self, user: &mut Value) {
        if self.has_unused_home || !self.retention.is_empty() || self.monthly_limits.is_some() {
            user[FIELD] = json!(self);
        }
    }
}

/// Completes a fitted user. `stored` is `None` for a new user. Returns notes, or `None` if there was nothing to do.
pub fn settle(user: &mut Value, stored: Option<Stored>, is_on_storage: impl Fn(&str) -> bool) -> Option<Vec<String>> {
    let unsettled: Unsettled = serde_json::from_value(user.as_object_mut()?.remove(FIELD)?).ok()?;
    if unsettled.has_unused_home && !is_on_storage(text(&user["home_dir"])) {
        user.as_object_mut()?.remove("home_dir");
    }
    let (stored, mut notes) = (stored.filter(|_| !unsettled.is_for_existing), Vec::new());
    let mut takes = |what: &str, has: fn(Stored) -> bool| {
        let may = stored.is_none_or(has);
        if !may {
            notes.push(format!("it is here already, and gets {what} only with --event-rules-for-existing"));
        }
        may
    };
    if !unsettled.retention.is_empty() && takes("retention", |stored| stored.has_retention) {
        set_filter(user, "retention", unsettled.retention.into());
    }
    if let Some(limits) = unsettled.monthly_limits.filter(|_| takes("a monthly reset", |one| one.has_monthly_reset)) {
        TRANSFER_LIMITS.into_iter().zip(limits).for_each(|(field, limit)| user[field] = limit.into());
        set_filter(user, "data_transfer_monthly", true.into());
    }
    Some(notes)
}

fn set_filter(user: &mut Value, name: &str, value: Value) {
    if user["filters"].is_null() || user["filters"].is_object() {
        user["filters"][name] = value;
    }
}
