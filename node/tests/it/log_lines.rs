//! Checks that the last table of `docs/logs.md` matches the log calls in the code.

use std::collections::BTreeSet;

use crate::tidy::{all_sources, root};

const WRITE: &str = "FLOTILLA_WRITE_GENERATED";
const HEAD: &str = "| field | value | level | message |\n|---|---|---|---|\n";

/// Returns a `(preceding code, literal)` pair for each string literal among a log macro's arguments. `call` is the
/// source text after the macro's opening parenthesis.
fn literals(call: &str) -> Vec<(&str, &str)> {
    let (mut pieces, mut depth, mut found) = (call.split('"'), 1, Vec::new());
    while let (Some(code), Some(text)) = (pieces.next(), pieces.next()) {
        for c in code.chars() {
            depth += i32::from(c == '(') - i32::from(c == ')');
            if depth == 0 {
                return found;
            }
        }
        if depth == 1 {
            found.push((code, text));
        }
    }
    found
}

fn row(level: &str, call: &str) -> Option<String> {
    let literals = literals(call);
    let (field, value) = ["sender", "event"].iter().find_map(|field| {
        literals.iter().find(|(code, _)| code.ends_with(&format!("{field} = "))).map(|(_, value)| (field, value))
    })?;
    let message = literals.iter().find(|(code, _)| code.trim_end().ends_with(',')).map_or("", |(_, text)| text);
    let message: Vec<&str> = message.split_whitespace().filter(|word| *word != "\\").collect();
    Some(format!("| `{field}` | `{value}` | {level} | {} |\n", message.join(" ")))
}

#[test]
fn the_page_lists_the_log_lines_of_the_code() {
    let mut rows = BTreeSet::new();
    for file in all_sources() {
        let text = std::fs::read_to_string(file).unwrap().replace("\\\"", "'");
        let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        for level in ["info", "warn", "error"] {
            rows.extend(product.split(&format!("{level}!(")).skip(1).filter_map(|call| row(level, call)));
        }
    }
    assert!(rows.len() > 50, "the search found too little: {rows:?}");
    let path = root().join("docs/logs.md");
    let page = std::fs::read_to_string(&path).unwrap();
    let current = [page.split(HEAD).next().unwrap(), HEAD, &String::from_iter(rows)].concat();
    if std::env::var_os(WRITE).is_some() {
        std::fs::write(path, current).unwrap();
    } else {
        assert!(page == current, "docs/logs.md is out of date: run this test with {WRITE}=1");
    }
}
