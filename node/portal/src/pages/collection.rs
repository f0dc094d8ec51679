//! Tells a partner that an automation collects a folder's files. It says nothing of the automation's name or target.

use std::collections::BTreeSet;
use std::sync::Arc;

use flotilla_html as ui;
use flotilla_model::{Automation, AutomationSpec, Trigger, User};
use flotilla_session::{DirEntry, FileKind, Session, VPath};
use http::StatusCode;
use maud::{Html, html};

use crate::call::Call;
use crate::failure::Failure;

/// The automations that move away files which arrive in one folder of a user.
pub(super) struct Collection {
    folder: VPath,
    automations: Vec<Arc<Automation>>,
}

impl Collection {
    pub fn of(call: &Call, user: &User, folder: &VPath) -> Collection {
        // These two checks take the path of a file, but look only at its folder.
        let file = folder.join(b"file").absolute();
        let collects = |spec: &AutomationSpec| {
            let watches_folder = spec.below(&file).is_some() && !spec.is_in_own_target(&user.username, &file);
            let moves_arrivals = spec.trigger == Trigger::Arrival && spec.move_to.is_some() && !spec.is_disabled;
            watches_folder && moves_arrivals && spec.selects(user)
        };

        let automations =
            call.core().state().automations_near(user).filter(|row| collects(&row.spec)).cloned().collect();
        Collection { folder: folder.clone(), automations }
    }

    /// Returns whether one of the listed entries is a file that will be collected.
    pub fn awaits_any(&self, entries: &[DirEntry]) -> bool {
        entries.iter().any(|entry| entry.stat.kind == FileKind::File && self.takes(&entry.name, entry.stat.size))
    }

    fn takes(&self, name: &[u8], size: u64) -> bool {
        let path = self.folder.join(name).absolute();
        self.specs().any(|spec| size >= spec.min_size && spec.path_mismatch(&path).is_none())
    }

    fn specs(&self) -> impl Iterator<Item = &AutomationSpec> {
        self.automations.iter().map(|row| &row.spec)
    }

    /// Renders the sentences that say which files are collected, if any are.
    pub fn note(&self) -> Html {
        html! { @if !self.automations.is_empty() {
            (self.subject()) " are collected from this folder. Your " a href="/receipts" { "receipts" }
            " then show them as delivered. "
        } }
    }

    /// Names the patterns, so that a partner sees why a file with another name stays.
    fn subject(&self) -> Html {
        if self.specs().any(|spec| spec.names.is_empty()) {
            return html! { "Files" };
        }

        let patterns = BTreeSet::from_iter(self.specs().flat_map(|spec| &spec.names));
        if patterns.iter().any(|pattern| pattern.starts_with('!')) {
            return html! { "Some files" };
        }
        html! { "Files named " @for (at, pattern) in patterns.iter().enumerate() { @if at > 0 { " or " } (ui::code(pattern)) } }
    }
}

/// Explains a missing file to a person who has clicked on it just after its collection.
pub(crate) fn explain(call: &Call, session: &Session, file: &VPath, mut failure: Failure) -> Failure {
    if failure.status != StatusCode::NOT_FOUND || !call.wants_page() {
        return failure;
    }

    let user = call.core().state().user(session.username()).cloned();
    if user.is_some_and(|user| Collection::of(call, &user, &file.parent()).takes(file.name(), u64::MAX)) {
        failure.text =
            "the file is not here. Files are collected from this folder, and your receipts show which".into();
    }
    failure
}
