//! Translates a rule's patterns for paths into a folder and patterns for names.
//!
//! SFTPGo matches the whole path. It uses the library doublestar for a pattern with `**`, and else Go's `path.Match`
//! (`checkEventConditionPattern` in `internal/common/eventmanager.go` of 2.7.5).

use flotilla_model::{is_temporary, rights};
use serde_json::Value;

use crate::json::text;

/// The bounds of an automation's `names`.
const MAX_NAMES: usize = 64;
const MAX_NAME_BYTES: usize = 255;
/// The characters at which `--name` may split a list.
const LIST_SYNTAX: &str = ",;| {}";

const NOT_ONE_FOLDER: &str = "its paths are not patterns such as /in/*.csv or /in/**/*.csv in one folder";
const NOT_UNDERSTOOD: &str = "a pattern for its names is not understood, or is too long";

#[derive(Debug, Default, PartialEq)]
pub(super) struct PathFilter {
    /// The value of `--path`, or nothing for the whole home.
    pub folder: String,
    /// The values of `--name`.
    pub names: Vec<String>,
    /// Whether a pattern leaves out the subfolders, which `--path` cannot.
    pub adds_subfolders: bool,
}

impl PathFilter {
    pub fn of(patterns: &[Value], is_arrival: bool) -> Result<PathFilter, &'static str> {
        let texts = Vec::from_iter(patterns.iter().map(|one| text(&one["pattern"])));

        let filter = match patterns.iter().filter(|one| one["inverse_match"] == true).count() {
            0 => PathFilter::wanting(&texts)?,
            count if count == patterns.len() => PathFilter::excluding(&texts, is_arrival)?,
            _ => return Err("it has inverse patterns beside others"),
        };
        if filter.names.len() > MAX_NAMES { Err(NOT_UNDERSTOOD) } else { Ok(filter) }
    }

    fn wanting(patterns: &[&str]) -> Result<PathFilter, &'static str> {
        let mut filter = PathFilter::default();
        for (at, pattern) in patterns.iter().enumerate() {
            let one = PathFilter::of_pattern(pattern)?;
            if at > 0 && one.folder != filter.folder {
                return Err(NOT_ONE_FOLDER);
            }

            filter.folder = one.folder;
            filter.names.extend(one.names);
            filter.adds_subfolders |= one.adds_subfolders;
        }
        Ok(filter)
    }

    fn excluding(patterns: &[&str], is_arrival: bool) -> Result<PathFilter, &'static str> {
        let mut filter = PathFilter::default();
        for pattern in patterns {
            if is_arrival && is_temporary(pattern.rsplit('/').next().unwrap_or_default()) {
                continue;
            }

            let everywhere =
                PathFilter::of_pattern(pattern).ok().filter(|it| it.folder.is_empty() && !it.adds_subfolders);
            let names = everywhere.ok_or("it has an inverse pattern other than /**/NAME")?.names;
            filter.names.extend(names.iter().map(|name| format!("!{name}")));
        }
        Ok(filter)
    }

    fn of_pattern(pattern: &str) -> Result<PathFilter, &'static str> {
        let is_doublestar = pattern.contains("**");
        let pattern =
            if pattern == "**" || pattern.starts_with("**/") { format!("/{pattern}") } else { pattern.into() };
        let Some((above, name)) = pattern.rsplit_once('/') else {
            return Err("a pattern without a folder matches no file in SFTPGo");
        };

        let folder = above.strip_suffix("/**").unwrap_or(above);
        let is_absolute = pattern.starts_with('/') && !pattern.contains("//");
        if has_wildcard(folder) || !is_absolute || name.is_empty() {
            return Err(NOT_ONE_FOLDER);
        }

        let choices = if is_doublestar { without_braces(name) } else { Some(vec![name.to_owned()]) };
        let mut names = Vec::new();
        for choice in choices.ok_or(NOT_UNDERSTOOD)? {
            names.push(translate(&choice, is_doublestar).ok_or(NOT_UNDERSTOOD)?);
        }
        Ok(PathFilter { folder: folder.to_owned(), names, adds_subfolders: folder == above && name != "**" })
    }
}

pub(super) fn has_wildcard(text: &str) -> bool {
    text.contains(['*', '?', '[', '{', '\\'])
}

/// Expands doublestar's `{a,b}`. Returns `None` for braces that are open or nested, and for too many choices.
fn without_braces(mut rest: &str) -> Option<Vec<String>> {
    let mut names = vec![String::new()];
    while !rest.is_empty() {
        let (element, after) = rights::split_element(rest)?;
        let (choices, after) = if element == "{" { split_choices(after)? } else { (vec![element.to_owned()], after) };
        if names.len() * choices.len() > MAX_NAMES || rest.len() > MAX_NAME_BYTES {
            return None;
        }

        names = names.iter().flat_map(|name| choices.iter().map(move |choice| format!("{name}{choice}"))).collect();
        rest = after;
    }
    Some(names)
}

/// Splits the text after a `{` into the choices, and the text after the `}`.
fn split_choices(mut rest: &str) -> Option<(Vec<String>, &str)> {
    let mut choices = vec![String::new()];
    loop {
        let (element, after) = rights::split_element(rest)?;
        match element {
            "}" => return Some((choices, after)),
            "," => choices.push(String::new()),
            "{" => return None,
            // doublestar ends a choice even inside a class.
            _ if element.starts_with('[') && element.contains([',', '{', '}']) => return None,
            _ => choices.last_mut()?.push_str(element),
        }
        rest = after;
    }
}

/// Returns the value of `--name` that matches the same names as a pattern without choices.
fn translate(mut rest: &str, is_doublestar: bool) -> Option<String> {
    // The first would make an exclusion, and the second an option.
    let mut name = String::from(if rest.starts_with(['!', '-']) { "\\" } else { "" });

    while !rest.is_empty() {
        let (element, after) = rights::split_element(rest)?;
        match element.strip_prefix("[!") {
            Some(class) if is_doublestar => name += &format!("[^{}", escaped(class)),
            _ if element.starts_with('\\') => name += element,
            _ => name += &escaped(element),
        }
        rest = after;
    }

    if name == "**" {
        name.pop();
    }
    let is_storable = (1..MAX_NAME_BYTES).contains(&name.len()) && rights::is_well_formed(&name);
    if is_storable { Some(name) } else { None }
}

/// Escapes the characters of a list that have no escape yet.
fn escaped(element: &str) -> String {
    let mut text = String::new();
    let mut is_escaped = false;
    for letter in element.chars() {
        if !is_escaped && LIST_SYNTAX.contains(letter) {
            text.push('\\');
        }
        text.push(letter);
        is_escaped = !is_escaped && letter == '\\';
    }
    text
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn a_pattern_becomes_a_folder_and_names() {
        for (pattern, folder, names, adds_subfolders) in [
            ("/in/*.csv", "/in", &["*.csv"][..], true),
            ("/in/**.csv", "/in", &["**.csv"], true),
            ("/in/**", "/in", &["*"], false),
            ("**/*.{csv,x[lm]l}", "", &["*.csv", "*.x[lm]l"], false),
            ("/**/[!a]*,v2", "", &[r"[^a]*\,v2"], false),
            ("/![!a]{b,c}", "", &[r"\![!a]\{b\,c\}"], true),
        ] {
            let names = names.iter().map(ToString::to_string).collect();
            let expected = PathFilter { folder: folder.into(), names, adds_subfolders };
            assert_eq!(PathFilter::of_pattern(pattern), Ok(expected), "{pattern}");
        }

        for pattern in ["in/*", "/in/**/a/*", "/**/{a,{b,c}}", "/**/{a", "/**/[!]", "/in/**/"] {
            assert!(PathFilter::of_pattern(pattern).is_err(), "{pattern}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(7), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn escapes_change_no_match(pattern in r"([aé*?,; !{}-]|\\.|\[\^?[a, !]{1,2}\]){1,3}", name in "[aé,; !{}-]{1,3}") {
            let translated = translate(&pattern, false).expect("the pattern is well formed");
            prop_assert_eq!(rights::fits(&translated, name.as_bytes()), rights::fits(&pattern, name.as_bytes()));
        }

        #[test]
        fn any_text_is_refused_or_gives_well_formed_names(name in r"[aé*,!^{}\[\]\\-]{0,10}") {
            let names = PathFilter::of_pattern(&format!("/**/{name}")).unwrap_or_default().names;
            prop_assert!(names.iter().all(|name| rights::is_well_formed(name) && !name.starts_with('!')));
        }
    }
}
