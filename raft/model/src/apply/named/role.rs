//! The rules for roles.

use super::RecordRules;
use crate::apply::validate;
use crate::{Refusal, RoleSpec};

impl RecordRules for RoleSpec {
    fn bounds(&self) -> Result<(), Refusal> {
        validate::text("description", &self.description, 0, validate::MAX_TEXT)
    }
}
