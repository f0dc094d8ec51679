//! Clock faults: jumps of one node's wall clock, and differing rates of the lease clocks.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::Result;
use rand::RngExt;
use serde_json::{Value, json};

use super::Nemesis;

const HOUR_MS: i64 = 3_600_000;
/// The smallest jump of the wall clock that a node's log timestamps reliably show. A smaller jump could be mistaken for
/// elapsed time.
const FAR_MS: i64 = 30_000;
const DAY_S: i64 = 86_400;

/// The largest relative error given to a node's clock speed. The lease protocol assumes less than 1 %.
const DRIFT: f64 = 0.0099;
/// A clock speed so wrong that a node must detect it. A node compares its clocks with the leader's at each lease
/// renewal, every 1.5 s.
const HALF_SPEED: f64 = 0.5;
const NOTICED_WITHIN: Duration = Duration::from_secs(10);

impl Nemesis {
    pub(super) async fn wall_clock(&mut self) -> Result<Option<Value>> {
        let node = self.target().await;
        let largest = self.choose(&[100, 2_000, 60_000, HOUR_MS])?;
        let strobe = self.random.random_bool(0.3);
        let mut written = None;
        let mut jumps_ms = Vec::new();
        for _ in 0..if strobe { self.random.random_range(10..40) } else { 1 } {
            let by = self.random.random_range(-largest..=largest);
            jumps_ms.push(by);
            self.world.fleet.set_wall_clock(node, by)?;
            written.get_or_insert_with(|| self.world.fleet.log_length(node));
            let time = if strobe { self.seconds(0.02, 0.3) } else { self.seconds(1.0, 8.0) };
            self.world.pause_fault(time).await;
        }
        let log = self.world.fleet.log_since(node, written.unwrap_or_default());
        self.world.fleet.set_wall_clock(node, 0)?;
        let far = jumps_ms.iter().all(|by| by.abs() >= FAR_MS);
        let now_s = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs() as i64;
        let process_saw_it = log.lines().filter_map(|line| off_by_s(line, now_s)).next_back().filter(|_| far);
        let process_saw_it = process_saw_it.map(|off| off >= FAR_MS / 2_000);
        Ok(Some(json!({"node": node, "jumps_ms": jumps_ms, "process_saw_it": process_saw_it})))
    }

    /// Runs a follower's clocks at half speed, to test that the follower detects this. Its lease would otherwise last
    /// twice as long.
    ///
    /// Then gives every node a small random clock drift, which stays until the next call.
    pub(super) async fn clock_rates(&mut self) -> Result<Option<Value>> {
        let fleet = std::sync::Arc::clone(&self.world.fleet);
        if fleet.until_ready(NOTICED_WITHIN).await.is_err() {
            return Ok(None);
        }
        // A leader has only its own clocks to compare with.
        let Some(leader) = fleet.leader().await else { return Ok(None) };
        let followers: Vec<_> = fleet.places().filter(|node| *node != leader).collect();
        let node = self.choose(&followers)?;
        let written = fleet.log_length(node);
        fleet.set_clock_rate(node, HALF_SPEED)?;
        let began = tokio::time::Instant::now();
        let mut every = tokio::time::interval(Duration::from_millis(50));
        let mut noticed = false;
        while !noticed && began.elapsed() < NOTICED_WITHIN {
            every.tick().await;
            noticed = fleet.log_since(node, written).contains("clocks_stood_still");
        }
        let slow_ms = began.elapsed().as_millis() as u64;
        let rates: Vec<f64> = fleet.places().map(|_| 1.0 + self.random.random_range(-DRIFT..=DRIFT)).collect();
        for (node, rate) in fleet.places().zip(&rates) {
            fleet.set_clock_rate(node, *rate)?;
        }
        // After an election the node may be the leader itself, or may lack the renewals to compare.
        let judged = noticed || fleet.leader().await == Some(leader);
        let noticed = judged.then_some(noticed);
        Ok(Some(json!({"node": node, "half_speed_ms": slow_ms, "process_saw_it": noticed, "rates": rates})))
    }
}

/// Returns the distance in seconds between a log line's time and the Unix time `now_s`, at most half a day.
fn off_by_s(line: &str, now_s: i64) -> Option<i64> {
    let line: Value = serde_json::from_str(line).ok()?;
    let mut parts = line["time"].as_str()?.get(11..19)?.split(':').map(|part| part.parse::<i64>().ok());
    let of_day = parts.try_fold(0, |sum, part| Some(sum * 60 + part?))?;
    let off = (of_day - now_s).rem_euclid(DAY_S);
    Some(off.min(DAY_S - off))
}

#[cfg(test)]
mod tests {
    use super::off_by_s;

    #[test]
    fn a_log_tells_how_far_its_clock_is_off_also_over_midnight() {
        // 2026-11-27 00:00:10 UTC.
        let now_s = 1_795_737_610;
        let line = |time: &str| format!(r#"{{"time":"{time}","level":"INFO"}}"#);
        let off = |time: &str| off_by_s(&line(time), now_s);
        assert_eq!(off("2026-11-27T00:00:10.250Z"), Some(0));
        assert_eq!(off("2026-11-27T00:00:40.000Z"), Some(30));
        assert_eq!(off("2026-11-26T23:59:40.000Z"), Some(30), "back over midnight");
        assert_eq!(off("2026-11-27T01:00:10.000Z"), Some(3_600));
        assert_eq!(off("2026-11-26T23:00:10.000Z"), Some(3_600));
        assert_eq!(off_by_s("no line of a log", now_s), None);
        assert_eq!(off("soon"), None);
    }
}
