//! Plans to disable previously imported users that the import source no longer lists. Their number is limited, so that
//! importing an empty or wrong table does not disable everyone.

use flotilla_proto::admin::v1;
use flotilla_sql_import::plan::{Entry, Verdict};
use flotilla_sql_import::survey::RowIndex;

use super::link::RetryingClient;
use super::options::{MissingPolicy, PlanOptions};
use super::revocations::Revocations;
use crate::failure::CliError;

/// The default limit on how many users an import may disable because its source no longer lists them. If a tenth of the
/// enabled users from that source is more, the tenth is the limit.
const BASE_DISABLE_LIMIT: u64 = 100;

/// The source's enabled users, and those of them that the plan disables in doubt.
pub(super) struct Tally {
    all: u64,
    going: u64,
    at_most: Option<u64>,
}

impl Tally {
    /// Returns whether the operator has set the limit.
    pub fn is_explicit(&self) -> bool {
        self.at_most.is_some()
    }

    /// Returns whether the limit leaves room to suspend this many users.
    pub fn allows(&self, suspended: u64) -> bool {
        let going = self.going + suspended;
        check(self.all.saturating_sub(going), going, self.at_most).is_ok()
    }
}

pub(super) async fn plan(
    link: &mut RetryingClient,
    seen: &RowIndex,
    revocations: &Revocations<'_>,
    options: &PlanOptions,
    mut add: impl FnMut(Entry) -> anyhow::Result<()>,
) -> Result<Tally, CliError> {
    let (mut all, mut going) = (0u64, revocations.in_doubt);
    let records_loss = revocations.has_field_writers;
    let request = v1::ListImportedRequest { with_closed: records_loss, ..revocations.request_for_enabled() };
    link.each_user(request, |user| {
        all += u64::from(!user.is_closed);

        // Without a row, nothing could drop the edits of an owned user. It would keep what they grant.
        let has_lasting_edits = revocations.begins_to_own && user.edited_by_hand;
        if seen.has(&user.username) || (options.missing == MissingPolicy::Keep && !has_lasting_edits) {
            return Ok(());
        }

        // The loss of a closed user's row is recorded too, because a later row may take the name.
        going += u64::from(!user.is_closed);
        add(Entry {
            revision: user.revision,
            is_gone: records_loss,
            ..Entry::new(None, user.username, Verdict::Disable, "no longer at the source".into())
        })
    })
    .await?;

    // A refused row of another user is no sign that this is the right table.
    let replaced = if going > 0 { revocations.suspensions.count_replaced() } else { 0 };
    check(all.saturating_sub(going + replaced), going + replaced, options.disable_at_most)?;
    Ok(Tally { all, going, at_most: options.disable_at_most })
}

fn check(staying: u64, going: u64, at_most: Option<u64>) -> Result<(), CliError> {
    let all = staying + going;
    if going <= at_most.unwrap_or(if staying == 0 { 0 } else { BASE_DISABLE_LIMIT.max(all / 10) }) {
        return Ok(());
    }
    Err(CliError::conflict(format!(
        "{going} of the {all} users imported from this source are missing from it, have another created_at, or have no \
         readable status or password, so nothing is planned. Is it the right table? Another table needs its own \
         --source NAME; --missing keep leaves the missing ones; --same-user '*' accepts the dates of a restored source; \
         --disable-at-most {going} disables them"
    )))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_hundred_or_a_tenth_may_go_and_never_all_unless_that_is_said() {
        let cases = [
            (0, 0, None),
            (0, 1, None),
            (1, 100, None),
            (1, 101, None),
            (1800, 200, None),
            (1800, 201, None),
            (0, 9, Some(9)),
        ];
        let may = cases.map(|(staying, going, at_most)| super::check(staying, going, at_most).is_ok());
        assert_eq!(may, [true, false, true, false, true, false, true]);
    }
}
