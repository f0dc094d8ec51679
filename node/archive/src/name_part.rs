//! Matches what a person types against file names. Case, accents and the Unicode form do not matter.

use flotilla_model::rights;
use serde::{Deserialize, Serialize};
use unicode_normalization::char::{decompose_compatible, is_combining_mark};

use crate::{place, text};

/// Words that a name must all contain. A word may be a pattern. One with a `/` is sought in the whole path.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamePart(Vec<String>);

impl NamePart {
    pub fn new(typed: &str) -> NamePart {
        NamePart(fold(&text::path_bytes(typed.as_bytes())).split_whitespace().map(str::to_owned).collect())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether a text has all the words.
    pub fn is_in(&self, text: &str) -> bool {
        let text = fold(text.as_bytes());
        self.0.iter().all(|word| contains(&text, word))
    }

    pub(crate) fn matches(&self, path: &[u8]) -> bool {
        if self.is_empty() {
            return true;
        }
        let name = fold(place::names(path).last().unwrap_or_default());
        let has = |word: &String| if word.contains('/') { contains(&fold(path), word) } else { contains(&name, word) };
        !path.is_empty() && self.0.iter().all(has)
    }

    /// Returns the longest text that each matching path contains once it is folded.
    pub(crate) fn literal(&self) -> &str {
        self.0.iter().map(|word| literal_of(word)).max_by_key(|part| part.len()).unwrap_or_default()
    }
}

fn contains(text: &str, word: &str) -> bool {
    text.contains(word) || rights::is_pattern(word) && rights::fits(&format!("*{word}*"), text.as_bytes())
}

/// Returns the longest text that each match of a pattern contains.
pub(crate) fn literal_of(pattern: &str) -> &str {
    let plain = pattern.split(['[', '\\']).next().unwrap_or_default();
    plain.split(['*', '?', char::REPLACEMENT_CHARACTER]).max_by_key(|part| part.len()).unwrap_or_default()
}

/// Lowercases a text and removes its accents. Each character is folded by itself, so a part stays a part.
pub(crate) fn fold(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    let mut folded = String::with_capacity(text.len());
    let mut add = |letter: char| match letter {
        'ς' => folded.push('σ'),
        'ß' | 'ẞ' => folded.push_str("ss"),
        _ => folded.extend(letter.to_lowercase().filter(|lower| !is_combining_mark(*lower))),
    };
    text.chars().for_each(|letter| decompose_compatible(letter, &mut add));
    folded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_found_by_what_a_person_would_type() {
        let finds = |typed| NamePart::new(typed).matches("/In/Invoice_Mu\u{308}ller [2]-4711.XML".as_bytes());
        for typed in ["invoice", "4711", "MÜLLER", "muller", "4711 invoice", "[2]", "inv*.xml", "in/invoice", "/IN"] {
            assert!(finds(typed), "{typed}");
        }
        assert!(!["4712", "invoice 4712", "*.csv", "/out"].into_iter().any(finds));
    }
}
