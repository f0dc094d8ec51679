//! The small parts that pages are made of. `assets/console.css` styles them.

pub mod chart;
mod form;
mod icon;
mod parts;
mod values;

pub use self::form::{Field, Form, hidden};
pub use self::icon::Icon;
pub use self::parts::*;
pub use self::values::*;
