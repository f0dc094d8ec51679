//! The `flotilla config` commands, which validate a configuration, print it, or print its JSON Schema.

use anyhow::{Context, Result};
use clap::Subcommand;
use flotilla_cli::Output;

use super::problem::Problems;
use super::{Config, ConfigArgs, LoadedConfig, check, preflight, refusals, service_user, show};

#[derive(Subcommand)]
pub enum ConfigCommand {
    /// Validates the configuration, and reports each problem with its location and a fix. When run as root, it checks
    /// file access as the service's user.
    Check {
        #[command(flatten)]
        arguments: ConfigArgs,
        /// Checks only the files that a reload reads, so storages may be unavailable.
        #[arg(long)]
        reload: bool,
    },
    /// Shows the effective configuration and the origin of each value. Secrets are not shown.
    Show(ConfigArgs),
    /// Prints the JSON Schema of the file.
    Schema,
}

pub fn run(command: ConfigCommand) -> Result<Output> {
    match command {
        ConfigCommand::Check { arguments, reload } => {
            check(&arguments, reload)?;
            Ok(Output::line(format!("{}: fine", arguments.config.display())))
        }
        ConfigCommand::Show(arguments) => {
            let loaded = arguments.load()?;
            Ok(Output::preformatted(show::as_json(&loaded)?, show::as_toml(&loaded)?))
        }
        ConfigCommand::Schema => {
            let schema = schemars::schema_for!(Config).to_value();
            Ok(Output::preformatted(schema.clone(), format!("{schema:#}\n")))
        }
    }
}

/// Runs all checks as the service's user, who must also be able to read the configuration.
fn check(arguments: &ConfigArgs, reload: bool) -> Result<()> {
    let data = arguments.load()?.config.node.data;
    service_user::run_as_owner(&data, || {
        let LoadedConfig { config, layers } =
            arguments.load().context("as the service's user, who owns the data folder")?;
        let problems =
            if reload { preflight::check_reloadable(&config, &layers) } else { preflight::check_all(&config, &layers) };
        if !problems.is_empty() {
            return Err(Problems(problems).into());
        }
        let doubts = check::warnings(&config, &layers).into_iter().chain(preflight::expiry_warnings(&config, &layers));
        doubts.for_each(|doubt| eprintln!("warning: {doubt}"));
        if !reload {
            refusals::notes(&config, &layers).iter().for_each(|note| eprintln!("note: {note}"));
        }
        Ok(())
    })?
}

#[cfg(test)]
mod tests;
