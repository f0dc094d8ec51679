//! Puts an automation's steps and outcomes into words.

use flotilla_proto::admin::v1;

fn joined<const N: usize>(parts: [(&str, String); N]) -> String {
    Vec::from_iter(parts.into_iter().filter(|(_, text)| !text.is_empty()).map(|(label, text)| format!("{label}{text}")))
        .join("; ")
}

pub fn steps(one: &v1::Automation) -> String {
    joined([
        ("copy to ", one.copy_to.clone()),
        ("move to ", one.move_to.clone()),
        ("mail ", one.mail.join(", ")),
        ("call ", one.call.clone()),
    ])
}

pub fn details(one: &v1::AutomationOutcome) -> String {
    joined([
        ("", one.path.clone()),
        ("copied to ", one.copied_to.clone()),
        ("moved to ", one.moved_to.clone()),
        (
            "due ",
            if one.due_at > 0 && one.outcome != "near_expiry" {
                super::date::display(one.due_at)
            } else {
                String::new()
            },
        ),
        ("", if one.count > 1 { format!("{} jobs", one.count) } else { String::new() }),
        ("", one.reason.clone()),
    ])
}

/// Returns whether an automation has something that its operator must look at. Lists show these first.
pub fn needs_attention(one: &v1::Automation) -> bool {
    one.status.as_ref().is_some_and(|status| {
        let has_failures = status.stuck + status.given_up + status.missed > 0;
        has_failures || status.stopped_by_restore || !status.refused_addresses.is_empty()
    })
}
