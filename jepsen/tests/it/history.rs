//! Tests the history on real nodes: what its events say, and that no fault loses one.

mod archive;
mod events;

use serde_json::Value;

/// Returns one text field of each row. `pointer` is a JSON pointer.
fn column<'a>(rows: &'a Value, pointer: &str) -> Vec<&'a str> {
    let cell = |row: &'a Value| row.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    rows.as_array().unwrap().iter().map(cell).collect()
}
