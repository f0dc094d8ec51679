//! Finds the virtual folder that holds a user's path.

use crate::{Mount, Root, RuleValues, State, User};

impl RuleValues {
    /// Returns the mount that holds a canonical absolute path, and the relative path within that mount.
    pub fn mount_of<'a>(&self, path: &'a [u8]) -> Option<(&Mount, &'a [u8])> {
        self.mounts.iter().find_map(|mount| match path.strip_prefix(mount.virtual_path.as_bytes())? {
            within @ [] | [b'/', within @ ..] => Some((mount, within)),
            _ => None,
        })
    }
}

impl State {
    /// Returns the location of the files that a mount shows to a user.
    pub fn mounted_root(&self, user: &User, mount: &Mount) -> Option<Root> {
        let target = self.resolve_mount(&user.username, user.role.as_ref(), mount).ok()?;
        target.root.join(&target.subpath).ok()
    }

    /// Like [`Self::mounted_root`], for a user who may not exist yet. Returns `None` unless the path has the user's name.
    pub fn personal_root(&self, username: &crate::Username, role: Option<&crate::Name>, mount: &Mount) -> Option<Root> {
        let target = self.resolve_mount(username, role, mount).ok()?;
        target.root.join(&target.subpath).ok().filter(|_| target.subpath.contains(username.as_str()))
    }
}
