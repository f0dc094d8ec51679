//! Compares the places of users in two states, and finds who can newly reach whose files.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use flotilla_model::{Name, Place, Root, State, User};

/// The number of users that a warning names on each side.
const MAX_NAMED: usize = 5;

/// A folder in which users can newly reach files.
pub(super) struct Exposure {
    pub root: Root,
    pub readers: People,
    /// The other users who have files there.
    pub owners: People,
    /// Whether a reader had only a part of the folder before.
    pub is_widened: bool,
    /// Whether a reader reaches the files only by its retention.
    pub is_by_retention: bool,
    /// Whether the log says that an earlier user had the folder.
    pub was_of_others: bool,
}

impl Exposure {
    /// Returns whether it needs a warning, whatever the folder holds now.
    pub fn is_certain(&self) -> bool {
        !self.owners.is_empty() || self.is_widened
    }
}

/// Which side of an exposure the change has brought.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum NewSide {
    Readers,
    Owners,
}

pub(super) struct Exposures {
    /// The caller's role. A tenant learns of no other role's users.
    role: Option<Name>,
    /// The number of users that may still be examined.
    budget: usize,
    found: BTreeMap<(NewSide, Root), Exposure>,
}

impl Exposures {
    pub fn new(role: Option<Name>, budget: usize) -> Self {
        Exposures { role, budget, found: BTreeMap::new() }
    }

    pub fn is_complete(&self) -> bool {
        self.budget > 0
    }

    pub fn into_found(self) -> Vec<Exposure> {
        self.found.into_values().collect()
    }

    pub fn compare<'a>(&mut self, before: &State, after: &State, changed: impl Iterator<Item = &'a Arc<User>>) {
        // Many members may get one folder, and its neighbours are then looked up once.
        let mut newcomers = BTreeMap::<(NewSide, Root), Vec<&User>>::new();

        for user in changed {
            if !self.spend() {
                break;
            }

            // A new role gives all of the user's places to other admins.
            let same_user = before.user(&user.username).filter(|was| was.role == user.role);
            let had = same_user.map(|was| before.places_of(was)).unwrap_or_default();

            for place in after.places_of(user) {
                if place.shows_files() && !had.iter().any(|old| old.shows_all_of(&place)) {
                    self.add_reader(before, user, &place, &had);
                    newcomers.entry((NewSide::Readers, place.root.clone())).or_default().push(user);
                }
                if place.has_own_files && !had.iter().any(|old| old.has_all_files_of(&place)) {
                    newcomers.entry((NewSide::Owners, place.root)).or_default().push(user);
                }
            }
        }

        for ((side, root), users) in newcomers {
            self.meet_neighbours(after, side, &root, &users);
        }
    }

    /// Notes a folder that may hold files although no other user has a place there.
    fn add_reader(&mut self, before: &State, user: &User, place: &Place, had: &[Place]) {
        if had.iter().any(|old| old.shows_files() && old.holds(&place.root)) {
            return;
        }

        let exposure = self.entry(NewSide::Readers, &place.root);
        exposure.readers.add(user);
        exposure.is_widened |= had.iter().any(|old| old.shows_files() && place.root.contains(&old.root));
        exposure.is_by_retention |= place.rights.is_empty();
        exposure.was_of_others |= before.may_have_leftovers(user, place);
    }

    fn meet_neighbours(&mut self, state: &State, side: NewSide, root: &Root, newcomers: &[&User]) {
        let mut met = BTreeMap::<Root, People>::new();

        for other in state.users_near(root) {
            if !self.spend() {
                break;
            }

            let is_hidden = self.role.is_some() && other.role != self.role;
            if is_hidden || newcomers.iter().all(|user| user.username == other.username) {
                continue;
            }

            // An exposure is the reader's folder, so that one reader of many new homes gets one warning.
            for place in state.places_of(other).into_iter().filter(|place| place.overlaps(root)) {
                match side {
                    NewSide::Readers if place.has_own_files => met.entry(root.clone()).or_default().add(other),
                    NewSide::Owners if place.shows_files() => met.entry(place.root).or_default().add(other),
                    NewSide::Readers | NewSide::Owners => {}
                }
            }
        }

        for (folder, neighbours) in met {
            self.budget = self.budget.saturating_sub(newcomers.len());
            let listed = if self.is_complete() { newcomers.len() } else { MAX_NAMED };

            let exposure = self.entry(side, &folder);
            let (new, old) = match side {
                NewSide::Readers => (&mut exposure.readers, &mut exposure.owners),
                NewSide::Owners => (&mut exposure.owners, &mut exposure.readers),
            };
            old.add_all(&neighbours);
            for user in newcomers.iter().take(listed) {
                new.add(user);
            }
        }
    }

    fn entry(&mut self, side: NewSide, root: &Root) -> &mut Exposure {
        self.found.entry((side, root.clone())).or_insert_with(|| Exposure {
            root: root.clone(),
            readers: People::default(),
            owners: People::default(),
            is_widened: false,
            is_by_retention: false,
            was_of_others: false,
        })
    }

    fn spend(&mut self) -> bool {
        self.budget = self.budget.saturating_sub(1);
        self.budget > 0
    }
}

/// Users as a warning names them.
#[derive(Default)]
pub(super) struct People(BTreeSet<String>);

impl People {
    fn add(&mut self, user: &User) {
        self.0.insert(match &user.role {
            Some(role) => format!("{} (role {role})", user.username),
            None => user.username.to_string(),
        });
    }

    pub fn add_all(&mut self, others: &People) {
        self.0.extend(others.0.iter().cloned());
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Display for People {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Vec::from_iter(self.0.iter().take(MAX_NAMED).map(String::as_str)).join(", "))?;
        if self.0.len() > MAX_NAMED {
            write!(f, " and {} more", self.0.len() - MAX_NAMED)?;
        }
        Ok(())
    }
}
