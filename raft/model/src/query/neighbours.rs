//! Finds the users whose places may overlap with a folder, without a walk over all users.

use std::iter::once;
use std::sync::Arc;

use super::places::undated_path;
use crate::merge::has_placeholder;
use crate::{Folder, RecordKind, Referrer, Root, State, User, Username};

type Users<'a> = Box<dyn Iterator<Item = &'a Arc<User>> + 'a>;

impl State {
    /// Returns every user with a place at, inside or around `root`. It may also return others, and repeat a user, so
    /// the caller looks at [`State::places_of`].
    pub fn users_near<'a>(&'a self, root: &'a Root) -> impl Iterator<Item = &'a Arc<User>> {
        let accounts = near(&self.indices.used_roots, root);
        let residents = accounts.flat_map(|account| self.users_of_account(*account));

        let names = near(&self.indices.folder_roots, root).flat_map(|folders| &folders.names);
        let folders = names.filter_map(|name| self.folders.get(name));
        residents.chain(folders.flat_map(|folder| self.users_of_folder(folder, root)))
    }

    fn users_of_folder<'a>(&'a self, folder: &'a Folder, root: &'a Root) -> Users<'a> {
        let referrers = self.referrers(RecordKind::Folder, &folder.name);
        let all = referrers.flat_map(move |referrer| self.users_through(referrer, folder, root)).flatten();
        self.narrowed(Box::new(all), folder, "", root)
    }

    fn users_through<'a>(&'a self, referrer: &'a Referrer, folder: &Folder, root: &Root) -> Vec<Users<'a>> {
        let mut found = Vec::<Users<'a>>::new();
        match referrer {
            Referrer::User(name) => found.push(Box::new(self.users.get(name).into_iter())),
            Referrer::Group(name) => {
                let mounts = self.groups.get(name).into_iter().flat_map(|group| &group.spec.virtual_folders);
                for mount in mounts.filter(|mount| mount.folder == folder.name) {
                    found.push(self.narrowed(Box::new(self.members_after(name, None)), folder, &mount.subpath, root));
                }
            }
            Referrer::Automation(name) => {
                let Some(spec) = self.automations.get(name).map(|row| &row.spec) else { return found };
                for to in spec.destinations().filter(|to| to.folder.as_ref() == Some(&folder.name)) {
                    found.push(self.narrowed(Box::new(self.users_selected_by(spec)), folder, &undated_path(to), root));
                }
            }
            Referrer::Admin(_) | Referrer::Folder(_) | Referrer::Role(_) => {}
        }
        found
    }

    /// Narrows `users` to those for whom `subpath` of the folder can overlap with `root`.
    fn narrowed<'a>(&'a self, users: Users<'a>, folder: &Folder, subpath: &str, root: &Root) -> Users<'a> {
        let Some(template) = folder.spec.location().and_then(|top| top.join(subpath).ok()) else { return users };

        for (pattern, name) in template.path().split_terminator('/').zip(root.path().split_terminator('/')) {
            if !has_placeholder(pattern) && pattern != name {
                return Box::new(std::iter::empty());
            }

            // Only one user's name fills the placeholder so that both paths agree.
            if let Some((prefix, suffix)) = pattern.split_once("%username%")
                && !has_placeholder(prefix)
                && !has_placeholder(suffix)
            {
                let username = name.strip_prefix(prefix).and_then(|rest| rest.strip_suffix(suffix));
                let user = username.and_then(|text| self.users.get(&Username::parse(text).ok()?));
                return Box::new(user.into_iter());
            }
        }
        users
    }
}

/// Returns the values of the roots at, around and inside `root`.
fn near<'a, V>(roots: &'a imbl::OrdMap<Root, V>, root: &'a Root) -> impl Iterator<Item = &'a V> {
    let around = once(root.clone()).chain(root.ancestors()).filter_map(|other| roots.get(&other));
    let inside = roots.range(root.first_inside()..).take_while(|(other, _)| root.contains(other));
    around.chain(inside.map(|(_, value)| value))
}
