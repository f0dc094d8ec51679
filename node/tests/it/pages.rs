//! Every page, source file and script that a comment or a page names is in the repository.

use std::path::{Path, PathBuf};

use crate::tidy::{files, root};

const KINDS: [&str; 5] = [".md", ".rs", ".sh", ".py", ".proto"];

fn named(line: &str) -> impl Iterator<Item = &str> {
    let words = line.split(|c: char| !c.is_ascii_alphanumeric() && !"_-./*".contains(c));
    let words = words.map(|word| word.trim_end_matches('.').trim_start_matches("../"));
    words.filter(|word| {
        KINDS.iter().any(|kind| word.ends_with(kind)) && !word.starts_with(['.', '/']) && !word.contains('*')
    })
}

/// A name may leave out folders, as `raft/core.rs` does for `raft/src/core.rs`.
fn exists(name: &str, files: &[PathBuf]) -> bool {
    files.iter().filter(|file| file.file_name() == Path::new(name).file_name()).any(|file| {
        let mut parts = file.iter();
        name.split('/').all(|wanted| parts.any(|part| part == wanted))
    })
}

fn links(line: &str) -> impl Iterator<Item = &str> {
    line.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next()).filter(|link| !link.contains("://"))
}

#[test]
fn every_file_that_a_page_or_a_comment_names_exists() {
    let all = files(&root());
    let (mut seen, mut missing) = (0, Vec::new());
    for file in &all {
        let is_page = match file.extension().and_then(|kind| kind.to_str()) {
            Some("md") => true,
            Some("rs" | "sh" | "toml" | "proto") => false,
            _ => continue,
        };
        let text = std::fs::read_to_string(file).unwrap();
        let is_comment = |line: &str| ["//", "# "].iter().any(|mark| line.trim_start().starts_with(mark));
        for line in text.lines().filter(|line| is_page || is_comment(line)) {
            seen += named(line).count();
            let unknown = named(line).filter(|name| !exists(name, &all));
            let broken = links(line).filter(|link| is_page && !file.with_file_name(link).exists());
            missing.extend(unknown.chain(broken).map(|name| format!("{}: {name}", file.display())));
        }
    }
    assert!(seen > 300, "the search found too little: {seen}");
    assert!(missing.is_empty(), "{missing:#?}");
}
