//! Scripted tests of promise P2: stored data never exceeds the quota, and exactly as many uploads succeed as fit.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use flotilla_jepsen::client::{Sftp, Upload};
use flotilla_jepsen::lab::Lab;
use flotilla_jepsen::workload::sampler::Account;
use futures::future::join_all;

const MIB: u64 = 1 << 20;

/// Returns how often each race runs. `make test-long` raises it.
fn runs() -> usize {
    std::env::var("FLOTILLA_ROUNDS").map_or(5, |rounds| rounds.parse().unwrap())
}

/// Uploads files of `sizes` at once, the n-th through node `nodes[n]`, each over a connection of its own.
async fn race(lab: &Lab, user: &str, sizes: &[u64], nodes: &[usize]) -> Vec<Upload> {
    let uploads = sizes.iter().zip(nodes).enumerate().map(|(n, (size, node))| async move {
        let sftp = match Sftp::login(lab.sftp_port(*node), user).await {
            Ok(Ok(sftp)) => sftp,
            other => panic!("login: {:?}\n{}", other.map(|login| login.err()), lab.log_tails()),
        };
        let outcome = sftp.upload(&format!("/f{n}"), *size, 32 * 1024).await;
        sftp.leave().await;
        outcome
    });
    join_all(uploads).await
}

/// Returns the names of the per-user folders in `.flotilla`, which hold unfinished uploads.
fn staging(lab: &Lab) -> BTreeSet<OsString> {
    let accounts = std::fs::read_dir(lab.files().join(".flotilla")).unwrap();
    accounts.map(|entry| entry.unwrap()).filter(|entry| entry.path().is_dir()).map(|entry| entry.file_name()).collect()
}

/// A background task that keeps measuring a user's files and unfinished uploads on the storage, to find the peak usage.
struct Watch {
    over: Arc<AtomicBool>,
    most: tokio::task::JoinHandle<PeakUsage>,
}

/// The highest usage seen on the storage, and the number of samples. For failure messages, `walks` holds the two file
/// listings of the sample with the most bytes.
#[derive(Default)]
struct PeakUsage {
    bytes: u64,
    files: u64,
    samples: u64,
    walks: String,
}

impl Watch {
    /// Starts measuring the user's usage. Call this before the user's first upload, because it takes any newly created
    /// folder of unfinished uploads to be this user's.
    fn begin(lab: &Lab, user: &str) -> Watch {
        let (files, root, before) = (lab.files(), lab.files().join(user), staging(lab));
        let over = Arc::new(AtomicBool::new(false));
        let stop = Arc::clone(&over);
        let most = tokio::task::spawn_blocking(move || {
            let mut seen = PeakUsage::default();
            while !stop.load(Ordering::Acquire) {
                let found = std::fs::read_dir(files.join(".flotilla")).unwrap().map(|entry| entry.unwrap());
                let new = found.filter(|entry| entry.path().is_dir() && !before.contains(&entry.file_name()));
                for folder in new {
                    let account = Account { root: root.clone(), staging: folder.path(), staged_grow: true };
                    let walks = [account.walk(), account.walk()];
                    let sample = Account::both(&walks[0], &walks[1], 0);
                    if sample.bytes > seen.bytes {
                        seen.walks = format!("{walks:?}");
                    }
                    seen.bytes = seen.bytes.max(sample.bytes);
                    seen.files = seen.files.max(sample.files);
                    seen.samples += 1;
                }
            }
            seen
        });
        Watch { over, most }
    }

    async fn end(self) -> PeakUsage {
        self.over.store(true, Ordering::Release);
        self.most.await.unwrap()
    }
}

/// Uploads files of `sizes` concurrently through `nodes`, and checks that exactly `expected` uploads are stored. The
/// other uploads must get an error status.
///
/// The stored data must never exceed `limit`, the quota as `(bytes, files)`. Returns how often the storage was measured
/// during the uploads.
async fn check(lab: &Lab, user: &str, sizes: &[u64], nodes: &[usize], expected: usize, limit: (u64, u64)) -> u64 {
    let watch = Watch::begin(lab, user);
    let outcomes = race(lab, user, sizes, nodes).await;
    let most = watch.end().await;
    let stored: Vec<usize> = (0..sizes.len()).filter(|n| matches!(outcomes[*n], Upload::Stored)).collect();
    let (bytes, files) = lab.stored(user).unwrap();
    let context = || format!("{user}: {outcomes:?}, stored {bytes} bytes in {files} files\n{}", lab.log_tails());
    assert!(!outcomes.iter().any(|outcome| matches!(outcome, Upload::Lost(_))), "{}", context());
    assert!((limit.0 == 0 || bytes <= limit.0) && (limit.1 == 0 || files <= limit.1), "over quota: {}", context());
    assert_eq!(stored.len(), expected, "{}", context());
    let within = (limit.0 == 0 || most.bytes <= limit.0) && (limit.1 == 0 || most.files <= limit.1);
    let lay = || format!("{} bytes or {} files lay there at one instant: {}", most.bytes, most.files, most.walks);
    assert!(within, "{} {}", lay(), context());
    for n in &stored {
        let length = std::fs::metadata(lab.files().join(user).join(format!("f{n}"))).map(|meta| meta.len());
        assert_eq!(length.ok(), Some(sizes[*n]), "told OK but not whole: f{n} {}", context());
    }
    assert_eq!(files as usize, stored.len(), "a refused upload left a file: {}", context());
    most.samples
}

async fn repeat(name: &str, sizes: &[u64], nodes: &[usize], expected: usize, limit: (u64, u64)) {
    let lab = Lab::start(3).await.unwrap();
    let mut looks = 0;
    for run in 0..runs() {
        let user = format!("{name}{run}");
        lab.user(&user, 0, limit.0, limit.1).await.unwrap();
        looks += check(&lab, &user, sizes, nodes, expected, limit).await;
    }
    assert!(looks > 0, "nobody ever looked");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_two_that_do_not_fit_together_exactly_one_succeeds() {
    let lab = Lab::start(3).await.unwrap();
    let mut looks = 0;
    for run in 0..runs() {
        for (name, size, nodes) in
            [("six", 6, [1, 2]), ("nine", 9, [2, 3]), ("samenode", 6, [1, 1]), ("sameninenode", 9, [3, 3])]
        {
            let user = format!("{name}{run}");
            lab.user(&user, 0, 10 * MIB, 0).await.unwrap();
            looks += check(&lab, &user, &[size * MIB, size * MIB], &nodes, 1, (10 * MIB, 0)).await;
        }
    }
    assert!(looks > 0, "nobody ever looked");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_24_uploads_of_one_mebibyte_exactly_ten_fit() {
    let nodes: Vec<usize> = (0..24).map(|n| n % 3 + 1).collect();
    repeat("many", &[MIB; 24], &nodes, 10, (10 * MIB, 0)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_two_files_that_do_not_fit_together_exactly_one_succeeds() {
    let lab = Lab::start(3).await.unwrap();
    // Two small uploads finish quickly, so some runs get no sample.
    let mut looks = 0;
    for run in 0..runs() {
        for (name, nodes) in [("twonodes", [1, 2]), ("others", [3, 1]), ("onenode", [2, 2])] {
            let user = format!("{name}{run}");
            lab.user(&user, 0, 0, 1).await.unwrap();
            looks += check(&lab, &user, &[1000, 1000], &nodes, 1, (0, 1)).await;
        }
    }
    assert!(looks > 0, "nobody ever looked");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_24_files_exactly_ten_fit_over_three_nodes_and_on_one() {
    let lab = Lab::start(3).await.unwrap();
    let spread: Vec<usize> = (0..24).map(|n| n % 3 + 1).collect();
    let mut looks = 0;
    for run in 0..runs() {
        let single = vec![run % 3 + 1; 24];
        // One node needs fewer runs to show it.
        for (name, nodes) in [("spread", &spread), ("single", &single)].into_iter().take(if run < 6 { 2 } else { 1 }) {
            let user = format!("{name}{run}");
            lab.user(&user, 0, 0, 10).await.unwrap();
            looks += check(&lab, &user, &[1000; 24], nodes, 10, (0, 10)).await;
        }
    }
    assert!(looks > 0, "nobody ever looked");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_commands_do_not_depend_on_the_number_of_writes() {
    let lab = Lab::start(3).await.unwrap();
    let mebibytes: u64 = std::env::var("FLOTILLA_UPLOAD_MIB").map_or(128, |size| size.parse().unwrap());
    let mut commands = Vec::new();
    for (user, chunk) in [("small", 32 * 1024), ("large", 256 * 1024 - 4096)] {
        lab.user(user, 0, 4096 * MIB, 0).await.unwrap();
        let (began, (before, notes_before)) = (Instant::now(), quota_commands(&lab).await);
        let sftp = Sftp::login(lab.sftp_port(2), user).await.unwrap().expect("login");
        let outcome = sftp.upload("/big", mebibytes * MIB, chunk).await;
        assert!(matches!(outcome, Upload::Stored), "{outcome:?}\n{}", lab.log_tails());
        sftp.leave().await;
        lab.sessions_left(0).await.unwrap();
        let (after, notes_after) = quota_commands(&lab).await;
        commands.push(after - before);
        // Resume notes follow the clock: a begin, an end, up to nine at doubling intervals, and then one in 16 s.
        let (notes, seconds) = (notes_after - notes_before, began.elapsed().as_secs_f64());
        assert!(notes <= 11.0 + seconds / 16.0, "{notes} resume notes in {seconds} s");
        std::fs::remove_file(lab.files().join(user).join("big")).unwrap();
    }
    eprintln!("quota commands of a {mebibytes} MiB upload: {} at 32 KiB, {} at 252 KiB", commands[0], commands[1]);
    assert!(commands.iter().all(|count| *count > 0.0 && *count <= 40.0), "{commands:?}");
    // The first upload takes eight times as many writes. Only the amount of quota requested ahead differs.
    assert!((commands[0] - commands[1]).abs() <= 10.0, "{commands:?}");
}

/// Counts the quota commands of all nodes so far: those that are not an upload's resume notes, and those that are.
async fn quota_commands(lab: &Lab) -> (f64, f64) {
    let (mut all, mut notes) = (0.0, 0.0);
    for node in 1..=3 {
        let rest = lab.rest(node).unwrap();
        all += rest.metric("flotilla_quota_commands_total", "").await.unwrap();
        notes += rest.metric("flotilla_quota_commands_total", "\"upload\"").await.unwrap();
    }
    (all - notes, notes)
}
