//! Clock faults for a node's process: jumps of the wall clock, and rate changes of the lease clocks.

use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use tokio::process::Command;

use super::Options;
use crate::probe::faketime;

/// The C source of a preloaded library that changes the speed of `CLOCK_BOOTTIME` and `CLOCK_MONOTONIC_RAW`.
///
/// libfaketime is not used for this, because it scales all monotonic clocks together, which also changes how long
/// threads sleep.
const RATES: &str = include_str!("clocks.c");

/// The file with the wall clock's offset. libfaketime reads it at every clock query.
const WALL: &str = "wall";
/// The file with the clock rate, which `clocks.c` maps into memory.
const RATE: &str = "clock-rate";

/// The libraries that are preloaded into a node to control its clocks.
#[derive(Clone, Debug, Default)]
pub struct Clocks {
    wall: Option<PathBuf>,
    rates: Option<PathBuf>,
}

impl Clocks {
    pub async fn prepare(options: &Options, cluster: &Path) -> Result<Clocks> {
        let rates = if options.clock_rates { Some(compile(cluster).await?) } else { None };
        Ok(Clocks { wall: options.wall_clocks.then(faketime).flatten(), rates })
    }

    /// Makes `command` preload the libraries that fake its clocks, with their control files in `folder`. Resets the
    /// wall clock's offset to zero, but keeps any clock speed that was set earlier.
    pub fn load(&self, folder: &Path, command: &mut Command) -> Result<()> {
        if self.wall.is_some() {
            set_wall(folder, 0)?;
            command.env("FAKETIME_TIMESTAMP_FILE", folder.join(WALL));
            command.env("FAKETIME_NO_CACHE", "1").env("DONT_FAKE_MONOTONIC", "1");
        }
        if self.rates.is_some() {
            if !folder.join(RATE).exists() {
                set_rate(folder, 1.0)?;
            }
            command.env("FLOTILLA_LAB_CLOCK_RATE", folder.join(RATE));
        }
        let libraries: Vec<&str> =
            [&self.rates, &self.wall].into_iter().flatten().filter_map(|one| one.to_str()).collect();
        if !libraries.is_empty() {
            command.env("LD_PRELOAD", libraries.join(":"));
        }
        Ok(())
    }
}

/// Sets the wall clock's offset. The file is replaced by a rename, so that no process reads it half written.
pub fn set_wall(folder: &Path, by_ms: i64) -> Result<()> {
    let (file, new) = (folder.join(WALL), folder.join("wall.new"));
    let sign = if by_ms < 0 { '-' } else { '+' };
    std::fs::write(&new, format!("{sign}{}.{:03}\n", by_ms.unsigned_abs() / 1_000, by_ms.unsigned_abs() % 1_000))?;
    Ok(std::fs::rename(new, file)?)
}

/// Sets the clock rate, where 1.0 is real time. The file is written in place, because the process has it mapped.
pub fn set_rate(folder: &Path, rate: f64) -> Result<()> {
    let file = std::fs::OpenOptions::new().create(true).truncate(false).write(true).open(folder.join(RATE))?;
    Ok(file.write_all_at(&rate.to_ne_bytes(), 0)?)
}

async fn compile(cluster: &Path) -> Result<PathBuf> {
    let (source, library) = (cluster.join("clocks.c"), cluster.join("clocks.so"));
    std::fs::write(&source, RATES)?;
    let mut cc = Command::new("cc");
    cc.args(["-std=gnu23", "-O2", "-shared", "-fPIC", "-o"]).arg(&library).arg(&source);
    let output = cc.output().await.context("cc: the fault clock-rates needs a C compiler")?;
    ensure!(output.status.success(), "{}: {}", source.display(), String::from_utf8_lossy(&output.stderr));
    Ok(library)
}
