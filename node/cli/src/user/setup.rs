//! `flotilla user setup`, which makes a user change its password or set up one-time codes in the portal.

use clap::{ArgGroup, Args};
use flotilla_api::human::date;
use flotilla_proto::admin::v1;

use super::{PasswordKind, PasswordSource};
use crate::connect::Client;
use crate::failure::CliError;
use crate::output::Output;

#[derive(Args, Clone, Debug)]
#[command(group(ArgGroup::new("task").args(["password", "codes", "cancel"]).required(true).multiple(true)))]
pub struct SetupArgs {
    username: String,
    /// The user must change its password. Until then, that password works for nothing else. Keys keep working.
    #[arg(long)]
    password: bool,
    /// The user must set up one-time codes.
    #[arg(long)]
    codes: bool,
    /// The time that the user has, up to 30d. Afterwards only an admin can let it in.
    #[arg(long, value_name = "DURATION", default_value = "7d", value_parser = parse_hours)]
    within: u32,
    /// Cancels the required setup.
    #[arg(long, conflicts_with_all = ["password", "codes", "within"])]
    cancel: bool,
}

fn parse_hours(text: &str) -> Result<u32, String> {
    match date::parse_span(text, 3_600)? {
        0 => Err("give at least 1h".into()),
        hours => Ok(hours),
    }
}

pub(super) async fn run(client: &Client, arguments: SetupArgs) -> Result<Output, CliError> {
    let SetupArgs { username, password, codes, within, cancel } = arguments;
    let outcome = if cancel {
        format!("the setup of {username} is cancelled")
    } else {
        format!("{username} is guided through the setup at its next login to the portal")
    };

    let hours = if cancel { 0 } else { within };
    let request_id = client.request_id.clone();
    let request = v1::SetUserSetupRequest { username, password, codes, hours, cancel, request_id };
    let answer = client.changed(client.credentials().set_user_setup(request).await)?;
    Ok(Output::changed(&outcome, answer.result))
}

pub(super) async fn give_temporary_password(
    client: &Client,
    username: String,
    source: PasswordSource,
    kind: PasswordKind,
) -> Result<Output, CliError> {
    let outcome = format!("password of {username} is changed, and is temporary");
    let request = v1::ResetPasswordRequest {
        password: source.read(&username)?.unwrap_or_default(),
        username,
        password_kind: kind.wire(),
        request_id: client.request_id.clone(),
        temporary: true,
    };

    let answer = client.changed(client.users().reset_password(request).await)?;
    Ok(Output::changed(&outcome, answer.result))
}
