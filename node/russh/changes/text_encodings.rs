//! Takes passwords and the values of variables that are not UTF-8. OpenSSH's client sends them as its terminal has them.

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
