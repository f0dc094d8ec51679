//! Declines a key that cannot be parsed, and lets the login go on. An agent offers the keys for all servers, such as
//! PuTTY's Ed448 keys and certificates with unsorted extensions.
//!
//! The handler also learns of keys that are declined without being offered to it, so that it can tell the operator.
//!
//! The edit of the arm `e => Err(…)` can go once russh answers every error in parsing a key with USERAUTH_FAILURE. It
//! does so for only four kinds of error, and ends the connection for the others. Test in `jepsen/clients/test_keys.py`:
//! `test_a_key_of_an_unknown_type_does_not_end_the_login`.
//!
//! The other edits can go once `server::Handler` has a callback with the user and the reason for each such key, and for
//! an expired certificate. `node/ssh/src/handler.rs` does not compile without that callback. Test in
//! `jepsen/logins/test_login_certificates.py`: `test_a_certificate_must_meet_all_its_terms`.

use crate::Edit;

pub const EDITS: &[Edit] = &[
    Edit {
        file: "server/mod.rs",
        find: "    /// Called when authentication succeeds for a session.",
        with: "    /// Called when a key or certificate is declined before [`Handler::auth_publickey_offered`].
    #[allow(unused_variables)]
    fn auth_publickey_declined(&mut self, user: &str, reason: &str) {}

$0",
    },
    Edit {
        file: "server/encrypted.rs",
        find: r#"debug!("public key error: {e}");"#,
        with: r#"$0
                    handler.auth_publickey_declined(user, &format!("a key of the type {pubkey_algo:?} is unusable: {e}"));"#,
    },
    Edit {
        file: "server/encrypted.rs",
        find: "e => Err(crate::Error::from(e).into()),",
        with: r#"e => {
                    handler.auth_publickey_declined(user, &format!("a key of the type {pubkey_algo:?} is unusable: {e}"));
                    Ok(reject_auth_request(until, &mut self.write, auth_request).await?)
                }"#,
    },
    Edit {
        file: "server/encrypted.rs",
        find: r#"warn!("Certificate is expired or not yet valid");"#,
        with: r#"$0
                            handler.auth_publickey_declined(user, "the certificate is expired or not yet valid");"#,
    },
];
