//! What users and jobs do: sessions, logins, events, automations, links, uploads, moves and quotas.

pub mod actions;
pub mod automations;
pub mod connections;
pub(super) mod early_arrivals;
pub mod events;
pub mod links;
pub mod logins;
pub mod moves;
pub mod progress;
pub mod quotas;
pub mod rule_status;
pub mod sessions;
pub(crate) mod ssh_clients;
pub mod uploads;
