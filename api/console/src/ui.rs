//! The small parts that pages are made of. The portal shares those from `flotilla_html`.

mod admin;
pub mod chart;
mod form;

pub use flotilla_html::*;

pub use self::admin::*;
pub use self::form::Form;
