//! Chooses the names of an archive's entries. A name stays as it is stored, unless an archive cannot hold it.

use std::collections::{HashMap, HashSet};

/// One name in one folder. It stands for a file, or for a folder that several paths share.
struct Part<'a> {
    /// The index of its folder's part.
    folder: Option<usize>,
    name: &'a [u8],
    /// Whether it lies on a path that an archive cannot hold.
    is_on_unfit_path: bool,
}

/// Returns a distinct name for each of these distinct relative paths.
pub(super) fn entry_names(paths: &[&[u8]]) -> Vec<String> {
    let (parts, last_parts) = split(paths);
    let names = part_names(&parts);

    let join = |last: usize| {
        let upwards = std::iter::successors(Some(last), |at| parts[*at].folder);
        let mut path = Vec::from_iter(upwards.map(|at| names[at].as_str()));
        path.reverse();
        path.join("/")
    };
    last_parts.into_iter().map(join).collect()
}

fn fits(path: &[u8]) -> bool {
    // Windows takes both for parts of a path, so such a name could leave the folder in which the archive is opened.
    let has_drive = matches!(path, [letter, b':', ..] if letter.is_ascii_alphabetic());
    let has_backslash = path.contains(&b'\\');
    // rawzip keeps a colon only in a name that it does not mark as UTF-8.
    let loses_mark = path.contains(&b':') && !path.is_ascii();

    str::from_utf8(path).is_ok() && !has_drive && !has_backslash && !loses_mark
}

/// Returns the parts of all paths, and the index of each path's last part.
fn split<'a>(paths: &[&'a [u8]]) -> (Vec<Part<'a>>, Vec<usize>) {
    let mut parts = Vec::new();
    let mut indices = HashMap::new();
    let mut last_parts = Vec::new();

    for path in paths {
        let is_unfit = !fits(path);
        let mut folder = None;
        for name in path.split(|byte| *byte == b'/') {
            let at = *indices.entry((folder, name)).or_insert(parts.len());
            if at == parts.len() {
                parts.push(Part { folder, name, is_on_unfit_path: false });
            }

            parts[at].is_on_unfit_path |= is_unfit;
            folder = Some(at);
        }
        last_parts.extend(folder);
    }
    (parts, last_parts)
}

fn part_names(parts: &[Part<'_>]) -> Vec<String> {
    // Windows and macOS ignore case, and would unpack two names that differ only in case into one file.
    let key = |part: &Part<'_>, name: &str| (part.folder, name.to_lowercase());
    let mut taken: HashSet<_> = parts.iter().map(|part| key(part, &String::from_utf8_lossy(part.name))).collect();
    // Without this, thousands of names with one replacement would each try all the earlier numbers.
    let mut last_numbers = HashMap::new();

    let mut names = Vec::new();
    for part in parts {
        let stored = String::from_utf8_lossy(part.name);
        let replaced = stored.replace([':', '\\', char::REPLACEMENT_CHARACTER], "_");
        if !part.is_on_unfit_path || replaced == stored {
            names.push(stored.into_owned());
            continue;
        }

        let number = last_numbers.entry(key(part, &replaced)).or_insert(1);
        let mut name = replaced.clone();
        while !taken.insert(key(part, &name)) {
            *number += 1;
            name = numbered(&replaced, *number);
        }
        names.push(name);
    }
    names
}

/// Turns `report.pdf` into `report (2).pdf`.
fn numbered(name: &str, number: usize) -> String {
    match name.rsplit_once('.').filter(|(stem, _)| !stem.is_empty()) {
        Some((stem, extension)) => format!("{stem} ({number}).{extension}"),
        None => format!("{name} ({number})"),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn only_the_names_on_an_unfit_path_change() {
        let cases: [(&[u8], &str); 8] = [
            ("Prüfung 10:30.pdf".as_bytes(), "Prüfung 10_30 (2).pdf"),
            ("prüfung 10_30.pdf".as_bytes(), "prüfung 10_30.pdf"),
            (b"log 10:30", "log 10:30"),
            (b"at 9:00", "at 9_00"),
            ("at 9:00/ü".as_bytes(), "at 9_00/ü"),
            (b"..\\..\\up", ".._.._up"),
            (b"C:evil", "C_evil"),
            (b"M\xfcller", "M_ller"),
        ];

        assert_eq!(entry_names(&cases.map(|(path, _)| path)), cases.map(|(_, name)| name));
    }

    proptest::proptest! {
        #[test]
        fn all_names_fit_and_differ(paths in proptest::collection::btree_set(r"[aü:_\\]{1,2}( \(2\))?(/[aü:_]){0,2}", 0..40)) {
            let names = entry_names(&Vec::from_iter(paths.iter().map(String::as_bytes)));

            assert!(names.iter().all(|name| fits(name.as_bytes())), "{names:?}");
            assert_eq!(BTreeSet::from_iter(&names).len(), paths.len());
        }
    }
}
