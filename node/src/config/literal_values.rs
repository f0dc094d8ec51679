//! Warns of values that are taken literally, although they look as if a part of them were replaced or removed.

use flotilla_api::human::examples::{Filled, place_flaw};
use flotilla_auth::secret_file;

use super::Config;
use super::check::ProblemCollector;

/// The most lines that are named for one file.
const MAX_LINES: usize = 10;

pub(super) fn warn(config: &Config, found: &mut ProblemCollector<'_>) {
    for (number, storage) in config.storage.iter().enumerate() {
        let prefix = storage.key_prefix.as_deref().unwrap_or_default();
        warn_of_place(&format!("storage[{number}].path"), &storage.path.to_string_lossy(), found);
        warn_of_place(&format!("storage[{number}].key_prefix"), prefix, found);
    }

    for (number, directory) in config.directory.iter().enumerate() {
        warn_of_place(&format!("directory[{number}].home_below"), &directory.home_below, found);

        // The directory itself reports a file that cannot be read.
        let key = format!("directory[{number}].env_file");
        if let Some(file) = &directory.env_file
            && let Ok(text) = secret_file::read(&key, file)
        {
            warn_of_environment(&key, &text, found);
        }
    }
}

fn warn_of_place(key: &str, path: &str, found: &mut ProblemCollector<'_>) {
    if let Some(flaw) = place_flaw(path, Filled::NOTHING) {
        found.note(key, flaw, "give the folder above the homes, and put %username% into a group's home");
    }
}

/// Names lines only by their numbers, because they may hold secrets.
fn warn_of_environment(key: &str, text: &str, found: &mut ProblemCollector<'_>) {
    let flaws = text.lines().enumerate().filter_map(|(index, line)| Some((index + 1, line_flaw(line)?)));
    for (number, flaw) in flaws.take(MAX_LINES) {
        found.note(key, format!("line {number}: {flaw}"), "write NAME=value, exactly as the program should get it");
    }
}

/// Says how the program gets something else from a line than a shell would give it.
fn line_flaw(line: &str) -> Option<&'static str> {
    let (name, value) = line.split_once('=').filter(|_| !line.starts_with('#'))?;
    let name = name.trim();
    let begins_variable = |rest: &str| rest.starts_with(|next: char| next.is_ascii_uppercase() || "{(".contains(next));

    if name.is_empty() || !name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_') {
        Some("all text before the = is the variable's name, also a word such as export")
    } else if value.starts_with(['"', '\'', '`']) {
        Some("the quotes stay in the value")
    } else if value.trim() != value || value.contains(char::is_control) {
        Some("the white space stays in the value")
    } else if value.contains(" #") {
        Some("the comment stays in the value")
    } else if value.starts_with("~/") || value.split('$').skip(1).any(begins_variable) {
        Some("no variable and no ~ is replaced in the value")
    } else {
        None
    }
}
