//! Queries on import sources and imported users.

use std::ops::Bound;
use std::sync::Arc;

use crate::{FollowedSource, ImportFailure, Name, Origin, Source, State, Status, Suspension, Username, WallTime};

impl State {
    pub fn source(&self, name: &Name) -> Option<&Arc<Source>> {
        self.sources.get(name)
    }
    pub fn sources(&self) -> impl Iterator<Item = &Arc<Source>> {
        self.sources.rows()
    }
    pub fn import_failure(&self, source: &Name) -> Option<&Arc<ImportFailure>> {
        self.import_failures.get(source)
    }
    pub fn import_failures(&self) -> impl Iterator<Item = &Arc<ImportFailure>> {
        self.import_failures.rows()
    }
    pub fn followed_source(&self, source: &Name) -> Option<&Arc<FollowedSource>> {
        self.followed_sources.get(source)
    }

    /// Returns the columns that a source's last round has read. They no longer count once it has no users.
    pub fn source_columns(&self, source: &Name) -> Option<&Arc<crate::SourceColumns>> {
        self.source_columns.get(source).filter(|_| self.imported_count(source) > 0)
    }

    /// Returns whether an import has followed the source, and its next round is overdue.
    pub fn import_has_stopped(&self, source: &Name, now: WallTime) -> bool {
        self.followed_source(source).is_some_and(|row| row.due_at < now.0)
    }

    pub fn suspension(&self, username: &Username) -> Option<&Arc<Suspension>> {
        self.suspensions.get(username)
    }

    /// Returns the suspensions that keep out users who are otherwise enabled.
    pub fn suspended_users(&self) -> impl Iterator<Item = &Arc<Suspension>> {
        self.suspensions.rows().filter(move |row| {
            let own = self.user(&row.username).and_then(|user| user.own.as_ref());
            row.locks_out && own.is_some_and(|own| own.spec.status == Status::Enabled)
        })
    }

    pub fn origin(&self, username: &Username) -> Option<&Arc<Origin>> {
        self.origins.get(username)
    }
    /// Returns the [`Origin`] record of every imported user in order of user name, starting after `after` if given.
    pub fn origins_after<'a>(&'a self, after: Option<&Username>) -> impl Iterator<Item = &'a Arc<Origin>> + use<'a> {
        self.origins.range((after.cloned().map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded))
    }
    /// Counts the users imported from a source, including those deleted manually since.
    pub fn imported_count(&self, source: &Name) -> u32 {
        self.indices.source_users.get(source).copied().unwrap_or_default()
    }

    /// Counts the other records imported from a source. This takes time in proportion to those of all sources.
    pub fn imported_record_count(&self, source: &Name) -> usize {
        self.record_origins.rows().filter(|origin| origin.source == *source).count()
    }

    /// Returns the last import of each record other than a user, in order, starting after `after` if given.
    pub fn record_origins_after(
        &self,
        after: Option<crate::RecordKey>,
    ) -> impl Iterator<Item = &Arc<crate::RecordOrigin>> {
        self.record_origins.range((after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded))
    }

    /// Returns whether the source's last run created or changed this record.
    pub fn has_written_record(&self, source: &Source, key: &crate::RecordKey) -> bool {
        self.record_origins.get(key).is_some_and(|origin| origin.run == source.run && origin.source == source.name)
    }

    /// Returns whether the directory with the source's name has added the user, and left its later changes to imports.
    pub fn awaits_import(&self, source: &Name, user: &crate::User) -> bool {
        let is_imported = self.origin(&user.username).is_some_and(|origin| origin.revision == user.revision);
        let is_added = user.rules.checked_by.is_empty() && self.given_by(user) == Some(source.as_str());
        !is_imported && is_added && !self.closed_by(user).has_admin_or_tenant()
    }

    pub fn awaiting_import<'a>(&'a self, source: &'a Name) -> impl Iterator<Item = &'a Arc<crate::User>> {
        let added = self.directory_users.rows().filter(move |row| row.directory == source.as_str());
        let users = added.filter_map(|row| self.user(&row.username)).filter(|user| user.rules.checked_by.is_empty());
        users.filter(|user| self.awaits_import(source, user) || self.may_take_over(source, user))
    }

    pub(crate) fn has_imported(&self, source: &Name) -> bool {
        self.imported_count(source) > 0 || self.record_origins.rows().any(|origin| origin.source == *source)
    }

    /// Returns whether the source's last run created or changed this user.
    pub fn has_written(&self, source: &Source, username: &Username) -> bool {
        self.origin(username).is_some_and(|origin| origin.run == source.run && origin.source == source.name)
    }

    /// Returns the source whose import has created this user but still hides it, if there is one.
    pub(crate) fn hidden_by(&self, username: &Username) -> Option<&Arc<Source>> {
        let origin = self.origin(username)?;
        self.source(&origin.source).filter(|source| source.counts.hidden > 0 && source.run == origin.run)
    }

    pub(super) fn hidden_count(&self) -> usize {
        self.sources().map(|source| source.counts.hidden as usize).sum()
    }
}
