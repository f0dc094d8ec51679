//! Takes passwords and the values of variables that are not UTF-8. OpenSSH's client sends them as its terminal has them.
//!
//! The first two edits can go once russh gives the handler a password as bytes. Test in `jepsen/clients/test_keys.py`:
//! `test_a_password_in_latin_1_logs_in`.
//!
//! The third can go once an `env` request whose value is not UTF-8 leaves the connection open. Test in
//! `jepsen/clients/test_defaults.py`: `test_a_client_stores_a_file_and_fetches_it`. OpenSSH's clients send an `LC_NAME`
//! in Latin-1 there.

use crate::Edit;

pub const EDITS: &[Edit] = &[
    Edit { file: "server/mod.rs", find: "password: &str,", with: "password: &[u8]," },
    Edit {
        file: "server/encrypted.rs",
        find: "let password = map_err!(String::decode(r))?;",
        with: "let password = map_err!(Vec::<u8>::decode(r))?;",
    },
    Edit {
        file: "server/encrypted.rs",
        find: "let env_value = map_err!(String::decode(r))?;",
        with: "let env_value = String::from_utf8_lossy(&map_err!(Vec::<u8>::decode(r))?).into_owned();",
    },
];
