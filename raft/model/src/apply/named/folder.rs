//! The rules for virtual folders (protocol rules 17.1 and 17.3).

use std::collections::BTreeSet;

use super::{RecordRules, display_name};
use crate::apply::{Scope, account, import, root, validate};
use crate::{FolderSpec, Name, NewSecret, NodeId, RecordKey, RecordKind, Refusal, Root, State};

impl RecordRules for FolderSpec {
    fn bounds(&self) -> Result<(), Refusal> {
        validate::text("mapped_path", &self.mapped_path, 0, 1_024)?;
        validate::text("description", &self.description, 0, validate::MAX_TEXT)?;
        match &self.root {
            Some(root) => {
                root.join(&self.subpath).map(drop).map_err(|error| validate::invalid("mapped_path", error.reason))
            }
            None if self.subpath.is_empty() && self.new_secret.is_none() => Ok(()),
            None => Err(validate::invalid("mapped_path", "it is on no storage")),
        }
    }

    fn take_secret(&mut self) -> NewSecret {
        self.new_secret.take()
    }

    fn location(&self) -> Option<&Root> {
        self.root.as_ref()
    }

    fn check_change(state: &State, name: &Name, after: Option<&Self>) -> Result<(), Refusal> {
        let before = state.record::<Self>(name).map(|row| &row.spec);
        let stays = |was: &Self| after.is_some_and(|is| (&is.root, &is.subpath) == (&was.root, &was.subpath));
        if before.is_some_and(|was| was.root.is_some() && !stays(was)) {
            check_unmounted(state, name)?;
        }
        after.map_or(Ok(()), |after| root::check_folder(state, before, after))
    }

    fn cascade(scope: &mut Scope<'_>, name: &Name, _before: &Self, after: Option<&Self>) {
        import::before_record_change(scope, &RecordKey::Folder(name.clone()), after.is_none());
    }

    fn changed(scope: &mut Scope<'_>, before: Option<&Self>, after: Option<&Self>) -> BTreeSet<NodeId> {
        let account = after.and_then(|folder| folder.root.as_ref()).map(|root| root::account(scope, root));
        let left = before.and_then(|folder| folder.root.as_ref());
        if let Some(root) = left.filter(|root| scope.state.indices.members_of(root).users == 0) {
            root::record_former_root(scope, root, None);
        }
        let mut nodes = account::folder_changed(scope, before, after);
        // A caller that repeats a change wants to know whether the earlier one binds by now.
        if let Some(row) = account.and_then(|account| scope.state.account(account)) {
            nodes.extend(scope.state.recalled_nodes(row));
        }
        nodes
    }
}

/// Refuses to move or delete a folder that a user may still have mounted.
fn check_unmounted(state: &State, name: &Name) -> Result<(), Refusal> {
    if let Some(by) = state.referrers(RecordKind::Folder, name).next() {
        return Err(Refusal::InUse { name: display_name(RecordKind::Folder, name.as_str()), by: by.to_string() });
    }
    let Some(update) = state.group_updates().next() else { return Ok(()) };
    let group = &update.group;
    Err(validate::invalid("folder", format_args!("a change of group {group} has not reached all members: try again")))
}

impl State {
    /// Checks that the folder `name` could be stored with these fields.
    pub fn check_folder(&self, name: &Name, spec: &FolderSpec) -> Result<(), Refusal> {
        spec.bounds()?;
        FolderSpec::check_change(self, name, Some(spec))
    }
}
