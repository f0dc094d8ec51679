//! The pages that create, duplicate and edit a user. They share one form, whose parts also serve groups and folders.

pub mod amounts;
pub mod conflict;
mod create;
mod edit;
pub mod grid;
pub mod input;
pub mod lists;
mod protocols;
mod question;
mod rows;
mod rules;
mod sections;
pub mod settings;
mod store;
mod user_sections;
pub mod view;

use flotilla_api::Verb;

use crate::context::Context;
use crate::route::Route;

/// Returns whether a form only asks to be shown again: with a further row, with a store's test, or after a question.
pub fn stays_open(cx: &Context) -> bool {
    cx.form.has(grid::ADD_ROW) || cx.form.has(store::TEST) || cx.went_back()
}

pub fn routes() -> Vec<Route> {
    vec![
        Route::get("/user/new", Verb::CreateUser, create::show),
        Route::post("/user/new", Verb::CreateUser, create::submit),
        Route::get("/user/edit", Verb::UpdateUser, edit::show),
        Route::post("/user/edit", Verb::UpdateUser, edit::submit),
        Route::post("/user/folders", Verb::UpdateUser, edit::make_folders),
    ]
}
