//! Reads the CPU time and the memory of processes.

use std::time::Duration;

use anyhow::{Context, Result};
use nix::time::ClockId;

/// The unit of the times in `/proc/PID/stat` (`USER_HZ`).
const TICKS_PER_SECOND: f64 = 100.0;

/// Returns a process and its descendants, each before its children.
pub fn tree(pid: i32) -> Vec<i32> {
    let children = std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap_or_default();
    std::iter::once(pid).chain(children.split_whitespace().flat_map(str::parse).flat_map(tree)).collect()
}

/// Returns the CPU time of a process and its descendants, running or reaped.
pub fn cpu_seconds(pid: i32) -> f64 {
    let read = || tree(pid).into_iter().map(|pid| own_cpu_seconds(pid) + reaped_cpu_seconds(pid)).sum::<f64>();
    // A reading misses a process that is reaped during it.
    read().max(read()).max(read())
}

/// Returns the CPU time of a process's threads, or 0 if it is gone.
pub fn own_cpu_seconds(pid: i32) -> f64 {
    // This is the clock that clock_getcpuclockid(3) returns on Linux. It counts nanoseconds, and /proc only ticks.
    ClockId::from_raw((!pid << 3) | 2).now().map_or(0.0, |time| Duration::from(time).as_secs_f64())
}

/// Returns the CPU time of a process's threads whose names begin with `name`.
pub fn thread_cpu_seconds(pid: i32, name: &str) -> f64 {
    let tasks = std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    let nanoseconds = tasks.filter_map(|task| {
        let read = |file: &str| std::fs::read_to_string(task.path().join(file)).ok();
        read("comm").filter(|own| own.starts_with(name))?;
        read("schedstat")?.split(' ').next()?.parse::<f64>().ok()
    });
    nanoseconds.sum::<f64>() / 1e9
}

fn reaped_cpu_seconds(pid: i32) -> f64 {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    // proc(5): cutime and cstime are fields 16 and 17, and the name is field 2.
    let ticks = stat.rsplit(") ").next().unwrap_or_default().split(' ').skip(13).take(2).flat_map(str::parse::<f64>);
    ticks.sum::<f64>() / TICKS_PER_SECOND
}

/// Sums a row of `smaps_rollup` over `processes`, in KiB.
pub fn memory(processes: &[i32], row: &str) -> Result<u64> {
    let mut sum = 0;
    for pid in processes {
        let text = std::fs::read_to_string(format!("/proc/{pid}/smaps_rollup"))?;
        let line = text.lines().find(|line| line.starts_with(&format!("{row}:"))).context("no such row")?;
        sum += line.split_whitespace().nth(1).and_then(|kib| kib.parse::<u64>().ok()).context("no number")?;
    }
    Ok(sum)
}

/// Returns the largest value of a row of `smaps_rollup` among `processes`, in MiB.
pub fn largest_mib(processes: &[i32], row: &str) -> Result<f64> {
    processes.iter().try_fold(0.0, |largest, pid| Ok(f64::max(largest, memory(&[*pid], row)? as f64 / 1024.0)))
}
