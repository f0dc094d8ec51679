//! Says what a pattern or a path can match, and warns if that is no ordinary name.
//!
//! The rule lists no mistakes. It builds a name that the value matches, and asks whether people give such names. The
//! syntax of another program is plain text here, so it shows in that name.

use flotilla_auth::text::is_hidden;
use flotilla_model::{FilePatterns, rights};

use super::rules::parse_patterns;

/// The length of the longest path that can be stored.
const MAX_PATTERN_BYTES: usize = 1_024;
/// The characters that are tried for a wildcard, in this order.
const FILLERS: &str = "x0abcdefghijklmnopqrstuvwyz123456789_-é";
/// The punctuation of ordinary names.
const IN_NAMES: &str = " ._-~@+&#=$'()";
/// The punctuation that ordinary file names have after their first dot.
const IN_ENDINGS: &str = "._-~#@";
/// The punctuation that ordinary names have more than once.
const BETWEEN_WORDS: &str = " ._-+&,'";
const MAX_ENDING_LETTERS: usize = 4;

/// The parts of a path that stand for a name, and so may hold any character.
#[derive(Clone, Copy)]
pub enum Filled<'a> {
    /// Folders that are named after the user or its role.
    Names(&'a [&'a str]),
    /// Placeholders that will be replaced.
    Placeholders(&'a [&'a str]),
}

impl Filled<'_> {
    pub const NOTHING: Filled<'static> = Filled::Names(&[]);
    pub const TEMPLATE: Filled<'static> = Filled::Placeholders(&["%username%", "%role%"]);

    /// Returns the components of a path, with an ordinary name for each filled part.
    fn components(self, path: &str) -> Vec<String> {
        let plain = |name: &str| match self {
            Filled::Names(names) if names.contains(&name) => "name".to_owned(),
            Filled::Names(_) => name.to_owned(),
            Filled::Placeholders(all) => all.iter().fold(name.to_owned(), |name, one| name.replace(one, "name")),
        };
        path.split('/').filter(|name| !name.is_empty()).map(plain).collect()
    }
}

/// Returns a name that the pattern matches, if it finds one.
pub fn example(pattern: &str) -> Option<String> {
    if pattern.len() > MAX_PATTERN_BYTES {
        return None;
    }

    let mut name = String::new();
    let mut rest = pattern;
    while !rest.is_empty() {
        let (element, after) = rights::split_element(rest)?;
        let own = element.chars().filter(|letter| *letter != '/');
        let fillers = if rights::is_pattern(element) { FILLERS } else { "" };
        let fits = |letter: &char| rights::fits(element, letter.encode_utf8(&mut [0; 4]).as_bytes());
        name.push(fillers.chars().chain(own).find(fits)?);
        rest = after;
    }

    (!matches!(name.as_str(), "" | "." | "..")).then_some(name)
}

/// Names one path that an entry denies or allows, such as `denies /in/x.exe`.
pub fn example_of_patterns(rule: &FilePatterns) -> Option<String> {
    let (verb, patterns) = if rule.allowed.is_empty() { ("denies", &rule.denied) } else { ("allows", &rule.allowed) };
    let name = patterns.iter().find_map(|pattern| example(pattern))?;
    Some(format!("{verb} {}/{name}", rule.path.trim_end_matches('/')))
}

/// Like [`example_of_patterns`], for any value of a preview. A value without a pattern needs no example.
pub fn example_of_setting(field: &str, text: &str) -> Option<String> {
    match field {
        "file_patterns" => example_of_patterns(&parse_patterns(text).ok()?),
        "permissions" => {
            let (path, _) = text.rsplit_once('=').filter(|(path, _)| rights::is_pattern(path))?;
            let names: Option<Vec<_>> = path.split('/').skip(1).map(example).collect();
            Some(format!("matches /{}/x.txt", names?.join("/")))
        }
        _ => None,
    }
}

/// Says why a pattern for file names hardly matches the meant ones.
pub fn name_flaw(pattern: &str) -> Option<String> {
    let Some(name) = example(pattern) else {
        return Some("matches nothing, because no name fits it: a pattern is for one name, without /".to_owned());
    };

    let ending = name.split_once('.').map_or("", |(_, ending)| ending);
    let has_ordinary_ending = ending.chars().all(|letter| is_letter_or(IN_ENDINGS, letter)) && !name.ends_with('.');
    if !has_ordinary_ending || name.starts_with('(') || !is_ordinary_match(pattern, &name) {
        return Some(format!("is one pattern, not a list or a regular expression: it matches names such as {name:?}"));
    }

    let visible = name.trim_start_matches('.');
    if !pattern.contains(['*', '?', '[']) && (name.starts_with('.') || !name.contains('.')) {
        return Some(format!("matches only the whole name {name:?}: write *.{visible} for the ending"));
    }
    if pattern.starts_with(".*") && pattern != ".*" {
        return Some(format!("matches only names that begin with a dot, such as {name:?}"));
    }
    None
}

/// Says why a permission's path, which may have wildcards, hardly matches the meant folders.
pub fn permission_flaw(path: &str, filled: Filled<'_>) -> Option<String> {
    let mut folder = String::new();
    let mut is_odd = false;
    for pattern in filled.components(path) {
        // A malformed pattern still matches its own text.
        let name = example(&pattern).unwrap_or_else(|| pattern.clone());
        is_odd |= pattern.contains("**") || !is_ordinary_match(&pattern, &name) || encloses_word(&name);
        folder.extend(["/", name.as_str()]);
    }

    if is_odd {
        return Some(format!("applies only inside folders such as {folder:?}"));
    }

    let selects_by_ending = path.rsplit('/').next().is_some_and(|last| last.contains("*."));
    (selects_by_ending || has_file_ending(&folder))
        .then(|| format!("applies only inside folders such as {folder:?}: file patterns restrict files by name"))
}

/// Says why a path that is taken literally hardly names the meant folder.
pub fn folder_flaw(path: &str, filled: Filled<'_>) -> Option<String> {
    let names = filled.components(path);
    if let Some(name) = names.iter().find(|name| !is_ordinary(name) || encloses_word(name)) {
        return Some(format!("is no pattern or list, so it matches only a folder that is named {name:?}"));
    }

    let last = names.last()?;
    has_file_ending(&format!("/{last}"))
        .then(|| format!("applies only inside a folder that is named {last:?}, not to a file"))
}

/// Says which part of a home, a prefix or another place looks like a placeholder, and stays text.
pub fn place_flaw(path: &str, filled: Filled<'_>) -> Option<String> {
    let name = filled.components(path).into_iter().find(|name| looks_like_placeholder(name) || encloses_word(name))?;
    let remedy = match filled {
        Filled::Placeholders(all) => format!("the placeholders are {}", all.join(" and ")),
        Filled::Names(_) => "this value has no placeholders".to_owned(),
    };
    Some(format!("{name:?} is not replaced, so it names the same folder for everybody: {remedy}"))
}

/// Returns whether a name has a sign that opens a variable. At the end, as in `100%` or `share$`, it opens nothing.
fn looks_like_placeholder(name: &str) -> bool {
    let has_sign = name.trim_end_matches(['%', '$']).contains(['%', '$', '{', '<', '[', '\\', '*']);
    has_sign || name.starts_with(['~', ':'])
}

/// Returns whether signs enclose a folder's name or a part of it, as in the templates `__USER__` and `ftp-@USER@`.
fn encloses_word(name: &str) -> bool {
    let is_sign = |letter: char| !is_letter_or("", letter);
    let is_enclosed = name.starts_with(is_sign) && name.ends_with(is_sign);

    let signs = Vec::from_iter(name.chars().filter(|letter| !is_letter_or(BETWEEN_WORDS, *letter)));
    let has_pair = signs.windows(2).any(|pair| pair[0] == pair[1]);
    (is_enclosed || has_pair) && name.contains(char::is_alphabetic)
}

/// Returns whether `name` is ordinary, and also the other characters that the pattern's classes offer.
fn is_ordinary_match(pattern: &str, name: &str) -> bool {
    is_ordinary(name) && pattern.chars().all(|letter| "*?[^]\\".contains(letter) || is_letter_or(IN_NAMES, letter))
}

fn is_ordinary(name: &str) -> bool {
    // Office programs begin their lock files with `~$`.
    let name = name.strip_prefix("~$").unwrap_or(name);
    let has_ordinary_ends = !name.starts_with([' ', '-']) && !name.starts_with("..") && !name.ends_with(' ');
    // A plus joins words, and does not touch a dot.
    let has_stray_plus = name.contains("+.") || name.contains(".+");
    has_ordinary_ends
        && !has_stray_plus
        && !looks_like_placeholder(name)
        && name.chars().all(|letter| is_letter_or(IN_NAMES, letter))
}

/// Returns whether a character is part of a word in some script, or is in `punctuation`.
fn is_letter_or(punctuation: &str, letter: char) -> bool {
    if letter.is_ascii() {
        return letter.is_ascii_alphanumeric() || punctuation.contains(letter);
    }

    // These are Latin-1's signs, typographic punctuation and the full-width forms.
    let is_sign = matches!(letter, '\u{80}'..='\u{bf}' | '\u{2000}'..='\u{206f}' | '\u{ff01}'..='\u{ff65}');
    letter.is_alphanumeric() || !(is_sign || letter.is_whitespace() || is_hidden(letter))
}

fn has_file_ending(path: &str) -> bool {
    let Some((stem, ending)) = path.rsplit_once('.') else { return false };
    let is_short_word = ending.len() <= MAX_ENDING_LETTERS && ending.chars().all(char::is_alphanumeric);
    is_short_word && ending.contains(char::is_alphabetic) && !stem.ends_with('/')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ordinary_values_get_no_warning() {
        for pattern in ["*", ".*", "*.*", "*.tar.gz", "~$*", "*~", "thumbs.db", "my file (?).txt", "[^a-c]*", "注文*"]
        {
            assert_eq!(name_flaw(pattern), None, "{pattern}");
        }
        for path in ["/", "/R&D/St. Louis", "/.ssh", "/v1.2", "/in/%username%", "/share$", "/_old/@eaDir/a_b_c (2)"] {
            assert_eq!(permission_flaw(path, Filled::TEMPLATE), None, "{path}");
            assert_eq!(folder_flaw(path, Filled::TEMPLATE), None, "{path}");
            assert_eq!(place_flaw(path, Filled::TEMPLATE), None, "{path}");
        }
        assert_eq!(permission_flaw("/ann@example.com", Filled::Names(&["ann@example.com"])), None);
    }

    #[test]
    fn a_path_that_is_named_like_a_file_gets_a_warning() {
        for path in ["/a.exe", "/in/a.csv", "/in/%username%.csv"] {
            assert!(permission_flaw(path, Filled::TEMPLATE).is_some(), "{path}");
            assert!(folder_flaw(path, Filled::TEMPLATE).is_some(), "{path}");
        }
        assert_eq!(folder_flaw("/ann@example.com", Filled::Names(&["ann@example.com"])), None);
    }

    #[test]
    fn a_word_between_any_two_signs_is_a_placeholder() {
        let signs = ('!'..='~').filter(|sign| sign.is_ascii_punctuation() && *sign != '/');
        for sign in signs.chain(['§']) {
            let path = format!("/in/{sign}USER{sign}");
            assert!(place_flaw(&path, Filled::TEMPLATE).is_some(), "{path}");
            assert!(folder_flaw(&path, Filled::TEMPLATE).is_some(), "{path}");
        }
        assert!(permission_flaw("/ftp-@USER@", Filled::TEMPLATE).is_some());
        assert_eq!(name_flaw("#*#"), None);
    }
}
