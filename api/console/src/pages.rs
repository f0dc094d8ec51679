//! The pages that need a login. Each module lists its own routes.

pub mod access;
pub mod account;
pub mod admins;
pub mod authorities;
pub mod automations;
pub mod background;
pub mod cluster;
pub mod directories;
pub mod folders;
pub mod groups;
pub mod history;
pub mod in_force;
pub mod logins;
pub mod maintenance;
pub mod overview;
pub mod preview;
pub mod records;
pub mod search;
pub mod sessions;
pub mod totp;
pub mod user;
pub mod user_form;
pub mod users;

use std::sync::LazyLock;

use crate::route::Route;

pub static ROUTES: LazyLock<Vec<Route>> = LazyLock::new(|| {
    let pages = [
        overview::routes(),
        search::routes(),
        users::routes(),
        user::routes(),
        user_form::routes(),
        access::routes(),
        groups::routes(),
        folders::routes(),
        sessions::routes(),
        logins::routes(),
        directories::routes(),
        history::routes(),
        automations::routes(),
        background::routes(),
        cluster::routes(),
        admins::routes(),
        account::routes(),
        totp::routes(),
        authorities::routes(),
        maintenance::routes(),
    ];
    pages.into_iter().flatten().collect()
});
