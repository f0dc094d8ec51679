//! Reads what a source file uses, for the tests of layers.

use std::collections::BTreeSet;
use std::path::Path;

use super::words;

/// Returns a file's code without its comments and its unit tests.
pub(super) fn product_code(file: &Path) -> String {
    let text = std::fs::read_to_string(file).unwrap();
    let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
    Vec::from_iter(product.lines().filter(|line| !line.trim_start().starts_with("//"))).join("\n")
}

/// Returns the names that `code` takes from `root`, such as `crate::`. Its module lies `depth` levels below that root.
pub(super) fn names_from<'a>(root: &str, code: &'a str, depth: usize) -> BTreeSet<&'a str> {
    let relative_root = "super::".repeat(depth);
    let paths = code.split(root).skip(1).chain(code.split(&relative_root).skip(1));

    let mut names = BTreeSet::new();
    for path in paths {
        if path.starts_with('{') {
            names.extend(words(path.split(';').next().unwrap()));
        } else {
            names.extend(words(path).next());
        }
    }
    names
}
