//! Lists the places on the storages that a user reads or fills (protocol rule 21.6).

use std::collections::BTreeSet;

use crate::merge::has_placeholder;
use crate::{Automation, Destination, Mount, Name, Permission, Root, State, User, rights};

/// A folder, with its subfolders, as it concerns one user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    pub root: Root,
    /// What the user may do to the files that are there. It is empty if the user can only add files.
    pub rights: BTreeSet<Permission>,
    /// Whether the user's retention runs there. Its events name the files.
    pub has_retention: bool,
    /// Whether files of the user, or files for the user alone, lie there.
    pub has_own_files: bool,
    /// Whether it is a part of a virtual folder that goes by the user's name.
    pub goes_by_name: bool,
    /// The automation that delivers the user's files there.
    pub filled_by: Option<Name>,
}

impl Place {
    /// Returns whether the user can read, change or learn of the files that others have put there.
    pub fn shows_files(&self) -> bool {
        !self.rights.is_empty() || self.has_retention
    }

    /// Returns whether this place shows all that `other` shows.
    pub fn shows_all_of(&self, other: &Place) -> bool {
        let allows = |right: &Permission| self.rights.contains(&Permission::Any) || self.rights.contains(right);
        let shows_names = self.has_retention || allows(&Permission::List);
        self.holds(&other.root) && other.rights.iter().all(allows) && (shows_names || !other.has_retention)
    }

    /// Returns whether this place has all files of the user that `other` has. An automation brings files from
    /// elsewhere, so its target is new even within a folder that the user can fill itself.
    pub fn has_all_files_of(&self, other: &Place) -> bool {
        let has_same_source = other.filled_by.is_none() || other.filled_by == self.filled_by;
        self.has_own_files && has_same_source && self.holds(&other.root)
    }

    pub fn holds(&self, root: &Root) -> bool {
        self.root == *root || self.root.contains(root)
    }

    pub fn overlaps(&self, root: &Root) -> bool {
        self.holds(root) || root.contains(&self.root)
    }
}

impl State {
    /// Returns the user's home, its mounts, and the folders to which automations deliver its files.
    pub fn places_of(&self, user: &User) -> Vec<Place> {
        let mut places = vec![home_of(user)];

        for mount in &user.rules.mounts {
            places.extend(self.mounted_place(user, mount));
        }

        for automation in self.automations_near(user) {
            places.extend(self.targets_of(user, automation));
        }
        places
    }

    /// Returns the folders to which an automation delivers the user's files while it is enabled.
    pub fn targets_of(&self, user: &User, automation: &Automation) -> Vec<Place> {
        if !automation.spec.selects(user) {
            return Vec::new();
        }

        let targets = automation.spec.destinations().filter_map(|to| self.delivery_place(user, to));
        targets.map(|place| Place { filled_by: Some(automation.name.clone()), ..place }).collect()
    }

    fn mounted_place(&self, user: &User, mount: &Mount) -> Option<Place> {
        let folder = &self.folders.get(&mount.folder)?.spec;
        let is_part = has_placeholder(&folder.subpath) || !mount.subpath.is_empty();

        let mut rights = rights_from(user, &mount.virtual_path);
        if mount.read_only && rights.remove(&Permission::Any) {
            rights.extend([Permission::List, Permission::Download]);
        }

        Some(Place {
            root: self.mounted_root(user, mount)?,
            rights,
            has_retention: has_retention_in(user, Some(mount)),
            has_own_files: !mount.read_only || is_part,
            goes_by_name: folder.subpath.contains("%username%") || mount.subpath.contains(user.username.as_str()),
            filled_by: None,
        })
    }

    fn delivery_place(&self, user: &User, to: &Destination) -> Option<Place> {
        let subpath = undated_path(to).replace("%username%", user.username.as_str());
        let place = match &to.folder {
            Some(folder) => self.mounted_place(user, &Mount { subpath, ..Mount::new(folder.clone(), "/") })?,
            None => self.place_in_view(user, &subpath)?,
        };

        Some(Place { rights: BTreeSet::new(), has_retention: false, ..place })
    }

    /// Returns the folder at a relative path of the user's view, unless it lies in a read-only mount.
    fn place_in_view(&self, user: &User, path: &str) -> Option<Place> {
        let absolute = format!("/{path}");
        let Some((mount, within)) = user.rules.mount_of(absolute.as_bytes()) else {
            return Some(Place { root: user.home.join(path).ok()?, ..home_of(user) });
        };
        if mount.read_only {
            return None;
        }

        let subpath = format!("{}/{}", mount.subpath, str::from_utf8(within).ok()?);
        self.mounted_place(user, &Mount { subpath: subpath.trim_matches('/').to_owned(), ..mount.clone() })
    }

    /// Returns whether the log says that an earlier user may have left files in a place that is new to `user`.
    pub fn may_have_leftovers(&self, user: &User, place: &Place) -> bool {
        let homes = &self.history.homes;
        let had_namesake = place.goes_by_name && self.reserved_names.get(&user.username).is_some();
        if had_namesake || homes.get(&place.root).is_some() || homes.inside(&place.root).next().is_some() {
            return true;
        }

        // A back office's former home may lie around all others, so only that of another role counts.
        self.former_role_near(&place.root).flatten().is_some_and(|role| Some(role) != user.role.as_ref())
    }

    /// Returns the role of a user who has left a home or a folder at, inside or around `root`.
    pub fn former_role_near(&self, root: &Root) -> Option<Option<&Name>> {
        let homes = &self.history.homes;
        let inside = homes.inside(root).next().map(|row| row.root.clone());

        let mut near = [root.clone()].into_iter().chain(inside).chain(root.ancestors());
        near.find_map(|root| homes.get(&root)).map(|row| row.role.as_ref())
    }
}

fn home_of(user: &User) -> Place {
    Place {
        root: user.home.clone(),
        rights: rights_from(user, "/"),
        has_retention: has_retention_in(user, None),
        has_own_files: true,
        goes_by_name: false,
        filled_by: None,
    }
}

/// Returns the relative path of the folder that holds a destination on all days.
pub(crate) fn undated_path(to: &Destination) -> String {
    let names = to.path.split('/').filter(|name| !name.is_empty());
    Vec::from_iter(names.take_while(|name| !name.contains("%date%"))).join("/")
}

/// Returns the rights to existing files that the user has at `path`, or anywhere below it.
fn rights_from(user: &User, path: &str) -> BTreeSet<Permission> {
    let depth = |path: &str| path.split('/').filter(|name| !name.is_empty()).count();

    let mut found = BTreeSet::from_iter(rights::rights_in(&user.permissions, path.as_bytes()).iter().copied());
    for (entry, rights) in user.permissions.iter() {
        if depth(entry) > depth(path) && rights::components_match(entry, path.as_bytes()) {
            found.extend(rights);
        }
    }

    found.remove(&Permission::Upload);
    found.remove(&Permission::CreateDirs);
    found
}

/// `None` stands for the home.
fn has_retention_in(user: &User, mount: Option<&Mount>) -> bool {
    let mut removing = user.rules.retention.iter().filter(|rule| rule.hours > 0);
    removing.any(|rule| user.rules.mount_of(rule.path.as_bytes()).map(|(found, _)| found) == mount)
}
