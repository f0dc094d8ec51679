//! Parses and formats sizes, dates and field values for people, so that all user interfaces agree.

pub mod automation;
pub mod change;
pub mod date;
pub mod event;
pub mod examples;
pub mod link;
pub mod past_rules;
pub mod patterns;
pub mod permissions;
pub mod protocols;
pub mod rules;
pub mod settings;
pub mod value;

pub use flotilla_auth::size;
