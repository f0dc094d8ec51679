//! `flotilla import held`: lists the values that admins, users or directories have put in place of a source's.

use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use super::link::RetryingClient;
use crate::Globals;
use crate::connect::Client;
use crate::failure::CliError;
use crate::output::Output;

const COLUMNS: &[&str] = &["source", "name", "fields"];
/// The number of users with held fields that a node names for one directory.
const MAX_OF_DIRECTORY: usize = 100;

pub(super) async fn list(globals: &Globals) -> Result<Output, CliError> {
    let mut link = RetryingClient::connect(globals).await?;
    let mut rows = Vec::new();
    for source in link.sources().await? {
        let request = v1::ListImportedRequest { source: source.name.clone(), ..Default::default() };
        for mut edits in link.edits(request).await? {
            edits.fields.extend(edits.password_hash.map(|_| "password".to_owned()));
            rows.push(row(&source.name, &edits.username, edits.fields));
        }

        for record in link.records(&source.name).await?.into_iter().filter(|record| record.edited_by_hand) {
            let fields = if record.held_fields.is_empty() { vec!["edited".to_owned()] } else { record.held_fields };
            rows.push(row(&source.name, &format!("{}:{}", record.kind, record.name), fields));
        }
    }

    let client = Client::connect(globals).await?;
    let directories = client.directories().list_directories(v1::ListDirectoriesRequest {}).await?.into_inner();
    let mut notes = Vec::new();
    for directory in directories.directories {
        if directory.edited_users.len() >= MAX_OF_DIRECTORY {
            notes.push(format!("directory {} may have more users with held fields", directory.name));
        }
        for user in directory.edited_users {
            rows.push(row(&format!("directory {}", directory.name), &user.username, user.fields));
        }
    }

    Ok(notes.iter().fold(Output::many(COLUMNS, rows), |output, note| output.with_note(note)))
}

fn row(source: &str, name: &str, fields: Vec<String>) -> Value {
    json!({"source": source, "name": name, "fields": fields})
}
