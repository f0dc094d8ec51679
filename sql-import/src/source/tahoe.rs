//! Reads Tahoe-LAFS's account file. A user has any number of lines, each `NAME PASSWORD ROOTCAP` or
//! `NAME KEYTYPE KEY ROOTCAP`. `ROOTCAP` is the secret that grants access to the user's files, and the import never
//! stores it.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Result;

use super::file;
use crate::intake::Intake;
use crate::mapping::{Mapping, PasswordFormat};
use crate::row::Outcome;

#[derive(Default)]
struct Account {
    line: u64,
    password: String,
    keys: String,
}

pub(super) fn read(path: &Path, intake: &mut Intake<'_>) -> Result<()> {
    intake.begin(
        &["username", "password", "public_keys"],
        Mapping { password_formats: vec![PasswordFormat::AllClear], ..Mapping::default() },
    )?;
    intake
        .layout
        .notes
        .push("root capabilities are left behind: each user gets a folder, and the files stay in the grid".into());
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
        match is_key {
            true => account.keys.extend([words[1], " ", words[2], "\n"]),
            false => words[1].clone_into(&mut account.password),
        }
    }
    accounts.iter().try_for_each(|(name, account)| intake.row(account.line, &[name, &account.password, &account.keys]))
}
