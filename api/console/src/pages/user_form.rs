//! The pages that create, duplicate and edit a user. They share one form, whose parts also serve groups and folders.

mod create;
mod edit;
pub mod grid;
pub mod input;
pub mod lists;
mod question;
mod rows;
mod rules;
mod sections;
pub mod settings;
pub mod view;

use flotilla_api::Verb;

use crate::route::Route;

pub fn routes() -> Vec<Route> {
    vec![
        Route::get("/user/new", Verb::CreateUser, create::show),
        Route::post("/user/new", Verb::CreateUser, create::submit),
        Route::get("/user/edit", Verb::UpdateUser, edit::show),
        Route::post("/user/edit", Verb::UpdateUser, edit::submit),
        Route::post("/user/folders", Verb::UpdateUser, edit::make_folders),
    ]
}
