//! Serves the style sheet, the script and the icon.

use std::sync::LazyLock;

use axum::Router;
use axum::extract::RawQuery;
use axum::routing::get;
use flotilla_html::Site;

use crate::{BASE, Console};

pub static SITE: LazyLock<Site> = LazyLock::new(|| {
    Site::new(BASE, "console", include_str!("../assets/console.css"), include_str!("../assets/console.js"))
});

pub fn routes() -> Router<Console> {
    SITE.asset_paths().fold(Router::new(), |router, path| {
        let serve =
            move |RawQuery(query): RawQuery| async move { SITE.asset(path, query.as_deref()).unwrap_or_default() };
        router.route(path, get(serve))
    })
}
