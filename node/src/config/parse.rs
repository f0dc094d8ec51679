//! Deserializes the merged configuration and reports all errors at once. serde stops at the first invalid value, so
//! that value is replaced by a placeholder and deserialization is repeated.

use std::collections::BTreeMap;

use toml::{Table, Value};

use super::layers::{Layers, Step, steps};
use super::problem::{self, Problem, Problems};
use super::{Config, check};

/// The maximum number of deserialization attempts, which also bounds the list of errors.
const MAX_ATTEMPTS: usize = 100;
/// The text that stands in for an invalid value, so that parsing can continue. It is valid as a string, a path and a
/// socket address, which covers all required keys except tables.
const PLACEHOLDER_TEXT: &str = "127.0.0.1:0";

/// A substitute for an invalid configuration value, which lets parsing continue and find further errors. The variants
/// are tried in order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Placeholder {
    Nothing,
    Text,
    Table,
}

pub fn parse(layers: &Layers) -> Result<Config, Problems> {
    let mut value = Value::Table(layers.table.clone());
    let mut unread: Vec<Problem> = Vec::new();
    let mut tried: BTreeMap<String, Placeholder> = BTreeMap::new();
    for _ in 0..MAX_ATTEMPTS {
        let problem = match serde_path_to_error::deserialize(value.clone()) {
            Ok(config) => {
                let mut problems = check::values(&config, layers);
                // Drop the problems that the placeholders cause.
                problems.retain(|problem| !unread.iter().any(|known| problem.to_string().contains(&known.key)));
                unread.append(&mut problems);
                if unread.is_empty() {
                    return Ok(config);
                }
                break;
            }
            Err(error) => problem::of_serde(layers, &error.path().to_string(), error.inner()),
        };
        let key = problem.key.clone();
        if !unread.iter().any(|known| is_within(&key, &known.key)) {
            unread.push(problem);
        }
        let next = match tried.get(&key) {
            None => Placeholder::Nothing,
            Some(Placeholder::Nothing) => Placeholder::Text,
            Some(Placeholder::Text) => Placeholder::Table,
            Some(Placeholder::Table) => break,
        };
        match put(&mut value, &key, next) {
            Some(put) => tried.insert(key, put),
            None => break,
        };
    }
    unread.sort_by(|one, other| one.origin.cmp(&other.origin));
    Err(Problems(unread))
}

fn is_within(key: &str, known: &str) -> bool {
    key.strip_prefix(known).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
}

/// Replaces the configuration value at `key` with `placeholder`, and returns the placeholder actually used.
///
/// `Placeholder::Nothing` removes the value. If the value is a list item or is already absent, `Placeholder::Text` is
/// used instead. Returns `None` if the parent of `key` does not exist, or if `key` names a missing list item.
fn put(value: &mut Value, key: &str, placeholder: Placeholder) -> Option<Placeholder> {
    let mut path: Vec<Step<'_>> = steps(key).collect();
    let last = path.pop()?;
    let around = path.into_iter().try_fold(value, |value, step| match step {
        Step::Key(name) => value.as_table_mut()?.get_mut(name),
        Step::Item(number) => value.as_array_mut()?.get_mut(number),
    })?;
    let made = |placeholder| match placeholder {
        Placeholder::Table => Value::Table(Table::new()),
        _ => Value::String(PLACEHOLDER_TEXT.to_owned()),
    };
    match (last, around) {
        (Step::Key(name), Value::Table(table)) => {
            if placeholder == Placeholder::Nothing && table.remove(name).is_some() {
                return Some(Placeholder::Nothing);
            }
            let placeholder = placeholder.max(Placeholder::Text);
            table.insert(name.to_owned(), made(placeholder));
            Some(placeholder)
        }
        (Step::Item(number), Value::Array(items)) => {
            let placeholder = placeholder.max(Placeholder::Text);
            *items.get_mut(number)? = made(placeholder);
            Some(placeholder)
        }
        _ => None,
    }
}
