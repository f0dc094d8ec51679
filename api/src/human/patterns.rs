//! Reads lists of file patterns as other programs spell them, and finds stored patterns that cannot do their job.

use super::rules::{split, trim};

/// Names that look like a bare ending, but are usual as whole names.
const DOT_NAMES: [&str; 7] = [".aws", ".env", ".git", ".hg", ".ssh", ".svn", ".vim"];
/// Usual endings that are rare as whole names.
const ENDINGS: [&str; 14] =
    ["bat", "cmd", "csv", "dll", "docx", "exe", "gz", "json", "msi", "pdf", "txt", "xlsx", "xml", "zip"];

/// Splits a list into its patterns, each with whether a `!` denies it. Their escapes stay.
///
/// Commas separate patterns. `*.exe;*.bat`, `*.exe *.bat`, `*.exe|*.bat` and `*.{exe,bat}` are two patterns each, and a
/// `!` before the first applies to both.
pub fn spell_out(list: &str) -> Vec<(bool, String)> {
    let mut patterns = Vec::new();
    for item in items(list) {
        let (is_denied, item) = without_mark(&item);
        for (has_mark, pattern) in alternatives(item).into_iter().map(without_mark) {
            let choices = expand_braces(pattern.strip_prefix("**/").unwrap_or(pattern));
            patterns.extend(choices.into_iter().filter(|one| !one.is_empty()).map(|one| (is_denied || has_mark, one)));
        }
    }
    patterns
}

fn without_mark(pattern: &str) -> (bool, &str) {
    trim(pattern).strip_prefix('!').map_or((false, trim(pattern)), |rest| (true, trim(rest)))
}

/// Splits at the commas outside braces.
fn items(list: &str) -> Vec<String> {
    let count = |text: &str, brace| split(text, brace).count();
    let (mut items, pairs_up) = (Vec::<String>::new(), count(list, '{') == count(list, '}'));
    for piece in split(list, ',') {
        match items.last_mut().filter(|open| pairs_up && count(open, '{') > count(open, '}')) {
            Some(open) => open.extend([",", piece]),
            None => items.push(piece.to_owned()),
        }
    }
    items
}

/// Splits at semicolons, bars and spaces, if each later part clearly begins a pattern.
fn alternatives(item: &str) -> Vec<&str> {
    let parts = split(item, ';').flat_map(|part| split(part, '|')).flat_map(|part| split(part, ' '));
    let parts = Vec::from_iter(parts.filter(|part| !part.is_empty()));
    let begins_pattern = |part: &&str| ["*.", "!*", "**/"].iter().any(|start| part.starts_with(start));
    let is_list = parts.len() > 1 && parts[0].contains('.') && parts[1..].iter().all(begins_pattern);
    if is_list { parts } else { vec![item] }
}

/// Expands one pair of braces with commas in it.
fn expand_braces(pattern: &str) -> Vec<String> {
    if let [before, rest] = Vec::from_iter(split(pattern, '{'))[..]
        && let [choices, after] = Vec::from_iter(split(rest, '}'))[..]
        && split(choices, ',').count() > 1
    {
        return split(choices, ',').map(|choice| [before, trim(choice), after].concat()).collect();
    }
    vec![pattern.to_owned()]
}

/// Says why a stored pattern matches no name, or hardly the meant ones.
pub fn flaw(pattern: &str) -> Option<String> {
    let ending = pattern.strip_prefix('.').filter(|rest| rest.len() <= 4 && rest.chars().all(char::is_alphanumeric));
    Some(match pattern {
        _ if pattern.contains('/') => "matches nothing, because a name has no /".to_owned(),
        _ if spell_out(&pattern.replace(',', "\\,")).len() > 1 || pattern.contains(",*") || has_choices(pattern) => {
            "is one pattern, not a list: give each pattern by itself".to_owned()
        }
        _ if pattern.trim() != pattern => "matches only names that begin or end with a space".to_owned(),
        _ if pattern.starts_with("!*") => "matches only names that begin with !".to_owned(),
        _ if ending.is_some() && !DOT_NAMES.contains(&pattern) => {
            format!("matches only that whole name: write *{pattern} for the ending")
        }
        _ if ENDINGS.contains(&pattern) => format!("matches only that whole name: write *.{pattern} for the ending"),
        _ => return None,
    })
}

fn has_choices(pattern: &str) -> bool {
    expand_braces(pattern).len() > 1
}
