//! Reads users from colon-separated password files: Unix `passwd` with `shadow`, ProFTPD's `AuthUserFile`, and
//! Pure-FTPd's `pureftpd.passwd`. A user's line has 18 fields for Pure-FTPd, and otherwise 7.

use std::collections::HashMap;
use std::path::Path;

use anyhow::{Context, Result, bail};
use flotilla_auth::stored::{self, PasswordForm};

use super::file;
use crate::intake::Intake;
use crate::mapping::Mapping;
use crate::row::Outcome;
use crate::value::{self, date};

const PASSWD_COLUMNS: &str = "username password uid gid gecos home shell";
const SHADOW_COLUMNS: [&str; 3] = ["expires", "password_expires", "disabled"];
const PURE_FTPD_COLUMNS: &str = "username password uid gid gecos home upload_bandwidth download_bandwidth upload_ratio download_ratio \
    max_sessions quota_files quota_bytes allowed_local_ip denied_local_ip allowed_ip denied_ip hours";
const DEFAULT_MAPPING: &str = r#"
    harmless = ["upload_ratio", "download_ratio"]
unserved = ["allowed_local_ip", "denied_local_ip", "hours"]
    fields = { expiration_date.unit = "days", upload_bandwidth.unit = "B", download_bandwidth.unit = "B" }
"#;
const NOBODY: u32 = 65_534;

/// The number of days at or above which a maximum password age means "never expires", as in `chage`.
const NO_MAX_AGE: i64 = 10_000;

/// The contents of a shadow file: each user name with its password hash, account expiry and password expiry.
type Shadow = HashMap<String, [String; 3]>;

pub(super) fn read(path: &Path, shadow: Option<&Path>, min_uid: u32, intake: &mut Intake<'_>) -> Result<()> {
    let mapping = &intake.layout.mapping;
    let takes_passwords = !mapping.excludes("password");
    let shadow = shadow
        .map(|path| read_shadow(path, mapping).with_context(|| path.display().to_string()))
        .transpose()?
        .unwrap_or_default();
    let mut entries = file::entries(path, mapping)?.peekable();
    let is_pure_ftpd = matches!(entries.peek(), Some(Ok((_, line))) if line.split(':').count() == 18);
    let columns: Vec<&str> = if is_pure_ftpd { PURE_FTPD_COLUMNS } else { PASSWD_COLUMNS }.split(' ').collect();
    let mut known = Mapping::built_in(DEFAULT_MAPPING);
    // No shell keeps a user out of OpenSSH's `internal-sftp`. ProFTPD, whose file holds the hashes, may require one.
    let is_of_sshd =
        !shadow.is_empty() || matches!(entries.peek(), Some(Ok((_, line))) if line.split(':').nth(1) == Some("x"));
    known.harmless.extend(["password_expires"].into_iter().chain(is_of_sshd.then_some("shell")).map(String::from));
    intake.begin(&[&columns[..], if is_pure_ftpd { &[] } else { &SHADOW_COLUMNS }].concat(), known)?;
    let is_open = |field: &str| !intake.layout.mapping.covers(field);
    let (names_shells, follows_ageing) = (is_of_sshd && is_open("shell"), is_open("password_expires"));
    for entry in entries {
        let (number, line) = entry?;
        let mut cells: Vec<&str> = line.split(':').collect();
        let lacks_shadow = takes_passwords && !shadow.contains_key(cells[0]);
        if let Some(outcome) = exclusion(&cells, columns.len(), min_uid, lacks_shadow) {
            intake.exclude_row(number, &cells, outcome)?;
            continue;
        }
        let mut notes = Vec::new();
        if !is_pure_ftpd {
            let [hash, dates @ ..] =
                shadow.get(cells[0]).map_or([cells[1], "", ""], |line| line.each_ref().map(String::as_str));
            cells[1] = hash;
            cells.extend(dates);
            let (shell, last_day) = (cells[6], dates[1]);
            // sshd serves no files to a user whose password has expired, not even after a login by key.
            let is_aged = follows_ageing && date::read(last_day, None, None).is_ok_and(date::has_passed);
            cells.push(if is_aged { "1" } else { "" });
            if is_aged {
                notes.push("disabled: its password has aged out, or must be changed".to_owned());
            } else if follows_ageing && !last_day.is_empty() {
                notes.push(format!("its password ages out on {last_day}, which only a later run enforces"));
            }
            if names_shells && !value::is_login_shell(shell, &[]) {
                notes.push(format!("its shell {shell} does not close it: `--field shell=shell` would"));
            }
        }
        if is_unusable_hash(cells[1]) && stored::read(cells[1]) != PasswordForm::Lock {
            cells[1] = "";
        }
        cells[4] = cells[4].trim_end_matches(',');
        intake.row_with_notes(number, &cells, notes)?;
    }
    Ok(())
}

/// Returns whether a password field can match no password. That is so if a leading `!` or `*` locks it, or if it is not
/// a hash, since password files never hold clear text.
fn is_unusable_hash(text: &str) -> bool {
    text.starts_with(['!', '*']) || stored::read(text) == PasswordForm::Clear && stored::kind_by_prefix(text).is_none()
}

fn exclusion(cells: &[&str], expected: usize, min_uid: u32, lacks_shadow: bool) -> Option<Outcome> {
    let is_of_system = |uid: &str| uid.parse().is_ok_and(|uid: u32| uid < min_uid || uid == NOBODY);
    Some(match cells {
        [name, ..] if name.starts_with(['+', '-']) => Outcome::Skipped("a line for NIS".into()),
        _ if cells.len() != expected => {
            Outcome::Refused(format!("{} fields, where {expected} are expected", cells.len()))
        }
        // Virtual users have their hashes in this file, and often share the uid of a system account.
        [_, "x" | "*", uid, ..] | ["root", _, uid, ..] if is_of_system(uid) => {
            Outcome::Skipped("a system account (--min-uid)".into())
        }
        [_, "x", ..] if lacks_shadow => Outcome::Refused(
            "password: its line of the shadow file is missing: say --shadow FILE, or --without password".into(),
        ),
        _ => return None,
    })
}

fn read_shadow(path: &Path, mapping: &Mapping) -> Result<Shadow> {
    let account = |(number, line): (u64, String)| {
        let [name, hash, changed, _, max_age, _, _, expires, _] = Vec::from_iter(line.split(':'))[..] else {
            bail!("line {number} does not have 9 fields")
        };
        // `chage -E 0` locks an account.
        let expires = if expires == "0" { "1" } else { expires };
        Ok((name.to_owned(), [hash.into(), expires.into(), last_day(changed, max_age).unwrap_or_default()]))
    };
    file::entries(path, mapping)?.map(|entry| account(entry?)).collect()
}

/// Returns the date on which a password expires, from the shadow file's day of last change and maximum age. A last
/// change of 0 means "must change now" and gives a date in the past.
fn last_day(changed: &str, max_age: &str) -> Option<String> {
    let day = match changed.parse::<u32>().ok()? {
        0 => 0,
        changed => i64::from(changed) + max_age.parse::<i64>().ok().filter(|days| (0..NO_MAX_AGE).contains(days))?,
    };
    Some(flotilla_auth::utc::of_seconds(day * 86_400).date().to_string())
}
