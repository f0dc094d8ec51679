//! A simulated node: the product's core on its own runtime, whose time the simulation advances.
//!
//! A kill drops the runtime with all its tasks. A pause stops it while the other nodes run. Afterwards its time jumps,
//! and all due timers fire at once.

mod deliver;
mod folder;
mod start;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use deliver::Delivery;
use flotilla_cluster::{Clock, Clocks};
use flotilla_model::{NodeId, WallTime};
use flotilla_raft::testing::simulation::Core;
use flotilla_raft::{Config, PeerAddress};
pub use folder::DataFolder;
use start::Starting;
use tokio::runtime::{Builder, RngSeed, Runtime};
use tokio::time::Instant;

use crate::agent::Sessions;
use crate::net::Net;
use crate::oracle::Oracle;
use crate::rng::Rng;

/// 2026-11-26, in ms: where the simulated wall clocks begin.
pub const WALL: u64 = 1_795_000_000_000;

/// The way in which a node is paused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pause {
    /// The process is stopped, as by SIGSTOP. All clocks keep running.
    Stop,
    /// The machine is suspended. CLOCK_BOOTTIME keeps running, but the monotonic clocks stop.
    Suspend,
}

#[derive(Default)]
pub struct SimClock {
    boot: AtomicU64,
    raw: AtomicU64,
    wall: AtomicU64,
}

impl Clock for SimClock {
    fn now(&self) -> Clocks {
        Clocks { boot: self.boot.load(Ordering::Relaxed), raw: self.raw.load(Ordering::Relaxed) }
    }

    fn wall(&self) -> WallTime {
        WallTime(self.wall.load(Ordering::Relaxed))
    }
}

/// The environment that all nodes share.
#[derive(Clone)]
pub struct World {
    pub net: Net,
    pub oracle: Arc<Oracle>,
    pub nodes: u64,
    pub snapshot_entries: u64,
    pub keep_entries: u64,
}

impl World {
    fn config(&self, id: u64, dir: &Path) -> Config {
        let listen = "127.0.0.1:1".parse().expect("an address");
        let mut config = Config::new(NodeId(id), "simulation", dir.to_owned(), listen);
        let peer = |node: u64| PeerAddress {
            name: format!("n{node}"),
            peer: format!("n{node}:1"),
            admin: format!("n{node}:2"),
            sftp: format!("n{node}:3"),
            public_key: vec![node as u8],
        };
        config.peers = (1..=self.nodes).map(|node| (NodeId(node), peer(node))).collect::<BTreeMap<_, _>>();
        config.snapshot_entries = self.snapshot_entries;
        config.keep_entries = self.keep_entries;
        config
    }
}

/// A node's running process.
struct Process {
    runtime: Runtime,
    core: Arc<Mutex<Option<Core>>>,
    sessions: Arc<Sessions>,
    began: Instant,
    /// The node's local time, in ms, when the process started.
    started: u64,
}

pub struct Node {
    pub id: u64,
    world: World,
    pub folder: DataFolder,
    clock: Arc<SimClock>,
    rng: Rng,
    /// How much faster the node's clocks run than simulated time, in parts per million.
    rate: i64,
    /// The time of the node's tokio runtime, in ms. `boot_ahead` and `wall_ahead` are the offsets of the node's boot
    /// clock and wall clock.
    local: u64,
    boot_ahead: u64,
    wall_ahead: i64,
    /// The simulated time, in ms, during which the node was not suspended.
    lived: u64,
    starts: u64,
    process: Option<Process>,
    pub paused: Option<Pause>,
    owed: u64,
    snapshots: Arc<AtomicU64>,
    wants_ops: Arc<AtomicBool>,
}

impl Node {
    pub fn new(id: u64, world: World, dir: &Path, mut rng: Rng, wants_ops: Arc<AtomicBool>) -> Self {
        let rate = rng.between(0, 20_000) as i64 - 10_000;
        let wall_ahead = rng.between(0, 4_000) as i64 - 2_000;
        let clock = Arc::new(SimClock::default());
        // Clocks of different machines have nothing in common.
        let local = rng.below(1_000_000);
        let folder = DataFolder::new(&world.config(id, &dir.join(format!("node{id}"))), rng.fork());
        Node {
            id,
            world,
            folder,
            clock,
            rng,
            rate,
            local,
            boot_ahead: 0,
            wall_ahead,
            lived: 0,
            starts: 0,
            process: None,
            paused: None,
            owed: 0,
            snapshots: Arc::default(),
            wants_ops,
        }
    }

    pub fn is_up(&self) -> bool {
        self.process.is_some()
    }

    pub fn runs(&self) -> bool {
        self.is_up() && self.paused.is_none()
    }

    /// Returns how often the node has been started.
    pub fn starts(&self) -> u64 {
        self.starts
    }

    /// Returns the node's consensus core, or `None` while the node is down or still starting.
    pub fn core(&self) -> Option<Core> {
        self.process.as_ref()?.core.lock().expect("no panic while the core is set").clone()
    }

    /// Calls `look` with the node's consensus [`Core`], without cloning it. Returns `None` while the node is down or
    /// still starting.
    pub fn with_core<T>(&self, look: impl FnOnce(&Core) -> T) -> Option<T> {
        self.process.as_ref()?.core.lock().expect("no panic while the core is set").as_ref().map(look)
    }

    /// Returns the term in which the node considers itself the leader.
    pub fn leads(&self) -> Option<u64> {
        let leads = |core: &Core| {
            let leadership = core.shared.leadership.borrow();
            (leadership.leader.map(|leader| leader.0) == Some(self.id)).then_some(leadership.term)
        };
        self.with_core(leads).flatten()
    }

    pub fn sessions(&self) -> Option<&Arc<Sessions>> {
        self.process.as_ref().map(|process| &process.sessions)
    }

    pub fn runtime(&self) -> Option<&Runtime> {
        self.process.as_ref().map(|process| &process.runtime)
    }

    pub fn clocks(&self) -> Clocks {
        self.clock.now()
    }

    pub fn config(&self) -> Config {
        Config { clock: Arc::clone(&self.clock) as Arc<dyn Clock>, ..self.world.config(self.id, &self.folder.dir) }
    }

    /// Starts a process on the node's disk.
    pub fn start(&mut self) {
        assert!(self.process.is_none(), "one process per node");
        self.starts += 1;
        let seed = self.rng.number();
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .rng_seed(RngSeed::from_bytes(&seed.to_le_bytes()))
            .build()
            .expect("a runtime");
        let config = self.config();
        let lineage = self.folder.next_start(&config, &mut self.rng);
        let core: Arc<Mutex<Option<Core>>> = Arc::default();
        let sessions = Sessions::new(self.id, Arc::clone(&self.world.oracle), self.rng.fork());
        let began = runtime.block_on(async { Instant::now() });
        let starting = Starting {
            config,
            lineage,
            number: self.starts,
            rosters: Arc::clone(&self.folder.rosters),
            disk: Arc::clone(&self.folder.disk),
            snapshot_dir: self.folder.dir.join(format!("snapshots{}", self.id)),
            world: self.world.clone(),
            core: Arc::clone(&core),
            sessions: Arc::clone(&sessions),
            wants_ops: Arc::clone(&self.wants_ops),
        };
        self.world.oracle.started(self.id, self.starts);
        runtime.spawn(starting.run());
        self.owed = 0;
        self.process = Some(Process { runtime, core, sessions, began, started: self.local });
    }

    /// Simulates SIGKILL. All tasks end at once, and all writes survive.
    pub fn kill(&mut self) {
        let Some(process) = self.process.take() else { return };
        drop(process.core.lock().expect("no panic while the core is set").take());
        process.sessions.end();
        drop(process.runtime);
        self.paused = None;
        self.folder.disk.process_ended();
        self.world.net.process_ended(self.id);
    }

    pub fn power_cut(&mut self) {
        self.kill();
        self.folder.disk.power_cut();
    }

    /// Advances the node by one simulated millisecond. Unless it is paused, delivers its packets and runs its tasks.
    pub fn tick(&mut self, now: u64) {
        let before = self.local;
        if self.paused != Some(Pause::Suspend) {
            self.lived += 1;
            self.local += 1;
            // A clock that runs fast or slow gains or loses one ms now and then.
            let every = 1_000_000_u64.checked_div(self.rate.unsigned_abs()).unwrap_or(0);
            if every > 0 && self.lived.is_multiple_of(every) {
                self.local = if self.rate > 0 { self.local + 1 } else { self.local - 1 };
            }
        } else {
            self.boot_ahead += 1;
        }
        let passed = self.local - before;
        match self.paused {
            Some(Pause::Stop) => return self.owed += passed,
            // Packets for a suspended machine are lost.
            Some(Pause::Suspend) => return drop(self.world.net.arrivals(self.id)),
            None => {}
        }
        self.set_clock(now);
        let arrivals = self.world.net.arrivals(self.id);
        let ready = if arrivals.is_empty() { None } else { self.core() };
        let Some(process) = &self.process else {
            arrivals.into_iter().for_each(|packet| self.world.net.refuse(self.id, packet));
            return;
        };
        let until = process.began + Duration::from_millis(self.local - process.started);
        let jump = std::mem::take(&mut self.owed);
        let timers_first = jump > 0 && self.rng.permille(500);
        let delivery = Delivery {
            id: self.id,
            net: self.world.net.clone(),
            core: ready,
            snapshots: &self.snapshots,
            dir: &self.folder.dir,
        };
        process.runtime.block_on(async {
            if jump > 0 {
                tokio::time::advance(Duration::from_millis(jump)).await;
            }
            if timers_first {
                for _ in 0..64 {
                    tokio::task::yield_now().await;
                }
            }
            for packet in arrivals {
                delivery.take(packet);
            }
            tokio::time::sleep_until(until).await;
            tokio::task::yield_now().await;
        });
    }

    fn set_clock(&self, now: u64) {
        const NS: u64 = 1_000_000;
        self.clock.raw.store(self.local * NS, Ordering::Relaxed);
        self.clock.boot.store((self.local + self.boot_ahead) * NS, Ordering::Relaxed);
        let wall = (WALL + now).saturating_add_signed(self.wall_ahead);
        self.clock.wall.store(wall, Ordering::Relaxed);
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
    }
}
