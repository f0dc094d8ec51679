//! `flotilla user totp` and `flotilla admin totp`, which set or remove a secret for one-time codes.

use std::path::PathBuf;

use flotilla_auth::totp::enrolment_uri;
use flotilla_proto::admin::v1;

use super::connect::Client;
use super::failure::CliError;
use super::output::{Data, Output};
use super::secret;

#[derive(clap::Args, Clone, Debug)]
pub struct TotpArgs {
    username: String,
    /// File that holds an existing secret in base32; - is stdin. Default: a new secret.
    #[arg(long)]
    secret_file: Option<PathBuf>,
    /// Removes the secret instead.
    #[arg(long, conflicts_with = "secret_file")]
    remove: bool,
}

pub(super) async fn user(client: &Client, arguments: TotpArgs, protocols: Vec<String>) -> Result<Output, CliError> {
    let (username, secret, remove) = (arguments.username.clone(), arguments.secret()?, arguments.remove);
    let request_id = client.request_id.clone();
    let request = v1::SetUserTotpRequest { username, secret: secret.clone(), protocols, remove, request_id };
    Ok(arguments.output(&secret, client.changed(client.credentials().set_user_totp(request).await)?.result))
}

pub(super) async fn admin(client: &Client, arguments: TotpArgs) -> Result<Output, CliError> {
    let (username, secret, remove) = (arguments.username.clone(), arguments.secret()?, arguments.remove);
    let request_id = client.request_id.clone();
    let request = v1::SetAdminTotpRequest { username, secret: secret.clone(), remove, request_id };
    Ok(arguments.output(&secret, client.changed(client.credentials().set_admin_totp(request).await)?.result))
}

impl TotpArgs {
    fn secret(&self) -> Result<String, CliError> {
        match &self.secret_file {
            Some(file) => secret::read_file("--secret-file", file),
            None if self.remove => Ok(String::new()),
            None => Ok(flotilla_auth::totp::new_secret()),
        }
    }

    fn output(&self, secret: &str, result: Option<v1::ChangeResult>) -> Output {
        let what = if self.remove { "has no secret any more" } else { "now needs a one-time code" };
        let output = Output::changed(&format!("{} {what}", self.username), result);
        let is_generated = !self.remove && self.secret_file.is_none();
        if is_generated { output.with(Data::Line(enrolment_uri(&self.username, secret))) } else { output }
    }
}
