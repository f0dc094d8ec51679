//! Helps to generate a page's last table from macro calls in the source code.

use crate::tidy::root;

const WRITE: &str = "FLOTILLA_WRITE_GENERATED";

/// Checks that `page` ends with `head` and `rows`. With `FLOTILLA_WRITE_GENERATED` set, it writes them instead.
pub fn check_last_table(page: &str, head: &str, rows: &str) {
    let path = root().join(page);
    let text = std::fs::read_to_string(&path).unwrap();
    let current = [text.split(head).next().unwrap(), head, rows].concat();

    if std::env::var_os(WRITE).is_some() {
        std::fs::write(path, current).unwrap();
    } else {
        assert!(text == current, "{page} is out of date: run this test with {WRITE}=1");
    }
}

/// Splits the arguments of a macro. `call` is the source text after the macro's opening parenthesis.
pub fn arguments(call: &str) -> Vec<&str> {
    let mut found = Vec::new();
    let mut start = 0;
    let mut depth = 0;
    let mut in_string = false;

    for (at, letter) in call.char_indices() {
        match letter {
            '"' => in_string = !in_string,
            _ if in_string => {}
            ',' | ')' if depth == 0 => {
                found.push(call[start..at].trim());
                start = at + 1;
                if letter == ')' {
                    return found;
                }
            }
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth -= 1,
            _ => {}
        }
    }
    panic!("a macro call has no end: {call}");
}
