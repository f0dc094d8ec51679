//! Remembers the source's values when somebody edits an imported user, and finds the fields that are held since.

use crate::apply::Scope;
use crate::level::MERGES_IMPORTS;
use crate::record::session::key_text;
use crate::{
    ByField, Followed, ImportedValues, Marks, Name, Origin, SealedSecret, State, User, UserMarks, UserSpec, Username,
};

/// Stores the values of a user who is about to change, if they are still those of the last import.
pub(in crate::apply) fn before_edit(scope: &mut Scope<'_>, user: &User) {
    mark_edit(scope, user, |_| {});

    let is_in_step = scope.state.origin(&user.username).is_some_and(|origin| origin.revision == user.revision);
    let is_stored = scope.state.imported_values.get(&user.username).is_some();
    if is_in_step && !is_stored && scope.state.feature_level() >= MERGES_IMPORTS {
        let given = UserSpec { password_hash: None, ..user.spec() };
        scope.put(ImportedValues { username: user.username.clone(), given });
    }
}

/// Stores the marks of an imported user who is about to change. Its later revisions would no longer show them.
pub(in crate::apply) fn mark_edit(scope: &mut Scope<'_>, user: &User, edit: impl FnOnce(&mut Marks)) {
    if !scope.state.has_field_writers() || scope.state.source_of(user).is_none() {
        return;
    }

    let mut marks = scope.state.marks(user);
    edit(&mut marks);
    scope.beside_budget(|scope| scope.put(UserMarks { username: user.username.clone(), marks }));
}

impl State {
    /// Returns whether the source has imported this very user, and not an earlier one of the same name.
    pub fn follows_source(&self, source: &Name, username: &Username) -> bool {
        let Some((user, origin)) = self.user(username).zip(self.origin(username)) else { return false };
        let is_same = self.imported_values.get(username).is_some()
            || user.incarnation == origin.created
            || user.incarnation <= origin.revision;
        origin.source == *source && is_same
    }

    /// Returns the source that has imported this very user.
    pub fn source_of(&self, user: &User) -> Option<&Name> {
        self.origin_of(user).map(|origin| &origin.source)
    }

    pub(super) fn origin_of(&self, user: &User) -> Option<&Origin> {
        let origin = self.origin(&user.username)?;
        self.follows_source(&origin.source, &user.username).then_some(origin)
    }

    /// Returns whether the lookup of `source` has created a user, and no round has stored it yet.
    pub fn is_looked_up(&self, source: &Name, user: &User) -> bool {
        user.rules.checked_by.is_empty() && self.creator(user) == Some(source.as_str())
    }

    /// Returns an imported user's values without the edits of admins, as far as those are known.
    pub fn imported_spec(&self, user: &User) -> UserSpec {
        self.imported_values.get(&user.username).map_or_else(|| user.spec(), |row| row.given.clone())
    }

    /// Returns what the user's import has last said, if it has one and that is known.
    pub(crate) fn last_row(&self, user: &User) -> Option<UserSpec> {
        if let Some(row) = self.imported_values.get(&user.username) {
            return Some(row.given.clone());
        }
        self.origin(&user.username).filter(|origin| origin.revision == user.revision).map(|_| user.spec())
    }

    /// Like [`Self::last_row`], also for the row that a lookup has read.
    pub fn last_row_of(&self, source: &Name, user: &User) -> Option<UserSpec> {
        if self.follows_source(source, &user.username) {
            return self.last_row(user);
        }

        let answer = self.directory_users.get(&user.username)?;
        self.is_looked_up(source, user).then(|| answer.given.clone())
    }

    pub fn marks(&self, user: &User) -> Marks {
        if let Some(row) = self.user_marks.get(&user.username) {
            return row.marks.clone();
        }

        let Some(origin) = self.origin_of(user) else {
            let given = self.directory_users.get(&user.username).and_then(|row| row.given.password_hash.as_ref());
            return Marks { has_own_password: user.password_hash.as_ref() != given, ..Marks::default() };
        };
        if origin.revision == user.revision {
            return Marks::default();
        }

        // An earlier feature level has not recorded what an edit changed. Each later change of a secret may be one.
        let imported_at = origin.revision.max(origin.created);
        let has_password = origin.password.is_some() || user.password_hash.is_some();
        let store = self.secret(&SealedSecret::name_for(&user.username));
        Marks {
            has_own_password: has_password && user.own_credential_revision() > imported_at,
            has_own_store: store.is_some_and(|secret| secret.revision > imported_at),
            ..Marks::default()
        }
    }

    /// Returns whether a row decides about this field, so that another value in it is held.
    /// That also holds for what a directory has written beside the row, because the directory no longer writes it.
    pub(super) fn is_rows_field(&self, source: &Name, user: &User, field: &str) -> bool {
        if self.maps(source, field) {
            return true;
        }

        let is_of_server = self.is_of_server(user);
        match field {
            _ if user.rules.checked_by.is_empty() => false,
            "groups" if is_of_server => !self.leftovers(user).groups.is_empty(),
            "public_keys" if is_of_server => !self.leftovers(user).keys.is_empty(),
            // An unmapped home stays in any case, because the files are there.
            _ => !is_of_server && field != "home_dir" && self.last_answer(user).is_some(),
        }
    }

    /// Returns whether an imported user has any value that its last row has not given.
    pub(super) fn has_others_values(&self, user: &User) -> bool {
        let Marks { has_own_password, has_own_store, .. } = self.marks(user);
        let last = UserSpec { password_hash: user.password_hash.clone(), ..self.imported_spec(user) };
        has_own_password || has_own_store || !user.spec().differing(&last).is_empty()
    }

    /// Returns the fields of its source in which a user keeps another party's value.
    pub fn held_fields(&self, source: &Name, user: &User) -> Vec<&'static str> {
        let Some(last) = self.last_row_of(source, user) else { return Vec::new() };
        let marks = self.marks(user);

        let mut fields = user.spec().differing(&UserSpec { password_hash: user.password_hash.clone(), ..last });
        if marks.has_own_password {
            fields.push("password");
        }
        if marks.has_own_store && !fields.contains(&"home_dir") {
            fields.push("home_dir");
        }

        fields.retain(|field| self.is_rows_field(source, user, field));
        fields
    }
}

/// Returns whether the source has taken a credential away, and whether a held credential still opens the account.
/// Whoever had the first one may have set the second.
pub(in crate::apply) fn may_outlast_credential(last: &UserSpec, followed: &Followed<UserSpec>) -> (bool, bool) {
    let Followed { values, given, held, .. } = followed;
    let has_other_key = |one: &UserSpec| one.public_keys.iter().any(|line| !has_key(&given.public_keys, line));

    let loses_password = last.password_hash.is_some() && last.password_hash != given.password_hash;
    let holds_password = held.contains(&"password") && values.password_hash.is_some();
    let holds_key = held.contains(&"public_keys") && has_other_key(values);
    (loses_password || has_other_key(last), holds_password || holds_key)
}

/// Returns whether a key is among `lines`, whatever its comment is.
pub(in crate::apply) fn has_key(lines: &[String], line: &str) -> bool {
    lines.iter().any(|other| key_text(other) == key_text(line))
}
