//! Options of the commands that plan an import.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use flotilla_sql_import::mapping::{
    BlankKeys, DateOrder, GroupOrder, Mapping, PasswordFormat, REPEATABLE_FIELDS, SaltOrder,
};
use flotilla_sql_import::source::Preset;

use crate::failure::CliError;

const MAPPING: &str = "Mapping";
const RUN: &str = "Plan and run";

#[derive(Args, Clone, Debug)]
pub struct SqlSourceArgs {
    #[command(flatten)]
    pub database: DatabaseArgs,
    #[command(flatten)]
    pub options: PlanOptions,
}

#[derive(Args, Clone, Debug)]
pub struct LookupArgs {
    #[command(flatten)]
    pub database: DatabaseArgs,
    #[command(flatten)]
    pub mapping: MappingOptions,
}

#[derive(Args, Clone, Debug)]
pub struct DatabaseArgs {
    /// File with the database's URL: postgres://USER:PASSWORD@HOST/DATABASE, mysql://… or sqlite:FILE.
    #[arg(long, value_name = "FILE")]
    pub url_file: PathBuf,
    /// The server product whose schema the database has.
    #[arg(long)]
    pub preset: Option<Preset>,
    /// The table or view that holds the users, as TABLE or SCHEMA.TABLE.
    #[arg(long, conflicts_with = "query")]
    pub table: Option<String>,
    /// A SELECT statement that returns one row per user.
    #[arg(long)]
    pub query: Option<String>,
}

impl DatabaseArgs {
    pub(super) fn url(&self) -> Result<String, CliError> {
        let text = flotilla_auth::text::read_small(&self.url_file);
        Ok(text.map_err(|error| CliError::usage(format!("--url-file: {error}")))?.trim().to_owned())
    }

    /// Returns the part of the mapping that selects the rows.
    pub(super) fn rows(&self) -> Mapping {
        Mapping { table: self.table.clone(), query: self.query.clone(), ..Mapping::default() }
    }
}

#[derive(Args, Clone, Debug)]
pub struct FileSourceArgs {
    /// The file or folder to import from.
    pub path: PathBuf,
    /// Character encoding, such as windows-1252. Not needed for UTF-8, or with a byte order mark.
    #[arg(long)]
    pub encoding: Option<String>,
    #[command(flatten)]
    pub options: PlanOptions,
}

#[derive(Args, Clone, Debug)]
pub struct MappingOptions {
    /// A mapping file in TOML. The options below override it.
    #[arg(long, value_name = "FILE", help_heading = MAPPING)]
    map: Option<PathBuf>,
    /// Maps a field to a column whose name is not recognized.
    #[arg(long, value_name = "FIELD=COLUMN", value_parser = pair, help_heading = MAPPING)]
    field: Vec<(String, String)>,
    /// One value for all users, such as home_dir=/srv/files/%username%.
    #[arg(long, value_name = "FIELD=VALUE", value_parser = pair, help_heading = MAPPING)]
    set: Vec<(String, String)>,
    /// The unit of a field's bare numbers, such as quota_size=MiB or expiration_date=days.
    #[arg(long, value_name = "FIELD=UNIT", value_parser = pair, help_heading = MAPPING)]
    unit: Vec<(String, String)>,
    /// Replaces the leading folder FROM with TO in the paths of homes and virtual folders. No file is moved.
    #[arg(long, value_name = "FROM=TO", value_parser = pair, help_heading = MAPPING)]
    home: Vec<(String, String)>,
    /// A file or folder with further public keys, such as /home/%username%/.ssh/authorized_keys.
    #[arg(long, value_name = "PATH", help_heading = MAPPING)]
    keys: Option<String>,
    /// The formats of stored passwords that do not identify their own format.
    #[arg(long, value_name = "FORMATS", value_delimiter = ',', help_heading = MAPPING)]
    password_format: Vec<PasswordFormat>,
    /// What the old server hashed, if the digests have their salts in another column.
    #[arg(long, value_name = "ORDER", help_heading = MAPPING)]
    salt_order: Option<SaltOrder>,
    /// Imports a user without a password if the password cannot be converted.
    #[arg(long, help_heading = MAPPING)]
    no_password_for_unknown: bool,
    /// The order of day and month in dates such as 01/02/2027.
    #[arg(long, help_heading = MAPPING)]
    date_order: Option<DateOrder>,
    /// Fields, columns and settings to ignore, such as uid,gid or filters.file_patterns.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', help_heading = MAPPING)]
    without: Vec<String>,
    /// Unused columns and unknown fields that restrict no user. Any other unused column stops a first plan.
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',', help_heading = MAPPING)]
    harmless: Vec<String>,
    /// Refuses a row in which one of these fields is empty, such as allowed_ip or home_dir.
    #[arg(long, value_name = "FIELDS", value_delimiter = ',', help_heading = MAPPING)]
    require: Vec<String>,
    /// The identity for S3 and Azure stores that have no keys. Without this option they are refused.
    #[arg(long, value_name = "IDENTITY", help_heading = MAPPING)]
    blank_keys: Option<BlankKeys>,
    /// The name of the `[[directory]]` that checks the imported users' logins. Pass '' if no directory checks them.
    #[arg(long, value_name = "NAME", help_heading = MAPPING)]
    checked_by: Option<String>,
    /// The order in which SFTPGo's database returns a member's groups: name for SQLite, listed for bolt, or id.
    #[arg(long, value_name = "ORDER", help_heading = MAPPING)]
    group_order: Option<GroupOrder>,
    /// What FTP's ASCII mode does for the users that the import creates. A preset gives what its server does.
    #[arg(long, value_name = "MODE", value_parser = flotilla_model::FTP_ASCII_MODES, help_heading = MAPPING)]
    ftp_ascii: Option<String>,
    /// Ignores this event rule of SFTPGo. The rule is not imported, and does not stop the import from creating users.
    #[arg(long, value_name = "NAME", help_heading = MAPPING)]
    ignore_event_rule: Vec<String>,
    /// Also applies SFTPGo's retention and monthly resets to users who already exist in the cluster. Retention removes
    /// files.
    #[arg(long, help_heading = MAPPING)]
    event_rules_for_existing: bool,
    /// Opens the portal to SFTPGo's users, as far as they could use its web client.
    #[arg(long, help_heading = MAPPING)]
    web_access: bool,
}

#[derive(Args, Clone, Debug)]
pub struct PlanOptions {
    /// Prints a suggested mapping instead of planning. Needs no cluster.
    #[arg(long, conflicts_with = "apply", help_heading = MAPPING)]
    pub suggest: bool,
    #[command(flatten)]
    pub mapping: MappingOptions,
    /// File with the master key with which SFTPGo has encrypted its secrets.
    #[arg(long, value_name = "FILE", help_heading = MAPPING)]
    pub master_key_file: Option<PathBuf>,

    /// The source name, by which later runs find these users. Default: the name of the preset, or else of the file.
    #[arg(long, value_name = "NAME", help_heading = RUN)]
    pub source: Option<String>,
    /// Where the plan is written. Default: SOURCE.plan.
    #[arg(long, value_name = "FILE", help_heading = RUN)]
    pub plan: Option<PathBuf>,
    /// Fails unless the password in FILE matches the row of user NAME.
    #[arg(long, value_name = "NAME=FILE", value_parser = pair, help_heading = RUN)]
    pub try_password: Option<(String, String)>,
    /// Applies the plan immediately, as in a scheduled job.
    #[arg(long, help_heading = RUN)]
    pub apply: bool,
    /// Exits with code 6 if the plan has changes, and with 0 if it has none.
    #[arg(long, conflicts_with_all = ["apply", "suggest"], help_heading = RUN)]
    pub detailed_exit_code: bool,
    /// Follows the source until stopped, with this pause between runs, such as 10s or 5m. Skips refused rows.
    #[arg(long, value_name = "TIME", value_parser = pause, requires = "apply", help_heading = RUN)]
    pub every: Option<Duration>,
    /// Lets only this source change the fields that it maps, until `import unfollow`. Admins can still disable its users.
    #[arg(long, help_heading = RUN)]
    pub owns_users: bool,
    /// Agrees that --owns-users drops the edits that its plan lists.
    #[arg(long, requires = "owns_users", help_heading = RUN)]
    pub drop_edits: bool,
    /// Skips refused rows. Without this option, they make the command exit with code 4.
    #[arg(long, help_heading = RUN)]
    pub skip_refused: bool,
    /// How to handle imported users that the source no longer has.
    #[arg(long, value_enum, default_value_t, help_heading = RUN)]
    pub missing: MissingPolicy,
    /// How many users may be disabled as missing, or suspended. Default: 100 or a tenth, whichever is more, and never all.
    #[arg(long, value_name = "USERS", help_heading = RUN)]
    pub disable_at_most: Option<u64>,
    /// Gives the source's values to the held fields of this user, group:NAME or folder:NAME. * selects all.
    #[arg(long, value_name = "NAME", help_heading = RUN)]
    overwrite: Vec<String>,
    /// Treats this user's row as the same person, although it had vanished or has another created_at. * selects all.
    #[arg(long, value_name = "NAME", help_heading = RUN)]
    same_user: Vec<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum MissingPolicy {
    #[default]
    /// Disables them. A later row of such a name is a new user.
    Disable,
    /// Leaves them as they are. A later row of such a name gets that user, with its password and its links.
    Keep,
}

impl MappingOptions {
    /// Builds the column mapping from the `--map` file and the command-line options, which override the file.
    /// `of_source` holds the options that only some sources have, such as `--table`.
    pub(super) fn read(&self, of_source: Mapping) -> Result<Mapping, CliError> {
        let of_file = self
            .map
            .as_deref()
            .map(Mapping::read)
            .transpose()
            .map_err(|error| CliError::usage(format!("--map {error:#}")))?;
        let from_options = Mapping {
            date_order: self.date_order,
            blank_keys: self.blank_keys,
            group_order: self.group_order,
            ftp_ascii: self.ftp_ascii.clone(),
            ignore_event_rules: self.ignore_event_rule.clone(),
            event_rules_for_existing: self.event_rules_for_existing,
            keys: self.keys.clone(),
            password_formats: self.password_format.clone(),
            no_password_for_unknown: self.no_password_for_unknown,
            without: self.without.clone(),
            harmless: self.harmless.clone(),
            required: self.require.clone(),
            salt_order: self.salt_order,
            web_access: self.web_access,
            homes: self.home.iter().cloned().collect(),
            ..of_source
        };
        let mut mapping = from_options.with_defaults(of_file.unwrap_or_default());
        for (field, value) in
            self.set.iter().cloned().chain(self.checked_by.clone().map(|name| ("checked_by".into(), name)))
        {
            let rule = mapping.fields.entry(field).or_default();
            (rule.column, rule.value) = (None, Some(value));
            rule.more_columns.clear();
        }
        for (at, (field, column)) in self.field.iter().enumerate() {
            let rule = mapping.fields.entry(field.clone()).or_default();
            let is_repeated = self.field[..at].iter().any(|(earlier, _)| earlier == field);
            if !is_repeated || !REPEATABLE_FIELDS.contains(&field.as_str()) {
                rule.column = Some(column.clone());
                rule.more_columns.clear();
            } else if !rule.columns().any(|named| named == column) {
                rule.more_columns.push(column.clone());
            }
        }
        for (field, unit) in self.unit.iter().cloned() {
            mapping.fields.entry(field).or_default().unit = Some(unit);
        }
        Ok(mapping)
    }
}

impl PlanOptions {
    pub(super) fn overwrites(&self, username: &str) -> bool {
        self.overwrite.iter().any(|name| name == "*" || name == username)
    }

    pub(super) fn is_same_user(&self, username: &str) -> bool {
        self.same_user.iter().any(|name| name == "*" || name == username)
    }

    /// Returns the date that a node compares with the recorded one. 0 is not compared.
    pub(super) fn date_to_compare(&self, username: &str, created_at: Option<u64>) -> u64 {
        if self.is_same_user(username) { 0 } else { created_at.unwrap_or_default() }
    }
}

fn pair(text: &str) -> Result<(String, String), &'static str> {
    let pair =
        text.split_once('=').filter(|(name, _)| !name.is_empty()).ok_or("expected two parts with = between them")?;
    Ok((pair.0.to_owned(), pair.1.to_owned()))
}
fn pause(text: &str) -> Result<Duration, &'static str> {
    let in_unit = |(unit, seconds)| text.strip_suffix(unit)?.parse::<u32>().ok()?.checked_mul(seconds);
    let seconds = [('s', 1), ('m', 60), ('h', 3_600)].into_iter().find_map(in_unit).filter(|seconds| *seconds > 0);
    Ok(Duration::from_secs(seconds.ok_or("expected at least 1s, as a number with s, m or h")?.into()))
}
