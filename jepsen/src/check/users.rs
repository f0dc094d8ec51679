//! Checks that the changes, reads and logins of the users workload (W1) are linearizable. Each user record is modelled
//! as a register with a revision number.

use std::collections::{BTreeMap, HashMap};

use serde::{Deserialize, Serialize};

use super::Findings;
use super::linear::{self, Budget, Call, Model, Verdict};
use super::witness::{self, IndexedCall};
use crate::history::{Kind, Operation};

/// The placeholder node number for a login that goes through the load balancer.
pub const BALANCER: usize = 0;

/// A client's request about a user record. `value` identifies one version of the record: it is written only once per
/// run, and the password is derived from it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "snake_case")]
pub enum UserOp {
    Create { user: String, value: u64, enabled: bool },
    Update { user: String, value: u64, enabled: bool, expect: Option<u64> },
    Delete { user: String, expect: Option<u64> },
    Get { user: String, node: usize },
    Login { user: String, value: u64, node: usize },
}

impl UserOp {
    pub fn user(&self) -> &str {
        match self {
            UserOp::Create { user, .. } | UserOp::Update { user, .. } | UserOp::Delete { user, .. } => user,
            UserOp::Get { user, .. } | UserOp::Login { user, .. } => user,
        }
    }
    fn writes(&self) -> bool {
        matches!(self, UserOp::Create { .. } | UserOp::Update { .. } | UserOp::Delete { .. })
    }
    /// Returns the value that the request writes if it succeeds.
    fn leaves(&self) -> Option<u64> {
        match self {
            UserOp::Create { value, .. } | UserOp::Update { value, .. } => Some(*value),
            _ => None,
        }
    }
}

/// The reply to an [`UserOp`]. A refusal because of the record's state is a reply, not a failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "told", rename_all = "snake_case")]
pub enum UserReply {
    /// The record changed at this log index, which is its new revision.
    Done {
        index: u64,
    },
    /// The record as of a log index.
    Found {
        value: u64,
        enabled: bool,
        revision: u64,
        index: u64,
    },
    /// There is no such user.
    Absent {
        index: Option<u64>,
    },
    /// The user already exists.
    Exists,
    /// The change was refused, because the record does not have the revision that the request expected.
    Stale,
    LoggedIn,
    Denied,
}

/// The modelled state of an existing user. `revision` is `None` if no client learned it, either from the reply to the
/// last change or from a later read.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RegisterState {
    value: u64,
    enabled: bool,
    revision: Option<u64>,
}

/// A request with its reply, if that is known.
pub type Step = (UserOp, Option<UserReply>);

/// The sequential model of one user record, for the linearizability checks.
///
/// A change that got no reply has an unknown revision number. The model learns that number from a later read that
/// returned the change's value.
#[derive(Default)]
pub struct Users {
    revisions: HashMap<u64, u64>,
}

impl Model for Users {
    type State = Option<RegisterState>;
    type Op = Step;

    fn initial(&self) -> Self::State {
        None
    }

    fn step(&self, state: &Self::State, (ask, reply): &Step) -> Option<Self::State> {
        match ask {
            UserOp::Create { value, enabled, .. } => match (state, reply) {
                (None, None | Some(UserReply::Done { .. })) => Some(self.changed(*value, *enabled, reply)),
                (Some(_), None | Some(UserReply::Exists)) => Some(state.clone()),
                _ => None,
            },
            UserOp::Update { value, enabled, expect, .. } => match (state, reply) {
                (Some(now), None | Some(UserReply::Done { .. })) if fits(now, *expect) => {
                    Some(self.changed(*value, *enabled, reply))
                }
                _ => unchanged(state, *expect, reply),
            },
            UserOp::Delete { expect, .. } => match (state, reply) {
                (Some(now), None | Some(UserReply::Done { .. })) if fits(now, *expect) => Some(None),
                _ => unchanged(state, *expect, reply),
            },
            UserOp::Get { .. } => match (state, reply) {
                (None, Some(UserReply::Absent { .. })) => Some(None),
                (Some(now), Some(UserReply::Found { value, enabled, revision, .. }))
                    if now.value == *value
                        && now.enabled == *enabled
                        && now.revision.is_none_or(|r| r == *revision) =>
                {
                    Some(state.clone())
                }
                _ => None,
            },
            UserOp::Login { value, .. } => {
                let allowed = state.as_ref().is_some_and(|now| now.enabled && now.value == *value);
                let fits = match reply {
                    Some(UserReply::LoggedIn) => allowed,
                    Some(UserReply::Denied) => !allowed,
                    _ => false,
                };
                fits.then(|| state.clone())
            }
        }
    }
}

impl Users {
    fn changed(&self, value: u64, enabled: bool, reply: &Option<UserReply>) -> Option<RegisterState> {
        let revision = match reply {
            Some(UserReply::Done { index }) => Some(*index),
            _ => self.revisions.get(&value).copied(),
        };
        Some(RegisterState { value, enabled, revision })
    }
}

/// Returns whether the user record has the revision `expect`, if the request requires a revision. A record with an
/// unknown revision never matches, because no client has seen that revision.
fn fits(now: &RegisterState, expect: Option<u64>) -> bool {
    expect.is_none_or(|expect| now.revision == Some(expect))
}

/// Models an update or delete that has no effect. Returns `state` if the request got no reply, or if `state` justifies
/// the refusal in `reply`. Returns `None` otherwise.
///
/// `expect` is the revision that the request required.
fn unchanged(
    state: &Option<RegisterState>,
    expect: Option<u64>,
    reply: &Option<UserReply>,
) -> Option<Option<RegisterState>> {
    let legal = match (state, reply) {
        (_, None) => true,
        (None, Some(UserReply::Absent { .. })) => true,
        (Some(now), Some(UserReply::Stale)) => !fits(now, expect),
        _ => false,
    };
    legal.then(|| state.clone())
}

/// The name of the counter of operations answered over REST. A run must use each of REST, gRPC and the load balancer,
/// because they are separate front ends.
pub const OVER_REST: &str = "answered over REST";
pub const OVER_GRPC: &str = "answered over gRPC";
pub const BALANCED: &str = "logins answered through the balancer";

/// A request about a user record, with its reply and its start and end times.
struct TimedStep {
    step: Step,
    invoked: u64,
    returned: u64,
}

fn timed(operation: &Operation) -> Result<Option<TimedStep>, String> {
    let wrong = |error: serde_json::Error| format!("record {}: {error}", operation.index);
    let ask: UserOp = serde_json::from_value(operation.asked.clone()).map_err(wrong)?;
    // Failed changes and unanswered reads constrain nothing. `aborted` detects reads of a failed change's value.
    let reply = match operation.outcome {
        Kind::Ok => Some(serde_json::from_value(operation.answer.clone()).map_err(wrong)?),
        Kind::Info if ask.writes() => None,
        _ => return Ok(None),
    };
    Ok(Some(TimedStep { step: (ask, reply), invoked: operation.invoked, returned: operation.returned }))
}

/// Checks that each user's operations are linearizable, in two ways: by replaying them in the order of their log
/// indices, and by searching for a legal order.
pub fn check(operations: &[Operation], budget: Budget) -> Findings {
    let mut findings = Findings::new("W1 users and logins");
    let mut keys: BTreeMap<String, Vec<TimedStep>> = BTreeMap::new();
    for operation in operations.iter().filter(|operation| operation.f.starts_with("W1.")) {
        match timed(operation) {
            Ok(Some(one)) => keys.entry(one.step.0.user().to_owned()).or_default().push(one),
            Ok(None) => {}
            Err(error) => findings.unknown.push(error),
        }
    }
    for operation in operations.iter().filter(|operation| operation.f.starts_with("W1.") && operation.is_ok()) {
        findings.count(OVER_REST, u64::from(operation.asked["over"] == "rest"));
        findings.count(OVER_GRPC, u64::from(operation.asked["over"] == "grpc"));
        let balanced = operation.f == "W1.login" && operation.asked["node"] == BALANCER;
        findings.count(BALANCED, u64::from(balanced));
    }
    let failed = failed_values(operations);
    for (user, calls) in &keys {
        aborted(user, calls, &failed, &mut findings);
        check_key(user, calls, budget, &mut findings);
    }
    findings.count("users", keys.len() as u64);
    findings
}

/// Returns the values that certainly failed to be written to a user record. Each value maps to the history index of the
/// failed request.
fn failed_values(operations: &[Operation]) -> BTreeMap<u64, u64> {
    let failed =
        operations.iter().filter(|operation| operation.outcome == Kind::Fail && operation.f.starts_with("W1."));
    failed
        .filter_map(|operation| {
            let ask: UserOp = serde_json::from_value(operation.asked.clone()).ok()?;
            Some((ask.leaves()?, operation.index))
        })
        .collect()
}

/// Checks that failed changes to a user had no effect. No read may return their values, and no login may succeed with
/// their passwords.
fn aborted(user: &str, calls: &[TimedStep], failed: &BTreeMap<u64, u64>, findings: &mut Findings) {
    for call in calls {
        let seen = match &call.step {
            (_, Some(UserReply::Found { value, .. })) | (UserOp::Login { value, .. }, Some(UserReply::LoggedIn)) => {
                value
            }
            _ => continue,
        };
        if let Some(record) = failed.get(seen) {
            let text =
                format!("{user}: value {seen} was read, but its change (record {record}) had failed for certain");
            findings.violated("aborted-read", call.invoked, text);
        }
    }
}

fn check_key(user: &str, calls: &[TimedStep], budget: Budget, findings: &mut Findings) {
    let mut model = Users::default();
    for call in calls {
        match &call.step {
            (_, Some(UserReply::Found { value, revision, .. })) => {
                model.revisions.insert(*value, *revision);
            }
            (ask, Some(UserReply::Done { index })) => {
                model.revisions.extend(ask.leaves().map(|value| (value, *index)));
            }
            (_, None) => findings.count("answers lost", 1),
            (UserOp::Login { .. }, _) => findings.count("logins", 1),
            _ => {}
        }
    }
    let witnessed: Vec<IndexedCall<Step>> = calls.iter().filter_map(|call| witness_of(call, &model)).collect();
    // If a change lost its reply and was never read, both its outcome and its index are unknown.
    let untraced = |call: &TimedStep| match &call.step {
        (ask, None) => ask.leaves().is_none_or(|value| !model.revisions.contains_key(&value)),
        _ => false,
    };
    if calls.iter().any(untraced) {
        findings.count("users without a witness check", 1);
    } else {
        let show = |step: &Step, state: &Option<RegisterState>| format!("{step:?} cannot be in state {state:?}");
        witness::check(&model, user, &witnessed, show, findings);
    }
    let black_box: Vec<Call<Step>> = calls
        .iter()
        .map(|call| Call { op: call.step.clone(), invoked: call.invoked, returned: call.returned })
        .collect();
    findings.checked += black_box.len() as u64;
    match linear::check(&model, &black_box, budget) {
        Verdict::Linearizable => {}
        Verdict::Unknown(why) => findings.unknown.push(format!("{user}: {why}")),
        Verdict::Not { longest } => {
            let first = (0..calls.len()).filter(|at| !longest.contains(at) && calls[*at].returned != u64::MAX);
            let first = first.min_by_key(|at| calls[*at].returned).unwrap_or(0);
            let text = format!("{user}: not linearizable; no place for {:?}", calls[first].step);
            findings.violated("linearizable", calls[first].invoked, text);
        }
    }
}

/// Returns the operation with its Raft log index, or `None` if the index is unknown, as for refused changes and logins.
/// Only the black-box linearizability search checks those.
fn witness_of(call: &TimedStep, model: &Users) -> Option<IndexedCall<Step>> {
    let (at, writes) = match &call.step {
        (_, Some(UserReply::Done { index })) => (*index, true),
        (_, Some(UserReply::Found { index, .. })) => (*index, false),
        (UserOp::Get { .. }, Some(UserReply::Absent { index })) => ((*index)?, false),
        (ask, None) => (*model.revisions.get(&ask.leaves()?)?, true),
        _ => return None,
    };
    Some(IndexedCall { op: call.step.clone(), at, writes, invoked: call.invoked, returned: call.returned })
}
