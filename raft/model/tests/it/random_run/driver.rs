//! Drives the state and the reference together, with simulated nodes, administrators and a batching leader.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_model::command::*;
use flotilla_model::event::EventKind;
use flotilla_model::level::PRECISE_CUTS;
use flotilla_model::*;

use super::generate::Random;
use crate::reference::{Reference, View};
use crate::world::{name, put_node};

pub const USERS: [&str; 10] = ["ann", "bob", "cy", "dan", "eve", "fay", "gus", "hal", "ida", "jo"];
pub const NODES: u64 = 4;

/// The local state of a simulated node's process: its lease and the commands that it has sent.
#[derive(Clone, Debug, Default)]
pub struct Process {
    pub epoch: Epoch,
    pub alive: bool,
    pub start: u64,
    pub renewal: u64,
    pub next: u64,
    pub unanswered: BTreeSet<u64>,
    /// The numbers of the `OpenSession` commands.
    pub opens: BTreeSet<u64>,
    pub outcomes: BTreeMap<u64, Reply>,
}

/// A command in flight, with its sender's context.
#[derive(Clone, Debug)]
pub struct Sent {
    pub envelope: Envelope,
    /// For an `OpenSession`, the version of the user against which the credential was verified.
    pub view: Option<View>,
    /// For an update, its change to the user.
    pub change: Option<Change>,
}

/// A change of one user field: a function and its random argument. It is applied to both the real state and the
/// reference model.
#[derive(Clone, Copy, Debug)]
pub struct Change(pub fn(&mut UserSpec, u64), pub u64);

/// An entry's bytes, the result of applying it, and the state hash after it.
pub type Recorded = (Vec<u8>, ApplyOutput, [u8; 32]);

pub struct Driver {
    pub random: Random,
    pub seed: u64,
    pub state: State,
    pub index: LogIndex,
    pub wall: u64,
    pub reference: Reference,
    pub processes: BTreeMap<NodeId, Process>,
    pub on_the_way: Vec<Sent>,
    pub old_views: Vec<(Username, View, LogIndex, LogIndex)>,
    /// The first reply to each request, with the number of requests that had been answered by then.
    pub requests: BTreeMap<RequestId, (Reply, u64)>,
    pub repeatable: Vec<Envelope>,
    pub request_count: u64,
    pub commands: u64,
    /// The commands of the entry being checked, for failure messages.
    current: Vec<Envelope>,
    pub registered_in: LogIndex,
    pub recorded: Option<Vec<Recorded>>,
    pub tally: BTreeMap<&'static str, u64>,
    open_by_events: BTreeSet<SessionId>,
    cut_by_events: BTreeSet<SessionId>,
}

impl Driver {
    pub fn new(seed: u64) -> Self {
        Driver::start(seed, None)
    }

    /// Creates a driver that records every entry and its result.
    pub fn recording(seed: u64) -> Self {
        Driver::start(seed, Some(Vec::new()))
    }

    fn start(seed: u64, recorded: Option<Vec<Recorded>>) -> Self {
        let mut driver = Driver {
            random: Random::new(seed),
            seed,
            state: State::default(),
            index: 0,
            wall: 1_700_000_000_000,
            reference: Reference::default(),
            processes: (1..=NODES).map(|node| (NodeId(node), Process::default())).collect(),
            on_the_way: Vec::new(),
            old_views: Vec::new(),
            requests: BTreeMap::new(),
            repeatable: Vec::new(),
            request_count: 0,
            commands: 0,
            current: Vec::new(),
            registered_in: 0,
            recorded,
            tally: BTreeMap::new(),
            open_by_events: BTreeSet::new(),
            cut_by_events: BTreeSet::new(),
        };
        driver.setup();
        driver
    }

    /// Returns whether to raise the feature level now. Runs with an odd seed do so midway, like a cluster after an
    /// upgrade.
    pub fn is_to_be_raised(&self) -> bool {
        self.seed % 2 == 1 && self.commands > 1_000 && self.reference.feature_level < PRECISE_CUTS
    }

    fn setup(&mut self) {
        let mut commands = vec![Command::InitCluster(InitCluster { cluster_id: "random".into() })];
        commands.extend((1..=NODES).map(|node| Command::PutNode(put_node(node))));
        let envelope = |command| Envelope { id: CommandId::Unnumbered, actor: "setup".into(), command };
        let entry = self.entry(commands.into_iter().map(envelope).collect());
        assert!(self.apply(&entry).replies.iter().all(Result::is_ok));
    }

    fn entry(&mut self, commands: Vec<Envelope>) -> Entry {
        self.index += 1;
        self.wall += 1;
        Entry { time: LogTime(self.index), wall: WallTime(self.wall), commands }
    }

    fn apply(&mut self, entry: &Entry) -> ApplyOutput {
        let applied = self.state.apply(self.index, entry);
        self.follow_events(&applied);
        if let Some(recorded) = &mut self.recorded {
            recorded.push((entry.encode(), applied.clone(), self.state.hash()));
        }
        applied
    }

    /// Applies one entry with a mix of new, delayed and repeated commands.
    pub fn step(&mut self) {
        for _ in 0..1 + self.random.below(4) {
            let sent = self.generate();
            self.on_the_way.push(sent);
        }
        let mut entry_of = Vec::new();
        for _ in 0..1 + self.random.below(6) {
            if self.on_the_way.is_empty() {
                break;
            }
            let at = self.random.below(self.on_the_way.len() as u64) as usize;
            if self.random.chance(8) {
                entry_of.push(self.on_the_way[at].clone());
            } else {
                entry_of.push(self.on_the_way.swap_remove(at));
            }
        }
        // A change of address lists gets its own entry, because its cuts are read from the state after that entry.
        if let Some(at) = entry_of.iter().position(changes_filters) {
            self.on_the_way.extend(entry_of.split_off(at + 1));
            self.on_the_way.extend(entry_of.drain(..at));
        }
        let entry = self.entry(entry_of.iter().map(|sent| sent.envelope.clone()).collect());
        self.current.clone_from(&entry.commands);
        let applied = self.apply(&entry);
        assert_eq!(applied.replies.len(), entry_of.len());
        for (sent, reply) in entry_of.iter().zip(&applied.replies) {
            self.commands += 1;
            self.judge(sent, reply);
        }
        self.look();
    }

    /// Sends the cleanup commands for ended leases, as real nodes do. Otherwise the quota accounts would accumulate
    /// thousands of records of them.
    fn settle_and_fence_dead_epochs(&mut self) {
        let mut commands = Vec::new();
        for account in self.state.accounts() {
            let dead = account.holders.iter().filter(|((node, epoch), _)| !self.state.epoch_alive(*node, *epoch));
            for (&(node, epoch), holder) in dead {
                let (account, since) = (account.id, holder.since);
                let (total, credits) = (Amount::ZERO, Vec::new());
                let settle = SettleDead { account, node, epoch, since, total, credits, mark: false };
                commands.push(AccountCommand::SettleDead(settle));
                commands.push(AccountCommand::Fenced(FenceReport { account, node, epoch }));
            }
        }
        let envelope =
            |command| Envelope { id: CommandId::Unnumbered, actor: "node".into(), command: Command::Account(command) };
        let entry = self.entry(commands.into_iter().map(envelope).collect());
        let applied = self.apply(&entry);
        if let Some(refusal) = applied.replies.iter().find(|reply| reply.is_err()) {
            self.fail(&format!("the ledger of a dead epoch: {refusal:?}"));
        }
    }

    fn look(&mut self) {
        if self.index.is_multiple_of(16) {
            self.settle_and_fence_dead_epochs();
        }
        if self.index.is_multiple_of(8) {
            self.compare();
        }
        if self.index.is_multiple_of(1_024) {
            invariant::check_all(&self.state).unwrap_or_else(|violation| self.fail(&violation.to_string()));
        }
        if self.random.below(4_000) == 0 {
            let restored = State::from_snapshot(self.state.to_snapshot()).unwrap();
            if restored != self.state {
                self.fail("the restored state is another");
            }
            self.state = restored;
            self.note("restored");
        }
    }

    /// Tracks the open and cut sessions from the events alone.
    fn follow_events(&mut self, applied: &ApplyOutput) {
        let mut scans = 0;
        for event in &applied.events {
            let ok = match &event.fact {
                EventKind::SessionOpened { session, .. } => self.open_by_events.insert(*session),
                EventKind::SessionCut { session, .. } => self.cut_by_events.insert(*session),
                EventKind::SessionClosed { session, .. } => {
                    self.cut_by_events.remove(session);
                    self.open_by_events.remove(session)
                }
                EventKind::AccountScanned { .. } => {
                    scans += 1;
                    true
                }
                _ => true,
            };
            if !ok {
                self.fail(&format!("an event says again or too early: {event:?}"));
            }
        }
        for _ in 0..scans {
            self.note("account scanned");
        }
    }

    /// Asserts that the real state and the reference model agree on the sessions, the users and the counts against
    /// `max_sessions`.
    pub fn compare(&mut self) {
        let live: BTreeMap<SessionId, (u32, bool)> = self
            .state
            .live_sessions()
            .map(|session| (session.id, (session.slots, self.state.session_cut(session).is_some())))
            .collect();
        let expected: BTreeMap<SessionId, (u32, bool)> =
            self.reference.sessions.iter().map(|(id, session)| (*id, (session.slots, session.cut))).collect();
        if live != expected {
            self.fail(&format!("sessions differ: {live:?} instead of {expected:?}"));
        }
        let cut: BTreeSet<SessionId> = live.iter().filter(|(_, (_, cut))| *cut).map(|(id, _)| *id).collect();
        if self.cut_by_events != cut || self.open_by_events != live.keys().copied().collect() {
            self.fail("the history tells of other sessions or cuts than the state");
        }
        for user in USERS {
            let username = name(user);
            let spec = self.state.user(&username).map(|user| user.spec());
            if spec != self.reference.users.get(&username).map(|user| user.spec.clone()) {
                self.fail(&format!("user {user} differs"));
            }
            if self.state.slots_in_use(&username) != self.reference.slots_of(&username) {
                self.fail(&format!("slots of {user} differ"));
            }
        }
    }

    pub fn note(&mut self, what: &'static str) {
        *self.tally.entry(what).or_default() += 1;
    }

    pub fn fail(&self, what: &str) -> ! {
        panic!("seed {}, entry {}: {what}\nthe entry: {:#?}", self.seed, self.index, self.current)
    }

    /// Asserts that the run reached each situation often enough to prove something.
    pub fn assert_that_much_happened(&self) {
        for (what, least) in [
            ("opened", 100_000),
            ("full", 10_000),
            ("changed", 1_000),
            ("closed", 50_000),
            ("closed first", 300),
            ("cut all", 5_000),
            ("cut by credential", 1_000),
            ("cut newest", 300),
            ("expired", 1_000),
            ("registered", 1_000),
            ("stale epoch", 1_000),
            ("repeated number", 10_000),
            ("repeated request", 500),
            ("request expired", 20),
            ("overlap", 1_000),
            ("restored", 20),
            ("scan", 10_000),
            ("account scanned", 300),
            ("scan refused", 1_000),
        ] {
            let count = self.tally.get(what).copied().unwrap_or_default();
            assert!(count >= least, "{what}: {count} of {least}; {:?}", self.tally);
        }
    }
}

fn changes_filters(sent: &Sent) -> bool {
    matches!(&sent.envelope.command, Command::UpdateUser(update) if update.patch.filters.is_some())
}
