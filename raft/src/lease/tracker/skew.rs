//! Tests that the leader never expires a lease before its holder does, although their clocks drift, jump and stop.

use std::sync::Mutex;

use flotilla_cluster::lease::EXPIRY_NS;
use flotilla_model::command::{InitCluster, PutNode, RegisterNode};
use flotilla_model::{CommandId, Envelope, LogTime, WallTime};
use proptest::prelude::*;

use super::*;

const MS: u64 = 1_000_000;
/// The largest difference between two machines' clock rates that leases tolerate: one ninth.
///
/// A node gives up its lease after TTL(1 - rho) = 5,940 ms, and the leader expires it after TTL(1 + 2 rho) + margin =
/// 6,620 ms. Rho is the assumed clock drift.
const SAFE_PER_MILLE: u64 = 111;

/// A simulated machine with a boot clock and a raw monotonic clock. Their rates are in thousandths of true time.
struct Machine {
    rates: (u64, u64),
    clocks: Mutex<Clocks>,
}

impl Machine {
    fn new(rates: (u64, u64)) -> Arc<Self> {
        Arc::new(Machine { rates, clocks: Mutex::new(Clocks { boot: 5_000 * MS, raw: 3_000 * MS }) })
    }

    fn pass(&self, true_ms: u64, stopped: (bool, bool)) {
        let mut clocks = self.clocks.lock().expect("no panic");
        clocks.boot += if stopped.0 { 0 } else { true_ms * MS / 1_000 * self.rates.0 };
        clocks.raw += if stopped.1 { 0 } else { true_ms * MS / 1_000 * self.rates.1 };
    }

    fn jump_boot(&self, ms: u64) {
        self.clocks.lock().expect("no panic").boot += ms * MS;
    }
}

impl Clock for Machine {
    fn now(&self) -> Clocks {
        *self.clocks.lock().expect("no panic")
    }
}

/// A replica that runs on its own machine's clocks.
struct Replica {
    tracker: LeaseTracker,
    state: State,
    lease: watch::Sender<Option<Arc<Lease>>>,
    renewed: watch::Sender<u64>,
}

impl Replica {
    fn new(node: u64, clock: Arc<Machine>) -> Self {
        let tracker = LeaseTracker::new(NodeId(node), 1, clock);
        Replica { tracker, state: State::default(), lease: watch::Sender::new(None), renewed: watch::Sender::new(0) }
    }

    fn apply(&mut self, index: u64, command: &Command) -> Reply {
        let envelope = Envelope { id: CommandId::Unnumbered, actor: "test".into(), command: command.clone() };
        let entry = Entry { time: LogTime(index), wall: WallTime(0), commands: vec![envelope] };
        let applied = self.state.apply(index, &entry);
        self.tracker.observe(&entry, &applied.replies, &self.state);
        self.tracker.settle(&self.lease, &self.renewed);
        applied.replies.into_iter().next().expect("one reply")
    }
}

/// The clock faults and network delays of one run.
#[derive(Clone, Copy, Debug)]
struct ClockScenario {
    holder: (u64, u64),
    leader: (u64, u64),
    /// The time, in ms, at which the lease holder's boot clock jumps ahead by an hour.
    holder_jumps: Option<u64>,
    leader_jumps: Option<u64>,
    /// The time, in ms, at which the lease holder's boot clock stops.
    holder_stops: Option<u64>,
    leader_stops: Option<u64>,
    /// Two delays for each renewal, in ms: until the leader applies it, and from then until the lease holder does.
    delays: [(u64, u64); 4],
    /// The position in `delays` of the last lease renewal that reaches the leader.
    last: usize,
}

fn first_commands() -> [Command; 3] {
    let put = PutNode {
        node: NodeId(1),
        public_key: Vec::new(),
        name: "node1".into(),
        peer_address: "127.0.0.1:1".into(),
        admin_address: String::new(),
        sftp_address: String::new(),
    };
    let register =
        RegisterNode { node: NodeId(1), store: 1, nonce: 1, start: 1, replaces: Epoch(0), version: "test".into() };
    [
        Command::InitCluster(InitCluster { cluster_id: "test".into() }),
        Command::PutNode(put),
        Command::RegisterNode(register),
    ]
}

/// Simulates `scenario` until the leader may expire a node's lease. Returns how long before that moment the node itself
/// gave the lease up, in ms of true time. Returns `Err` if the node still considers the lease valid.
fn run(scenario: ClockScenario) -> Result<u64, u64> {
    let (holder_clock, leader_clock) = (Machine::new(scenario.holder), Machine::new(scenario.leader));
    let mut holder = Replica::new(1, Arc::clone(&holder_clock));
    let mut leader = Replica::new(2, Arc::clone(&leader_clock));
    holder.tracker.registration_sent(Epoch(0));
    for (number, command) in first_commands().iter().enumerate() {
        let index = number as u64 + 1;
        leader.apply(index, command).expect("taken");
        holder.apply(index, command).expect("taken");
    }
    let lease = holder.lease.borrow().clone().expect("a lease");
    // Due times in true ms: (when, index, command) for each side.
    let (mut at_leader, mut at_holder) = (Vec::new(), Vec::new());
    let (mut next_send, mut sent, mut ended) = (1_500, 0, None);
    for now in 0_u64..60_000 {
        let stops = |from: Option<u64>| (from.is_some_and(|from| now >= from), false);
        holder_clock.pass(1, stops(scenario.holder_stops));
        leader_clock.pass(1, stops(scenario.leader_stops));
        if scenario.holder_jumps == Some(now) {
            holder_clock.jump_boot(3_600_000);
        }
        if scenario.leader_jumps == Some(now) {
            leader_clock.jump_boot(3_600_000);
        }
        if now == next_send && sent <= scenario.last && sent < scenario.delays.len() {
            next_send = now + 1_500;
            if let Some(number) = holder.tracker.next_renewal(lease.epoch()) {
                let renewals = vec![(NodeId(1), lease.epoch(), number)];
                let command = Command::Renew(Renew { term: 1, leader_clock_ms: 0, renewals });
                let (there, back) = scenario.delays[sent];
                at_leader.push((now + there, 4 + sent as u64, command.clone()));
                at_holder.push((now + there + back, 4 + sent as u64, command));
            }
            sent += 1;
        }
        for (_, index, command) in at_leader.extract_if(.., |(due, ..)| *due == now) {
            leader.apply(index, &command).expect("taken");
        }
        for (_, index, command) in at_holder.extract_if(.., |(due, ..)| *due == now) {
            holder.apply(index, &command).expect("taken");
        }
        if ended.is_none() && lease.is_dead() {
            ended = Some(now);
        }
        let note = leader.tracker.last_renewal(NodeId(1)).expect("a note");
        if leader_clock.now().smaller_since(note.at) >= EXPIRY_NS {
            return ended.map_or(Err(now), |ended| Ok(now - ended));
        }
    }
    Ok(u64::MAX)
}

fn scenarios(max: u64) -> impl Strategy<Value = ClockScenario> {
    let slow = 900_u64..=1_000;
    let rates = slow.prop_flat_map(move |slow| {
        let within = slow..=slow * (1_000 + max) / 1_000;
        ((within.clone(), within.clone()), (within.clone(), within))
    });
    let at = || prop::option::of(0_u64..9_000);
    let delays = prop::array::uniform4((0_u64..1_400, 0_u64..100));
    (rates, at(), at(), at(), at(), delays, 0_usize..4).prop_map(
        |((holder, leader), holder_jumps, leader_jumps, holder_stops, leader_stops, delays, last)| ClockScenario {
            holder,
            leader,
            holder_jumps,
            leader_jumps,
            holder_stops,
            leader_stops,
            delays,
            last,
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, failure_persistence: None, ..ProptestConfig::default() })]
    #[test]
    fn no_lease_is_ended_before_its_holders_own_end_whatever_the_clocks_do(weather in scenarios(SAFE_PER_MILLE)) {
        prop_assert!(run(weather).is_ok(), "{weather:?}");
    }
}

const NO_FAULTS: ClockScenario = ClockScenario {
    holder: (1_000, 1_000),
    leader: (1_000, 1_000),
    holder_jumps: None,
    leader_jumps: None,
    holder_stops: None,
    leader_stops: None,
    delays: [(0, 0); 4],
    last: 3,
};

#[test]
fn with_equal_clocks_the_holder_ends_long_before_the_leader_acts() {
    let ahead = run(NO_FAULTS).expect("in order");
    assert!((670..=690).contains(&ahead), "{ahead} ms");
}

#[test]
fn a_ninth_between_the_rates_is_safe_and_a_seventh_is_not() {
    assert!(run(ClockScenario { leader: (1_111, 1_111), ..NO_FAULTS }).is_ok());
    assert!(run(ClockScenario { holder: (900, 900), ..NO_FAULTS }).is_ok());
    assert!(
        run(ClockScenario { leader: (1_143, 1_143), ..NO_FAULTS }).is_err(),
        "this test can see a lease that is ended too early"
    );
}

#[test]
fn one_clock_that_jumps_ends_the_holder_at_once_and_hurries_no_leader() {
    let calm = run(NO_FAULTS).expect("in order");
    let holder = run(ClockScenario { holder_jumps: Some(2_000), ..NO_FAULTS }).expect("in order");
    assert!(holder > calm, "the holder counts the larger: {holder} ms");
    assert_eq!(
        run(ClockScenario { leader_jumps: Some(2_000), ..NO_FAULTS }),
        Ok(calm),
        "the leader counts the smaller"
    );
}

#[test]
fn one_clock_that_stands_still_keeps_no_lease_alive() {
    let calm = run(NO_FAULTS).expect("in order");
    assert_eq!(run(ClockScenario { holder_stops: Some(2_000), ..NO_FAULTS }), Ok(calm), "the other clock ends it");
    assert_eq!(
        run(ClockScenario { leader_stops: Some(2_000), ..NO_FAULTS }),
        Ok(u64::MAX),
        "the leader waits, for good"
    );
}
