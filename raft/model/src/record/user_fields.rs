//! The macro that generates `UserSpec`, `UserPatch` and their conversions from the field list in `user.rs`.

macro_rules! fields {
    ($($field:ident: $type:ty = $name:literal),+ $(,)?) => {
        /// The caller-supplied fields of a user, for creation and full replacement.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub struct UserSpec {
            $(pub $field: $type),+
        }

        /// A partial update that leaves absent fields unchanged. Apply merges it, so that concurrent changes of
        /// different fields do not undo each other.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        pub struct UserPatch {
            $(pub $field: Option<$type>),+
        }

        impl From<UserSpec> for UserPatch {
            fn from(spec: UserSpec) -> Self {
                UserPatch { $($field: Some(spec.$field)),+ }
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
                    $($field: spec.$field),+
                }
            }

            /// Returns the user's caller-supplied fields.
            pub fn spec(&self) -> UserSpec {
                UserSpec { $($field: self.$field.clone()),+ }
            }

            /// Returns a copy of the user with the caller-supplied fields of `spec`.
            pub(crate) fn with(&self, spec: UserSpec, account: AccountId) -> User {
                User { account, $($field: spec.$field),+, ..self.clone() }
            }
        }

        impl UserSpec {
            /// Returns all field names with their values, for `change::changes`.
            pub(crate) fn fields(&self) -> Fields {
                let mut fields = vec![$(($name, self.$field.shown())),+];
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
            }
        }
    };
}

pub(super) use fields;
