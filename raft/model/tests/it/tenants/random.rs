//! Makes random changes as two tenants, a directory and the operator, while every user writes files. After each change,
//! a judge that knows all files checks who reaches them.

use std::collections::{BTreeMap, BTreeSet};

use super::scene::*;
use crate::random_run::generate::Random;

const USERS: [&str; 5] = ["a", "b", "c", "x", "y"];
const ROLES: [&str; 3] = ["east", "west", ""];
const PATHS: [&str; 7] = ["a", "a/x", "a/x/y", "b", "b/x", "b/y", "c/west"];
const TEMPLATES: [&str; 5] = ["a/%username%", "b/%username%", "c/%role%", "%username%", "b"];
const MEMBERSHIPS: [&[&str]; 4] = [&[], &["main"], &["main", "drop"], &["drop"]];
const RIGHTS: [Permission; 3] = [Permission::Any, Permission::Upload, Permission::Download];

/// Who chose a user's home.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Chooser {
    Operator,
    Template,
    Outsider,
}

#[derive(Debug)]
struct File {
    folder: Root,
    /// The roles that wrote the file, or to which the operator has opened it.
    roles: BTreeSet<Option<Name>>,
    /// Whether the operator named this very folder for a mount.
    is_mounted: bool,
}

struct Game {
    world: World,
    random: Random,
    files: Vec<File>,
    /// The users whose own home a tenant or a directory chose.
    claimed: BTreeSet<Username>,
    /// The users who have been without a role. The operator stands for their entries.
    adopted: BTreeSet<LogIndex>,
    /// Each user's home and who chose it, from when the user was last not locked out.
    choosers: BTreeMap<LogIndex, (Root, Chooser)>,
    /// The steps that were not refused, for the report of a failure.
    story: Vec<String>,
}

fn holds(home: &Root, folder: &Root) -> bool {
    home == folder || home.contains(folder)
}

impl Game {
    fn is_empty(&self, home: &Root) -> bool {
        !self.files.iter().any(|file| holds(home, &file.folder))
    }

    /// Proposes a command as the service does.
    fn propose(&mut self, command: Command) -> Reply {
        for (home, role) in self.world.state.homes_to_inspect(&command) {
            if self.is_empty(&home) {
                let _ = self.world.run(Command::ReleaseHome(ReleaseHome { home, role, free_at: self.world.index }));
            }
        }
        match command {
            Command::PutGroup(put) => save(&mut self.world, put.name.as_str(), put.spec),
            other => self.world.run(other),
        }
    }

    fn step(&mut self) {
        let random = &mut self.random;
        let (user, role, tenant) = (random.of(&USERS), random.of(&ROLES), random.of(&ROLES[..2]));
        let home = if random.chance(60) { user } else { random.of(&PATHS) };
        let (template, shared) = (random.of(&TEMPLATES), random.of(&["f", "g"]));
        let memberships = random.of(&MEMBERSHIPS);
        let (right, entry) = (random.of(&RIGHTS), random.of(&["/drop", "/drop/x", "/*/x", "/drop/*"]));
        let (is_by_tenant, kind) = (random.chance(50), random.below(14));
        self.story.push(format!(
            "step {kind} {is_by_tenant} {user} {role}/{tenant} {home} {template} {shared} {memberships:?}"
        ));
        let change = match kind {
            0..3 if is_by_tenant => add(user, of(tenant, home, &[])),
            0..3 => add(user, of(role, home, memberships)),
            3 | 4 => remove(user),
            5 => edit(user, |patch| patch.home = Some(root(home))),
            6 => edit(user, |patch| patch.groups = Some(groups(memberships))),
            7 => edit(user, |patch| patch.role = Some(of(role, "", &[]).role)),
            8 => mount(user, shared),
            9 if is_by_tenant => {
                let entries = [("/".to_owned(), vec![Permission::Any]), (entry.to_owned(), vec![right])];
                edit(user, |patch| patch.permissions = Some(entries.into()))
            }
            9 => return drop(save(&mut self.world, "drop", drop_group(right))),
            10 => return drop(self.propose(Command::PutGroup(put(&self.world, "main", homes_at(template))))),
            11 if is_by_tenant => return drop(folder(&mut self.world, shared, home)),
            11 => return drop(folder(&mut self.world, shared, &format!("{user}/%role%"))),
            12 => {
                if self.propose(answer(user, of(tenant, home, memberships))).is_ok() {
                    self.claimed.insert(name(user));
                }
                return;
            }
            _ => return self.files.retain(|file| !holds(&root(home), &file.folder)),
        };
        // A tenant can claim only the folder of the user's name, so a node inspects that one.
        let (before, is_empty) = (self.world.state.user(&name(user)).cloned(), self.is_empty(&root(user)));
        let done = match is_by_tenant {
            true => by_tenant(&mut self.world, tenant, is_empty, change),
            false => self.propose(change.into()),
        };
        let Some(after) = self.world.state.user(&name(user)).cloned().filter(|_| done.is_ok()) else { return };
        let has_new_home = before.as_ref().is_none_or(|before| before.own_home() != after.own_home());
        if is_by_tenant && has_new_home {
            self.claimed.insert(name(user));
        } else if !is_by_tenant && (has_new_home || kind == 5 || after.role.is_none()) {
            self.claimed.remove(&name(user));
        }
        // A user whom the operator gives to another role takes its files along.
        if let Some(before) = before.filter(|before| before.role != after.role && holds(&after.home, &before.home)) {
            self.open(&User { role: after.role.clone(), ..User::clone(&before) });
        }
    }

    fn open(&mut self, user: &User) {
        for file in self.files.iter_mut().filter(|file| holds(&user.home, &file.folder)) {
            file.roles.insert(user.role.clone());
        }
    }

    fn chooser(&self, user: &User) -> Chooser {
        match (user.home == *user.own_home(), self.claimed.contains(&user.username)) {
            (true, true) => Chooser::Outsider,
            (true, false) => Chooser::Operator,
            _ if self.world.state.record::<GroupSpec>(&kept("main")).unwrap().spec.home == Some(user.home.clone()) => {
                Chooser::Operator
            }
            // A home that the operator has named stays so if a template later gives the same path.
            _ if self.choosers.get(&user.incarnation) == Some(&(user.home.clone(), Chooser::Operator)) => {
                Chooser::Operator
            }
            _ => Chooser::Template,
        }
    }

    /// Lets each user write to its home and its mounts.
    fn write(&mut self, users: &[(User, Chooser)]) {
        let state = &self.world.state;
        for (user, chooser) in users.iter().filter(|(user, _)| user.lockout().is_none()) {
            let mounts = user.rules.mounts.iter().map(|mount| {
                let is_fixed = !state.record::<FolderSpec>(&mount.folder).unwrap().spec.subpath.contains('%');
                (state.mounted_root(user, mount).unwrap(), is_fixed, is_fixed)
            });
            for (folder, is_named, is_mounted) in
                mounts.chain([(user.home.clone(), *chooser == Chooser::Operator, false)])
            {
                // The operator has put these files into the homes around them.
                let is_meant =
                    |around: Chooser| is_named && around != Chooser::Outsider || is_mounted && user.role.is_none();
                let around = users.iter().filter(|(other, around)| holds(&other.home, &folder) && is_meant(*around));
                let roles = around.map(|(other, _)| other.role.clone()).chain([user.role.clone()]).collect();
                self.files.push(File { folder, roles, is_mounted });
            }
        }
    }

    fn judge(&mut self) -> Result<(), &'static str> {
        let all = || self.world.state.users_after(None);
        let fitting = all().filter(|user| user.lockout().is_none());
        let choosers = Vec::from_iter(fitting.map(|user| (user.incarnation, (user.home.clone(), self.chooser(user)))));
        self.choosers.extend(choosers);
        let users = Vec::from_iter(all().map(|user| (User::clone(user), self.choosers[&user.incarnation].1)));
        self.write(&users);
        users.iter().filter(|(_, chooser)| *chooser == Chooser::Operator).for_each(|(user, _)| self.open(user));
        let drop = &self.world.state.record::<GroupSpec>(&kept("drop")).unwrap().spec.settings.permissions["/drop"];
        for (user, chooser) in users.iter().filter(|(user, _)| user.role.is_some() && user.lockout().is_none()) {
            for file in self.files.iter_mut().filter(|file| holds(&user.home, &file.folder)) {
                if file.is_mounted && *chooser == Chooser::Template {
                    file.roles.insert(user.role.clone());
                }
                if !file.roles.contains(&user.role) {
                    self.story.push(format!(
                        "{} ({:?}, {chooser:?}, {}) reaches {file:?}",
                        user.username, user.role, user.home
                    ));
                    return Err("files of another role");
                }
            }
            let held =
                ["/drop", "/drop/x", "/drop/y"].map(|path| rights::rights_in(&user.permissions, path.as_bytes()));
            let is_wider = drop[0] != Permission::Any && held.iter().any(|held| *held != &drop[..]);
            if is_wider && user.rules.mount_of(b"/drop").is_some() && !self.adopted.contains(&user.incarnation) {
                return Err("wider access to a mount");
            }
        }
        Ok(())
    }
}

fn drop_group(right: Permission) -> GroupSpec {
    group(|group| {
        group.virtual_folders = vec![Mount::new(kept("drop"), "/drop")];
        group.settings.permissions = [("/drop".to_owned(), vec![right])].into();
    })
}

/// Returns the first violation in each game, with the game's seed and story.
fn violations(level: u32, seeds: std::ops::Range<u64>) -> Vec<(&'static str, u64, Vec<String>)> {
    let mut found = Vec::new();
    for seed in seeds {
        let (world, random) = (scene_at(level), Random::new(seed));
        let mut game = Game {
            world,
            random,
            files: Vec::new(),
            claimed: BTreeSet::new(),
            adopted: BTreeSet::new(),
            choosers: BTreeMap::new(),
            story: Vec::new(),
        };
        folder(&mut game.world, "drop", "drop").unwrap();
        save(&mut game.world, "drop", drop_group(Permission::Upload)).unwrap();
        save(&mut game.world, "main", homes_at("b/%username%")).unwrap();
        for _ in 0..80 {
            let index = game.world.index;
            game.step();
            let users = || game.world.state.users_after(None);
            game.adopted.extend(users().filter(|user| user.role.is_none()).map(|user| user.incarnation));
            let shown = |user: &User| {
                format!("{} {} {}", user.username, user.role.as_ref().map_or("-", Name::as_str), user.home.path())
            };
            let homes = Vec::from_iter(users().map(|user| shown(user))).join(", ");
            if game.world.index == index || game.world.last.replies.iter().all(Result::is_ok) {
                game.story.push(format!("    {homes}"));
            } else {
                game.story.pop();
            }
            if let Err(kind) = game.judge() {
                found.push((kind, seed, game.story.clone()));
                break;
            }
        }
        invariant::check_all(&game.world.state).unwrap();
    }
    found
}

/// `FLOTILLA_TENANT_SEEDS=0..5000` plays other games.
#[test]
fn no_user_reaches_more_than_the_operator_has_opened_to_its_role() {
    let seeds = std::env::var("FLOTILLA_TENANT_SEEDS").unwrap_or_else(|_| "300..500".into());
    let (first, end) = seeds.split_once("..").unwrap();
    let found = violations(level::FEATURE_LEVEL, first.parse().unwrap()..end.parse().unwrap());
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn the_judge_finds_both_kinds_of_violation_at_the_level_before_the_rules() {
    let kinds = BTreeSet::from_iter(violations(level::TENANTS - 1, 0..200).into_iter().map(|(kind, ..)| kind));
    assert_eq!(kinds.len(), 2);
}
