//! Creates and checks the files of transfers. Also measures SCP, and uploads at a full quota.

use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::time::Instant;

use anyhow::{Result, ensure};
use flotilla_jepsen::client::openssh_sftp;
use flotilla_jepsen::lab::{Lab, Sshd};
use flotilla_jepsen::launch::run;
use tempfile::TempDir;
use tokio::process::Command;

use crate::{Size, median};

/// Creates a folder in `parent` with `count` files, which are named by their numbers from 0.
pub fn random_files(parent: &Path, count: usize, bytes: u64) -> Result<TempDir> {
    let folder = tempfile::tempdir_in(parent)?;
    for number in 0..count {
        let mut random = File::open("/dev/urandom")?.take(bytes);
        std::io::copy(&mut random, &mut File::create(folder.path().join(number.to_string()))?)?;
    }
    Ok(folder)
}

pub async fn ensure_same(source: &Path, copy: &Path) -> Result<()> {
    run(Command::new("diff").args(["--recursive", "--brief"]).args([source, copy])).await?.ok().map(drop)
}

/// Transfers a large file with the legacy SCP protocol, alternating between Flotilla and `sshd`.
pub async fn by_scp(lab: &Lab, sshd: &Sshd, size: &Size) -> Result<()> {
    std::fs::write(lab.folder().join("large.bin"), vec![42u8; (size.large_mib << 20) as usize])?;
    let theirs = format!("n9:{}/large.bin", sshd.files.display());
    for (way, command) in [("up", "scp -O large.bin THERE"), ("down", "scp -O THERE /dev/null")] {
        let (mut ours, mut peer) = (vec![], vec![]);
        for _ in 0..size.rounds {
            ours.push(timed_script(lab, &command.replace("THERE", "n1:large.bin")).await?);
            peer.push(timed_script(lab, &command.replace("THERE", &theirs)).await?);
        }
        let (mib, ours, peer) = (size.large_mib, median(ours), median(peer));
        println!("{mib} MiB {way} by SCP: {ours:.2} s, OpenSSH {peer:.2} s, ratio {:.2}", peer / ours);
    }
    std::fs::remove_file(sshd.files.join("large.bin"))?;
    lab.shell("sftp n1 'rm large.bin'").await.map(drop)
}

/// Times uploads of the file that [`by_scp`] created, under a quota of exactly the file's size.
///
/// The three cases are a new file, a replacement, and the resumption of an upload that was interrupted early on another
/// node.
pub async fn again(lab: &Lab, size: &Size) -> Result<()> {
    const CUT: &str = "sftp n1 'rm large.bin'; soon counts 0 0
        (exec sftp -l 8000 -F ssh_config -b - n2 <<<'put large.bin') & soon staged 4000000; kill -9 $!";
    let update = "flotilla user update demo --home-dir $FILES/again --upload-mode resumable --quota-size";
    lab.shell(&format!("{update} {}", size.large_mib << 20)).await?;
    let (mut new, mut replaced, mut resumed) = (vec![], vec![], vec![]);
    for _ in 0..size.rounds {
        new.push(timed_script(lab, "sftp n1 'put large.bin'").await?);
        replaced.push(timed_script(lab, "sftp n1 'put large.bin'").await?);
        lab.shell(CUT).await?;
        resumed.push(timed_script(lab, "sftp n1 'reput large.bin'").await?);
        lab.shell("sftp n1 'rm large.bin'").await?;
    }
    let [new, replaced, resumed] = [new, replaced, resumed].map(median);
    println!(
        "{} MiB at a full quota: new {new:.2} s, replaced {replaced:.2} s, resumed {resumed:.2} s",
        size.large_mib
    );
    Ok(())
}

pub fn put_all(source: &Path, target: &str) -> String {
    format!("mkdir {target}\nput {}/* {target}/\n", source.display())
}

/// Runs an `sftp` batch with the demo key, and returns its duration in seconds.
pub async fn timed(port: u16, user: &str, lab: &Lab, batch: &str) -> Result<f64> {
    let started = Instant::now();
    let (ok, _, errors) = openssh_sftp(port, user, &lab.folder().join("demo.key"), batch).await?;
    ensure!(ok, "{errors}");
    Ok(started.elapsed().as_secs_f64())
}

async fn timed_script(lab: &Lab, script: &str) -> Result<f64> {
    let started = Instant::now();
    lab.shell(script).await.map(|_| started.elapsed().as_secs_f64())
}
