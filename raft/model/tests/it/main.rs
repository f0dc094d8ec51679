//! Tests of the replicated model through its public API.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod accounts;
mod automations;
mod bans;
mod bounds;
mod credentials;
mod directories;
mod ended_epochs;
mod escrow;
mod event_details;
mod file_events;
mod folders;
mod golden;
mod groups;
mod history;
mod imports;
mod kept_uploads;
mod live_scans;
mod logins;
mod membership;
mod moves;
mod once;
mod portal;
mod random_run;
mod records;
mod reference;
mod registration;
mod restore;
mod rules;
mod sessions;
mod settings;
mod snapshots;
mod ssh_clients;
mod tenants;
mod users;
mod world;
