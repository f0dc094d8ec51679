//! Finds who is near a quota or an expiry now.
//!
//! Files that another program has removed count until the next scan. So an emptied inbox can be reported as nearly
//! full.

use flotilla_model::{AccountId, AutomationSpec, FolderSpec, Limits, Outcome, OutcomeReport, State, Trigger};

/// How many points a quota must fall below its threshold before it can fire again.
const REARM_POINTS: i128 = 5;
const DAY_MS: u64 = flotilla_archive::DAY_MS;

/// A user or a folder that has fired and has not recovered, or that fires now.
pub struct Finding {
    pub subject: String,
    /// What it fires once for: a date of expiry, or 0.
    pub occasion: u64,
    /// `None` while a quota is only just below the threshold.
    pub report: Option<OutcomeReport>,
}

pub fn findings<'a>(state: &'a State, spec: &'a AutomationSpec, now: u64) -> Box<dyn Iterator<Item = Finding> + 'a> {
    match &spec.trigger {
        Trigger::Quota { percent, folder: Some(name) } => {
            let found = state.record::<FolderSpec>(name).and_then(|folder| {
                let (account, limits) = (state.folder_account(&folder.spec)?.id, state.folder_limits(&folder.spec));
                near_quota(state, format!("folder {name}"), (account, limits), *percent)
            });
            Box::new(found.into_iter())
        }
        Trigger::Quota { percent, folder: None } => Box::new(state.users_selected_by(spec).filter_map(|user| {
            let mut found = near_quota(state, user.username.to_string(), (user.account, user.limits()), *percent)?;
            found.report.iter_mut().for_each(|report| report.username = Some(user.username.clone()));
            Some(found)
        })),
        Trigger::Expiry { days } => {
            let soon = now..=now + u64::from(*days) * DAY_MS;
            Box::new(state.users_selected_by(spec).filter(move |user| soon.contains(&user.expiration_date)).map(
                |user| {
                    let (username, due) = (Some(user.username.clone()), user.expiration_date);
                    let reason = format!("the account expires at {:.0}", super::deadline::moment(due));
                    let report = OutcomeReport {
                        outcome: Outcome::NearExpiry,
                        username,
                        due,
                        reason,
                        ..OutcomeReport::default()
                    };
                    Finding { subject: user.username.to_string(), occasion: due, report: Some(report) }
                },
            ))
        }
        _ => Box::new(std::iter::empty()),
    }
}

fn near_quota(state: &State, subject: String, (account, limits): (AccountId, Limits), percent: u8) -> Option<Finding> {
    let used = state.account(account)?.used;
    let both = [(used.bytes, limits.bytes, "bytes"), (used.files, limits.files, "files")].into_iter();
    let shares = both.map(|(used, limit, unit)| (i128::from(used) * 100 / i128::from(limit.max(1)), used, limit, unit));
    let (share, used, limit, unit) = shares.max().filter(|(share, ..)| *share + REARM_POINTS > percent.into())?;
    let report = (share >= percent.into()).then(|| OutcomeReport {
        outcome: Outcome::NearQuota,
        reason: format!("{subject} uses {share} % of the quota: {used} of {limit} {unit}"),
        ..OutcomeReport::default()
    });
    Some(Finding { subject, occasion: 0, report })
}
