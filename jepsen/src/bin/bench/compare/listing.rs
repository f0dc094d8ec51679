//! Measures a listing by OpenSSH's `sftp`, without its login, and checks that it has each name once.

use std::fs::File;

use anyhow::{Result, ensure};

use super::delay::Relays;
use super::server::Server;
use super::table::Sample;
use super::transfer::{connect, finish};
use crate::load::new_name;

pub async fn run(server: &Server, count: usize) -> Result<Sample> {
    let folder = new_name();
    let paths = Vec::from_iter((0..count).map(|number| format!("{folder}/invoice-{number:07}.xml")));
    std::fs::create_dir(server.home.join(&folder))?;
    for path in &paths {
        File::create(server.home.join(path))?;
    }

    let mut relays = Relays::default();
    let port = relays.for_client(server.setting, server.ports[0]).await?;
    let sftp = connect(server, port).await?;

    let mut printed = String::new();
    let list = async {
        printed = finish(sftp, format!("ls -1 {folder}\n")).await?;
        Ok(count as f64)
    };
    let sample = server.measure(list).await?;

    let listed = printed.lines().map(str::trim_end).filter(|line| line.ends_with(".xml"));
    ensure!(listed.eq(&paths), "the listing differs from the folder");
    std::fs::remove_dir_all(server.home.join(folder))?;
    Ok(sample)
}
