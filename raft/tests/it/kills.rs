//! Repeatedly kills a log writer at random times, and checks that all acknowledged writes survive.

use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::Duration;

use flotilla_raft::StoreChoice;

use crate::writer::{ARGUMENTS, Dice, Promises, command, stores};

const ROUNDS: u64 = 50;
/// The maximum number of kills. The sled test goes past `ROUNDS` until it has seen one finished compaction of the log
/// and one kill during a compaction, which are rare on a busy machine.
const MAX_ROUNDS: u64 = 4 * ROUNDS;

#[tokio::test(flavor = "multi_thread")]
async fn what_a_killed_process_acknowledged_is_there_in_fifty_rounds_of_fifty() {
    let (moved, moving) = kill(StoreChoice::Sled).await;
    assert!(moved > 0 && moving > 0, "{moved} rounds with a whole move, {moving} kills within one: too few");
}

#[tokio::test(flavor = "multi_thread")]
async fn on_redb_too() {
    kill(StoreChoice::Redb).await;
}

/// Repeatedly kills a process that writes the log, and checks the store each time. Returns the number of rounds in
/// which sled's log was compacted, and the number of kills during a compaction.
async fn kill(engine: StoreChoice) -> (u64, u64) {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let log = dir.path().join("log");
    let seed = std::env::var("FLOTILLA_SEED").map_or(1, |seed| seed.parse::<u64>().expect("a number"));
    println!("seed {seed}");
    let (mut dice, mut promises, mut acknowledged) = (Dice::new(seed), Promises::of(engine), 0);
    let (mut store, mut moved, mut moving) = (1, 0, 0);
    let program = std::env::current_exe().expect("this program");
    for round in 0..MAX_ROUNDS {
        if round >= ROUNDS && (engine == StoreChoice::Redb || (moved > 0 && moving > 0)) {
            break;
        }
        let mut writer = command(&program, engine, &log, seed.wrapping_add(round), 0)
            .args(ARGUMENTS)
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("the writer");
        let mut lines = BufReader::new(writer.stdout.take().expect("its output")).lines();
        // In nine rounds of ten, wait until the writer has opened the store.
        if !round.is_multiple_of(10) {
            let first = lines.by_ref().map_while(Result::ok).find(|line| line.starts_with("V "));
            promises.hear(&first.expect("its first vote"));
        }
        // On a slow disk a move takes longer than the first rounds' lives.
        let longest = 120 + 20 * round.saturating_sub(ROUNDS);
        tokio::time::sleep(Duration::from_millis(dice.below(longest))).await;
        writer.kill().expect("killing it");
        writer.wait().expect("its end");
        let before = promises.count();
        moving += u64::from(stores(&log).len() > 1);
        lines.map_while(Result::ok).for_each(|line| promises.hear(&line));
        acknowledged += promises.count().saturating_sub(before);
        promises.check(&log).await.unwrap_or_else(|why| panic!("seed {seed}, round {round}: {why}"));
        if engine == StoreChoice::Sled {
            let [now] = stores(&log)[..] else { panic!("seed {seed}, round {round}: one store is left after an open") };
            moved += u64::from(now > store);
            store = now;
        }
    }
    println!("{acknowledged} entries; {moved} rounds with a whole move, {moving} kills within one");
    assert!(acknowledged > 200, "only {acknowledged} entries were acknowledged: the test shows little");
    (moved, moving)
}
