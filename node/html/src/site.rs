//! A site's style sheet, script and icon, which are served from the binary, and the document that loads them.

use axum::response::{IntoResponse, Response};
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use maud::{DOCTYPE, Markup, html};
use sha2::{Digest, Sha256};

use crate::visible;

pub struct Site {
    /// The path, media type and content of each asset.
    assets: [(String, &'static str, String); 3],
    /// A hash of all assets.
    version: String,
}

impl Site {
    /// Creates a site below the path `base`. Its styles follow the shared ones.
    pub fn new(base: &str, name: &str, styles: &str, script: &str) -> Site {
        let styles = [include_str!("../assets/base.css"), styles].concat();
        let assets = [
            (format!("{base}/assets/icon.svg"), "image/svg+xml", include_str!("../assets/icon.svg").into()),
            (format!("{base}/assets/{name}.css"), "text/css; charset=utf-8", styles),
            (format!("{base}/assets/{name}.js"), "text/javascript; charset=utf-8", script.into()),
        ];
        let all = assets.each_ref().map(|(.., content)| content.as_str()).concat();
        Site { version: hex::encode(&Sha256::digest(all)[..6]), assets }
    }

    pub fn asset_paths(&self) -> [&str; 3] {
        self.assets.each_ref().map(|(path, ..)| path.as_str())
    }

    pub fn asset(&'static self, path: &str, query: Option<&str>) -> Option<Response> {
        let (_, media_type, content) = self.assets.iter().find(|(known, ..)| known == path)?;
        // During an upgrade, the page may have come from a node with another version.
        let cache = if query == Some(&self.version) { "max-age=31536000, immutable" } else { "no-store" };
        Some(([(CONTENT_TYPE, *media_type), (CACHE_CONTROL, cache)], content.as_str()).into_response())
    }

    pub fn document(&self, title: &str, theme: Option<&str>, class: &str, body: Markup) -> String {
        let [icon, styles, script] = self.asset_paths().map(|path| format!("{path}?{}", self.version));
        let document = html! {
            (DOCTYPE)
            html lang="en" data-theme=[theme] {
                head {
                    meta charset="utf-8";
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    title { (visible(title)) }
                    link rel="icon" href=(icon);
                    link rel="stylesheet" href=(styles);
                    script type="module" src=(script) {}
                }
                body class=(class) { (body) }
            }
        };
        document.into_string()
    }
}
