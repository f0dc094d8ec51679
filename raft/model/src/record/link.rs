//! A link, through which guests fetch or drop a user's files (protocol section 24).

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::extensible::extensible;
use crate::index::Indices;
use crate::{
    HTTP, NO_OPEN_LINKS, Name, PortalRight, Root, SecretDigest, State, Status, StorageName, User, Username, WallTime,
};

/// The number of an owner's sessions that are searched for a link's guests.
const MAX_SEARCHED_SESSIONS: usize = 1_000;

/// The public name of a link: the first six bytes of its secret's digest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LinkId(u64);

impl LinkId {
    pub fn of(digest: &SecretDigest) -> LinkId {
        LinkId((u128::from_be_bytes(*digest) >> 80) as u64)
    }
}

impl fmt::Display for LinkId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:012x}", self.0)
    }
}

impl FromStr for LinkId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<LinkId, Self::Err> {
        let is_id = text.len() == 12 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        u64::from_str_radix(text, 16).ok().filter(|_| is_id).map(LinkId).ok_or("a link's id has 12 hexadecimal digits")
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LinkKind {
    /// Guests read one file, as long as it has this version.
    File { version: String },
    /// Guests list one folder and read its files.
    Folder,
    /// Guests create files in one folder.
    Drop,
}

impl LinkKind {
    pub fn word(&self) -> &'static str {
        match self {
            LinkKind::File { .. } => "file",
            LinkKind::Folder => "folder",
            LinkKind::Drop => "drop",
        }
    }
}

/// The fields of a link that its owner chooses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkSpec {
    pub digest: SecretDigest,
    pub kind: LinkKind,
    /// The absolute path in the owner's view.
    pub path: Vec<u8>,
    /// The owner's name as guests see it.
    pub name: String,
    pub message: String,
    pub expires: WallTime,
    /// The number of files that may pass; 0 = unlimited.
    pub max_uses: u32,
    /// The size limit of a dropped file, in bytes.
    pub max_size: u64,
    pub password_hash: Option<String>,
    pub options: LinkOptions,
}

extensible!(LinkSpec: digest kind path [name + options] message expires max_uses max_size password_hash);

/// The fields that links have gained. The defaults are what the links of earlier versions allow.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkOptions {
    /// The owner's note. Guests do not see it.
    pub label: String,
    /// Whether guests reach the folders below the link's own.
    pub has_subfolders: bool,
    /// The number of folders that guests may still make.
    pub folders_left: u32,
    /// The identity of the link's folder on its storage, or empty. Another folder of that name is not served.
    pub folder: String,
    /// Whether the link was made while its owner had [`crate::GUESTS_ANYWHERE`].
    pub is_for_any_address: bool,
    /// Whether the transfers name their guests, and end when they break. Earlier versions left broken ones listed.
    pub tracks_transfers: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    pub owner: Username,
    pub spec: LinkSpec,
    pub created_at: WallTime,
    pub uses: u32,
    /// The transfers that have spent a use and may go on without another, oldest first.
    pub(crate) transfers: Vec<SecretDigest>,
    pub(crate) place: LinkPlace,
    /// The number of the last event before the link.
    pub(crate) event: u64,
}

/// The two transfers that can hold the use of one download.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DownloadNames {
    /// The transfer of the guest's visit.
    pub own: SecretDigest,
    /// The transfer that a broken download without a cookie leaves to the guest's address.
    pub left: SecretDigest,
}

/// The owner's role, the root that holds the link's path, and the path within that root.
pub(crate) type LinkPlace = (Option<Name>, Root, Vec<u8>);

impl Link {
    pub const MAX_PER_USER: usize = 256;
    /// Two of the reasons for which a link has ended.
    pub const SPENT: &str = "its uses are spent";
    pub const REVOKED: &str = "it was revoked";
    /// The number of transfers that a link remembers, unless it limits downloads at feature level 15 or later.
    /// Repeating a forgotten transfer counts as another use.
    pub(crate) const MAX_TRANSFERS: usize = 64;
    /// The number of files whose uses one entry can spend.
    pub const MAX_ARCHIVED: usize = 500;
    /// The number of transfers of a link that limits downloads. It holds both names of each file of an archive.
    pub(crate) const MAX_DOWNLOADS: usize = 2 * Link::MAX_ARCHIVED;

    pub fn id(&self) -> LinkId {
        LinkId::of(&self.spec.digest)
    }

    /// Returns the number of further files that may pass, or `None` without a limit.
    pub fn uses_left(&self) -> Option<u32> {
        (self.spec.max_uses > 0).then(|| self.spec.max_uses.saturating_sub(self.uses))
    }

    /// Returns whether the transfer has spent a use already, or could spend one.
    pub fn admits(&self, transfer: &SecretDigest) -> bool {
        self.uses_left() != Some(0) || self.transfers.contains(transfer)
    }

    pub fn limits_downloads(&self) -> bool {
        self.spec.kind != LinkKind::Drop && self.spec.max_uses > 0
    }

    /// Returns the number of uses that these downloads would spend, or `None` if too few are left.
    pub fn uses_for(&self, files: &[DownloadNames]) -> Option<u32> {
        let has_use = |file: &DownloadNames| self.transfers.contains(&file.own) || self.transfers.contains(&file.left);
        let needed = files.iter().filter(|file| !has_use(file)).count() as u32;

        if self.uses_left().is_some_and(|left| left < needed) { None } else { Some(needed) }
    }

    pub fn transfers(&self) -> &[SecretDigest] {
        &self.transfers
    }

    /// Returns whether an upload holds a use, which it may yet give back.
    pub fn has_running_upload(&self) -> bool {
        self.spec.kind == LinkKind::Drop && self.spec.options.tracks_transfers && !self.transfers.is_empty()
    }

    /// Returns whether guests are free from the owner's address rules.
    pub fn admits_any_address(&self, owner: &User) -> bool {
        self.spec.options.is_for_any_address && owner.rules.admits_guests_anywhere()
    }

    pub(crate) fn index(indices: &mut Indices, before: Option<&Self>, after: Option<&Self>) {
        if let Some(key) = before.and_then(Link::folder_key) {
            indices.folder_links.remove(&key);
        }
        if let Some(key) = after.and_then(Link::folder_key) {
            indices.folder_links.insert(key);
        }
    }

    fn folder_key(&self) -> Option<(StorageName, Vec<u8>, LinkId)> {
        if let LinkKind::File { .. } = self.spec.kind {
            return None;
        }

        let (_, root, within) = &self.place;
        let path = with_final_slash(&[root.path().as_bytes(), b"/", within].concat());
        Some((root.storage.clone(), path, self.id()))
    }
}

impl State {
    pub fn link(&self, id: LinkId) -> Option<&Arc<Link>> {
        self.links.get(&id)
    }

    /// Returns the link as its next guest finds it. An upload without a session has died with its node, and gives its
    /// use back.
    pub fn settled_link(&self, link: &Arc<Link>) -> Arc<Link> {
        if !link.has_running_upload() || self.may_have_guest(link) {
            return Arc::clone(link);
        }

        let uses = link.uses.saturating_sub(link.transfers.len() as u32);
        Arc::new(Link { uses, transfers: Vec::new(), ..Link::clone(link) })
    }

    fn may_have_guest(&self, link: &Link) -> bool {
        let mut sessions = self.user_sessions(&link.owner).enumerate();
        sessions.any(|(count, row)| count == MAX_SEARCHED_SESSIONS || row.link() == Some(link.id()))
    }

    /// Returns the links to a folder and to the folders below it. `path` is relative to the storage.
    pub fn links_to_folder(&self, storage: &StorageName, path: &[u8]) -> Vec<&Arc<Link>> {
        let prefix = with_final_slash(path);
        let from = (storage.clone(), prefix.clone(), LinkId(0));

        let keys = self.indices.folder_links.range(from..);
        let below = keys.take_while(|(other, path, _)| other == storage && path.starts_with(&prefix));
        below.filter_map(|(_, _, id)| self.link(*id)).collect()
    }

    /// Returns all links, in the order of their owners' names.
    pub fn all_links(&self) -> impl Iterator<Item = &Arc<Link>> {
        self.portal_users.rows().flat_map(|row| &row.links).filter_map(|id| self.link(*id))
    }

    /// Returns a user's links, oldest first. Some may have ended.
    pub fn links_of(&self, username: &Username) -> impl DoubleEndedIterator<Item = &Arc<Link>> + use<'_> {
        self.portal_users.get(username).into_iter().flat_map(|row| &row.links).filter_map(|id| self.link(*id))
    }

    /// Returns why a link does not work at the time `now`, apart from its uses and its owner's login rules.
    pub fn link_obstacle(&self, link: &Link, now: WallTime) -> Option<&'static str> {
        let Some(owner) = self.user(&link.owner) else { return Some("its owner was removed") };
        let has_lapsed = self.portal_users.get(&link.owner).is_some_and(|row| row.lapsed.contains(&link.id()));
        let history = [
            (link.spec.expires <= now, "it has expired"),
            (self.is_misdated(link.created_at.0, now), "it was made while the server's clock was ahead"),
            (!self.is_unbroken_since(link.event), "the cluster was restored or recovered"),
        ];
        let lapse =
            has_lapsed.then_some("its folder was removed, or its owner's rights, folders or sign-on were changed");
        first_reason(history).or_else(|| self.link_misfit(link, owner)).or(lapse)
    }

    /// Returns why a link does not fit its owner's settings.
    pub(crate) fn link_misfit(&self, link: &Link, owner: &User) -> Option<&'static str> {
        let lacks_password = link.spec.password_hash.is_none() && owner.rules.web_client_has(NO_OPEN_LINKS);
        first_reason([
            (self.link_place(owner, &link.spec.path).as_ref() != Some(&link.place), "its path leads elsewhere now"),
            (!owner.rules.portal_allows(PortalRight::Links), "its owner may not have links"),
            (lacks_password, "its owner's links need a password"),
        ])
    }

    /// Like [`Self::link_obstacle`], but spent uses and an owner who is shut out count too.
    pub fn link_end(&self, link: &Link, now: WallTime) -> Option<&'static str> {
        let is_shut_out = self.user(&link.owner).is_some_and(|owner| {
            let is_denied = owner.filters.denied_protocols.iter().any(|name| name == HTTP);
            is_denied || owner.status != Status::Enabled || owner.expired(now)
        });
        let others = [(link.uses_left() == Some(0), Link::SPENT), (is_shut_out, "its owner may not log in now")];
        self.link_obstacle(link, now).or(first_reason(others))
    }

    pub(crate) fn link_place(&self, user: &User, path: &[u8]) -> Option<LinkPlace> {
        let Some((mount, within)) = user.rules.mount_of(path) else {
            return Some((user.role.clone(), user.home.clone(), path.to_vec()));
        };
        let target = self.resolve_mount(&user.username, user.role.as_ref(), mount).ok()?;
        Some((user.role.clone(), target.root, [target.subpath.as_bytes(), b"/", within].concat()))
    }
}

/// Puts one slash after each name of a path, so that a folder's text begins the texts of all folders below it.
fn with_final_slash(path: &[u8]) -> Vec<u8> {
    let names = path.split(|byte| *byte == b'/').filter(|name| !name.is_empty());
    names.flat_map(|name| name.iter().chain(b"/")).copied().collect()
}

pub(super) fn first_reason<const N: usize>(reasons: [(bool, &'static str); N]) -> Option<&'static str> {
    reasons.into_iter().find_map(|(holds, why)| holds.then_some(why))
}
