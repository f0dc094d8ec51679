//! Serves the style sheet, the script and the icon from the binary.

use std::sync::LazyLock;

use axum::Router;
use axum::extract::RawQuery;
use axum::routing::get;
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use sha2::{Digest, Sha256};

use crate::{BASE, Console};

/// The name, media type and content of each asset.
const ASSETS: [(&str, &str, &str); 3] = [
    ("console.css", "text/css; charset=utf-8", include_str!("../assets/console.css")),
    ("console.js", "text/javascript; charset=utf-8", include_str!("../assets/console.js")),
    ("icon.svg", "image/svg+xml", include_str!("../assets/icon.svg")),
];

/// A hash of all assets.
static VERSION: LazyLock<String> =
    LazyLock::new(|| hex::encode(&Sha256::digest(ASSETS.map(|(.., content)| content).concat())[..6]));

/// Returns the address of an asset. It changes with the content.
pub fn url(name: &str) -> String {
    format!("{BASE}/assets/{name}?{}", *VERSION)
}

pub fn routes() -> Router<Console> {
    ASSETS.into_iter().fold(Router::new(), |router, (name, media_type, content)| {
        let serve = move |RawQuery(version): RawQuery| async move {
            // During an upgrade, the page may have come from a node with another version.
            let cache = if version.as_ref() == Some(&VERSION) { "max-age=31536000, immutable" } else { "no-store" };
            ([(CONTENT_TYPE, media_type), (CACHE_CONTROL, cache)], content)
        };
        router.route(&format!("{BASE}/assets/{name}"), get(serve))
    })
}
