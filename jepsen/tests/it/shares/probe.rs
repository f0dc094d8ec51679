//! Tests that the probe finds a server which shows the names that its mount remembers.

use flotilla_jepsen::disk::share::Client;
use flotilla_jepsen::lab::{Lab, Sshd};

use super::{Share, remembering};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_probe_tells_stale_names_from_another_share() {
    let share = Share::new(vec![Client::default(), remembering(false)]);
    let mut plan = Lab::plan(2);
    for node in [1, 2] {
        plan = plan.configure(node, &format!("[[storage]]\nname = 'files'\npath = {:?}\n", share.path(node)));
    }
    let lab = plan.start().await.unwrap();

    // A node asks the share again for each file's name. OpenSSH believes the same mount.
    let _sshd = Sshd::start(&lab, &format!("internal-sftp -d {}/demo", share.path(2).display())).unwrap();
    let script = r#"
        for port in $PORT $((PORT + 1)) $((PORT + 8)); do ssh-keyscan -p $port 127.0.0.1; done >hosts
        probe() { flotilla probe --key-file demo.key --known-hosts hosts "demo@127.0.0.1:$PORT" "$@"; }
        probe "demo@127.0.0.1:$((PORT + 1))"
        refused 'likely cause: .*stale names' probe "$(id -un)@127.0.0.1:$((PORT + 8))"
    "#;
    lab.shell(script).await.unwrap();
}
