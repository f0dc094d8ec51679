//! Prints what a change would do, for `--dry-run`.

use flotilla_api::human::examples::example_of_setting;
use flotilla_proto::admin::v1;
use serde_json::json;
use tonic::{Response, Status};

use crate::failure::CliError;
use crate::output::Output;

pub(crate) type Answer = Result<Response<v1::UpdatePreview>, Status>;

/// Describes one changed value, such as `  quota_size: 1 GiB -> 2 GiB`.
pub(crate) fn change_line(v1::ValueChange { field, before, after, group, members }: &v1::ValueChange) -> String {
    let mut values = match (before.as_str(), after.as_str()) {
        ("", after) => after.to_owned(),
        (before, "") => format!("{before} -> (none)"),
        (before, after) => format!("{before} -> {after}"),
    };
    values.extend(example_of_setting(field, after).map(|example| format!(" (for example, it {example})")));
    let origin = if group.is_empty() { String::new() } else { format!(" (from group {group})") };
    match members {
        0 => format!("  {field}: {values}{origin}"),
        1 => format!("  {field}: {values} (1 member)"),
        _ => format!("  {field}: {values} ({members} members)"),
    }
}

/// Returns the sessions and files for stdout. The values and the warnings go to stderr, as those of a real change do.
pub(crate) fn output(answer: Answer, sets_retention: bool) -> Result<Output, CliError> {
    let v1::UpdatePreview {
        open_sessions, ending_sessions, session_ids, retention, warnings, changes, members, ..
    } = answer?.into_inner();
    let mut text = format!("this would end {ending_sessions} of {open_sessions} sessions; nothing is changed\n");
    text.extend(session_ids.iter().map(|id| format!("{id}\n")));
    let mut value = json!({
        "open_sessions": open_sessions,
        "ending_sessions": ending_sessions,
        "session_ids": session_ids,
        "changes": changes,
        "members": members,
        "warnings": warnings,
    });
    match retention.map(crate::retention::describe) {
        Some((removals, listing)) => {
            value["retention"] = removals;
            text += &listing;
        }
        None if sets_retention => {
            text += "no files are listed: the rules are the same or remove nothing, or the node is too old\n"
        }
        None => {}
    }
    let heading = (!changes.is_empty()).then(|| "these values would change:".to_owned());
    let notes = heading.into_iter().chain(changes.iter().map(change_line)).collect();
    Ok(Output { notes, ..Output::preformatted(value, text) }.with_warnings(&warnings))
}
