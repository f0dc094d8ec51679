//! Reads users from other servers' tables and files, and stores the import plan. This crate does not access the
//! cluster.
//!
//! Each [`source`] is read as a table. A [`mapping`] assigns columns to user fields, and [`row`] converts each row to a
//! user. [`survey`] finds rows that conflict with each other. The caller sends the remaining rows to a node for
//! validation. The [`plan`] records the decision on each row. The [`catalog`] holds SFTPGo's other records.

pub mod catalog;
pub mod columns;
mod fields;
mod intake;
pub mod mapping;
pub mod plan;
mod remarks;
pub mod row;
pub mod source;
pub mod suggest;
pub mod summary;
pub mod survey;
mod unused;
pub mod user_list;
mod value;
mod web_access;

pub use intake::Layout;
pub use unused::values::ColumnValues;
