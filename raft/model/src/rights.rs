//! Which of a user's permission entries holds in a folder: the one that reaches deepest, as in SFTPGo.
//!
//! A name in an entry's path may be a pattern: `*` is any text, `?` one character, `[a-z]` one of a class and `[^a-z]` one beside
//! it, `\` takes the next character as it is; none reaches over a `/`. Of entries that reach equally deep the one that is the folder's
//! own path wins, then the one with more characters of its own, then the first in order. Paths are bytes: names need not be text.

use std::collections::BTreeMap;
use std::str::Chars;

use crate::Permission;

/// Absolute, canonical paths with what may be done there.
pub type Permissions = BTreeMap<String, Vec<Permission>>;

/// Whether anything but listing and downloading is allowed anywhere.
pub fn allow_changes(permissions: &Permissions) -> bool {
    permissions.values().flatten().any(|held| !matches!(held, Permission::List | Permission::Download))
}

/// How an entry names something.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Named {
    ByItsPath,
    /// One of many names.
    ByPattern,
}

/// What may be done in a folder, by its absolute path.
pub fn rights_in<'a>(permissions: &'a Permissions, folder: &[u8]) -> &'a [Permission] {
    let mut deciding: Option<(Rank, &[Permission])> = None;
    for (entry, rights) in permissions {
        let rank = rank(entry, folder);
        if rank.is_some_and(|rank| deciding.is_none_or(|(highest, _)| rank > highest)) {
            deciding = rank.map(|rank| (rank, rights.as_slice()));
        }
    }
    deciding.map_or(&[], |(_, rights)| rights)
}

/// Whether an entry is for this path itself or for something below it.
pub fn entry_from(permissions: &Permissions, path: &[u8]) -> Option<Named> {
    let below = |entry: &&String| names(entry.as_bytes()).count() >= names(path).count() && agree(entry, path);
    let named = permissions.keys().filter(below).map(|entry| {
        let is_own = names(entry.as_bytes()).zip(names(path)).all(|(one, other)| one == other);
        if is_own { Named::ByItsPath } else { Named::ByPattern }
    });
    named.min_by_key(|named| *named == Named::ByPattern)
}

/// Depth, whether it is the path itself, characters of its own.
type Rank = (usize, bool, usize);

fn rank(entry: &str, folder: &[u8]) -> Option<Rank> {
    let depth = names(entry.as_bytes()).count();
    let reaches = depth <= names(folder).count() && agree(entry, folder);
    reaches.then(|| {
        let is_own = names(entry.as_bytes()).zip(names(folder)).all(|(one, other)| one == other);
        (depth, is_own, own_characters(entry))
    })
}

fn names(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    path.split(|byte| *byte == b'/').filter(|name| !name.is_empty())
}

/// Whether the names of both agree as far as both go.
fn agree(entry: &str, path: &[u8]) -> bool {
    let patterns = entry.split('/').filter(|name| !name.is_empty());
    patterns
        .zip(names(path))
        .all(|(pattern, name)| pattern.as_bytes() == name || (is_pattern(pattern) && fits(pattern, name)))
}

/// Whether an entry may be for several paths.
pub(crate) fn has_patterns(permissions: &Permissions) -> bool {
    permissions.keys().any(|path| is_pattern(path))
}

fn is_pattern(name: &str) -> bool {
    name.contains(['*', '?', '[', '\\'])
}

fn own_characters(entry: &str) -> usize {
    let mut rest = entry.chars();
    let mut count = 0;
    while let Some(next) = rest.next() {
        match next {
            '*' | '?' => {}
            '[' => _ = rest.by_ref().find(|end| *end == ']'),
            '\\' => count += usize::from(rest.next().is_some()),
            _ => count += 1,
        }
    }
    count
}

/// What cannot be read as a pattern fits nothing. Takes at most as many steps as both lengths multiplied.
pub fn fits(pattern: &str, name: &[u8]) -> bool {
    let name = characters(name);
    let (mut rest, mut at) = (pattern, 0);
    // Behind the last `*`, and where in the name it was tried last.
    let mut star: Option<(&str, usize)> = None;
    loop {
        if let Some(behind) = rest.strip_prefix('*') {
            (rest, star) = (behind, Some((behind, at)));
            continue;
        }
        let next = match name.get(at) {
            None if rest.is_empty() => return true,
            None => return false,
            Some(_) if rest.is_empty() => None,
            Some(character) => match takes(rest, *character) {
                None => return false,
                Some((fits, behind)) => fits.then_some(behind),
            },
        };
        match (next, star) {
            (Some(behind), _) => (rest, at) = (behind, at + 1),
            (None, Some((behind, tried))) => {
                (rest, at) = (behind, tried + 1);
                star = Some((behind, at));
            }
            (None, None) => return false,
        }
    }
}

/// Each byte that is no text counts as one character.
fn characters(name: &[u8]) -> Vec<char> {
    let chunks = name.utf8_chunks();
    let read = chunks
        .flat_map(|chunk| chunk.valid().chars().chain(chunk.invalid().iter().map(|_| char::REPLACEMENT_CHARACTER)));
    read.collect()
}

/// Whether the pattern's first element, which is no `*`, takes this character; with what is behind it.
fn takes(pattern: &str, character: char) -> Option<(bool, &str)> {
    let mut rest = pattern.chars();
    let taken = match rest.next()? {
        '?' => true,
        '[' => is_in_class(&mut rest, character)?,
        '\\' => rest.next()? == character,
        own => own == character,
    };
    Some((taken, rest.as_str()))
}

/// Reads a class to its end, behind the `[`. It names at least one character.
fn is_in_class(rest: &mut Chars<'_>, character: char) -> Option<bool> {
    let is_negated = rest.as_str().starts_with('^');
    if is_negated {
        rest.next();
    }
    let (mut is_empty, mut found) = (true, false);
    loop {
        let next = rest.next()?;
        if next == ']' && !is_empty {
            return Some(found != is_negated);
        }
        let low = bound(next, rest)?;
        let high = match rest.as_str().strip_prefix('-') {
            None => low,
            Some(_) => {
                rest.next();
                bound(rest.next()?, rest)?
            }
        };
        found |= (low..=high).contains(&character);
        is_empty = false;
    }
}

fn bound(first: char, rest: &mut Chars<'_>) -> Option<char> {
    match first {
        '-' | ']' => None,
        '\\' => rest.next(),
        own => Some(own),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_are_read_as_in_sftpgo() {
        let table = [
            ("in*", "inbox", true),
            ("in*", "in", true),
            ("in*", "x-in", false),
            ("*", "", true),
            ("*box", "inbox box", true),
            ("a*b*c", "a-b-b-c", true),
            ("a*b*c", "a-c-b", false),
            ("?", "ü", true),
            ("?", "xy", false),
            ("[a-c]x", "bx", true),
            ("[^a-c]x", "bx", false),
            ("[^a-c]x", "dx", true),
            ("[]]", "]", false),
            ("[\\]]", "]", true),
            ("[a", "a", false),
            ("[b-a]", "a", false),
            ("x\\*", "x*", true),
            ("x\\*", "xy", false),
            ("x\\", "x\\", false),
        ];
        for (pattern, name, wanted) in table {
            assert_eq!(fits(pattern, name.as_bytes()), wanted, "{pattern} {name}");
        }
        assert!(fits("a?*", b"a\xff\xfe") && !fits("a?", b"a\xff\xfe"), "names need not be text");
    }

    fn entries(paths: &[&str]) -> Permissions {
        // What an entry allows tells which one it was.
        paths.iter().zip(Permission::NAMES).map(|(path, (right, _))| ((*path).to_owned(), vec![right])).collect()
    }

    fn deciding(paths: &[&str], folder: &str) -> String {
        let entries = entries(paths);
        let rights = rights_in(&entries, folder.as_bytes());
        entries.iter().find(|(_, held)| *held == rights).map_or(String::new(), |(path, _)| path.clone())
    }

    #[test]
    fn the_deepest_entry_decides_then_the_path_itself_then_what_says_most() {
        let all = ["/", "/*", "/in*", "/in*/done", "/inbox", "/in?ox", "/inbox/*/x", "/we*rd", "/a[b"];
        for (folder, wanted) in [
            ("/", "/"),
            ("/other", "/*"),
            ("/other/deep", "/*"),
            ("/inbox", "/inbox"),
            ("/inbox/done", "/in*/done"),
            ("/inbox/done/deep/er", "/in*/done"),
            ("/inbox/b/x", "/inbox/*/x"),
            ("/index", "/in*"),
            ("/infox", "/in?ox"),
            ("/we*rd", "/we*rd"),
            ("/weird", "/we*rd"),
            ("/a[b", "/a[b"),
        ] {
            assert_eq!(deciding(&all, folder), wanted, "{folder}");
        }
        assert_eq!(rights_in(&Permissions::new(), b"/x"), []);
    }

    #[test]
    fn an_entry_is_found_at_a_path_and_below_it_and_not_above() {
        let entries = entries(&["/", "/a/b", "/in*", "/x*/y"]);
        for (path, wanted) in [
            ("/a", Some(Named::ByItsPath)),
            ("/a/b", Some(Named::ByItsPath)),
            ("/a/b/c", None),
            ("/ab", None),
            ("/inbox", Some(Named::ByPattern)),
            ("/inbox/x", None),
            ("/in*", Some(Named::ByItsPath)),
            ("/xx", Some(Named::ByPattern)),
            ("/xx/z", None),
        ] {
            assert_eq!(entry_from(&entries, path.as_bytes()), wanted, "{path}");
        }
    }

    #[test]
    fn a_pattern_made_to_be_slow_is_bounded() {
        let (pattern, name) = ("*a".repeat(500), "a".repeat(254) + "b");
        assert!(!fits(&pattern, name.as_bytes()));
    }
}
