//! Reads the file of `sign-on bind --file`, which has a user and a name on each line.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use flotilla_sql_import::source::csv;

const MAX_LINES: usize = 1_000_000;
/// A first line is a header if both of its cells have only these words.
const HEADER_WORDS: [&str; 14] = [
    "user", "username", "login", "account", "name", "person", "email", "e", "mail", "address", "sign", "on", "upn",
    "sub",
];

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Line {
    pub number: u64,
    pub username: String,
    pub name: String,
}

pub(super) fn read(path: &Path, encoding: Option<String>) -> Result<Vec<Line>> {
    let mut lines = Vec::new();
    let mut users = BTreeSet::new();
    let mut names = BTreeSet::new();

    for (number, cells) in csv::rows(path, encoding, MAX_LINES)? {
        // A space before a quotation mark makes the marks part of the cell.
        let mut cells = Vec::from_iter(cells.iter().map(|cell| cell.trim_matches('"').trim()));
        while cells.last() == Some(&"") {
            cells.pop();
        }

        let [username, name] = match cells[..] {
            [] => continue,
            [username, name] if lines.is_empty() && is_heading(username) && is_heading(name) => continue,
            [username, name] => [username, name],
            _ => bail!("line {number} must have a user, a comma and a name"),
        };

        // The API stores this spelling. With another, a line would seem new at every run.
        let username = flotilla_auth::name::username(username).with_context(|| format!("line {number}"))?.to_string();
        ensure!(users.insert(username.clone()), "line {number}: user {username} has two lines");
        ensure!(names.insert(name.to_ascii_lowercase()), "line {number}: the name {name} has two lines");
        lines.push(Line { number, username, name: name.to_owned() });
    }
    Ok(lines)
}

fn is_heading(cell: &str) -> bool {
    cell.to_lowercase().split([' ', '_', '-']).all(|word| HEADER_WORDS.contains(&word))
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::rngs::StdRng;
    use rand::seq::IndexedRandom;

    use super::*;

    fn parse(text: &str) -> Result<Vec<[String; 2]>> {
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(&file, text)?;
        Ok(read(file.path(), None)?.into_iter().map(|line| [line.username, line.name]).collect())
    }

    #[test]
    fn separators_quotes_spaces_headers_and_line_ends_give_the_same_lines() {
        let wanted = [["acme", "ann@acme.example"], ["b\u{f6}b", "Bob Lee"]].map(|line| line.map(String::from));
        let mut random = StdRng::seed_from_u64(1);
        let mut pick = |choices: &[&'static str]| *choices.choose(&mut random).expect("there are choices");

        for _ in 0..200 {
            let [separator, end] = [pick(&[",", ";", "\t", ", "]), pick(&["\n", "\r\n", "\r", "\n\n"])];
            let [around, rest] = [pick(&["", " ", "\""]), pick(&["", separator])];
            let line = |user, name| format!("{around}{user}{around}{separator}{around}{name}{around}{rest}");

            let above = pick(&["", "# partners; as of today, all", "sep=;"]).to_owned();
            let header = if pick(&["yes", "no"]) == "yes" { line("User name", "E-Mail") } else { String::new() };
            let lines = [above, header, line("acme", "ann@acme.example"), line("bo\u{308}b", "Bob Lee")];

            let text = lines.join(end) + pick(&["", end]);
            assert_eq!(parse(&text).unwrap(), wanted, "{text:?}");
        }
    }

    #[test]
    fn a_doubtful_line_refuses_the_whole_file() {
        for text in ["a,x\nb", "a,x,y", "a,,y", ",a", "a x", "a,x\na,y", "a,x\nb,X", "a,\"x"] {
            assert!(parse(text).is_err(), "{text:?}");
        }
    }
}
