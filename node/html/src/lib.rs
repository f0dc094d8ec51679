//! What the console and the portal share: the parts of pages, their styles, cookies, forms and protections.

mod cookies;
mod enrolment;
mod field;
mod fields;
mod icon;
mod parts;
mod security;
mod site;
mod values;

pub use self::cookies::{Cookies, SetCookie};
pub use self::enrolment::new_secret;
pub use self::field::{Field, hidden};
pub use self::fields::{CSRF, Fields};
pub use self::icon::Icon;
pub use self::parts::*;
pub use self::security::{is_same_origin, with_security_headers};
pub use self::site::Site;
pub use self::values::*;
