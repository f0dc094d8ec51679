//! All that follows from the list of a user's fields in `user.rs`.

macro_rules! fields {
    ($($field:ident: $type:ty = $name:literal),+ $(,)?) => {
        /// What a caller says of a user: creation and full replacement. Server-made fields are absent.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub struct UserSpec {
            $(pub $field: $type),+
        }

        /// A partial change: absent fields stay. Merged in apply, so that two changes of different fields do not undo each other.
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
            /// A user as created at an index.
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

            /// What a caller may say of this user.
            pub fn spec(&self) -> UserSpec {
                UserSpec { $($field: self.$field.clone()),+ }
            }

            /// This user with all that a caller may say taken from `spec`.
            pub(crate) fn with(&self, spec: UserSpec, account: AccountId) -> User {
                User { account, $($field: spec.$field),+, ..self.clone() }
            }
        }

        impl UserSpec {
            /// All fields with their values, for `change::changes`.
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
