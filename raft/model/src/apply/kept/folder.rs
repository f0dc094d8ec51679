//! The rules for folders.

use super::Rules;
use crate::apply::validate;
use crate::{FolderSpec, Refusal};

impl Rules for FolderSpec {
    fn bounds(&self) -> Result<(), Refusal> {
        validate::text("mapped_path", &self.mapped_path, 0, 1_024)?;
        validate::text("description", &self.description, 0, validate::MAX_TEXT)
    }
}
