//! Reads users out of other servers' tables and files, and keeps the plan of what becomes of them. Knows no cluster.
//!
//! Each `source` is read as a table. A `mapping` says which column is which field, and `row` makes a user of each row. The `survey` finds
//! rows that are in each other's way. A node judges the rest, and the `plan` holds all verdicts.

mod fields;
mod intake;
pub mod mapping;
pub mod plan;
pub mod row;
pub mod source;
pub mod suggest;
pub mod summary;
pub mod survey;
mod unused;
mod value;

pub use intake::Layout;
