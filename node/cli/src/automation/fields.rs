//! The options that describe an automation.

use clap::Args;
use flotilla_api::human::date::parse_span;
use flotilla_proto::admin::v1;

use crate::values;

const FILTER: &str = "Filter";
const STEPS: &str = "Steps";
const TRIGGER: &str = "Trigger";

#[derive(Args, Clone, Debug)]
pub struct AutomationFields {
    /// What fires it.
    #[arg(long, help_heading = TRIGGER, value_parser = ["arrival", "download", "delete", "failure", "missing", "quota", "expiry"])]
    on: Option<String>,
    /// For arrival: how long the job waits for the client's renames. The default is 5s.
    #[arg(long, help_heading = TRIGGER, value_parser = |text: &str| parse_span(text, 1))]
    after: Option<u32>,
    /// For missing: a due time such as mon-fri=06:00, or 18:30 for every day. Repeat it for more.
    #[arg(long, help_heading = TRIGGER)]
    due: Option<Vec<String>>,
    /// For missing: the time zone, such as Europe/Berlin. The default is the node's rules.time_zone.
    #[arg(long, help_heading = TRIGGER)]
    zone: Option<String>,
    /// For missing: how long before the due time an arrival counts. The default is 12h.
    #[arg(long, help_heading = TRIGGER, value_parser = |text: &str| parse_span(text, 3_600))]
    within: Option<u32>,
    /// For missing: dates without a deadline, such as 2027-01-01.
    #[arg(long, help_heading = TRIGGER, value_name = "DATE", value_delimiter = ',')]
    skip: Option<Vec<String>>,
    /// For quota: the threshold, from 6 to 100.
    #[arg(long, help_heading = TRIGGER, value_parser = |text: &str| text.trim_end_matches(['%', ' ']).parse::<u32>())]
    percent: Option<u32>,
    /// For quota: a virtual folder to watch instead of users.
    #[arg(long, help_heading = TRIGGER)]
    folder: Option<String>,
    /// For expiry: how many days before it.
    #[arg(long, help_heading = TRIGGER)]
    days: Option<u32>,
    /// Only this user. Repeat it for more.
    #[arg(long, help_heading = FILTER)]
    user: Option<Vec<String>>,
    /// Lets a new user take the place of the removed user of that name. Repeat it for more.
    #[arg(long, help_heading = FILTER, value_name = "USER")]
    adopt_user: Vec<String>,
    /// Only members of this group. Repeat it for more.
    #[arg(long, help_heading = FILTER)]
    group: Option<Vec<String>>,
    /// Only users with this role.
    #[arg(long, help_heading = FILTER)]
    role: Option<String>,
    /// Only files in this folder of the user's view, or below it.
    #[arg(long, help_heading = FILTER)]
    path: Option<String>,
    /// Only names like this, in any case. One that begins with ! excludes names. Commas separate several.
    /// For missing, %date% or %date:YYYYMMDD% stands for the due date, and %date-1% for the day before.
    #[arg(long, help_heading = FILTER, value_name = "PATTERN")]
    name: Option<Vec<String>>,
    /// Only files of at least this size.
    #[arg(long, help_heading = FILTER, value_parser = values::size)]
    min_size: Option<u64>,
    /// Copies the file to a folder in the user's view, or to folder:NAME/PATH. It may hold %username% and %date%.
    #[arg(long, help_heading = STEPS, value_name = "FOLDER")]
    copy_to: Option<String>,
    /// Moves the file, after any copy.
    #[arg(long, help_heading = STEPS, value_name = "FOLDER")]
    move_to: Option<String>,
    /// Sends mail to these addresses. The word user stands for the user's own.
    #[arg(long, help_heading = STEPS, value_name = "ADDRESS", value_delimiter = ',')]
    mail: Option<Vec<String>>,
    /// The least time between two mails to one recipient, from 1m to 1d. The default is 5m.
    #[arg(long, help_heading = STEPS, value_parser = |text: &str| parse_span(text, 1).map(|seconds| seconds.max(1)))]
    digest: Option<u32>,
    /// Calls this [[receiver]] of the nodes' configuration.
    #[arg(long, help_heading = STEPS, value_name = "RECEIVER")]
    call: Option<String>,
    /// Stops the automation. It makes no new jobs, and its waiting ones stay. After a restore, this also ends the alert
    /// about the stopped automation.
    #[arg(long, conflicts_with = "enable")]
    disable: bool,
    /// Starts the automation again.
    #[arg(long)]
    enable: bool,
}

impl AutomationFields {
    pub fn applied_to(self, base: v1::Automation) -> v1::Automation {
        let list = |given: Option<Vec<String>>, stored| {
            given.map_or(stored, |all| all.into_iter().filter(|one| !one.is_empty()).collect())
        };
        v1::Automation {
            on: self.on.unwrap_or(base.on),
            disabled: self.disable || base.disabled && !self.enable,
            users: list(self.user, base.users),
            adopt_users: self.adopt_user,
            groups: list(self.group, base.groups),
            role: self.role.unwrap_or(base.role),
            path: self.path.unwrap_or(base.path),
            names: list(self.name, base.names),
            min_size: self.min_size.unwrap_or(base.min_size),
            after_seconds: self.after.or(base.after_seconds),
            copy_to: self.copy_to.unwrap_or(base.copy_to),
            move_to: self.move_to.unwrap_or(base.move_to),
            mail: list(self.mail, base.mail),
            digest_seconds: self.digest.unwrap_or(base.digest_seconds),
            call: self.call.unwrap_or(base.call),
            due: list(self.due, base.due),
            zone: self.zone.unwrap_or(base.zone),
            within_hours: self.within.unwrap_or(base.within_hours),
            skip: list(self.skip, base.skip),
            percent: self.percent.unwrap_or(base.percent),
            folder: self.folder.unwrap_or(base.folder),
            days: self.days.unwrap_or(base.days),
            ..base
        }
    }
}
