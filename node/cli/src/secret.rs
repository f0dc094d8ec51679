//! Reads passwords from a terminal without echo, from a file or from stdin, but never from an argument.

use std::io::{IsTerminal, Read};
use std::path::Path;

use super::failure::CliError;

/// The maximum number of bytes read from a password file. The cluster would refuse a longer password anyway.
const MAX_BYTES: u64 = 4096;

/// Reads a password from a file, or from stdin for `-`. Strips trailing line endings.
pub(super) fn from_file(path: &Path) -> Result<String, CliError> {
    read_file("--password-file", path)
}

/// Reads an existing password from `file`, or else prompts for it once.
pub(super) fn current(file: Option<&Path>) -> Result<String, CliError> {
    match file {
        Some(file) => read_file("--current-password-file", file),
        None if std::io::stdin().is_terminal() => ask("Current password: ".to_owned()),
        None => Err(CliError::usage("no terminal to ask for a password: give --current-password-file FILE")),
    }
}

pub(super) fn read_file(flag: &str, path: &Path) -> Result<String, CliError> {
    let bad = |why: String| CliError::usage(format!("{flag} {}: {why}", path.display()));
    let read = |from: &mut dyn Read| {
        let mut bytes = Vec::new();
        from.take(MAX_BYTES).read_to_end(&mut bytes).map(|_| bytes)
    };
    let bytes = if path == Path::new("-") {
        read(&mut std::io::stdin().lock())
    } else {
        std::fs::File::open(path).and_then(|mut file| read(&mut file))
    };
    let bytes = bytes.map_err(|error| bad(error.to_string()))?;
    let text = flotilla_auth::text::decode(&bytes).map_err(|error| bad(error.to_string()))?;
    let password = text.trim_end_matches(['\r', '\n']);
    if password.is_empty() {
        return Err(bad("it holds no password".to_owned()));
    }
    Ok(password.to_owned())
}

/// Prompts for a password and its confirmation. Returns `None` if the input is empty.
pub(super) fn prompt(username: &str) -> Result<Option<String>, CliError> {
    if !std::io::stdin().is_terminal() {
        return Err(CliError::usage("no terminal to ask for a password: give --password-file FILE (- is stdin)"));
    }
    let first = ask(format!("Password for {username}: "))?;
    if first.is_empty() {
        return Ok(None);
    }
    if ask("Again: ".to_owned())? != first {
        return Err(CliError::usage("the two passwords differ"));
    }
    Ok(Some(first))
}

fn ask(text: String) -> Result<String, CliError> {
    rpassword::prompt_password(text).map_err(|error| CliError::other(format!("password: {error}")))
}
