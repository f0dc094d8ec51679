//! Checks that the Markdown documentation and code comments are up to date in their file paths, links, permissions and
//! example configuration.

use std::collections::BTreeSet;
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

/// Returns whether the path `name` exists relative to the repository's root, or to the folder of the Markdown file
/// `page`.
fn is_whole_path(name: &str, page: &Path) -> bool {
    root().join(name).exists() || page.with_file_name(name).exists()
}

/// Returns whether the path `name`, taken from a comment, matches one of `files`. The path may omit folders, so
/// `raft/core.rs` matches `raft/src/core.rs`.
fn exists(name: &str, files: &[PathBuf]) -> bool {
    files.iter().filter(|file| file.file_name() == Path::new(name).file_name()).any(|file| {
        let mut parts = file.iter();
        name.split('/').all(|wanted| parts.any(|part| part == wanted))
    })
}

fn links(line: &str) -> impl Iterator<Item = &str> {
    line.split("](").skip(1).filter_map(|rest| rest.split(')').next()).filter(|link| !link.contains("://"))
}

/// Returns whether the target file of a Markdown link in `page` exists, and has the heading named after any `#`.
fn link_works(link: &str, page: &Path) -> bool {
    let Some((name, anchor)) = link.split_once('#') else { return page.with_file_name(link).exists() };
    let target = if name.is_empty() { page.to_owned() } else { page.with_file_name(name) };
    let text = std::fs::read_to_string(target).unwrap_or_default().to_lowercase();
    text.lines().filter(|line| line.starts_with('#')).any(|heading| {
        let words = heading.replace(|c: char| !c.is_alphanumeric() && !" -_".contains(c), "");
        words.trim().replace(' ', "-") == anchor
    })
}

fn read(path: &str) -> String {
    std::fs::read_to_string(root().join(path)).unwrap()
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
            let unknown =
                named(line).filter(|name| if is_page { !is_whole_path(name, file) } else { !exists(name, &all) });
            let broken = links(line).filter(|link| is_page && !link_works(link, file));
            missing.extend(unknown.chain(broken).map(|name| format!("{}: {name}", file.display())));
        }
    }
    assert!(seen > 300, "the search found too little: {seen}");
    assert!(missing.is_empty(), "{missing:#?}");
}

#[test]
fn the_manual_lists_exactly_the_permissions_that_exist() {
    let page = read("docs/users.md");
    let listed = |heading: &str| -> BTreeSet<&str> {
        let section = page.split("\n## ").find(|section| section.starts_with(heading)).unwrap();
        let first_cells = section.lines().filter_map(|line| line.strip_prefix('|')?.split('|').next());
        first_cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect()
    };
    assert_eq!(listed("User permissions"), flotilla_model::Permission::NAMES.map(|(_, name)| name).into());
    assert_eq!(listed("Admin permissions"), flotilla_api::access::PERMISSIONS.into());
}

#[test]
fn the_manual_shows_the_configuration_of_the_package() {
    let packaged = read("deploy/debian/flotilla.toml");
    let (_introduction, settings) = packaged.split_once("\n\n").unwrap();
    assert!(read("docs/configuration.md").contains(settings));
}

#[test]
fn the_book_lists_every_page() {
    let summary = read("docs/SUMMARY.md");
    let listed = BTreeSet::from_iter(summary.lines().flat_map(links));

    for file in files(&root().join("docs")) {
        let name = file.file_name().unwrap().to_str().unwrap();
        if name.ends_with(".md") && name != "SUMMARY.md" {
            assert!(listed.contains(name), "docs/SUMMARY.md lacks {name}");
        }
    }
}

#[test]
fn the_readme_the_changelog_and_the_chart_name_this_version() {
    let version = env!("CARGO_PKG_VERSION");

    assert!(read("README.md").contains(&format!("This is version {version}.")));
    assert!(read("CHANGELOG.md").contains(&format!("\n## {version}")));
    assert!(read("deploy/helm/flotilla/Chart.yaml").contains(&format!("appVersion: \"{version}\"")));
}
