//! Tests of the console without a browser, on an in-memory cluster. `browser/` has the tests in Chromium.

mod admins;
mod automations;
mod background;
mod cluster;
mod fixture;
mod folders;
mod groups;
mod guards;
mod history;
mod login;
mod logins;
mod maintenance;
mod monitor;
mod outage;
mod questions;
mod rule_status;
#[path = "../../../tests/it/cluster.rs"]
mod switched;
mod user;
mod user_form;
mod user_rules;
mod users;
