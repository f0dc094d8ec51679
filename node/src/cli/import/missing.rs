//! Users that earlier runs brought and the source no longer has. An empty or a wrong table must not disable everybody.

use flotilla_proto::admin::v1;
use flotilla_sql_import::plan::{Entry, Verdict};
use flotilla_sql_import::survey::Seen;

use super::link::Link;
use super::options::{Missing, Options};
use crate::cli::failure::Failure;

/// So many may go at once, or a tenth of all.
const FEW: u64 = 100;

pub(super) async fn plan(
    link: &mut Link,
    source: &str,
    seen: &Seen,
    options: &Options,
    mut add: impl FnMut(Entry) -> anyhow::Result<()>,
) -> Result<(), Failure> {
    if options.missing == Missing::Keep {
        return Ok(());
    }
    let mut request = v1::ListImportedRequest { source: source.into(), page_token: String::new() };
    let (mut staying, mut going) = (0, 0);
    loop {
        let page = link.call(async |mut node| node.list_imported(request.clone()).await).await?;
        for user in page.users {
            if seen.has(&user.username) {
                staying += 1;
            } else if user.edited_by_hand {
                add(Entry::new(
                    None,
                    user.username,
                    Verdict::Conflict,
                    "no longer at the source, but edited here".into(),
                ))?;
            } else {
                going += 1;
                add(Entry {
                    revision: user.revision,
                    ..Entry::new(None, user.username, Verdict::Disable, "no longer at the source".into())
                })?;
            }
        }
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            return check(staying, going, options.disable_at_most);
        }
    }
}

fn check(staying: u64, going: u64, at_most: Option<u64>) -> Result<(), Failure> {
    let all = staying + going;
    if going <= at_most.unwrap_or(if staying == 0 { 0 } else { FEW.max(all / 10) }) {
        return Ok(());
    }
    Err(Failure::conflict(format!(
        "{going} of the {all} users that this source brought are missing from it, so nothing is planned. Is it the right table? \
         Another table needs its own --source NAME; --missing keep leaves them; --disable-at-most {going} disables them"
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
