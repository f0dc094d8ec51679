//! Converts between an automation's message and its record.

use flotilla_auth::name;
use flotilla_model::{Automation, AutomationSpec, Deadline, Destination, InvalidName, Name, Trigger};
use flotilla_proto::admin::v1;
use flotilla_session::jobs::automations::deadline;

use crate::error::ApiError;
use crate::human::patterns::spell_out;
use crate::human::rules::{display_due, parse_due};
use crate::service::request::checks::optional_name;

const AFTER_SECONDS: u32 = 5;
const DIGEST_SECONDS: u32 = 300;
const WITHIN_HOURS: u32 = 12;
/// The most patterns that apply stores.
const MAX_NAMES: usize = 64;

pub(super) fn parse(given: v1::Automation, own_zone: &str) -> Result<AutomationSpec, ApiError> {
    let trigger = trigger(&given, own_zone)?;
    let mut mail = Vec::from_iter(given.mail.iter().map(|address| address.trim_matches(' ').to_owned()));
    mail.dedup();
    Ok(AutomationSpec {
        owner: None,
        is_disabled: given.disabled,
        users: names("users", &given.users, name::username)?,
        groups: names("groups", &given.groups, name::record_name)?,
        role: optional_name("role", &given.role)?,
        path: folder(&given.path),
        names: patterns(given.names)?,
        min_size: given.min_size,
        after_seconds: given.after_seconds.unwrap_or(if trigger == Trigger::Arrival { AFTER_SECONDS } else { 0 }),
        copy_to: destination("copy_to", &given.copy_to)?,
        move_to: destination("move_to", &given.move_to)?,
        mail,
        digest_seconds: if given.digest_seconds == 0 { DIGEST_SECONDS } else { given.digest_seconds },
        call: given.call,
        replaced_users: Vec::new(),
        is_stopped_by_restore: false,
        trigger,
    })
}

pub(super) fn names<T: Ord>(
    field: &str,
    given: &[String],
    parse: fn(&str) -> Result<T, InvalidName>,
) -> Result<Vec<T>, ApiError> {
    let each = given.iter().map(|text| parse(text).map_err(|error| ApiError::field(field, error.reason)));
    Ok(each.collect::<Result<std::collections::BTreeSet<_>, _>>()?.into_iter().collect())
}

/// Reads lists such as `*.csv,*.xml`. A text without any pattern stays, so that it does not match every name.
fn patterns(lists: Vec<String>) -> Result<Vec<String>, ApiError> {
    let mut all = Vec::new();
    for list in lists {
        let patterns = spell_out(&list).map_err(|why| ApiError::field("names", why))?;
        if patterns.is_empty() {
            all.push(list);
        }
        for (is_excluded, pattern) in patterns {
            all.push(if is_excluded { format!("!{pattern}") } else { pattern });
        }

        if all.len() > MAX_NAMES {
            return Err(ApiError::field("names", format_args!("more than {MAX_NAMES} entries")));
        }
    }
    Ok(all)
}

fn folder(path: &str) -> String {
    path.strip_suffix('/').filter(|rest| !rest.is_empty()).unwrap_or(path).to_owned()
}

fn destination(field: &str, text: &str) -> Result<Option<Destination>, ApiError> {
    let Some(rest) = text.strip_prefix("folder:") else {
        return Ok((!text.is_empty()).then(|| Destination { folder: None, path: folder(text) }));
    };
    let (name, path) = rest.split_once('/').unwrap_or((rest, ""));
    let name: Name = name::record_name(name).map_err(|error| ApiError::field(field, error.reason))?;
    Ok(Some(Destination { folder: Some(name), path: folder(&format!("/{path}")) }))
}

fn trigger(given: &v1::Automation, own_zone: &str) -> Result<Trigger, ApiError> {
    let small = |number: u32| u16::try_from(number).unwrap_or(u16::MAX);
    let trigger = match given.on.as_str() {
        "arrival" => Trigger::Arrival,
        "download" => Trigger::Download,
        "delete" => Trigger::Delete,
        "failure" => Trigger::Failure,
        "missing" => {
            let due = given.due.iter().map(|text| parse_due(text).map_err(|why| ApiError::field("due", why)));
            let date = |text: &String| {
                deadline::date(text)
                    .ok_or_else(|| ApiError::field("skip", format_args!("{text:?} is no date such as 2027-01-01")))
            };
            let zone = if given.zone.is_empty() { own_zone } else { &given.zone };
            let unknown = || {
                let remedy = "give a name such as Europe/Berlin, or install tzdata and restart the node";
                ApiError::field("zone", format_args!("{zone:?} is not known here: {remedy}"))
            };
            Trigger::Missing(Deadline {
                due: due.collect::<Result<Vec<_>, _>>()?.concat(),
                zone: deadline::zone(zone).ok_or_else(unknown)?.iana_name().unwrap_or(zone).to_owned(),
                within_hours: small(if given.within_hours == 0 { WITHIN_HOURS } else { given.within_hours }),
                skip: given.skip.iter().map(date).collect::<Result<_, _>>()?,
            })
        }
        "quota" => Trigger::Quota {
            percent: given.percent.try_into().unwrap_or(0),
            folder: optional_name("folder", &given.folder)?,
        },
        "expiry" => Trigger::Expiry { days: small(given.days) },
        _ => return Err(ApiError::field("on", "give arrival, download, delete, failure, missing, quota or expiry")),
    };
    let set = [
        ("after_seconds", "arrival", given.after_seconds.is_some_and(|seconds| seconds > 0)),
        ("due", "missing", !given.due.is_empty()),
        ("zone", "missing", !given.zone.is_empty()),
        ("within_hours", "missing", given.within_hours > 0),
        ("skip", "missing", !given.skip.is_empty()),
        ("percent", "quota", given.percent > 0),
        ("folder", "quota", !given.folder.is_empty()),
        ("days", "expiry", given.days > 0),
    ];
    match set.into_iter().find(|(_, needed, is_set)| *is_set && *needed != given.on) {
        Some((field, needed, _)) => Err(ApiError::field(field, format_args!("it needs the trigger {needed}"))),
        None => Ok(trigger),
    }
}

fn text(value: &Option<impl ToString>) -> String {
    value.as_ref().map(ToString::to_string).unwrap_or_default()
}

pub(super) fn show(row: &Automation) -> v1::Automation {
    let spec = row.spec.clone();
    let shown = v1::Automation {
        name: row.name.to_string(),
        on: spec.trigger.word().to_owned(),
        disabled: spec.is_disabled,
        users: spec.users.iter().map(ToString::to_string).collect(),
        groups: spec.groups.iter().map(ToString::to_string).collect(),
        role: text(&spec.role),
        path: spec.path,
        names: spec.names,
        min_size: spec.min_size,
        after_seconds: Some(spec.after_seconds),
        copy_to: text(&spec.copy_to),
        move_to: text(&spec.move_to),
        mail: spec.mail,
        digest_seconds: spec.digest_seconds,
        call: spec.call,
        owner: text(&spec.owner),
        revision: row.revision,
        ..v1::Automation::default()
    };
    match spec.trigger {
        Trigger::Missing(Deadline { due, zone, within_hours, skip }) => {
            v1::Automation { due: display_due(&due), zone, within_hours: within_hours.into(), skip, ..shown }
        }
        Trigger::Quota { percent, folder } => {
            v1::Automation { percent: percent.into(), folder: text(&folder), ..shown }
        }
        Trigger::Expiry { days } => v1::Automation { days: days.into(), ..shown },
        _ => shown,
    }
}
