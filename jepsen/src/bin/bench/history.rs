//! Measures the history: its cost to small uploads, and searches, disk and memory with millions of events.

mod seed;

use std::time::Instant;

use anyhow::{Context, Result, ensure};
use flotilla_archive::DAY_MS;
use flotilla_jepsen::lab::Lab;
use futures::future::try_join_all;

use crate::files::{put_all, timed};
use crate::usage::memory;
use crate::{Size, median};

/// The number of clients that upload at once, to reach a node's full rate.
const CLIENTS: usize = 4;

/// Compares the rate of empty uploads without file events, with them, and in the strict setting. The three clusters
/// take turns.
pub async fn cost(size: &Size, nodes: usize, durability: &str) -> Result<()> {
    let mut labs = Vec::new();
    for settings in ["sftp.file_events = false", "sftp.file_events = true", "history.strict = true"] {
        let plan = Lab::plan(nodes).arguments(&["--durability", durability, "--log-level", "warn"]);
        labs.push(plan.configure_all(settings).start().await?);
    }
    labs[0].shell(&format!("mkdir empty; cd empty; seq {} | xargs touch", size.small_files)).await?;
    let (source, files, rounds) = (labs[0].folder().join("empty"), CLIENTS * size.small_files, 2 * size.rounds - 1);
    let mut rates = [vec![], vec![], vec![]];
    for round in 0..rounds {
        let batches = Vec::from_iter((0..CLIENTS).map(|client| put_all(&source, &format!("r{round}-{client}"))));
        for (lab, rates) in labs.iter().zip(&mut rates) {
            let times = try_join_all(batches.iter().map(|batch| timed(lab.sftp_port(1), "demo", lab, batch))).await?;
            rates.push(files as f64 / times.into_iter().fold(0.0, f64::max));
        }
    }
    let [without, with, strict] = rates.map(median);
    labs[1].sessions_left(0).await?;
    let logged: usize = labs[1].shell("flotilla events export --kind upload | grep -c proof").await?.trim().parse()?;
    println!(
        "{nodes} nodes, durability {durability}: {without:.0} files/s without events, ratio {:.2} with them, {:.2} strict; \
         {logged} events for {} files",
        with / without,
        strict / without,
        files * rounds
    );
    Ok(())
}

/// Measures one node whose archive has `events` file events.
pub async fn archive(events: u64) -> Result<()> {
    let mut lab = Lab::start(1).await?;
    let (empty, started) = (memory(&[lab.pid(1)], "Rss")?, Instant::now());
    let first_time = seed::restore_with_events(&mut lab, events).await?;
    let bytes: u64 = lab.shell("du -sb node1/data/history | cut -f1").await?.trim().parse()?;
    println!("{events} events, written in {:.0} s: {} bytes each", started.elapsed().as_secs_f64(), bytes / events);
    let (user, name) = (seed::username(7), seed::file_name(7));
    let (day, month) = (first_time + DAY_MS, flotilla_api::human::date::display(first_time + 30 * DAY_MS));
    for (what, query) in [
        ("user and day", format!("?username={user}&from_time={first_time}&until_time={day}")),
        ("file name", format!("?name={name}")),
        ("name pattern", format!("?name=*{}", &name[1..])),
        ("everything, first page", "?newest_first=true".to_owned()),
        ("life of a file", format!("/file?username={user}&path=/outbox/{name}")),
        ("totals of a month", format!("/totals?until={month:.10}")),
    ] {
        let (rest, mut times, mut rows) = (lab.rest(1)?, Vec::new(), 0);
        for _ in 0..5 {
            let started = Instant::now();
            let (status, answer) = rest.get(&format!("/api/v2/events{query}")).await?;
            times.push(started.elapsed().as_secs_f64() * 1e3);
            ensure!(status == 200, "{what}: {answer}");
            rows = answer["events"].as_array().or(answer["totals"].as_array()).context("no rows")?.len();
        }
        println!("  {what}: {:.1} ms, {rows} rows", median(times));
    }
    lab.shell(&format!("ssh-keygen -yf demo.key >k.pub; flotilla user add {user} --key-file k.pub --no-password"))
        .await?;
    let (options, started) = (format!("--on arrival --user {user} --move-to /done --from 7d"), Instant::now());
    lab.shell(&format!("flotilla automation add trial {options} --dry-run")).await?;
    println!("  dry run over one user's year: {:.0} ms", started.elapsed().as_secs_f64() * 1e3);
    println!("  memory: {} MiB, {} MiB without events", memory(&[lab.pid(1)], "Rss")? >> 10, empty >> 10);
    Ok(())
}
