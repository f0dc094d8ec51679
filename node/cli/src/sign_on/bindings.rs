//! Binds users to names at the identity provider, one at a time or from a file.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::path::Path;

use flotilla_proto::admin::v1;

use crate::connect::Client;
use crate::failure::CliError;
use crate::output::{Output, to_json};

const MAX_FILE_BYTES: u64 = 16 << 20;

pub(super) async fn bind(client: &Client, username: String, name: String) -> Result<Output, CliError> {
    let done = format!("user {username} is bound to {name}");
    let request = v1::SetBindingRequest { username, name, remove: false, request_id: client.request_id.clone() };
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
    bind_without_id(client, username, name).await.map_err(|failure| failure.with_advice(&advice))
}

/// Sends no request id, because the command's own stands for one change only.
async fn bind_without_id(client: &Client, username: &str, name: &str) -> Result<Vec<String>, CliError> {
    let request = v1::SetBindingRequest { username: username.into(), name: name.into(), ..Default::default() };
    let answer = client.credentials().set_binding(request).await?.into_inner();
    Ok(answer.result.unwrap_or_default().warnings)
}

/// Skips the lines that are bound already, unless `again`. A nightly run would else free every binding.
pub(super) async fn bind_all(client: &Client, file: &Path, again: bool) -> Result<Output, CliError> {
    let lines = read(file).map_err(|why| CliError::usage(format!("--file {}: {why}", file.display())))?;
    let bound = BTreeMap::from_iter(all(client).await?.into_iter().map(|row| (row.username.clone(), row)));
    let is_new = |[username, name]: &&[String; 2]| {
        again || !bound.get(username).is_some_and(|old| old.name.eq_ignore_ascii_case(name))
    };
    let new = Vec::from_iter(lines.iter().filter(is_new));

    // A person's new name needs no new binding, and one would end the user's links.
    let is_in_use = |username: &String| bound.get(username).is_some_and(|old| !old.subject.is_empty());
    if !again && let Some([username, name]) = new.iter().find(|[username, _]| is_in_use(username)) {
        return Err(CliError::usage(format!(
            "nothing was changed, because somebody signs on as {username}: --again hands that user over to {name}"
        )));
    }

    let mut warnings = Vec::new();
    for (done, [username, name]) in new.iter().enumerate() {
        let advice = format!("it stopped at user {username}, after {done} new bindings");
        warnings.extend(bind_without_id(client, username, name).await.map_err(|failure| failure.with_advice(&advice))?);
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

fn read(file: &Path) -> Result<Vec<[String; 2]>, String> {
    let mut bytes = Vec::new();
    let opened = std::fs::File::open(file);
    opened.and_then(|file| file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)).map_err(|error| error.to_string())?;
    if bytes.len() as u64 > MAX_FILE_BYTES {
        return Err("it is larger than 16 MiB".into());
    }

    parse(&flotilla_auth::text::decode(&bytes).map_err(|error| error.to_string())?)
}

/// Returns the user and the name of each line. A spreadsheet separates them by a comma, a semicolon or a tab.
fn parse(text: &str) -> Result<Vec<[String; 2]>, String> {
    let delimiter = text.trim_start().bytes().find(|byte| b",;\t".contains(byte)).unwrap_or(b',');
    let mut builder = csv::ReaderBuilder::new();
    let reader = builder.has_headers(false).flexible(true).trim(csv::Trim::All).delimiter(delimiter);

    let mut lines = Vec::new();
    let mut users = BTreeSet::new();
    for record in reader.from_reader(text.as_bytes()).records() {
        let record = record.map_err(|error| error.to_string())?;
        let [username, name] = match Vec::from_iter(record.iter().filter(|field| !field.is_empty()))[..] {
            [] => continue,
            [username, name] => [username, name],
            [first, ..] => return Err(format!("the line of {first:?} must have a user, a comma and a name")),
        };

        // The API stores this spelling. With another, a line would seem new at every run.
        let username = flotilla_auth::name::username(username).map_err(|error| format!("{username:?}: {error}"))?;
        if !users.insert(username.clone()) {
            return Err(format!("user {username} has two lines"));
        }
        lines.push([username.to_string(), name.to_owned()]);
    }
    Ok(lines)
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::rngs::StdRng;
    use rand::seq::IndexedRandom;

    use super::*;

    #[test]
    fn separators_quotes_spaces_and_line_ends_give_the_same_lines() {
        let wanted = [["acme", "ann@acme.example"], ["b\u{f6}b", "Bob Lee"]].map(|line| line.map(String::from));
        let mut random = StdRng::seed_from_u64(1);
        let mut pick = |choices: &[&'static str]| *choices.choose(&mut random).expect("there are choices");

        for _ in 0..200 {
            let [separator, end] = [pick(&[",", ";", "\t"]), pick(&["\n", "\r\n", "\r", "\n\n"])];
            let [around, rest] = [pick(&["", " ", "\""]), pick(&["", separator])];
            let line = |user, name| format!("{around}{user}{around}{separator}{around}{name}{around}{rest}");

            let text = [line("acme", "ann@acme.example"), line("bo\u{308}b", "Bob Lee")].join(end) + pick(&["", end]);
            assert_eq!(parse(&text).as_deref(), Ok(&wanted[..]), "{text:?}");
        }
    }

    #[test]
    fn a_doubtful_line_refuses_the_whole_file() {
        for text in ["a,x\nb", "a,x,y", "a x", "a,x\na,y"] {
            assert!(parse(text).is_err(), "{text:?}");
        }
    }
}
