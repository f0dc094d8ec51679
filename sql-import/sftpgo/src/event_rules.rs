//! Says what becomes of each event rule. Scheduled retention and monthly resets of transfer quotas are taken over.
//! A rule that an automation can stand for gets the command that adds it.

use std::collections::BTreeMap;

use flotilla_model::rights;
use serde_json::Value;

use crate::json::{entries, number, text};
use crate::unsettled::{TRANSFER_LIMITS, Unsettled};
use crate::{automation, retention};

const SCHEDULE: u64 = 3;
const TRANSFER_RESET: u64 = 7;
const RETENTION: u64 = 8;
const INACTIVITY_CHECK: u64 = 14;
const USER_FILTERS: [&str; 3] = ["names", "role_names", "group_names"];

#[derive(Default)]
pub(crate) struct EventRules {
    pub notes: Vec<String>,
    /// The names of the rules that restrict users, unless the operator has given them up.
    pub restricting: Vec<String>,
    /// The folders of each retention action, with the conditions on users.
    retention: Vec<(Value, Value)>,
    /// The conditions on users of each monthly reset.
    monthly: Vec<Value>,
}

impl EventRules {
    pub fn new(rules: &[Value], actions: &[Value], ignored: &[String]) -> EventRules {
        let actions = BTreeMap::from_iter(actions.iter().map(|action| (text(&action["name"]), action)));
        let mut all = EventRules::default();
        for rule in rules.iter().filter(|rule| number(&rule["deleted_at"]) == 0) {
            let name = text(&rule["name"]);
            let fate = if rule["status"] == 0 {
                "it is inactive, and is not imported".into()
            } else if ignored.iter().any(|other| other == name) {
                "it is not imported, as --ignore-event-rule says".into()
            } else {
                all.add(rule, &actions)
            };
            all.notes.push(format!("event rule {name}: {fate}"));
        }
        all
    }

    pub fn takes_over(&self) -> bool {
        !self.retention.is_empty() || !self.monthly.is_empty()
    }

    /// Takes over what it can of an active rule, and describes the result.
    fn add(&mut self, rule: &Value, actions: &BTreeMap<&str, &Value>) -> String {
        let mut steps = Vec::from_iter(entries(&rule["actions"]));
        steps.sort_by_key(|step| number(&step["order"]));
        let events = entries(&rule["conditions"]["fs_events"]);
        let mut restricts = events.iter().any(|event| text(event).starts_with("pre-"));
        let (mut fates, mut follows_lost_step) = (Vec::new(), false);
        let steps = Vec::from_iter(
            steps
                .into_iter()
                .map(|step| (actions.get(text(&step["name"])).copied().unwrap_or(step), &step["relation_options"])),
        );

        // The expiry check fails if a user has expired, so its failure actions are those that notify.
        let checks_expiry = steps.iter().any(|(action, _)| number(&action["type"]) == automation::EXPIRY_CHECK);
        let runs_after_failure = |options: &Value| options["is_failure_action"] == true && !checks_expiry;
        let usual = Vec::from_iter(steps.iter().filter(|(_, options)| !runs_after_failure(options)).map(|step| step.0));
        let conversion = automation::convert(rule, &usual);

        for (action, options) in steps {
            let kind = number(&action["type"]);
            let is_for_failure = options["is_failure_action"] == true;
            restricts |= options["execute_sync"] == true || kind == INACTIVITY_CHECK;
            let taken = match kind {
                _ if is_for_failure && !(checks_expiry && automation::covers(kind)) => Err("it runs after a failure"),
                // That step may be the copy that saves the files.
                RETENTION if follows_lost_step => Err("it follows a step that is lost"),
                RETENTION | TRANSFER_RESET => self.take_over(rule, action),
                _ if automation::covers(kind) => {
                    Err(conversion.as_ref().err().copied().unwrap_or("it needs an automation"))
                }
                _ => Err(advice(kind)),
            };
            follows_lost_step |= taken.is_err() && !is_for_failure;
            fates.push(match taken {
                Ok(how) => format!("{} is taken over {how}", action_name(kind)),
                Err(why) => format!("{} is not imported ({why})", action_name(kind)),
            });
        }
        if let Ok(conversion) = conversion {
            let list = conversion.commands.join("` and `");
            let differences = conversion.differences.join("; ");
            fates.push(format!("run `{list}`, which differs from the rule: {differences}"));
        }
        if restricts {
            self.restricting.push(text(&rule["name"]).into());
            fates.insert(0, "it restricts users, so new users wait".into());
        }
        if fates.is_empty() { "it has no action".into() } else { fates.join("; ") }
    }

    fn take_over(&mut self, rule: &Value, action: &Value) -> Result<&'static str, &'static str> {
        let (schedules, users) = (entries(&rule["conditions"]["schedules"]), &rule["conditions"]["options"]);
        let is_monthly = |at: &Value| at["day_of_month"] == "1" && at["month"] == "*" && at["day_of_week"] == "*";
        let mut patterns = USER_FILTERS.iter().flat_map(|filter| entries(&users[*filter]));
        if number(&rule["trigger"]) != SCHEDULE || schedules.is_empty() {
            Err("it runs on no schedule")
        } else if !patterns.all(|one| is_understood(text(&one["pattern"]))) {
            Err("a pattern for its users is not understood")
        } else if number(&action["type"]) == RETENTION {
            self.retention.push((action["options"]["retention_config"]["folders"].clone(), users.clone()));
            Ok("as --retention, which runs every hour")
        } else if schedules.iter().all(is_monthly) {
            self.monthly.push(users.clone());
            Ok("as --data-transfer-monthly")
        } else {
            Err("only a reset on the first of each month is served")
        }
    }

    /// Returns what a user gets from the rules. `inherited` has the settings of its primary group.
    pub fn for_user(&self, user: &Value, inherited: &Value) -> Unsettled {
        let lists =
            self.retention.iter().filter(|(_, users)| selects(users, user)).map(|(folders, _)| entries(folders));
        let limits = [user, inherited].map(|record| TRANSFER_LIMITS.map(|field| number(&record[field])));
        let is_reset = self.monthly.iter().any(|users| selects(users, user));
        Unsettled {
            retention: retention::joined(&Vec::from_iter(lists)),
            monthly_limits: limits.into_iter().find(|limits| is_reset && *limits != [0; 3]),
            ..Unsettled::default()
        }
    }
}

/// Returns whether a pattern means the same here. With `**`, SFTPGo also reads alternatives in braces.
fn is_understood(pattern: &str) -> bool {
    rights::is_well_formed(pattern) && !(pattern.contains("**") && pattern.contains(['{', '[', '/']))
}

/// Returns whether a rule's conditions select a user.
fn selects(conditions: &Value, user: &Value) -> bool {
    let groups = Vec::from_iter(entries(&user["groups"]).iter().map(|group| text(&group["name"])));
    let names = [vec![text(&user["username"])], vec![text(&user["role"])], groups];
    USER_FILTERS.into_iter().zip(names).all(|(filter, names)| matches(entries(&conditions[filter]), &names))
}

/// The first pattern that fits a name decides. If none does, only a list with an inverse pattern matches.
fn matches(patterns: &[Value], names: &[&str]) -> bool {
    let is_inverse = |pattern: &Value| pattern["inverse_match"] == true;
    let fitting = |name: &&str| patterns.iter().find(|one| rights::fits(text(&one["pattern"]), name.as_bytes()));
    match names.iter().find_map(fitting) {
        Some(pattern) => !is_inverse(pattern),
        None => patterns.is_empty() || !names.is_empty() && patterns.iter().any(is_inverse),
    }
}

fn action_name(kind: u64) -> &'static str {
    match kind {
        1 => "the HTTP call",
        2 => "the command",
        3 => "the mail",
        4 => "the backup",
        5 | 6 => "the quota scan",
        TRANSFER_RESET => "the reset of transfer quotas",
        RETENTION => "retention",
        9 => "the file action",
        11 | 12 => "the expiry check",
        INACTIVITY_CHECK => "the inactivity check",
        _ => "an action",
    }
}

fn advice(kind: u64) -> &'static str {
    match kind {
        4 => "run `flotilla backup save` from a timer",
        5 | 6 => "quotas are recounted by themselves",
        _ => "it is not served",
    }
}
