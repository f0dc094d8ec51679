//! The rules for folders.

use super::RecordRules;
use crate::apply::validate;
use crate::{FolderSpec, Refusal};

impl RecordRules for FolderSpec {
    fn bounds(&self) -> Result<(), Refusal> {
        validate::text("mapped_path", &self.mapped_path, 0, 1_024)?;
        validate::text("description", &self.description, 0, validate::MAX_TEXT)
    }
}
