//! SFTPGo-style API keys, which let programs act for an admin. The cluster stores only their hashes.

use std::sync::Arc;

use base64::Engine;
use flotilla_auth::name;
use flotilla_auth::text::is_hidden;
use flotilla_model::command::{DeleteToken, PutApiKey, SignOnCommand, WriteCondition};
use flotilla_model::{AdminSpec, Command, LogIndex, Name, Person, RecordKind, RequestId, State, Token, TokenKind};

use super::tokens::warn_of_end;
use crate::access::{RecordAction, Verb};
use crate::error::ApiError;
use crate::service::records::generic::missing;
use crate::service::request::checks;
use crate::service::request::checks::optional_name;
use crate::service::request::request_context;
use crate::service::request::rows::PageRequest;
use crate::service::{AppliedChange, Caller, Service};

/// The fields of an API key that a caller sets.
#[derive(Clone, Debug, Default)]
pub struct ApiKeyInput {
    pub label: String,
    pub description: String,
    /// The admin that the key acts for. If empty, each request names an admin, who must allow API keys.
    pub admin: String,
    /// When the key expires, in ms since 1970. 0 means never.
    pub expires_at: u64,
}

/// An API key as returned to callers.
pub struct ApiKeyView {
    pub id: String,
    pub input: ApiKeyInput,
    pub created_at: u64,
    pub updated_at: u64,
    pub revision: LogIndex,
    /// The person who has made the key after a sign-on.
    pub person: Option<Person>,
}

const KIND: RecordKind = RecordKind::ApiKey;

/// Derives a new key's id from the request id, so that a retry finds the same key.
pub fn key_id(request: RequestId) -> Result<Name, ApiError> {
    let id = base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(request.0.to_be_bytes());
    Ok(name::record_name(&format!("k{id}"))?)
}

/// Returns the token as an API key, or `None` for other kinds of token.
pub(crate) fn view(token: &Token) -> Option<ApiKeyView> {
    let TokenKind::ApiKey { id, label, description, admin } = &token.kind else { return None };
    let admin = admin.as_ref().map(Name::to_string).unwrap_or_default();
    Some(ApiKeyView {
        id: id.to_string(),
        input: ApiKeyInput {
            label: label.clone(),
            description: description.clone(),
            admin,
            expires_at: token.expires_at,
        },
        created_at: token.created_at,
        updated_at: token.updated_at,
        revision: token.revision,
        person: token.person.clone(),
    })
}

impl Service {
    pub async fn api_keys(
        &self,
        caller: &Caller,
        rows: PageRequest,
        stale: bool,
    ) -> Result<(Arc<State>, Vec<ApiKeyView>), ApiError> {
        caller.authorize(Verb::Record(RecordAction::List, KIND))?;
        let state = self.state(stale).await?;
        let after = optional_name("after", &rows.after)?.map(|id| id.to_string());
        let behind = |after: Option<&String>| {
            let after = after.cloned();
            let keys = state.tokens().filter_map(|row| view(row));
            keys.filter(move |key| after.as_ref().is_none_or(|after| key.id > *after))
        };
        let keys = rows.take(after.as_ref(), |key| &key.id, behind);
        Ok((state, keys))
    }

    pub async fn api_key(&self, caller: &Caller, id: &str, stale: bool) -> Result<(Arc<State>, ApiKeyView), ApiError> {
        caller.authorize(Verb::Record(RecordAction::Get, KIND))?;
        let id = name::record_name(id)?;
        let state = self.state(stale).await?;
        let found = find_key(&state, &id)?;
        Ok((state, found))
    }

    pub async fn create_api_key(
        &self,
        caller: &Caller,
        request: Option<RequestId>,
        id: Name,
        hash: &[u8],
        input: ApiKeyInput,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::Record(RecordAction::Create, KIND))?;
        label(&input.label)?;
        let hash = Some(checks::hash(hash)?);
        if let Ok(admin) = name::record_name(&input.admin)
            && self.refuses_api_keys_of(&admin)
        {
            request_context::warn(format!(
                "the key is refused until you run `flotilla admin update {admin} --allow-api-key-auth true`"
            ));
        }

        // Check the expiry only after looking for an earlier reply. A retry may arrive after the key has expired.
        let expires_at = input.expires_at;
        let put = |_: &State| {
            checks::future_expiry(expires_at)?;
            command(caller, id.clone(), WriteCondition::Absent, hash, input)
        };
        let changed = self.change_on(caller, request, put).await?;
        warn_of_end(self.local_state().api_key(&id), expires_at);
        Ok(changed)
    }

    /// Returns a warning sentence if the key has full access, or else an empty string.
    pub fn full_access_warning(&self, id: &Name) -> String {
        let state = self.local_state();
        let admin = state.api_key(id).and_then(|row| state.record::<AdminSpec>(row.admin()?));
        let admin = admin.filter(|admin| admin.spec.permissions.iter().any(|held| held == "*"));
        admin.map(|admin| format!(" It may do everything, as admin {} may.", admin.name)).unwrap_or_default()
    }

    pub async fn update_api_key(
        &self,
        caller: &Caller,
        request: Option<RequestId>,
        id: Name,
        expected: Option<LogIndex>,
        input: ApiKeyInput,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::Record(RecordAction::Update, KIND))?;
        label(&input.label)?;
        let expires_at = input.expires_at;
        let command = command(caller, id.clone(), WriteCondition::of(expected), None, input)?;
        let changed = self.change(caller, request, command).await?;
        warn_of_end(self.local_state().api_key(&id), expires_at);
        Ok(changed)
    }

    /// Reads the API key `id`, passes its settings to `edit`, and stores the result.
    pub async fn edit_api_key(
        &self,
        caller: &Caller,
        request: Option<RequestId>,
        id: &Name,
        expected: Option<LogIndex>,
        edit: impl FnOnce(ApiKeyInput) -> Result<ApiKeyInput, ApiError>,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::Record(RecordAction::Update, KIND))?;
        let mut asked_expiry = 0;
        let put = |state: &State| {
            let there = find_key(state, id)?;
            let before = there.input.label.clone();
            let input = edit(there.input)?;
            asked_expiry = input.expires_at;
            // Do not validate an unchanged label, so that other fields can still be edited.
            if input.label != before {
                label(&input.label)?;
            }
            command(caller, id.clone(), WriteCondition::Revision(expected.unwrap_or(there.revision)), None, input)
        };
        let changed = self.change_on(caller, request, put).await?;
        warn_of_end(self.local_state().api_key(id), asked_expiry);
        Ok(changed)
    }

    pub async fn delete_api_key(
        &self,
        caller: &Caller,
        request: Option<RequestId>,
        id: &Name,
        expected_revision: Option<LogIndex>,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::Record(RecordAction::Delete, KIND))?;
        let command = DeleteToken { name: Token::api_key_name(id), expected_revision };
        self.change(caller, request, Command::DeleteToken(command)).await
    }
}

/// Validates an API key's label. Spaces are allowed, but invisible characters are refused as in other names.
fn label(text: &str) -> Result<(), ApiError> {
    match text.chars().find(|c| is_hidden(*c)) {
        Some(c) => {
            Err(ApiError::field("name", format_args!("it contains the invisible character {}", c.escape_unicode())))
        }
        None => Ok(()),
    }
}

fn find_key(state: &State, id: &Name) -> Result<ApiKeyView, ApiError> {
    state.api_key(id).and_then(|row| view(row)).ok_or_else(|| missing(KIND, id).at_state(state))
}

fn command(
    caller: &Caller,
    id: Name,
    expected: WriteCondition,
    hash: Option<[u8; 32]>,
    input: ApiKeyInput,
) -> Result<Command, ApiError> {
    let key = PutApiKey {
        id,
        expected,
        hash,
        label: input.label,
        description: input.description,
        admin: checks::optional_name("admin", &input.admin)?,
        expires_at: input.expires_at,
    };

    Ok(match caller.maker() {
        Some(maker) => Command::SignOn(Box::new(SignOnCommand::PutApiKey { key, maker })),
        None => Command::PutApiKey(key),
    })
}
