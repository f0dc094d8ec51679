//! `flotilla automation run`.

use flotilla_api::human::value::sanitize;
use flotilla_proto::admin::v1;

use crate::connect::Client;
use crate::failure::CliError;
use crate::output::{Output, table, to_json};

const MAX_LISTED_FILES: usize = 1_000;

pub(super) async fn run(client: &Client, name: String, dry_run: bool) -> Result<Output, CliError> {
    let mut total = v1::AutomationRun::default();
    let mut page_token = String::new();

    loop {
        let request = v1::RunAutomationRequest { name: name.clone(), dry_run, page_token };
        let page = client.automations().run_automation(request).await?.into_inner();

        total.count += page.count;
        total.delivered_before += page.delivered_before;
        total.unfinished += page.unfinished;
        total.shared += page.shared;
        total.files.extend(page.files);
        total.files.truncate(MAX_LISTED_FILES);
        total.problems.extend(page.problems);
        for warning in page.warnings {
            if !total.warnings.contains(&warning) {
                total.warnings.push(warning);
            }
        }

        page_token = page.next_page_token;
        if page_token.is_empty() {
            break;
        }
    }

    let summary = summary(&total, dry_run);
    if !total.problems.is_empty() {
        return Err(CliError::other(format!("{summary}, but {}", sanitize(&total.problems.join("; ")))));
    }

    let rows = Vec::from_iter(total.files.iter().map(to_json));
    let files = if rows.is_empty() { String::new() } else { table(&["username", "path", "size"], &rows) };
    Ok(Output::preformatted(to_json(&total), format!("{files}{summary}\n")).with_warnings(&total.warnings))
}

fn summary(run: &v1::AutomationRun, dry_run: bool) -> String {
    let mut text = format!("files that {} queued: {}", if dry_run { "would be" } else { "are" }, run.count);
    let left_out = [
        (run.delivered_before, "delivered before"),
        (run.unfinished, "not known to be complete"),
        (run.shared, "in a shared folder, from an unknown sender"),
    ];

    for (count, why) in left_out.into_iter().filter(|(count, _)| *count > 0) {
        text += &format!("; left out because {why}: {count}");
    }
    text
}
