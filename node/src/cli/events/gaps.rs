//! Tells the operator which ranges of events an answer lacks.

use flotilla_api::human::date;
use flotilla_proto::admin::v1;

use crate::cli::failure::CliError;
use crate::cli::output::Output;

/// Adds a note on each missing range. Fails if the result is empty, because "nothing happened" is then not known.
pub(super) fn report(mut output: Output, is_empty: bool, missing: &[v1::MissingEvents]) -> Result<Output, CliError> {
    let notes = Vec::from_iter(missing.iter().map(describe));
    if is_empty && !notes.is_empty() {
        return Err(CliError::other(format!("nothing was found, but {}", notes.join("; "))));
    }
    output.notes.extend(notes);
    Ok(output)
}

fn describe(gap: &v1::MissingEvents) -> String {
    let times = match gap.from_time {
        0 => format!("up to {}", date::display(gap.until_time)),
        from => format!("{} to {}", date::display(from), date::display(gap.until_time)),
    };
    format!("events {} to {} ({times}) are missing: no reachable node has them", gap.first, gap.last)
}
