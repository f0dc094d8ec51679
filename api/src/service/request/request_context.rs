//! The task-local context of the current request: its hash, deadline and warnings.
//!
//! The hash is stored with the request id, to distinguish a retry from a different request that reuses the id. The
//! request is hashed as it was received. Hashing the resulting Raft command would not work, because its salts,
//! generated keys and fields copied from stored records differ between retries.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use flotilla_model::{Command, Refusal, RequestDigest, RequestId, State};
use flotilla_proto::admin::v1::ValueChange;
use serde_json::Value;
use sha2::{Digest, Sha256};
use tokio::sync::OnceCell;
use tokio::time::Instant;

use crate::error::{ApiError, Code};
use crate::service::Service;

type Hash = [u8; 32];

struct RequestContext {
    /// The hash of the request's method and path.
    head_digest: Hash,
    /// The body's contribution to the request hash: the filtered gRPC message, or the hash of the JSON body.
    body: RefCell<Vec<u8>>,
    holds_password: Cell<bool>,
    hardened: Arc<OnceCell<Hash>>,
    until: Cell<Option<Instant>>,
    skips_barriers: Cell<bool>,
    warnings: RefCell<Vec<String>>,
    changes: RefCell<Vec<ValueChange>>,
}

tokio::task_local! {
    static CONTEXT: RequestContext;
}

/// Runs `serving` in a new request context. `head` holds the request's method and path. `timeout` is the client's
/// timeout, if it sent one.
pub(crate) async fn serve<F: Future>(head: &[&[u8]], timeout: Option<Duration>, serving: F) -> F::Output {
    let mut line = Sha256::new();
    head.iter().for_each(|part| add(&mut line, part));
    let context = RequestContext {
        head_digest: line.finalize().into(),
        body: RefCell::default(),
        holds_password: Cell::new(false),
        hardened: Arc::default(),
        warnings: RefCell::default(),
        changes: RefCell::default(),
        skips_barriers: Cell::new(false),
        until: Cell::new(timeout.map(|timeout| {
            Instant::now() + timeout - timeout.mul_f32(RESPONSE_MARGIN_FRACTION).min(MAX_RESPONSE_MARGIN)
        })),
    };
    CONTEXT.scope(context, serving).await
}

/// The fraction of the caller's timeout that is reserved for delivering the response.
const RESPONSE_MARGIN_FRACTION: f32 = 0.1;
const MAX_RESPONSE_MARGIN: Duration = Duration::from_millis(200);

/// Returns `longest`, capped by the time left until the request's deadline.
pub(crate) fn cap_timeout(longest: Duration) -> Duration {
    let until = CONTEXT.try_with(|context| context.until.get()).ok().flatten();
    until.map_or(longest, |until| until.saturating_duration_since(Instant::now()).min(longest))
}

/// Makes all further read barriers of the current request succeed at once, and sets the request's deadline.
pub(in crate::service) fn skip_barriers(until: Option<Instant>) {
    let _ = CONTEXT.try_with(|context| {
        context.skips_barriers.set(true);
        context.until.set(until);
    });
}

pub(super) fn skips_barriers() -> bool {
    CONTEXT.try_with(|context| context.skips_barriers.get()).unwrap_or_default()
}

fn add(hash: &mut Sha256, part: &[u8]) {
    hash.update((part.len() as u64).to_le_bytes());
    hash.update(part);
}

/// Adds a JSON body to the hash that identifies the current request across retries. The order of the fields does not
/// matter.
///
/// `made` names the top-level fields that only the server sets. They are not hashed, because they may change if the
/// client reads the record again before it retries.
pub(crate) fn with_json(body: &Value, made: &[&str]) {
    let mut hash = Sha256::new();
    match body {
        Value::Object(fields) => {
            add_fields(&mut hash, fields.iter().filter(|(name, _)| !made.contains(&name.as_str())))
        }
        other => add_json(&mut hash, other),
    }
    let _ = CONTEXT.try_with(|context| context.body.replace(hash.finalize().to_vec()));
}

fn add_fields<'a>(hash: &mut Sha256, fields: impl Iterator<Item = (&'a String, &'a Value)>) {
    let mut fields: Vec<_> = fields.collect();
    fields.sort_unstable_by_key(|(name, _)| *name);
    hash.update(b"{");
    for (name, value) in fields {
        add(hash, name.as_bytes());
        add_json(hash, value);
    }
    hash.update(b"}");
}

fn add_json(hash: &mut Sha256, value: &Value) {
    match value {
        Value::Object(fields) => add_fields(hash, fields.iter()),
        Value::Array(items) => {
            hash.update(b"[");
            items.iter().for_each(|item| add_json(hash, item));
            hash.update(b"]");
        }
        plain => add(hash, plain.to_string().as_bytes()),
    }
}

/// Adds an encoded gRPC message to the hash that identifies the current request across retries.
pub(crate) fn with_message(message: Vec<u8>) {
    let _ = CONTEXT.try_with(|context| context.body.replace(message));
}

/// Flags the current request as containing a password. The request is then hashed with a slow function, because a
/// stored fast hash would make the password easy to brute-force.
pub(crate) fn with_password() {
    let _ = CONTEXT.try_with(|context| context.holds_password.set(true));
}

const MAX_WARNINGS: usize = 10;

/// Adds a warning to the response, unless it is a duplicate.
pub(crate) fn warn(text: String) {
    let _ = CONTEXT.try_with(|context| {
        let mut all = context.warnings.borrow_mut();
        if all.contains(&text) {
            return;
        }

        if all.len() < MAX_WARNINGS {
            all.push(text);
        } else {
            all[MAX_WARNINGS - 1] = "more warnings are left out".into();
        }
    });
}

pub fn warnings() -> Vec<String> {
    CONTEXT.try_with(|context| context.warnings.borrow().clone()).unwrap_or_default()
}

/// Removes the warnings so far, so that those of the next part of a request stand alone.
pub fn clear_warnings() {
    let _ = CONTEXT.try_with(|context| context.warnings.take());
}

/// Sets the values that the response repeats as they were understood.
pub(in crate::service) fn note_changes(changes: Vec<ValueChange>) {
    let _ = CONTEXT.try_with(|context| context.changes.replace(changes));
}

pub fn changes() -> Vec<ValueChange> {
    CONTEXT.try_with(|context| context.changes.borrow().clone()).unwrap_or_default()
}

fn plain_digest() -> Option<Hash> {
    let of = |context: &RequestContext| {
        let mut hash = Sha256::new_with_prefix(context.head_digest);
        add(&mut hash, &context.body.borrow());
        hash.finalize().into()
    };
    CONTEXT.try_with(of).ok()
}

/// Combines a request's hash with `subject` into the 16-byte digest that is stored with the request id.
///
/// `subject` is the name of the admin who logs in or of the token to delete, and is otherwise empty. A login or logout
/// has that name only in its credentials, which `hash` does not cover.
fn mark(hash: Hash, subject: &str) -> RequestDigest {
    let whole: Hash = Sha256::new_with_prefix(hash).chain_update(subject).finalize().into();
    let mut mark = [0; 16];
    mark.copy_from_slice(&whole[..16]);
    RequestDigest(mark)
}

impl Service {
    /// Returns the digest of the current request. The digest is stored with the request id, to detect a different
    /// request that reuses the id.
    ///
    /// A request that contains a password needs a slow hash to resist brute force. To save that cost, this returns
    /// `None` for such a request unless the client supplied the id (`is_given`).
    pub(in crate::service) async fn mark(
        &self,
        id: RequestId,
        is_given: bool,
        command: &Command,
    ) -> Result<Option<RequestDigest>, ApiError> {
        let Some(plain) = plain_digest().filter(|_| self.local_state().marks_requests()) else { return Ok(None) };
        let subject = match command {
            Command::IssueToken(login) => login.admin.as_str(),
            Command::DeleteToken(token) => token.name.as_str(),
            _ => "",
        };
        let holds_password = CONTEXT.try_with(|context| context.holds_password.get()).unwrap_or_default();
        match (holds_password, is_given) {
            (false, _) => Ok(Some(mark(plain, subject))),
            (true, true) => Ok(Some(mark(self.hardened(id, plain).await?, subject))),
            (true, false) => Ok(None),
        }
    }

    /// Refuses the current request if a different one already used its id.
    pub(in crate::service) async fn refuse_reused(&self, state: &State, id: RequestId) -> Result<(), ApiError> {
        let Some((known, plain)) = state.digest_of(id).zip(plain_digest()) else { return Ok(()) };
        if known == mark(plain, "") || known == mark(self.hardened(id, plain).await?, "") {
            return Ok(());
        }
        Err(ApiError { request_id: Some(id), ..ApiError::from(Refusal::RequestReused).at_state(state) })
    }

    /// Applies a slow password hash to the request hash `plain`, so that a password in the request is hard to
    /// brute-force. This runs on a blocking thread, at most once per request.
    ///
    /// The salt is the upper 96 bits of `id`. All writes of one `/loaddata` request share those bits, so they get the
    /// same result.
    async fn hardened(&self, id: RequestId, plain: Hash) -> Result<Hash, ApiError> {
        let cell = CONTEXT.try_with(|context| Arc::clone(&context.hardened)).unwrap_or_default();
        let salt = (id.0 >> 32).to_be_bytes();
        let internal = |text: String| ApiError::new(Code::Internal, text);
        let harden = async || {
            let _turn = self.hashing.acquire().await.map_err(|error| internal(error.to_string()))?;
            let hardened = tokio::task::spawn_blocking(move || flotilla_auth::password::harden(&plain, &salt)).await;
            hardened.map_err(|error| internal(error.to_string()))?.map_err(|error| internal(error.to_string()))
        };
        cell.get_or_try_init(harden).await.copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn digest(head: &str, body: impl FnOnce()) -> Hash {
        let said = async {
            body();
            plain_digest().expect("a request is served")
        };
        serve(&[head.as_bytes()], None, said).await
    }

    #[tokio::test]
    async fn a_request_is_the_same_whatever_the_order_of_its_fields() {
        let sent = async |head: &str, text: &str| {
            let body: Value = serde_json::from_str(text).expect("JSON");
            digest(head, || with_json(&body, &["revision"])).await
        };
        let first = sent("POST /users", r#"{"a": 1, "b": {"c": [1, 2], "d": null}}"#).await;
        assert_eq!(first, sent("POST /users", r#"{"b": {"d": null, "c": [1, 2]}, "a": 1}"#).await);
        assert_eq!(first, sent("POST /users", r#"{"b": {"d": null, "c": [1, 2]}, "a": 1, "revision": 7}"#).await);
        assert_ne!(first, sent("POST /users", r#"{"a": 1, "b": {"c": [2, 1], "d": null}}"#).await);
        assert_ne!(first, sent("POST /groups", r#"{"a": 1, "b": {"c": [1, 2], "d": null}}"#).await);
    }

    #[tokio::test]
    async fn a_wait_ends_before_its_caller_gives_up() {
        let longest = Duration::from_secs(10);
        assert_eq!(cap_timeout(longest), longest);
        let left = serve(&[], Some(Duration::from_secs(5)), async { cap_timeout(longest) }).await;
        assert!(left > Duration::from_secs(4) && left <= Duration::from_millis(4_800), "{left:?}");
    }
}
