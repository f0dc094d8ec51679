//! Reads users from other servers' tables and files, and stores the import plan. It does not access the cluster.
//!
//! Each [`source`] is read as a table. A [`mapping`] assigns columns to fields, and [`row`] converts each row to a
//! user. [`survey`] finds rows that conflict with each other. A node validates the rest, and the [`plan`] holds all
//! verdicts.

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
