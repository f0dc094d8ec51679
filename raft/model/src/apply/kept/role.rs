//! The rules for roles.

use super::Rules;
use crate::apply::validate;
use crate::{Refusal, RoleSpec};

impl Rules for RoleSpec {
    fn bounds(&self) -> Result<(), Refusal> {
        validate::text("description", &self.description, 0, validate::MAX_TEXT)
    }
}
