//! Finds the permission entry that applies in a folder. The deepest matching entry wins, as in SFTPGo.
//!
//! A component of an entry's path may be a pattern, which never matches across a `/`:
//!
//! - `*` matches any text, and `?` one character.
//! - `[a-z]` matches one character in the class, and `[^a-z]` one outside it.
//! - `\` escapes the next character.
//!
//! Among entries of equal depth, an exact match wins, then the entry with more literal characters, then the first in
//! sort order. Paths are bytes, because names need not be UTF-8.

use std::collections::BTreeMap;
use std::str::Chars;

use crate::Permission;

/// Permissions by absolute, canonical path.
pub type Permissions = BTreeMap<String, Vec<Permission>>;

/// Returns whether `permissions` allows more than listing and downloading at any path.
pub fn allow_changes(permissions: &Permissions) -> bool {
    permissions.values().flatten().any(|held| !matches!(held, Permission::List | Permission::Download))
}

/// The way in which a key of a [`Permissions`] map matches a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PathMatch {
    Exact,
    /// The permission's path is a wildcard pattern, which may match other paths too.
    Pattern,
}

/// Returns the permissions that apply in the folder with this absolute path.
pub fn rights_in<'a>(permissions: &'a Permissions, folder: &[u8]) -> &'a [Permission] {
    deciding_entry(permissions, folder).map_or(&[], |(_, rights)| rights)
}

/// Returns the path and the permissions of the entry that applies in the folder with this absolute path.
pub fn deciding_entry<'a>(permissions: &'a Permissions, folder: &[u8]) -> Option<(&'a str, &'a [Permission])> {
    let mut deciding: Option<(Rank, _)> = None;
    for (entry, rights) in permissions {
        let rank = rank(entry, folder);
        if rank.is_some_and(|rank| deciding.is_none_or(|(highest, _)| rank > highest)) {
            deciding = rank.map(|rank| (rank, (entry.as_str(), rights.as_slice())));
        }
    }
    deciding.map(|(_, entry)| entry)
}

/// Searches `permissions` for a key that names `path` or a path below it, and returns how that key matches. An exact
/// match is preferred to a pattern. Returns `None` if there is no such key.
pub fn entry_from(permissions: &Permissions, path: &[u8]) -> Option<PathMatch> {
    let below =
        |entry: &&String| names(entry.as_bytes()).count() >= names(path).count() && components_match(entry, path);
    let named = permissions.keys().filter(below).map(|entry| {
        let is_own = names(entry.as_bytes()).zip(names(path)).all(|(one, other)| one == other);
        if is_own { PathMatch::Exact } else { PathMatch::Pattern }
    });
    named.min_by_key(|named| *named == PathMatch::Pattern)
}

/// The precedence of a [`Permissions`] key that matches a folder: the key's depth, whether it matches exactly, and its
/// number of literal characters. The highest rank wins.
type Rank = (usize, bool, usize);

fn rank(entry: &str, folder: &[u8]) -> Option<Rank> {
    let depth = names(entry.as_bytes()).count();
    let reaches = depth <= names(folder).count() && components_match(entry, folder);
    reaches.then(|| {
        let is_own = names(entry.as_bytes()).zip(names(folder)).all(|(one, other)| one == other);
        (depth, is_own, literal_characters(entry))
    })
}

fn names(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    path.split(|byte| *byte == b'/').filter(|name| !name.is_empty())
}

/// Returns whether the components of `entry` match those of `path`, up to the end of the shorter one.
pub(crate) fn components_match(entry: &str, path: &[u8]) -> bool {
    let patterns = entry.split('/').filter(|name| !name.is_empty());
    patterns
        .zip(names(path))
        .all(|(pattern, name)| pattern.as_bytes() == name || (is_pattern(pattern) && fits(pattern, name)))
}

/// Returns whether any path in `permissions` is a wildcard pattern.
pub(crate) fn has_patterns(permissions: &Permissions) -> bool {
    permissions.keys().any(|path| is_pattern(path))
}

/// Returns whether a path or a name contains a wildcard or an escape.
pub fn is_pattern(name: &str) -> bool {
    name.contains(['*', '?', '[', '\\'])
}

fn literal_characters(entry: &str) -> usize {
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

/// Returns whether `pattern` matches `name`. A malformed pattern matches nothing.
///
/// The number of steps is at most the product of the two lengths.
pub fn fits(pattern: &str, name: &[u8]) -> bool {
    let name = characters(name);
    let (mut rest, mut at) = (pattern, 0);
    // The pattern after the last `*`, and the position in the name where it was last tried.
    let mut star: Option<(&str, usize)> = None;
    loop {
        if let Some(after) = rest.strip_prefix('*') {
            (rest, star) = (after, Some((after, at)));
            continue;
        }
        let next = match name.get(at) {
            None if rest.is_empty() => return true,
            None => return false,
            Some(_) if rest.is_empty() => None,
            Some(character) => match match_element(rest, *character) {
                None => return false,
                Some((fits, after)) => fits.then_some(after),
            },
        };
        match (next, star) {
            (Some(after), _) => (rest, at) = (after, at + 1),
            (None, Some((after, tried))) => {
                (rest, at) = (after, tried + 1);
                star = Some((after, at));
            }
            (None, None) => return false,
        }
    }
}

/// Returns whether all classes and escapes of a pattern are complete.
pub fn is_well_formed(mut pattern: &str) -> bool {
    while let Some((_, rest)) = match_element(pattern, ' ') {
        pattern = rest;
    }
    pattern.is_empty()
}

/// Splits a pattern after its first character, wildcard, escape or class. Returns `None` if that is malformed.
pub fn split_element(pattern: &str) -> Option<(&str, &str)> {
    let (_, rest) = match_element(pattern, ' ')?;
    Some(pattern.split_at(pattern.len() - rest.len()))
}

/// Decodes a name. Each byte that is not valid UTF-8 counts as one character.
fn characters(name: &[u8]) -> Vec<char> {
    let chunks = name.utf8_chunks();
    let read = chunks
        .flat_map(|chunk| chunk.valid().chars().chain(chunk.invalid().iter().map(|_| char::REPLACEMENT_CHARACTER)));
    read.collect()
}

/// Matches `character` against the pattern's first element, which must not be `*`. Returns the result and the rest of
/// the pattern, or `None` if the element is malformed.
fn match_element(pattern: &str, character: char) -> Option<(bool, &str)> {
    let mut rest = pattern.chars();
    let taken = match rest.next()? {
        '?' => true,
        '[' => is_in_class(&mut rest, character)?,
        '\\' => rest.next()? == character,
        own => own == character,
    };
    Some((taken, rest.as_str()))
}

/// Consumes a class after its `[`, and returns whether it matches `character`. Returns `None` if the class is empty or
/// malformed.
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
