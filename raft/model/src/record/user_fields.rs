//! The macro that generates `UserSpec`, `UserPatch` and their conversions from the field list in `user.rs`.

macro_rules! fields {
    ($($field:ident: $type:ty = $name:literal),+ $(,)?) => {
        /// The caller-supplied fields of a user, for creation and full replacement.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct UserSpec {
            $(pub $field: $type,)+
            pub rules: Rules,
        }

        /// A partial update that leaves absent fields unchanged. Apply merges it, so that concurrent changes of
        /// different fields do not undo each other.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct UserPatch {
            $(pub $field: Option<$type>,)+
            /// The rules to set or clear.
            pub rules: Vec<Rule>,
        }

        /// Sets every field, and those rules that `spec` has. It clears no rule.
        impl From<UserSpec> for UserPatch {
            fn from(spec: UserSpec) -> Self {
                let rules = spec.rules.all().into_iter().filter(Rule::is_set).collect();
                UserPatch { $($field: Some(spec.$field),)+ rules }
            }
        }

        impl User {
            /// Creates a user at log index `index`.
            pub fn create(username: Username, spec: UserSpec, account: AccountId, index: LogIndex, wall: WallTime) -> Self {
                User {
                    username,
                    incarnation: index,
                    revision: index,
                    credential_revision: index,
                    sessions_cut_through: 0,
                    cut_reason: None,
                    account,
                    created_at: wall.0,
                    updated_at: wall.0,
                    rules: spec.rules,
                    own: None,
                    $($field: spec.$field.into()),+
                }
            }

            /// Returns the values in force, which include those from the user's groups.
            pub fn effective(&self) -> UserSpec {
                UserSpec { $($field: <$type>::clone(&self.$field),)+ rules: self.rules.clone() }
            }

            /// Returns a copy of the user with the values of `spec` in force.
            pub(crate) fn with(&self, spec: UserSpec, account: AccountId) -> User {
                User { account, rules: spec.rules, $($field: spec.$field.into()),+, ..self.clone() }
            }
        }

        impl UserSpec {
            /// Returns all field names with their values, for `change::changes`.
            pub(crate) fn fields(&self) -> Fields {
                let mut fields = vec![$(($name, self.$field.shown())),+];
                fields.extend(self.rules.fields());
                for (name, value) in &mut fields {
                    if *name == "password" {
                        *value = change::secret(&self.password_hash);
                    }
                }
                fields
            }
        }

        impl UserPatch {
            /// Merges the fields that are present.
            pub fn apply(self, spec: &mut UserSpec) {
                $(if let Some(value) = self.$field {
                    spec.$field = value;
                })+
                spec.rules.extend(self.rules);
            }
        }
    };
}

pub(super) use fields;
