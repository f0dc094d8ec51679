//! Tests of the console without a browser, on an in-memory cluster. `browser/` has the tests in Chromium.

mod admins;
mod background;
mod cluster;
mod fixture;
mod user;
mod logins;
mod history;
mod maintenance;
mod guards;
mod login;
mod monitor;
mod outage;
#[path = "../../../tests/it/cluster.rs"]
mod switched;
mod user_form;
mod users;
