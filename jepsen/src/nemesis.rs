//! Injects faults in an order chosen by a seed, records each one, and undoes them all at the end.
//!
//! Process faults and network faults run concurrently, in separate lanes.

mod clock;
mod command;
mod disk;
mod flip;
mod network;
mod process;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::cluster::Disk;
use crate::net::Cuts;
use crate::net::wire::Quality;
use crate::probe::Machine;
use crate::workload::World;

/// How long nodes may take to become ready after the last fault. This includes the expiry of old leases.
const RECOVERY: Duration = Duration::from_secs(60);

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    /// Kill one node with SIGKILL, and restart it after a while.
    Kill,
    /// Kill the leader, and restart it before the other nodes notice.
    FastRestart,
    /// Kill all nodes at once.
    KillAll,
    /// Freeze any node, the leader, or all nodes but one, for up to three lease times.
    Pause,
    /// Freeze a node that holds a waiting client's slot, until another session works in that slot.
    PauseHolder,
    /// Partition the peers: one node, halves, the leader in the minority, a bridge, a ring, or one direction.
    Partition,
    /// Cut a node off from clients and administrators, but not from its peers.
    ClientsOnly,
    /// Drop a share of all packets.
    Loss,
    /// Restart the nodes one by one with SIGTERM.
    Rolling,
    /// Transfer leadership by command.
    Transfer,
    /// Drain a node by command, and restart it after it exits.
    Drain,
    /// Remove a running or lost machine from the cluster, and join a new one in its place.
    Replace,
    /// Remove machines, run with fewer voters, then join as many new machines.
    Resize,
    /// Isolate a node for less than a lease, until the entries that it lacks are purged. It catches up by a snapshot,
    /// with its sessions still open.
    Behind,
    /// Take snapshots every few hundred entries for the whole run, so that every lagging node needs one.
    Snapshots,
    /// Fill a node's data folder or the storage.
    DiskFull,
    /// Cut the power of one machine or of all. Unsynced data and names may be lost.
    PowerCut,
    /// Cut the power of the storage and all machines at once.
    StoragePowerCut,
    /// Fail one sync of a node's disk. The node must exit, and its machine is then rebooted.
    SyncError,
    /// Flip bits in a node's files while it is down.
    FlippedBits,
    /// Delay each write and sync of a node's disk by up to two seconds.
    SlowDisk,
    /// Repeatedly reset the TCP connections of one node or of all.
    Resets,
    /// Delay peer traffic by a random time of up to 400 ms, so that connections overtake each other.
    Delay,
    /// Flip bits in peer traffic, which makes TLS end the connection.
    Corrupt,
    /// Make a node's wall clock jump by up to an hour, once or back and forth.
    WallClock,
    /// Run one node's lease clocks at half speed until it notices. Then give every node a rate that is up to 1 % off,
    /// until the next such fault.
    ClockRates,
}

/// A category of faults. Faults in the same category run one at a time, and different categories run concurrently.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Lane {
    Process,
    Network,
}

impl Fault {
    fn lane(self) -> Lane {
        match self {
            Fault::Partition | Fault::ClientsOnly | Fault::Loss | Fault::Resets | Fault::Behind => Lane::Network,
            Fault::Delay | Fault::Corrupt => Lane::Network,
            _ => Lane::Process,
        }
    }

    /// Returns the machine capabilities that the fault requires.
    pub fn needs(self) -> &'static [&'static str] {
        match self {
            Fault::Loss => &["namespaces", "bridge", "nft"],
            Fault::Resets => &["namespaces", "bridge", "resets"],
            Fault::Replace | Fault::Resize | Fault::FlippedBits | Fault::Delay | Fault::Corrupt => {
                &["namespaces", "bridge"]
            }
            Fault::DiskFull => &["namespaces", "tmpfs"],
            Fault::PowerCut | Fault::StoragePowerCut | Fault::SyncError | Fault::SlowDisk => &["fuse"],
            Fault::WallClock => &["faketime"],
            Fault::ClockRates => &["cc"],
            _ => &[],
        }
    }

    /// Returns the snapshot interval that this fault requires, in Raft log entries, or `None` for the default.
    ///
    /// [`Fault::Snapshots`] needs a snapshot every few seconds. [`Fault::Behind`] needs a snapshot before the isolated
    /// node's lease can expire.
    pub fn snapshot_entries(self) -> Option<u64> {
        match self {
            Fault::Behind => Some(20),
            Fault::Snapshots => Some(300),
            _ => None,
        }
    }

    /// The name in histories and reports.
    pub fn name(self) -> String {
        serde_json::to_value(self).ok().and_then(|name| name.as_str().map(str::to_owned)).unwrap_or_default()
    }
}

/// The tests that the suite lacks, with reasons. Every run reports them as skipped.
const NOT_BUILT: [(&str, &str); 1] =
    [("workloads W8 and W9 as such", "membership changes are faults of every workload; W9 has nothing to test yet")];

/// Splits the wanted faults into those that this machine supports, and the skipped ones with their reasons.
pub fn plan(wanted: &[Fault], machine: &Machine, namespaces: bool) -> (Vec<Fault>, Vec<(String, String)>) {
    let mut skipped: Vec<(String, String)> =
        NOT_BUILT.iter().map(|(name, why)| ((*name).to_owned(), (*why).to_owned())).collect();
    let mut made = Vec::new();
    for fault in wanted {
        let why = if !namespaces && fault.needs().contains(&"namespaces") {
            Some("the run uses loopback, where nodes have no network of their own".to_owned())
        } else {
            machine.lacks(fault.needs())
        };
        match why {
            Some(why) => skipped.push((fault.name(), why)),
            None => made.push(*fault),
        }
    }
    (made, skipped)
}

/// A fault injector, which injects one fault at a time. Process faults and network faults each have their own.
pub struct Nemesis {
    pub world: Arc<World>,
    pub random: StdRng,
    /// The network links that are currently blocked. Only the injector of network faults blocks links, so this set is
    /// not shared.
    cuts: Cuts,
}

/// Injects faults until the fault phase ends. Process faults and network faults run concurrently, and each group
/// repeats in an order chosen by the seed.
pub async fn run(world: Arc<World>, faults: Vec<Fault>) {
    let mut lanes: BTreeMap<Lane, Vec<Fault>> = BTreeMap::new();
    // Snapshots are set up with the cluster.
    for fault in faults.into_iter().filter(|fault| *fault != Fault::Snapshots) {
        lanes.entry(fault.lane()).or_default().push(fault);
    }
    let tasks = lanes.into_iter().map(|(lane, faults)| {
        let world = Arc::clone(&world);
        tokio::spawn(async move {
            let random = StdRng::seed_from_u64(world.seed ^ (0xfa17 + lane as u64));
            let mut nemesis = Nemesis { world: Arc::clone(&world), random, cuts: Cuts::new() };
            let (mut bag, mut begun): (Vec<Fault>, bool) = (Vec::new(), false);
            while !world.faults_over() {
                let calm = Duration::from_millis(nemesis.random.random_range(1_500..5_000));
                world.pause_fault(calm).await;
                if world.faults_over() {
                    return;
                }
                // `pause-holder` goes first, because a run that requests it is unknown without one.
                let first = faults.iter().position(|fault| *fault == Fault::PauseHolder).filter(|_| !begun);
                begun = true;
                if bag.is_empty() {
                    bag = faults.clone();
                }
                let at = first.unwrap_or_else(|| nemesis.random.random_range(0..bag.len()));
                nemesis.make(bag.swap_remove(at)).await;
            }
        })
    });
    futures::future::join_all(tasks).await;
}

impl Nemesis {
    /// Injects one fault, undoes it, and records it in the history.
    async fn make(&mut self, fault: Fault) {
        let world = Arc::clone(&self.world);
        let alone = [Fault::PauseHolder, Fault::ClockRates];
        let _alone = if fault.lane() == Lane::Network || alone.contains(&fault) {
            Some(world.network_fault.lock().await)
        } else {
            None
        };
        if world.faults_over() {
            return;
        }
        let recorder = world.recorder.clone();
        let process = recorder.process();
        let open = recorder.invoke(process, &format!("nemesis.{}", fault.name()), Value::Null);
        let made = match fault {
            Fault::Kill => self.kill().await,
            Fault::FastRestart => self.fast_restart().await,
            Fault::KillAll => self.kill_all().await,
            Fault::Pause => self.pause().await,
            Fault::PauseHolder => self.pause_holder().await,
            Fault::Rolling => self.rolling().await,
            Fault::Partition => self.partition().await,
            Fault::ClientsOnly => self.clients_only().await,
            Fault::Loss => self.loss().await,
            Fault::Transfer => self.transfer().await,
            Fault::Drain => self.drain().await,
            Fault::Replace => self.replace().await,
            Fault::Resize => self.resize().await,
            Fault::DiskFull => self.disk_full().await,
            Fault::PowerCut => self.power_cut().await,
            Fault::StoragePowerCut => self.storage_power_cut().await,
            Fault::SyncError => self.sync_error().await,
            Fault::SlowDisk => self.slow_disk().await,
            Fault::Resets => self.resets().await,
            Fault::FlippedBits => self.flipped_bits().await,
            Fault::Behind => self.behind().await,
            Fault::Delay => self.delay().await,
            Fault::Corrupt => self.corrupt().await,
            Fault::WallClock => self.wall_clock().await,
            Fault::ClockRates => self.clock_rates().await,
            Fault::Snapshots => Ok(None),
        };
        match made {
            Ok(Some(what)) => _ = open.ok(what),
            // The fault has no target right now, for example no slot holder.
            Ok(None) => _ = open.fail("no target"),
            Err(error) => _ = open.info(format!("{error:#}")),
        }
    }

    fn seconds(&mut self, from: f64, to: f64) -> Duration {
        Duration::from_secs_f64(self.random.random_range(from..to))
    }

    fn any_node(&mut self) -> usize {
        self.random.random_range(1..=self.world.fleet.size())
    }

    fn choose<T: Copy>(&mut self, from: &[T]) -> Result<T> {
        from.choose(&mut self.random).copied().context("nothing to choose from")
    }
}

/// Undoes all faults, restarts stopped nodes, and waits until all nodes are ready.
pub async fn recover(world: &World) -> Result<()> {
    let fleet = &world.fleet;
    fleet.network.cut(&Cuts::new()).await?;
    for (node, wires) in fleet.places().filter_map(|node| Some((node, fleet.wires.as_ref()?))) {
        wires.set(node, Quality::default()).await?;
    }
    for node in fleet.places() {
        fleet.set_wall_clock(node, 0)?;
        fleet.set_clock_rate(node, 1.0)?;
    }
    for disk in fleet.places().map(Disk::Node).chain([Disk::Storage]) {
        fleet.empty(disk)?;
    }
    for disk in fleet.places().filter_map(|node| fleet.fault_disk(node).ok()) {
        disk.fail_syncs(0);
        disk.slow_down(Duration::ZERO);
    }
    let process = world.recorder.process();
    let open = world.recorder.invoke(process, "nemesis.recover", Value::Null);
    for node in fleet.places() {
        fleet.thaw(node).await?;
        fleet.begin(node).await?;
    }
    let ready = fleet.until_ready(RECOVERY).await;
    match &ready {
        Ok(()) => open.ok(json!("all nodes are ready")),
        Err(error) => open.info(format!("{error:#}")),
    };
    ready.context("recovery")
}
