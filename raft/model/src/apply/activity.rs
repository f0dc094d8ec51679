//! Records when each user last logged in and uploaded, and which keys it used.

use std::collections::BTreeSet;

use super::Scope;
use crate::event::Detail;
use crate::{Activity, FileEvent, FileStatus, FileVerb, KeyFingerprint, Session, User, method_of_key};

/// Records a login, and returns the details for its event.
pub(super) fn logged_in(scope: &mut Scope<'_>, user: &User, session: &Session) -> Vec<Detail> {
    if !scope.has_full_history() {
        return Vec::new();
    }
    let suffix = session.method.split_once(':').map(|(_, suffix)| suffix);
    let first_step = suffix.map_or_else(|| session.method.clone(), |suffix| format!("publickey:{suffix}"));
    let line = user.public_keys.iter().find(|line| method_of_key(line) == first_step);
    let key = line.and_then(|line| KeyFingerprint::of(line));
    let mut activity = Activity { last_login: scope.wall.0, ..scope.state.activity(&user.username) };
    activity.keys.extend(key.map(|key| (key, scope.wall.0)));
    if session.link().is_none() {
        scope.put(activity);
    }
    let key = key.or(crate::CertificateId::in_method(&session.method).map(|id| id.key));
    [Detail::Method(session.login_method().to_owned())].into_iter().chain(key.map(Detail::Key)).collect()
}

/// Records the time of a file operation if it is a successful upload.
pub(super) fn file_used(scope: &mut Scope<'_>, event: &FileEvent) {
    let is_upload = (event.verb, event.status) == (FileVerb::Upload, FileStatus::Ok);
    let is_same_user =
        |user: &User| scope.state.session(event.session).is_none_or(|row| row.incarnation == user.incarnation);
    if is_upload && scope.state.user(&event.username).is_some_and(|user| is_same_user(user)) {
        let activity = scope.state.activity(&event.username);
        if activity.last_upload != scope.wall.0 {
            scope.put(Activity { last_upload: scope.wall.0, ..activity });
        }
    }
}

/// Forgets the use of removed keys, and returns the event details that name the added and removed keys.
pub(super) fn keys_changed(scope: &mut Scope<'_>, before: &User, after: &User) -> Vec<Detail> {
    if before.public_keys == after.public_keys {
        return Vec::new();
    }
    let [old, new] = [before, after]
        .map(|user| BTreeSet::from_iter(user.public_keys.iter().filter_map(|line| KeyFingerprint::of(line))));
    let mut activity = scope.state.activity(&after.username);
    if !activity.keys.is_empty() {
        activity.keys.retain(|key, _| new.contains(key));
        scope.put(activity);
    }
    let added = new.difference(&old).copied().map(Detail::KeyAdded);
    added.chain(old.difference(&new).copied().map(Detail::KeyRemoved)).collect()
}
