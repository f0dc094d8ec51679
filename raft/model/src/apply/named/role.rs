//! The rules for roles.

use super::RecordRules;
use crate::apply::validate;
use crate::{PORTAL_WORDS, Refusal, RoleSpec};

impl RecordRules for RoleSpec {
    fn bounds(&self) -> Result<(), Refusal> {
        validate::list("may_grant_portal", &self.may_grant_portal, PORTAL_WORDS.len(), 64)?;
        validate::text("description", &self.description, 0, validate::MAX_TEXT)
    }
}
