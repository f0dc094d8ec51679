//! Takes file events to the history and to the operator's hook (protocol section 12).

pub mod actions;
pub(crate) mod file_trail;
pub(crate) mod folder_trail;
pub(crate) mod journal;
pub mod notices;
pub(crate) mod recent_refusals;
