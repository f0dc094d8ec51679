//! Reads Tahoe-LAFS's account file. A user has any number of lines, each `NAME PASSWORD ROOTCAP` or
//! `NAME KEYTYPE KEY ROOTCAP`. `ROOTCAP` is the secret that grants access to the user's files. It is imported only
//! if the mapping names a gateway.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Result;
use serde_json::json;

use super::file;
use crate::intake::Intake;
use crate::mapping::{Mapping, PasswordFormat};
use crate::row::Outcome;

#[derive(Default)]
struct Account {
    line: u64,
    password: String,
    keys: String,
    /// The capability on the user's last line, which is the one that Tahoe-LAFS uses.
    root: String,
}

pub(super) fn read(path: &Path, intake: &mut Intake<'_>) -> Result<()> {
    let gateway = intake.layout.mapping.gateway.clone();
    let columns = &["username", "password", "public_keys", "filesystem"][..3 + usize::from(gateway.is_some())];
    intake.begin(columns, Mapping { password_formats: vec![PasswordFormat::AllClear], ..Mapping::default() })?;
    if gateway.is_none() {
        let note = "root capabilities are left behind: each user gets a folder. --gateway URL keeps them";
        intake.layout.notes.push(note.into());
    }
    let mut accounts = BTreeMap::<String, Account>::new();
    for entry in file::entries(path, &intake.layout.mapping)? {
        let (line, text) = entry?;
        let words: Vec<&str> = text.split_whitespace().collect();
        let is_key = words.len() > 3 && ["ssh-", "ecdsa-", "sk-"].iter().any(|head| words[1].starts_with(head));
        if !(is_key || words.len() == 3) || !words[words.len() - 1].starts_with("URI:") {
            intake.exclude_row(
                line,
                &words,
                Outcome::Refused("expected NAME PASSWORD ROOTCAP, or NAME KEYTYPE KEY ROOTCAP".into()),
            )?;
            continue;
        }
        let account = accounts.entry(words[0].to_owned()).or_insert_with(|| Account { line, ..Account::default() });
        words[words.len() - 1].clone_into(&mut account.root);
        match is_key {
            true => account.keys.extend([words[1], " ", words[2], "\n"]),
            false => words[1].clone_into(&mut account.password),
        }
    }
    accounts.iter().try_for_each(|(name, account)| {
        let store =
            json!({"provider": 101, "tahoeconfig": {"endpoint": gateway, "root_cap": account.root}}).to_string();
        intake.row(account.line, &[name, &account.password, &account.keys, &store][..columns.len()])
    })
}
