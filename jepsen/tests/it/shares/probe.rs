//! Tests that the probe finds a mount which remembers missing names.

use flotilla_jepsen::disk::share::Client;
use flotilla_jepsen::lab::Lab;

use super::{Share, remembering};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_probe_tells_stale_names_from_another_share() {
    let share = Share::new(vec![Client::default(), remembering(false)]);
    let mut plan = Lab::plan(2);
    for node in [1, 2] {
        plan = plan.configure(node, &format!("[[storage]]\nname = 'files'\npath = {:?}\n", share.path(node)));
    }
    let lab = plan.start().await.unwrap();

    let script = r#"
        for port in $PORT $((PORT + 1)); do ssh-keyscan -p $port 127.0.0.1; done >hosts
        refused 'likely cause: .*stale names' \
          flotilla probe --key-file demo.key --known-hosts hosts demo@127.0.0.1:{$PORT,$((PORT + 1))}
    "#;
    lab.shell(script).await.unwrap();
}
