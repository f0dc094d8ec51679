//! A test user and a polling helper, shared with the tests of `node/ssh`.

use std::sync::OnceLock;
use std::time::Duration;

use flotilla_model::{Root, StorageName, UserSpec, Username};

pub const PASSWORD: &str = "correct horse";

pub fn hash() -> String {
    static HASH: OnceLock<String> = OnceLock::new();
    HASH.get_or_init(|| flotilla_auth::hash_password(PASSWORD.as_bytes()).unwrap()).clone()
}

pub fn spec(name: &str) -> UserSpec {
    UserSpec {
        password_hash: Some(hash()),
        ..UserSpec::new(Root::new(StorageName::parse("files").unwrap(), name).unwrap())
    }
}

pub fn name(text: &str) -> Username {
    Username::parse(text).unwrap()
}

/// Polls a condition for up to 15 s. Use it where there is no event to wait for.
pub async fn eventually(what: &str, condition: impl Fn() -> bool) {
    let deadline = tokio::time::Instant::now() + Duration::from_secs(15);
    while !condition() {
        assert!(tokio::time::Instant::now() < deadline, "never: {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
