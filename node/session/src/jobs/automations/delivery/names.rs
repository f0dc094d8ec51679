//! Numbers a file whose name is taken at the target. Its companions, such as a marker, get the same number.
//!
//! Only the runner remembers the numbers, so a marker gets none after the runner has left or changed. A target with
//! `%date%` is another folder after midnight, which also separates a marker from its data.

use std::collections::HashMap;

use parking_lot::Mutex;

const MAX_NAME_BYTES: usize = 255;
const MAX_EXTENSION_BYTES: usize = 32;
/// The most numbered files that a runner remembers.
const MAX_REMEMBERED: usize = 10_000;
/// The most files that share one number.
const MAX_COMPANIONS: usize = 16;

/// A user with a folder at the target, and a name without its extension.
type Key = (Vec<u8>, Vec<u8>);
/// A file's own name, and its job.
type Member = (Vec<u8>, u64);

#[derive(Default)]
pub(in crate::jobs::automations) struct NumberedNames {
    /// The last batch of files that a runner has numbered.
    numbered: Mutex<HashMap<Key, Numbered>>,
    /// The last batch of files that have got their own names.
    plain: Mutex<HashMap<Key, Vec<Member>>>,
}

struct Numbered {
    number: u64,
    /// The files of the batch. The first one's name was taken.
    members: Vec<Member>,
}

impl NumberedNames {
    /// Returns the name that the file gets if that is free. A companion of a numbered file gets that file's number:
    /// `a.done` and `a.csv.done` follow `a.csv`.
    pub(super) fn first_choice(&self, folder: &[u8], name: &[u8], job: u64) -> Vec<u8> {
        let mut all = self.numbered.lock();
        let outer = stem(name);

        for shared in [outer, stem(outer)] {
            let key = (folder.to_vec(), shared.to_vec());
            let Some(known) = all.get_mut(&key) else { continue };
            if shared != outer && known.members[0].0 != outer {
                continue;
            }

            match known.members.iter().position(|(member, _)| member == name) {
                Some(0) if known.members[0].1 == job => return name.to_vec(),
                Some(at) if known.members[at].1 == job => {}
                None if known.members.len() < MAX_COMPANIONS => known.members.push((name.to_vec(), job)),
                // A name that comes again begins the next batch.
                _ => {
                    all.remove(&key);
                    continue;
                }
            }
            return with_number(shared, known.number, &name[shared.len()..]);
        }
        name.to_vec()
    }

    /// Remembers that the file has got the number of its job.
    pub(super) fn remember(&self, folder: &[u8], name: &[u8], job: u64) {
        let mut all = self.numbered.lock();
        if all.len() == MAX_REMEMBERED {
            all.clear();
        }

        // The data before a numbered marker belongs to its batch, so the next file of that name begins another.
        let key = (folder.to_vec(), stem(name).to_vec());
        let batch = self.plain.lock().remove(&key).unwrap_or_default();
        let earlier = batch.into_iter().take_while(|(other, _)| other != name);
        let members = [(name.to_vec(), job)].into_iter().chain(earlier).collect();
        all.insert(key, Numbered { number: job, members });
    }

    /// Remembers that the file has got its own name.
    pub(super) fn remember_plain(&self, folder: &[u8], name: &[u8], job: u64) {
        let mut all = self.plain.lock();
        if all.len() == MAX_REMEMBERED {
            all.clear();
        }

        let batch = all.entry((folder.to_vec(), stem(name).to_vec())).or_default();
        if batch.len() + 1 == MAX_COMPANIONS || batch.iter().any(|(other, _)| other == name) {
            batch.clear();
        }
        batch.push((name.to_vec(), job));
    }
}

/// Puts a number before the extension.
pub(super) fn numbered(name: &[u8], number: u64) -> Vec<u8> {
    let stem = stem(name);
    with_number(stem, number, &name[stem.len()..])
}

/// Returns a name without its extension. `.tar.gz` and its like count as one.
fn stem(name: &[u8]) -> &[u8] {
    let dot = name.iter().rposition(|byte| *byte == b'.');
    let Some(dot) = dot.filter(|dot| *dot > 0 && name.len() - dot <= MAX_EXTENSION_BYTES) else { return name };

    let stem = &name[..dot];
    match stem.len().checked_sub(".tar".len()) {
        Some(end @ 1..) if stem[end..].eq_ignore_ascii_case(b".tar") => &stem[..end],
        _ => stem,
    }
}

/// A name that gets too long loses the end of its stem.
fn with_number(stem: &[u8], number: u64, extension: &[u8]) -> Vec<u8> {
    let end = [format!(".{number}").as_bytes(), extension].concat();
    let kept = stem.len().min(MAX_NAME_BYTES - end.len());
    let kept = str::from_utf8(stem).map_or(kept, |text| text.floor_char_boundary(kept));
    [&stem[..kept], &end].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_taken_name_gets_the_number_and_still_fits() {
        assert_eq!(numbered(b"a.b.csv", 4711), b"a.b.4711.csv");
        assert_eq!(numbered(b"b.tar.gz", 7), b"b.7.tar.gz");
        assert_eq!(numbered(b"\xff", 7), b"\xff.7");

        let long = String::from_utf8(numbered(("é".repeat(125) + ".csv").as_bytes(), 4711)).unwrap();
        assert_eq!(long, "é".repeat(123) + ".4711.csv");
    }

    /// Delivers the files to a folder that holds `stored`, and returns their names there.
    fn deliver(stored: &[&str], files: &[&str]) -> String {
        let names = NumberedNames::default();
        let mut all = Vec::from_iter(stored.iter().map(|name| name.as_bytes().to_vec()));

        for (job, name) in (1..).zip(files.iter().map(|name| name.as_bytes())) {
            let mut chosen = names.first_choice(b"in", name, job);
            if all.contains(&chosen) {
                chosen = numbered(name, job);
                names.remember(b"in", name, job);
            } else if chosen == name {
                names.remember_plain(b"in", name, job);
            }
            all.push(chosen);
        }
        String::from_utf8(all[stored.len()..].join(&b' ')).unwrap()
    }

    #[test]
    fn no_marker_has_the_number_of_another_batch() {
        let batches = ["a.csv", "a.done"].repeat(3);
        assert_eq!(deliver(&[], &batches), "a.csv a.done a.3.csv a.3.done a.5.csv a.5.done");
        assert_eq!(deliver(&["a.done"], &batches), "a.csv a.2.done a.3.csv a.3.done a.5.csv a.5.done");

        let batches = ["a.csv", "a.csv.done"].repeat(3);
        assert_eq!(deliver(&[], &batches), "a.csv a.csv.done a.3.csv a.3.csv.done a.5.csv a.5.csv.done");
        assert_eq!(deliver(&["a.csv.done"], &batches), "a.csv a.csv.2.done a.3.csv a.3.csv.done a.5.csv a.5.csv.done");

        let batches = ["a.csv", "a.done", "a.xml", "a.done", "a.csv", "a.done"];
        assert_eq!(deliver(&[], &batches), "a.csv a.done a.xml a.4.done a.5.csv a.5.done");
    }

    #[test]
    fn companions_share_a_number_until_the_next_batch() {
        let names = NumberedNames::default();
        names.remember(b"in", b"a.csv", 7);

        let choices = [("a.done", 8), ("a.csv.done", 9), ("a.done", 8), ("a.1.csv", 10), ("a.csv", 11), ("a.done", 12)]
            .map(|(name, job)| String::from_utf8(names.first_choice(b"in", name.as_bytes(), job)).unwrap());

        assert_eq!(choices, ["a.7.done", "a.7.csv.done", "a.7.done", "a.1.csv", "a.csv", "a.done"]);
    }
}
