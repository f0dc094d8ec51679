//! The pages that need a login. Each module lists its own routes.

pub mod access;
pub mod account;
pub mod admins;
pub mod background;
pub mod cluster;
pub mod history;
pub mod logins;
pub mod maintenance;
pub mod overview;
pub mod search;
pub mod sessions;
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
        sessions::routes(),
        logins::routes(),
        history::routes(),
        background::routes(),
        cluster::routes(),
        admins::routes(),
        account::routes(),
        maintenance::routes(),
    ];
    pages.into_iter().flatten().collect()
});
