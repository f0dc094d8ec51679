//! Measures transfers of large and small files with OpenSSH's client, alternating between Flotilla and `sshd`.

use std::path::Path;
use std::time::Instant;

use anyhow::{Result, ensure};
use flotilla_jepsen::client::openssh_sftp;
use flotilla_jepsen::lab::{Lab, Sshd};
use serde_json::json;

use crate::{Size, median, print_comparison};

pub async fn large(lab: &Lab, sshd: &Sshd, size: &Size) -> Result<()> {
    let source = lab.folder().join("large.bin");
    std::fs::write(&source, vec![42u8; (size.large_mib << 20) as usize])?;
    let theirs = sshd.files.join("large.bin");
    let (mut up, mut up_peer, mut down, mut down_peer) = (vec![], vec![], vec![], vec![]);
    let put_peer = format!("put {} {}\n", source.display(), theirs.display());
    for _ in 0..size.rounds {
        up.push(timed(lab.sftp_port(1), "demo", lab, &format!("put {} large.bin\n", source.display())).await?);
        up_peer.push(timed(sshd.port, &sshd.user, lab, &put_peer).await?);
        down.push(timed(lab.sftp_port(1), "demo", lab, "get large.bin /dev/null\n").await?);
        down_peer.push(timed(sshd.port, &sshd.user, lab, &format!("get {} /dev/null\n", theirs.display())).await?);
    }
    print_comparison(&format!("{} MiB up", size.large_mib), up, up_peer);
    print_comparison(&format!("{} MiB down", size.large_mib), down, down_peer);
    std::fs::remove_file(&theirs)?;
    timed(lab.sftp_port(1), "demo", lab, "rm large.bin\n").await?;
    Ok(())
}

/// Transfers the file from [`large`] with the legacy SCP protocol.
pub async fn by_scp(lab: &Lab, sshd: &Sshd, size: &Size) -> Result<()> {
    let theirs = format!("n9:{}/large.bin", sshd.files.display());
    for (way, command) in [("up", "scp -O large.bin THERE"), ("down", "scp -O THERE /dev/null")] {
        let (mut ours, mut peer) = (vec![], vec![]);
        for _ in 0..size.rounds {
            ours.push(timed_script(lab, &command.replace("THERE", "n1:large.bin")).await?);
            peer.push(timed_script(lab, &command.replace("THERE", &theirs)).await?);
        }
        print_comparison(&format!("{} MiB {way} by SCP", size.large_mib), ours, peer);
    }
    std::fs::remove_file(sshd.files.join("large.bin"))?;
    lab.shell("sftp n1 'rm large.bin'").await.map(drop)
}

/// Times uploads of the file that [`large`] created, under a quota of exactly the file's size.
///
/// The three cases are a new file, a replacement, and the resumption of an upload that was interrupted early on another
/// node.
pub async fn again(lab: &Lab, size: &Size) -> Result<()> {
    const CUT: &str = "sftp n1 'rm large.bin'; soon counts 0 0
        (exec sftp -l 8000 -F ssh_config -b - n2 <<<'put large.bin') & soon staged 4000000; kill -9 $!";
    lab.shell(&format!("flotilla user update demo --home-dir $FILES/again --quota-size {}", size.large_mib << 20))
        .await?;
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

/// Uploads 1 KiB files as a user with a quota. The OpenSSH baseline has no quota.
pub async fn small(lab: &Lab, sshd: &Sshd, size: &Size) -> Result<()> {
    let (status, answer) = {
        let rest = lab.rest(1)?;
        let (_, mut demo) = rest.get("/api/v2/users/demo").await?;
        demo["quota_size"] = json!(4u64 << 30);
        demo["quota_files"] = json!(1_000_000);
        rest.put("/api/v2/users/demo", &demo).await?
    };
    ensure!(status == 200, "giving demo a quota: {answer}");
    let source = lab.folder().join("small");
    std::fs::create_dir_all(&source)?;
    for n in 0..size.small_files {
        std::fs::write(source.join(format!("f{n:04}")), vec![n as u8; 1024])?;
    }
    let (mut ours, mut peer) = (vec![], vec![]);
    for round in 0..size.rounds {
        ours.push(timed(lab.sftp_port(round % 3 + 1), "demo", lab, &put_all(&source, &format!("s{round}"))).await?);
        let folder = sshd.files.join(format!("s{round}"));
        peer.push(timed(sshd.port, &sshd.user, lab, &put_all(&source, &folder.display().to_string())).await?);
    }
    print_comparison(&format!("{} files of 1 KiB up, with a quota", size.small_files), ours, peer);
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
