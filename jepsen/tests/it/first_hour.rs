//! Tests a newcomer's first steps: one node, another server's configuration, growth to three nodes, and the probe.

use flotilla_jepsen::client::{Sftp, Upload, pattern};
use flotilla_jepsen::fleet::Fleet;
use flotilla_jepsen::lab::Lab;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_moves_to_a_share_and_grows_to_three_with_its_user_and_file() {
    let mut fleet = Fleet::new(3).await.unwrap();
    fleet.init(1).await.unwrap().ok().unwrap();
    let written = std::fs::read_to_string(fleet.config(1)).unwrap();
    assert_eq!(written.lines().filter(|line| line.contains(" = ")).count(), 7, "only what was given: {written}");

    fleet.serve(1).await.unwrap();
    fleet.until_ready(1).await.unwrap();
    fleet.user(1, "partner").await.unwrap();
    let session = Sftp::login(fleet.sftp_port(1), "partner").await.unwrap().unwrap();
    assert!(matches!(session.upload("/order", 1_000, 1_000).await, Upload::Stored));
    session.leave().await;

    // The steps of docs/install-cluster.md: stop, copy the files to the share, and change the peer address.
    fleet.signal(1, rustix::process::Signal::TERM).unwrap();
    fleet.ended(1).await.unwrap();
    let local = fleet.folder().join("local");
    std::fs::rename(fleet.files(), &local).unwrap();
    assert!(std::process::Command::new("cp").arg("-a").arg(local).arg(fleet.files()).status().unwrap().success());
    let reachable = format!("127.0.0.2:{}", fleet.peer_port(1));
    std::fs::write(fleet.config(1), written.replace(&fleet.peer_address(1), &reachable)).unwrap();
    fleet.serve(1).await.unwrap();
    fleet.until_ready(1).await.unwrap();

    // A node logs its new address just after it has become ready. An earlier token would name the old address.
    let is_logged = async || Ok(fleet.view(1).await?.to_string().contains(&reachable));
    fleet.until("node 1 has its new address", is_logged).await.unwrap();

    for machine in [2, 3] {
        let token = fleet.token(1).await.unwrap();
        fleet.join(machine, &token).await.unwrap().ok().unwrap();
        fleet.serve(machine).await.unwrap();
    }
    fleet.until_voters(1, 3).await.unwrap();

    for machine in 1..=3 {
        fleet.until_ready(machine).await.unwrap();
        let session = Sftp::login(fleet.sftp_port(machine), "partner").await.unwrap().unwrap();
        assert_eq!(session.download("/order").await.unwrap(), pattern(0, 1_000), "broken promise P5");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_commands_that_a_translation_prints_bring_the_user_and_the_host_key() {
    let lab = Lab::start(1).await.unwrap();
    let ports = format!("SFTP={} ADMIN={} PEER={}\n", lab.sftp_port(2), lab.admin_port(2), lab.peer_port(2));
    lab.shell(&(ports + include_str!("first_hour/move_in.sh"))).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_probe_passes_on_a_sound_cluster_and_names_each_fault() {
    let mut lab = Lab::start(3).await.unwrap();

    // Node 3 gets a copy of the share, and a second listener that is meant for a balancer.
    lab.stop(3).await.unwrap();
    let script = r#"cp -a "$FILES" copy; mkdir -p node3/conf.d; cat >node3/conf.d/wrong.toml <<END
storage = [{ name = "files", path = "$PWD/copy" }]
sftp.trusted_proxies = ["127.0.0.1"]
sftp.listen = [{ address = "127.0.0.1:$((PORT + 2))" }, { address = "127.0.0.1:$((PORT + 3))", proxy_protocol = "required" }]
END
"#;
    lab.shell(script).await.unwrap();
    lab.restart(3).await.unwrap();
    lab.until_ready(std::time::Duration::from_secs(60)).await.unwrap();

    lab.shell(include_str!("first_hour/probe.sh")).await.unwrap();
}
