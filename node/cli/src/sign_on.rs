//! The `flotilla sign-on` commands, which check the settings, bind users and revoke a person's tokens.

mod bindings;
mod file;
mod tokens;

use std::path::{Path, PathBuf};

use clap::Subcommand;
use serde_json::json;

pub(super) use self::bindings::bind_new_user;
use super::connect::Client;
use super::failure::CliError;
use super::machine::Machine;
use super::output::Output;

#[derive(Subcommand, Clone, Debug)]
pub enum SignOnCommand {
    /// Checks a node's settings against the identity provider, and prints the addresses to register there.
    Check {
        /// The node's configuration file.
        #[arg(long, default_value = "/etc/flotilla/flotilla.toml")]
        config: PathBuf,
    },
    /// Lets the person with this name at the identity provider log in to the portal as a user.
    ///
    /// The first login ties the binding to that person's account there. The same name again changes nothing.
    /// Another name ends the user's logins to the portal, and also its links if somebody has signed on.
    #[command(
        after_help = "Examples:\n  flotilla sign-on bind acme ann@acme.example\n  flotilla sign-on bind --file names.csv"
    )]
    Bind {
        #[arg(required_unless_present = "file", requires = "name")]
        username: Option<String>,
        /// The person's value of name_claim.
        name: Option<String>,
        /// CSV file with a user and a name on each line. All lines are checked before the first change.
        #[arg(long, conflicts_with = "username")]
        file: Option<PathBuf>,
        /// The file's character encoding, such as windows-1252. Not needed for UTF-8, or with a byte order mark.
        #[arg(long, requires = "file", conflicts_with = "username")]
        encoding: Option<String>,
        /// Frees a binding that has this name already, as after a change of the issuer. With --file, it also allows a
        /// new name where somebody has signed on.
        #[arg(long)]
        again: bool,
    },
    /// Removes a user's binding, and ends its logins to the portal. Its links end too, if somebody has signed on.
    Unbind { username: String },
    /// Lists the bindings.
    List,
    /// Lists a person's logins to the console, and the tokens and API keys that the person has made.
    Tokens {
        /// The person's name or subject. Default: all people.
        person: Option<String>,
        /// Revokes them all.
        #[arg(long, requires = "person")]
        revoke: bool,
    },
}

pub(super) async fn run(client: &Client, command: SignOnCommand) -> Result<Output, CliError> {
    match command {
        SignOnCommand::Check { .. } => unreachable!("it needs no client, and is answered before"),
        SignOnCommand::Bind { file: Some(file), encoding, again, .. } => {
            bindings::bind_all(client, &file, encoding, again).await
        }
        SignOnCommand::Bind { username, name, again, .. } => {
            bindings::bind(client, username.unwrap_or_default(), name.unwrap_or_default(), again).await
        }
        SignOnCommand::Unbind { username } => bindings::unbind(client, username).await,
        SignOnCommand::List => bindings::list(client).await,
        SignOnCommand::Tokens { person: Some(person), revoke: true } => tokens::revoke(client, &person).await,
        SignOnCommand::Tokens { person, .. } => tokens::list(client, person.as_deref()).await,
    }
}

pub(super) async fn check(machine: &Machine, config: &Path) -> Result<Output, CliError> {
    let sites = (machine.check_sign_on)(config).await.map_err(|error| CliError::other(format!("{error:#}")))?;

    let mut faults = Vec::new();
    let mut rows = Vec::new();
    for site in sites {
        if let Some(fault) = &site.fault {
            faults.push(format!("{}: {fault}\n  its redirect URI is {}", site.section, site.redirect_uri));
        }
        rows.push(json!({"section": site.section, "issuer": site.issuer, "redirect_uri": site.redirect_uri}));
    }

    if !faults.is_empty() {
        return Err(CliError::other(faults.join("\n")));
    }
    let note = "the provider answers, and does not refuse the client's secret. Register each redirect URI there";
    Ok(Output::many(&["section", "issuer", "redirect_uri"], rows).with_note(note))
}
