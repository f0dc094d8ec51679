//! Reads the values of a query string or a form.

use std::str::FromStr;

use flotilla_api::ApiError;
pub use flotilla_html::{CSRF, Fields};

/// The field that makes a repeated form take effect once.
pub const REQUEST_ID: &str = "request_id";

pub trait Parse {
    /// Parses a field with `parser`, after trimming it. An empty field gives `None`.
    fn parse<T>(&self, name: &str, parser: impl FnOnce(&str) -> Result<T, String>) -> Result<Option<T>, ApiError>;

    fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, ApiError> {
        self.parse(name, |text| text.parse().map_err(|_| "write a whole number, such as 2".to_owned()))
    }
}

impl Parse for Fields {
    fn parse<T>(&self, name: &str, parser: impl FnOnce(&str) -> Result<T, String>) -> Result<Option<T>, ApiError> {
        let text = Some(self.get(name).trim()).filter(|text| !text.is_empty());
        text.map(parser).transpose().map_err(|why| ApiError::field(name, why))
    }
}
