//! `flotilla import …`: plans, applies and undoes imports of users.

mod apply;
mod deleted;
mod directory;
mod directory_notes;
mod doubts;
mod follow;
mod held;
mod link;
mod lookup;
mod missing;
mod options;
mod ownership;
mod plan;
mod records;
mod report;
mod revocations;
mod round;
mod secrets;
mod spot_checks;
mod suspensions;
mod undo;
mod unfollow;
mod verdicts;
mod written_fields;

use std::path::{Path, PathBuf};

use clap::{Subcommand, ValueEnum};
use flotilla_model::RecordKind;
use flotilla_sql_import::mapping::Mapping;
use flotilla_sql_import::plan::{Plan, Verdict};
use flotilla_sql_import::source::{Format, Source};
use flotilla_sql_import::suggest;

use self::link::RetryingClient;
use self::options::{FileSourceArgs, LookupArgs, PlanOptions, SqlSourceArgs};
use self::plan::{Job, Scope};
use super::Globals;
use super::failure::CliError;
use super::output::Output;

#[derive(Subcommand, Clone, Debug)]
pub enum ImportCommand {
    /// Plans an import from PostgreSQL, MySQL, MariaDB or SQLite. Planning writes nothing but a plan file.
    Sql(SqlSourceArgs),
    /// Plans an import from a CSV file with a header.
    Csv(FileSourceArgs),
    /// Plans an import from a JSON dump of SFTPGo.
    Sftpgo(FileSourceArgs),
    /// Plans an import from passwd and shadow, ProFTPD's AuthUserFile or pureftpd.passwd.
    Passwd {
        /// The shadow file with the password hashes.
        #[arg(long, value_name = "FILE")]
        shadow: Option<PathBuf>,
        /// System users below this uid are skipped.
        #[arg(long, default_value_t = 1000)]
        min_uid: u32,
        #[command(flatten)]
        from: FileSourceArgs,
    },
    /// Plans an import from the users.conf of an SFTP container.
    UsersConf(FileSourceArgs),
    /// Plans an import from a folder with a file of keys, or a home with .ssh/authorized_keys, for each user.
    Keys(FileSourceArgs),
    /// Plans an import from a Tahoe-LAFS account file.
    Accounts {
        /// The URL of a Tahoe-LAFS gateway. Each user's root capability then becomes its home.
        #[arg(long, value_name = "URL")]
        gateway: Option<String>,
        #[command(flatten)]
        from: FileSourceArgs,
    },
    /// Prints a database's row for the user in SFTPGO_LOGIND_USER. Use it as the hook of a pre-login directory.
    Lookup(LookupArgs),
    /// Lists the verdict on every row of a plan.
    Show {
        /// The plan file.
        plan: PathBuf,
        /// Only rows with these verdicts.
        #[arg(long, value_delimiter = ',')]
        verdict: Vec<Verdict>,
    },
    /// Applies a plan. All new users become visible at once. Run it again to resume after an interruption.
    Apply {
        /// The plan file.
        plan: PathBuf,
        /// Applies the plan without its refused rows.
        #[arg(long)]
        skip_refused: bool,
        /// Agrees that a plan with --owns-users drops the edits that it lists.
        #[arg(long)]
        drop_edits: bool,
    },
    /// Undoes a source's last run, even an unfinished one. Keeps all files, and users that were edited manually since.
    Undo {
        /// The source's name, as shown by `import list`.
        source: String,
        /// Undoes all runs of the source.
        #[arg(long)]
        all: bool,
    },
    /// Retires a source whose import was stopped on purpose. Its users stay, for the admins or their directory.
    Unfollow(unfollow::UnfollowArgs),
    /// Lists the held fields of imported records and of directories' users. It also works on a cluster of 0.5.0.
    Held,
    /// Lists the sources and the state of their last runs.
    List,
}

pub(super) async fn run(command: ImportCommand, globals: &Globals) -> Result<Output, CliError> {
    let mut mapping = Mapping::default();
    let (from, format) = match command {
        ImportCommand::Show { plan, verdict } => {
            return Ok(report::all_rows(&Plan::open(&plan)?, &verdict, globals.output)?);
        }
        ImportCommand::Apply { plan, skip_refused, drop_edits } => {
            let (plan, mut link) = (Plan::open(&plan)?, RetryingClient::connect(globals).await?);
            ownership::check_consent(&plan, drop_edits)?;
            let done = apply::check_held(&plan, apply::run(&plan, &mut link, skip_refused).await?)?;
            link.report_round(&plan.head.source, None).await;
            return Ok(done);
        }
        ImportCommand::Undo { source, all } => {
            return undo::run(&mut RetryingClient::connect(globals).await?, &source, all).await;
        }
        ImportCommand::Unfollow(args) => {
            return unfollow::run(&mut RetryingClient::connect(globals).await?, args).await;
        }
        ImportCommand::Held => return held::list(globals).await,
        ImportCommand::List => return Ok(report::sources(&RetryingClient::connect(globals).await?.sources().await?)),
        ImportCommand::Sql(sql) => return from_sql(sql, globals).await,
        ImportCommand::Csv(from) => (from, Format::Csv),
        ImportCommand::Sftpgo(from) => (from, Format::SftpgoDump(check_fields)),
        ImportCommand::Passwd { shadow, min_uid, from } => (from, Format::Passwd { shadow, min_uid }),
        ImportCommand::UsersConf(from) => (from, Format::UsersConf),
        ImportCommand::Keys(from) => (from, Format::KeyFolder),
        ImportCommand::Accounts { gateway, from } => {
            mapping.gateway = gateway;
            (from, Format::TahoeAccounts)
        }
        ImportCommand::Lookup(args) => return lookup::run(args).await,
    };
    let mapping = from.options.mapping.read(Mapping { encoding: from.encoding, ..mapping })?;
    from_source(name_of(&from.path), Source::File(from.path, format), mapping, &from.options, globals).await
}

async fn from_sql(SqlSourceArgs { database, options }: SqlSourceArgs, globals: &Globals) -> Result<Output, CliError> {
    let (url, preset) = (database.url()?, database.preset);
    let name = preset
        .and_then(|preset| preset.to_possible_value())
        .map_or_else(|| name_of(&database.url_file), |preset| preset.get_name().into());
    let mapping = options.mapping.read(database.rows())?;
    from_source(name, Source::Sql { url, preset }, mapping, &options, globals).await
}

async fn from_source(
    name: String,
    source: Source,
    mapping: Mapping,
    options: &PlanOptions,
    globals: &Globals,
) -> Result<Output, CliError> {
    if options.suggest {
        return Ok(Output::line(suggest::mapping(&source, mapping).await?.trim_end().to_owned()));
    }
    let name = options.source.clone().unwrap_or(name);
    let path = options.plan.clone().unwrap_or_else(|| format!("{name}.plan").into());
    let job = Job { name, path, source, mapping, options, doubts: doubts::Doubts::default() };
    if let Some(pause) = options.every {
        follow::run(&job, pause, globals).await;
    }
    let mut link = RetryingClient::connect(globals).await?;
    let show = |plan: &Plan| report::summary(plan, &job.path).map(|summary| _ = summary.print(globals.output));
    if options.apply {
        return Ok(Output::from_notes(round::run(&job, &mut link, show).await?));
    }
    let plan = job.plan(&mut link, Scope::Everything).await?;
    show(&plan)?;
    apply::check_refused(&plan, false)?;
    let consent = if ownership::check_consent(&plan, false).is_ok() { "" } else { " --drop-edits" };
    let next = format!("nothing is changed yet; next: flotilla import apply {}{consent}", job.path.display());
    let done = apply::check_held(&plan, Output::done(next.clone()))?;
    if options.detailed_exit_code && report::has_changes(&plan)? {
        return Err(CliError::plan_has_changes(next));
    }
    Ok(done)
}

fn check_fields(kind: RecordKind, fields: serde_json::Value) -> Result<(), String> {
    flotilla_api::sources::imports::check_fields(kind, fields).map_err(|error| error.message)
}

/// Derives a source name from a file name.
fn name_of(path: &Path) -> String {
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    let plain = stem.replace(|c: char| !c.is_ascii_alphanumeric() && c != '_', "-");
    let name: String = plain.trim_matches('-').chars().take(64).collect();
    if name.is_empty() { "users".into() } else { name }
}
