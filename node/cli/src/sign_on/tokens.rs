//! Lists and revokes the credentials of a person who has signed on as an admin.

use std::collections::BTreeSet;

use flotilla_proto::admin::v1;

use crate::connect::Client;
use crate::failure::CliError;
use crate::output::{Output, to_json};

const COLUMNS: &[&str] = &["name", "kind", "person", "subject", "admin", "created_at", "expires_at"];
/// A token can make another one until it is revoked, so one round may not find them all.
const MAX_ROUNDS: usize = 10;

const WHAT_REMAINS: &str = "Close the account at the identity provider, or the person can sign on again. Nodes, \
    admins, passwords, bindings and SSH authorities that the person has added remain: search the history for the name";

pub(super) async fn list(client: &Client, person: Option<&str>) -> Result<Output, CliError> {
    let mut tokens = of_people(client).await?;
    if let Some(person) = person {
        let subjects = subjects_of(&tokens, person);
        tokens.retain(|token| subjects.contains(&token.subject));
    }
    Ok(Output::many(COLUMNS, tokens.into_iter().map(to_json).collect()))
}

pub(super) async fn revoke(client: &Client, person: &str) -> Result<Output, CliError> {
    let subjects = subjects_of(&of_people(client).await?, person);
    if subjects.is_empty() {
        return Err(CliError::not_found(format!(
            "{person} has no token: `flotilla sign-on tokens` lists all people's"
        )));
    }

    let mut revoked = Vec::new();
    for _ in 0..MAX_ROUNDS {
        let mut left = of_people(client).await?;
        left.retain(|token| subjects.contains(&token.subject));
        if left.is_empty() {
            let note = format!("the logins, tokens and API keys of {person} are revoked. {WHAT_REMAINS}");
            return Ok(Output::many(COLUMNS, revoked).with_note(&note));
        }

        for token in left {
            let name = token.name.clone();
            let request =
                v1::DeleteTokenRequest { name, expected_revision: Some(token.revision), ..Default::default() };
            match client.tokens().delete_token(request).await {
                Ok(_) => revoked.push(to_json(token)),
                // The next round sees what has become of it.
                Err(status) if matches!(status.code(), tonic::Code::NotFound | tonic::Code::Aborted) => {}
                Err(status) => return Err(CliError::from(status).with_advice("some may be left, so run it again")),
            }
        }
    }
    Err(CliError::other(format!("{person} keeps making tokens: close the account at the identity provider first")))
}

async fn of_people(client: &Client) -> Result<Vec<v1::Token>, CliError> {
    let mut tokens = client.tokens().list_tokens(v1::ListTokensRequest {}).await?.into_inner().tokens;
    tokens.retain(|token| !token.person.is_empty());
    Ok(tokens)
}

/// Finds a person by its subjects. Its name alone would miss the tokens from before a change of that name.
fn subjects_of(tokens: &[v1::Token], person: &str) -> BTreeSet<String> {
    let is_meant = |token: &&v1::Token| token.person.eq_ignore_ascii_case(person) || token.subject == person;
    tokens.iter().filter(is_meant).map(|token| token.subject.clone()).collect()
}
