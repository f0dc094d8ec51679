//! The rules for admins. Disabling or deleting an admin, or changing its password, revokes its login tokens.

use super::RecordRules;
use crate::apply::login::totp;
use crate::apply::{Scope, personal_tokens, tokens, validate};
use crate::level::ENDS_API_KEYS;
use crate::{AdminSpec, Name, Refusal, Role, Status};

impl RecordRules for AdminSpec {
    fn bounds(&self) -> Result<(), Refusal> {
        validate::password(self.password_hash.as_deref())?;
        validate::list("permissions", &self.permissions, 32, 64)?;
        if self.role.is_some() && self.permissions.iter().any(|held| held == "*") {
            return Err(validate::invalid("permissions", "an admin with a role cannot hold \"*\""));
        }
        validate::list("filters.allow_list", &self.allow_list, validate::MAX_LIST, 64)?;
        validate::descriptions(&self.email, &self.description, &self.additional_info)
    }

    fn check_references(&self, scope: &Scope<'_>) -> Result<(), Refusal> {
        let missing = self.role.as_ref().filter(|role| scope.get::<Role>(role).is_none());
        missing.map_or(Ok(()), |role| Err(validate::invalid("role", format_args!("role {role} does not exist"))))
    }

    fn replacing(self, before: &Self) -> Self {
        let password_hash = self.password_hash.or_else(|| before.password_hash.clone());
        AdminSpec { password_hash, ..self }
    }

    fn cascade(scope: &mut Scope<'_>, name: &Name, before: &Self, after: Option<&Self>) {
        // Only an admin with all permissions makes tokens, so they may hold rights that a lesser one lacks.
        let makes_tokens = |admin: &Self| admin.status == Status::Enabled && admin.permissions.contains(&"*".into());
        if !after.is_some_and(makes_tokens) {
            personal_tokens::end_with_admin(scope, name);
        }

        let refuses_keys = before.allow_api_key_auth && after.is_some_and(|after| !after.allow_api_key_auth);
        if refuses_keys && scope.state.feature_level() >= ENDS_API_KEYS {
            tokens::remove_keys(scope, name);
        }

        match after {
            None => {
                tokens::remove_all(scope, name);
                totp::store(scope, &crate::TotpOwner::Admin(name.clone()), None);
            }
            Some(after) if after.status == Status::Disabled || after.password_hash != before.password_hash => {
                tokens::remove_logins(scope, name);
            }
            Some(_) => {}
        }
    }
}
