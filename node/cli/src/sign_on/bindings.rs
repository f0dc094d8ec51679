//! Binds users to names at the identity provider, one at a time or from a file.

use std::collections::BTreeMap;
use std::path::Path;

use flotilla_proto::admin::v1;

use super::file::{self, Line};
use crate::connect::Client;
use crate::failure::CliError;
use crate::output::{Output, to_json};

pub(super) async fn bind(client: &Client, username: String, name: String, again: bool) -> Result<Output, CliError> {
    let done = format!("user {username} is bound to {name}");
    let request_id = client.request_id.clone();
    let request = v1::SetBindingRequest { username, name, again, request_id, ..Default::default() };
    Ok(Output::changed(&done, client.changed(client.credentials().set_binding(request).await)?.result))
}

pub(super) async fn unbind(client: &Client, username: String) -> Result<Output, CliError> {
    let done = format!("the binding of {username} is removed");
    let request_id = client.request_id.clone();
    let request = v1::SetBindingRequest { username, remove: true, request_id, ..Default::default() };
    Ok(Output::changed(&done, client.changed(client.credentials().set_binding(request).await)?.result))
}

/// Binds the user that `user add` has just created, and returns the warnings.
pub(crate) async fn bind_new_user(client: &Client, username: &str, name: &str) -> Result<Vec<String>, CliError> {
    let advice = format!("user {username} is created without a binding: see `flotilla sign-on bind`");
    let request = v1::SetBindingRequest { username: username.into(), name: name.into(), ..Default::default() };
    bind_without_id(client, request).await.map_err(|failure| failure.with_advice(&advice))
}

/// Sends no request id, because the command's own stands for one change only.
async fn bind_without_id(client: &Client, request: v1::SetBindingRequest) -> Result<Vec<String>, CliError> {
    let answer = client.credentials().set_binding(request).await?.into_inner();
    Ok(answer.result.unwrap_or_default().warnings)
}

/// Skips the lines that are bound already, unless `again`. A nightly run would else free every binding.
pub(super) async fn bind_all(
    client: &Client,
    path: &Path,
    encoding: Option<String>,
    again: bool,
) -> Result<Output, CliError> {
    let lines =
        file::read(path, encoding).map_err(|why| CliError::usage(format!("--file {}: {why:#}", path.display())))?;
    let bound = BTreeMap::from_iter(all(client).await?.into_iter().map(|row| (row.username.clone(), row)));
    let is_new =
        |line: &&Line| again || !bound.get(&line.username).is_some_and(|old| old.name.eq_ignore_ascii_case(&line.name));
    let new = Vec::from_iter(lines.iter().filter(is_new));

    // A person's new name needs no new binding, and one would end the user's links.
    let is_in_use = |line: &&&Line| bound.get(&line.username).is_some_and(|old| !old.subject.is_empty());
    if !again && let Some(Line { username, name, .. }) = new.iter().find(is_in_use) {
        return Err(CliError::usage(format!(
            "nothing was changed, because somebody signs on as {username}: --again hands that user over to {name}"
        )));
    }

    let request = |line: &Line, dry_run| {
        let (username, name) = (line.username.clone(), line.name.clone());
        v1::SetBindingRequest { username, name, again, dry_run, ..Default::default() }
    };
    for line in &new {
        let advice = format!("that is line {}, and nothing was changed", line.number);
        bind_without_id(client, request(line, true)).await.map_err(|failure| failure.with_advice(&advice))?;
    }

    let mut warnings = Vec::new();
    for (done, line) in new.iter().enumerate() {
        let advice = format!("it stopped at user {}, after {done} new bindings", line.username);
        warnings.extend(
            bind_without_id(client, request(line, false)).await.map_err(|failure| failure.with_advice(&advice))?,
        );
    }

    let done = format!("{} new bindings, {} unchanged", new.len(), lines.len() - new.len());
    Ok(Output::done(done).with_warnings(&warnings))
}

pub(super) async fn list(client: &Client) -> Result<Output, CliError> {
    let rows = all(client).await?.into_iter().map(to_json).collect();
    Ok(Output::many(&["username", "name", "subject", "obstacle"], rows))
}

async fn all(client: &Client) -> Result<Vec<v1::Binding>, CliError> {
    let mut request = v1::ListBindingsRequest { page_size: 1_000, ..Default::default() };
    let mut bindings = Vec::new();
    loop {
        let page = client.credentials().list_bindings(request.clone()).await?.into_inner();
        bindings.extend(page.bindings);

        if page.next_page_token.is_empty() {
            return Ok(bindings);
        }
        request.page_token = page.next_page_token;
    }
}
