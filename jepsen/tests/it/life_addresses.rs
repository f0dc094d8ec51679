//! Runs the procedure of `docs/cluster.md` for a cluster whose addresses all change at once.

use flotilla_jepsen::fleet::Fleet;
use rustix::process::Signal;

const MANUAL: &str = include_str!("../../../docs/cluster.md");

/// Returns the manual's file of routes, with these addresses in place of its examples.
fn routes(addresses: &[String]) -> String {
    let section = MANUAL.split_once("## Change all addresses at once").unwrap().1;
    let example = section.split_once("```toml").unwrap().1.split_once("```").unwrap().0;
    (1..).zip(addresses).fold(example.to_owned(), |text, (n, new)| text.replace(&format!("10.1.0.{n}:8082"), new))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_finds_itself_at_new_addresses_and_then_needs_no_routes() {
    let mut fleet = Fleet::cluster(3).await.unwrap();
    let addresses = [4, 5, 6].map(|unused| fleet.peer_address(unused));
    let files = [1, 2, 3].map(|machine| fleet.config(machine).with_file_name("conf.d/routes.toml"));
    for machine in 1..=3 {
        fleet.kill(machine).await.unwrap();
        let config = std::fs::read_to_string(fleet.config(machine)).unwrap();
        let moved = config.replace(&fleet.peer_address(machine), &addresses[machine - 1]);
        std::fs::write(fleet.config(machine), moved).unwrap();
        std::fs::create_dir(files[machine - 1].parent().unwrap()).unwrap();
        std::fs::write(&files[machine - 1], routes(&addresses)).unwrap();
    }
    for machine in 2..=3 {
        fleet.serve(machine).await.unwrap();
    }
    let config = fleet.config(1);
    let recover = ["cluster", "recover", "--others-are-lost", "--config", config.to_str().unwrap()];
    let text = fleet.run(&recover).await.unwrap().refused().unwrap();
    assert!(text.contains("are a quorum"), "broken promise P8: a recovery looks for the others by the routes: {text}");
    fleet.serve(1).await.unwrap();
    let are_known = async || {
        let status = fleet.admin(1, &["cluster", "status"]).await?.stdout;
        Ok(addresses.iter().all(|address| status.contains(address)))
    };
    fleet.until("the status shows the new addresses", are_known).await.unwrap();

    for machine in 1..=3 {
        std::fs::remove_file(&files[machine - 1]).unwrap();
        fleet.signal(machine, Signal::TERM).unwrap();
        fleet.ended(machine).await.unwrap();
        fleet.serve(machine).await.unwrap();
        fleet.until_ready(machine).await.unwrap();
    }
    fleet.user(1, "moved").await.unwrap();
}
