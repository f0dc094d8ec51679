//! Renders the operations within two seconds of a violation.

use super::html::escape;
use crate::history::Operation;

pub const AROUND: u64 = 2_000_000_000;
const ROWS: usize = 2_000;

pub fn around(operations: &[Operation], at: u64) -> String {
    let near = operations.iter().filter(|one| one.invoked <= at + AROUND && one.answered >= at.saturating_sub(AROUND));
    let row = |one: &Operation| {
        let text = escape(&format!("{} {} → {:?} {}", one.f, one.asked, one.outcome, one.answer));
        format!("<tr><td>{:.3} s<td>{}<td>{text}", one.invoked as f64 / 1e9, one.process)
    };
    format!("<table><tr><th>asked<th>process<th>operation{}</table>", near.take(ROWS).map(row).collect::<String>())
}
