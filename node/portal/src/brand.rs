//! The operator's name, logo, colour and contact, and the assets that carry them.

mod accent;
mod logo;

use flotilla_html::{self as ui, Site};
use maud::{Html, html};

pub use self::accent::{Accent, NoColour};
pub use self::logo::{Logo, LogoError};

const WORKER: &str =
    concat!(include_str!("../assets/hash-wasm/sha256.umd.min.js"), "\n", include_str!("../assets/hash.js"));

pub struct Brand {
    pub(crate) title: String,
    contact: String,
    has_logo: bool,
    pub(crate) site: Site,
}

impl Brand {
    /// `contact` is the line that says whom to ask. It may be empty.
    pub fn new(title: String, contact: String, logo: Option<Logo>, accent: Option<Accent>) -> Brand {
        let colours = accent.map(Accent::styles).unwrap_or_default();
        let styles = [include_str!("../assets/portal.css"), &colours].concat();
        let mut site =
            Site::new("", "portal", &styles, include_str!("../assets/portal.js")).with_worker("hash.js", WORKER);

        let has_logo = logo.is_some();
        if let Some(logo) = logo {
            site = site.with_logo(logo.media_type, logo.content);
        }
        Brand { title, contact, has_logo, site }
    }

    /// Renders the logo and the name.
    pub(crate) fn heading(&self) -> Html {
        if !self.has_logo {
            return ui::brand(&self.title);
        }
        html! { div.brand { img src=(self.site.icon_address()) alt=""; span { (self.title) } } }
    }

    /// Renders the line that says whom to ask, if there is one.
    pub(crate) fn footer(&self) -> Html {
        html! { @if !self.contact.trim().is_empty() { footer.contact { (self.contact) } } }
    }
}
