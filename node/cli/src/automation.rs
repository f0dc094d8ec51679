//! The `flotilla automation` commands.

mod fields;
mod run;

use clap::{Args, Subcommand};
use flotilla_api::human::automation::needs_attention;
use flotilla_api::human::date;
use flotilla_api::human::value::sanitize;
use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use self::fields::AutomationFields;
use super::connect::Client;
use super::failure::CliError;
use super::output::{Format, Output, table, to_json};

#[derive(Subcommand, Clone, Debug)]
pub enum AutomationCommand {
    /// Adds an automation: one trigger, a filter, and copy, move, mail or call.
    #[command(mut_arg("on", |on| on.required(true)), after_help = "Examples:
  flotilla automation add orders --on arrival --group partners --path /in --name '*.csv' --move-to folder:inbox/%username%
  flotilla automation add prices --on missing --user acme --name 'prices-*' --due mon-fri=06:00 --mail ops@example.com
  flotilla automation add full --on quota --percent 80 --mail user")]
    Add(Change),
    /// Changes the given fields. A list is replaced, and '' empties a field.
    Update(Change),
    /// Removes an automation, and drops its jobs.
    Remove { name: String },
    /// Lists the automations with their jobs. Failures come first.
    List,
    /// Shows an automation, its runner, its next deadline and its last outcomes.
    Show { name: String },
    /// Lists the files that deadlines expect today.
    Expected,
    /// Says when an automation would have fired, or why one event does not match.
    Test {
        name: String,
        /// The start of the history to try: a date, or an age such as 30d. The default is 7d.
        #[arg(long, value_parser = date::parse_from, group = "what")]
        from: Option<u64>,
        /// The number of an event, as `flotilla events` shows it.
        #[arg(long, group = "what", value_parser = clap::value_parser!(u64).range(1..))]
        event: Option<u64>,
        /// Sends a test notice to the receiver and the fixed addresses.
        #[arg(long, group = "what")]
        send: bool,
    },
    /// Queues jobs for the matching files that exist now, such as those that came while it was disabled.
    Run {
        name: String,
        /// Lists the files, and queues nothing.
        #[arg(long)]
        dry_run: bool,
    },
    /// Queues given-up jobs again.
    #[command(override_usage = "flotilla automation resend [OPTIONS] <NAME> <JOB...|--all>")]
    Resend(JobSelection),
    /// Ends stuck, waiting or given-up jobs for good, so that later ones go on. Their files and events stay.
    #[command(override_usage = "flotilla automation dismiss [OPTIONS] <NAME> <JOB...|--all>")]
    Dismiss(JobSelection),
}

#[derive(Args, Clone, Debug)]
pub struct Change {
    #[arg(id = "automation", value_name = "NAME")]
    name: String,
    #[command(flatten)]
    fields: AutomationFields,
    /// Stores nothing, and says when the automation would have fired.
    #[arg(long)]
    dry_run: bool,
    /// The start of the history for --dry-run: a date, or an age such as 30d. The default is 7d.
    #[arg(long, requires = "dry_run", value_parser = date::parse_from)]
    from: Option<u64>,
}

#[derive(Args, Clone, Debug)]
#[command(group = clap::ArgGroup::new("which").required(true).args(["jobs", "all"]))]
pub struct JobSelection {
    name: String,
    /// Numbers of jobs, as shown by `show`.
    #[arg(value_name = "JOB")]
    jobs: Vec<u64>,
    /// Selects all given-up jobs, and none that is stuck or waiting.
    #[arg(long)]
    all: bool,
}

/// The most automations whose failures a list describes.
const MAX_DESCRIBED: usize = 10;

const COLUMNS: &[&str] = &["name", "on", "steps", "disabled", "owed", "stuck", "given_up", "missed", "next_due_at"];

pub(super) async fn run(client: &Client, command: AutomationCommand) -> Result<Output, CliError> {
    let (mut service, request_id) = (client.automations(), client.request_id.clone());
    let selected = |JobSelection { name, jobs, all }| v1::ChangeAutomationJobsRequest {
        name,
        jobs,
        all,
        request_id: request_id.clone(),
    };
    let (what, answer) = match command {
        AutomationCommand::Add(change) => return put(client, change, None).await,
        AutomationCommand::Update(change) => {
            let stored =
                service.get_automation(v1::GetAutomationRequest { name: change.name.clone() }).await?.into_inner();
            return put(client, change, Some(stored)).await;
        }
        AutomationCommand::Run { name, dry_run } => return run::run(client, name, dry_run).await,
        AutomationCommand::List => return list(client).await,
        AutomationCommand::Show { name } => {
            return Ok(show(service.get_automation(v1::GetAutomationRequest { name }).await?.into_inner()));
        }
        AutomationCommand::Expected => {
            let files = service.list_expected_files(v1::ListExpectedFilesRequest {}).await?.into_inner().files;
            return Ok(Output::many(
                &["automation", "username", "due_at", "state"],
                files.into_iter().map(to_json).collect(),
            ));
        }
        AutomationCommand::Test { name, from, event, send } => {
            let request =
                v1::TestAutomationRequest { name, from_time: from.unwrap_or(0), event: event.unwrap_or(0), send };
            return Ok(trial(service.test_automation(request).await?.into_inner()));
        }
        AutomationCommand::Remove { name } => {
            let request = v1::DeleteAutomationRequest { name, request_id: request_id.clone(), expected_revision: None };
            ("the automation is removed", service.delete_automation(request).await)
        }
        AutomationCommand::Resend(jobs) => {
            ("the jobs are queued again", service.resend_automation_jobs(selected(jobs)).await)
        }
        AutomationCommand::Dismiss(jobs) => {
            ("the jobs are dismissed", service.dismiss_automation_jobs(selected(jobs)).await)
        }
    };

    let answer = answer.map_err(|status| CliError::of_change(status, &request_id))?.into_inner();
    let what = if answer.unchanged { "no job is given up, so nothing has changed" } else { what };
    Ok(Output::changed(what, answer.result))
}

async fn put(client: &Client, change: Change, stored: Option<v1::Automation>) -> Result<Output, CliError> {
    let (mut service, expected_revision) = (client.automations(), stored.as_ref().map(|stored| stored.revision));
    let base = v1::Automation { name: change.name, status: None, ..stored.unwrap_or_default() };
    let (automation, create) = (Some(change.fields.applied_to(base)), expected_revision.is_none());
    if change.dry_run {
        let request = v1::PreviewAutomationRequest { automation, create, from_time: change.from.unwrap_or(0) };
        return Ok(trial(service.preview_automation(request).await?.into_inner()).with_note("nothing was stored"));
    }
    let request = v1::PutAutomationRequest { automation, request_id: client.request_id.clone(), expected_revision };
    let answer =
        if create { service.create_automation(request).await } else { service.update_automation(request).await };
    let answer = answer.map_err(|status| CliError::of_change(status, &client.request_id))?.into_inner();
    Ok(Output::changed(if create { "the automation is added" } else { "the automation is updated" }, answer.result))
}

async fn list(client: &Client) -> Result<Output, CliError> {
    // A cluster has at most this many.
    let request = v1::ListAutomationsRequest { page_size: 1_000, page_token: String::new() };
    let all = client.automations().list_automations(request).await?.into_inner().automations;
    let row = |one: &v1::Automation| {
        let mut row = to_json(one.status.clone().unwrap_or_default());
        (row["name"], row["on"], row["disabled"]) = (json!(one.name), json!(one.on), json!(one.disabled));
        row["steps"] = json!(flotilla_api::human::automation::steps(one));
        row
    };

    let mut sorted = Vec::from_iter(&all);
    sorted.sort_by_key(|one| !needs_attention(one));

    let mut text = String::new();
    let has_failures = |one: &&&v1::Automation| one.status.as_ref().is_some_and(|it| it.stuck + it.given_up > 0);
    for one in sorted.iter().filter(has_failures).take(MAX_DESCRIBED) {
        // An automation that was removed meanwhile has no failures.
        let shown = client.automations().get_automation(v1::GetAutomationRequest { name: one.name.clone() }).await;
        let status = shown.ok().and_then(|shown| shown.into_inner().status).unwrap_or_default();
        text += &failures(&one.name, &status);
    }
    text += &table(COLUMNS, &Vec::from_iter(sorted.into_iter().map(row)));

    Ok(Output::preformatted(to_json(&all), text).with_warnings(&Vec::from_iter(all.iter().flat_map(warnings))))
}

fn warnings(one: &v1::Automation) -> Vec<String> {
    let Some(status) = &one.status else { return Vec::new() };
    let name = &one.name;

    let mut warnings = Vec::new();
    if status.stopped_by_restore {
        warnings.push(format!("a restore has stopped {name}: `automation run` it, and then enable or disable it"));
    }
    warnings.extend(status.removed_users.iter().map(|user| format!("{name} names the removed user {user}")));
    warnings.extend(status.refused_addresses.iter().map(|refusal| format!("{name} could not mail {refusal}")));
    warnings
}

/// Returns the table of an automation's stuck and given-up jobs, with a title and an empty line.
fn failures(name: &str, status: &v1::AutomationStatus) -> String {
    if status.failures.is_empty() {
        return String::new();
    }
    let title = format!("{}: {} stuck, {} given up", sanitize(name), status.stuck, status.given_up);
    format!("{title}\n{}\n", outcomes(&status.failures))
}

fn show(automation: v1::Automation) -> Output {
    let value = to_json(&automation);
    let mut status = automation.status.clone().unwrap_or_default();
    let mut text = failures(&automation.name, &status);

    let waiting = std::mem::take(&mut status.waiting);
    let recent = std::mem::take(&mut status.recent);
    status.failures.clear();
    let mut fields = to_json(v1::Automation { status: None, ..automation });
    if let (Value::Object(fields), Value::Object(status)) = (&mut fields, to_json(status)) {
        fields.extend(status);
        let is_unset = |value: &Value| [json!(null), json!(""), json!([]), json!(0)].contains(value);
        fields.retain(|name, value| !is_unset(value) || ["owed", "given_up"].contains(&name.as_str()));
        fields.retain(|name, value| name != "stopped_by_restore" || *value == true);
    }

    text += &super::output::Data::One(fields).text(Format::Table);
    if !waiting.is_empty() {
        text += &format!("\n{}", outcomes(&waiting));
    }
    if !recent.is_empty() {
        text += &format!("\n{}", outcomes(&recent));
    }
    Output::preformatted(value, text)
}

fn outcomes(all: &[v1::AutomationOutcome]) -> String {
    let row = |one: &v1::AutomationOutcome| {
        let (job, details) = ((one.job > 0).then_some(one.job), flotilla_api::human::automation::details(one));
        json!({"time": date::display(one.timestamp), "outcome": one.outcome, "username": one.username, "job": job, "details": details})
    };
    table(&["time", "outcome", "username", "job", "details"], &Vec::from_iter(all.iter().map(row)))
}

fn trial(trial: v1::AutomationTrial) -> Output {
    let mut text = if trial.firings.is_empty() { String::new() } else { outcomes(&trial.firings) };
    text.extend(trial.gaps.iter().map(|gap| format!("not known: {}\n", sanitize(gap))));
    Output::preformatted(to_json(&trial), format!("{text}{}\n", sanitize(&trial.summary)))
        .with_warnings(&trial.warnings)
}
