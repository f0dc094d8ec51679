//! Parses and formats sizes, dates and field values for people, so that all user interfaces agree.

pub mod date;
pub mod rules;
pub mod size;
pub mod value;
