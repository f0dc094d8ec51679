//! Reads lists of file patterns as other programs spell them.

use super::rules::{split, trim};

/// The most patterns in one list. Both bounds leave room for every entry that can be stored, with its escapes.
const MAX_PATTERNS: usize = 1_024;
/// The most bytes of a list, before and after its braces are expanded.
const MAX_BYTES: usize = 264 << 10;

/// Splits a list into its patterns, each with whether a `!` denies it. Their escapes stay.
///
/// Commas separate patterns. `*.exe;*.bat`, `*.exe *.bat`, `*.exe|*.bat` and `*.{exe,bat}` are two patterns each, and a
/// `!` before the first applies to both.
pub fn spell_out(list: &str) -> Result<Vec<(bool, String)>, String> {
    let too_long = || format!("a list may have at most {MAX_PATTERNS} patterns and {} KiB", MAX_BYTES >> 10);
    if list.len() > MAX_BYTES {
        return Err(too_long());
    }

    let mut patterns = Vec::new();
    let mut bytes = 0;
    for item in items(list) {
        let (is_denied, item) = without_mark(&item);
        for (has_mark, pattern) in alternatives(item).into_iter().map(without_mark) {
            let (before, choices, after) = split_braces(pattern.strip_prefix("**/").unwrap_or(pattern));
            for choice in choices {
                bytes += before.len() + choice.len() + after.len();
                if bytes > MAX_BYTES || patterns.len() == MAX_PATTERNS {
                    return Err(too_long());
                }
                patterns.push((is_denied || has_mark, [before, choice, after].concat()));
            }
        }
    }

    patterns.retain(|(_, pattern)| !pattern.is_empty());
    Ok(patterns)
}

fn without_mark(pattern: &str) -> (bool, &str) {
    trim(pattern).strip_prefix('!').map_or((false, trim(pattern)), |rest| (true, trim(rest)))
}

/// Splits at the commas outside braces.
fn items(list: &str) -> Vec<String> {
    let count = |text: &str, brace| split(text, brace).count();
    let pairs_up = count(list, '{') == count(list, '}');

    let mut items = Vec::<String>::new();
    let mut open_braces: usize = 0;
    for piece in split(list, ',') {
        match items.last_mut().filter(|_| pairs_up && open_braces > 0) {
            Some(open) => open.extend([",", piece]),
            None => items.push(piece.to_owned()),
        }
        open_braces = (open_braces + count(piece, '{')).saturating_sub(count(piece, '}'));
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

/// Returns the text before one pair of braces, the choices in it, and the text after it. Any other pattern is one choice.
fn split_braces(pattern: &str) -> (&str, Vec<&str>, &str) {
    if let [before, rest] = Vec::from_iter(split(pattern, '{'))[..]
        && let [choices, after] = Vec::from_iter(split(rest, '}'))[..]
        && split(choices, ',').count() > 1
    {
        return (before, split(choices, ',').map(trim).collect(), after);
    }
    ("", vec![pattern], "")
}
