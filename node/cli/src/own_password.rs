//! `flotilla admin change-password`, which logs in with an admin's current password and sets a new one.

use std::path::PathBuf;

use base64::Engine;
use flotilla_proto::admin::v1;
use sha2::{Digest, Sha256};

use super::connect::{Bearer, Client};
use super::failure::CliError;
use super::output::Output;
use super::{Globals, secret};
use flotilla_auth::secret::random_text;

#[derive(clap::Args, Clone, Debug)]
pub struct ChangePasswordArgs {
    username: String,
    /// File that holds the current password; - is stdin.
    #[arg(long)]
    current_password_file: Option<PathBuf>,
    /// File that holds the new password; - is stdin.
    #[arg(long)]
    password_file: Option<PathBuf>,
    /// The current one-time code, if the admin needs one.
    #[arg(long)]
    code: Option<String>,
}

pub(super) async fn run(arguments: ChangePasswordArgs, globals: &Globals) -> Result<Output, CliError> {
    let ChangePasswordArgs { username, current_password_file, password_file, code } = arguments;
    let current_password = secret::current(current_password_file.as_deref())?;
    let new_password = match password_file {
        Some(file) => secret::from_file(&file)?,
        None => secret::prompt(&format!("{username} (new)"))?.unwrap_or_default(),
    };
    let client = log_in(globals, &username, &current_password, code).await?;
    let request = v1::ChangePasswordRequest { current_password, new_password, request_id: client.request_id.clone() };
    let answer = client.tokens().change_password(request).await;
    // Only a successful change revokes the login.
    if answer.is_err() {
        let _ = client.tokens().logout(v1::LogoutRequest::default()).await;
    }
    Ok(Output::changed(&format!("password of admin {username} is changed"), answer?.into_inner().result))
}

async fn log_in(globals: &Globals, username: &str, password: &str, code: Option<String>) -> Result<Client, CliError> {
    let pair = base64::engine::general_purpose::STANDARD.encode(format!("{username}:{password}"));
    let client = Client::connect_as(globals, |_| Bearer::new("Basic", &pair)).await?;
    let token = random_text(40);
    let mut request =
        tonic::Request::new(v1::LoginRequest { hash: Sha256::digest(&token).to_vec(), ..Default::default() });
    if let Some(code) = code {
        let code = code.parse().map_err(|_| CliError::usage("--code: give six digits"))?;
        request.metadata_mut().insert(flotilla_api::service::callers::totp::CODE_HEADER, code);
    }
    client.tokens().login(request).await?;
    Client::connect_as(globals, |_| Bearer::new("Bearer", &token)).await
}
