//! A site's style sheet, script and icon, which are served from memory, and the document that loads them.

use axum::body::Bytes;
use axum::response::{IntoResponse, Response};
use http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE};
use maud::{DOCTYPE, Html, html};
use sha2::{Digest, Sha256};

use crate::visible;

const SCRIPT_TYPE: &str = "text/javascript; charset=utf-8";
/// Somebody may open an SVG image in a tab of its own. Without the sandbox, its scripts could use the site's login there.
const ASSET_POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; img-src data:; font-src data:; sandbox";
/// A worker has the policy of its own script. So only a worker may compile WebAssembly, and no page.
const WORKER_POLICY: &str = "default-src 'none'; script-src 'wasm-unsafe-eval'";

pub struct Site {
    base: String,
    icon: Asset,
    styles: Asset,
    script: Asset,
    worker: Option<Asset>,
    /// A hash of all assets.
    version: String,
}

struct Asset {
    path: String,
    media_type: &'static str,
    policy: &'static str,
    content: Bytes,
}

impl Asset {
    fn new(base: &str, name: &str, media_type: &'static str, content: impl Into<Bytes>) -> Asset {
        Asset { path: format!("{base}/assets/{name}"), media_type, policy: ASSET_POLICY, content: content.into() }
    }
}

impl Site {
    /// Creates a site below the path `base`. Its styles follow the shared ones.
    pub fn new(base: &str, name: &str, styles: &str, script: &'static str) -> Site {
        let styles = [include_str!("../assets/base.css"), styles].concat();
        let site = Site {
            base: base.to_owned(),
            icon: Asset::new(base, "icon.svg", "image/svg+xml", include_str!("../assets/icon.svg")),
            styles: Asset::new(base, &format!("{name}.css"), "text/css; charset=utf-8", styles),
            script: Asset::new(base, &format!("{name}.js"), SCRIPT_TYPE, script),
            worker: None,
            version: String::new(),
        };
        site.with_new_version()
    }

    /// Replaces Flotilla's icon.
    pub fn with_logo(mut self, media_type: &'static str, content: Bytes) -> Site {
        self.icon = Asset::new(&self.base, "logo", media_type, content);
        self.with_new_version()
    }

    /// Adds the script of a web worker, beside the page's script.
    pub fn with_worker(mut self, name: &str, script: &'static str) -> Site {
        self.worker = Some(Asset { policy: WORKER_POLICY, ..Asset::new(&self.base, name, SCRIPT_TYPE, script) });
        self.with_new_version()
    }

    fn with_new_version(mut self) -> Site {
        let mut hash = Sha256::new();
        for asset in self.assets() {
            hash.update(&asset.content);
        }

        self.version = hex::encode(&hash.finalize()[..6]);
        self
    }

    fn assets(&self) -> impl Iterator<Item = &Asset> {
        [&self.icon, &self.styles, &self.script].into_iter().chain(&self.worker)
    }

    pub fn asset_paths(&self) -> impl Iterator<Item = &str> {
        self.assets().map(|asset| asset.path.as_str())
    }

    pub fn asset(&self, path: &str, query: Option<&str>) -> Option<Response> {
        let asset = self.assets().find(|asset| asset.path == path)?;
        // During an upgrade, the page may have come from a node with another version.
        let cache = if query == Some(&self.version) { "max-age=31536000, immutable" } else { "no-store" };

        let headers =
            [(CONTENT_TYPE, asset.media_type), (CACHE_CONTROL, cache), (CONTENT_SECURITY_POLICY, asset.policy)];
        Some((headers, asset.content.clone()).into_response())
    }

    pub fn icon_address(&self) -> String {
        self.address_of(&self.icon)
    }

    fn address_of(&self, asset: &Asset) -> String {
        format!("{}?{}", asset.path, self.version)
    }

    pub fn document(&self, title: &str, theme: Option<&str>, class: &str, body: Html) -> String {
        let document = html! {
            (DOCTYPE)
            html lang="en" data-theme=[theme] {
                head {
                    meta charset="utf-8";
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    title { (visible(title)) }
                    link rel="icon" href=(self.icon_address());
                    link rel="stylesheet" href=(self.address_of(&self.styles));
                    script type="module" src=(self.address_of(&self.script)) {}
                }
                body class=(class) { (body) }
            }
        };
        document.into_string()
    }
}
