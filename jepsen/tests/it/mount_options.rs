//! Tests what operators see of a mount that lacks an option. The kernel may have no NFS, so a file covers the node's
//! table of mounts.

use std::time::Duration;

use flotilla_jepsen::lab::Lab;

const SOON: Duration = Duration::from_secs(60);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_mount_option_is_refused_until_it_is_accepted_and_shows_until_it_is_mended() {
    let mut lab = Lab::start(3).await.unwrap();
    let table = lab.folder().join("mountinfo");
    let cover = r#"sed 's/ - .*/ - nfs4 nas:files rw,hard/' /proc/$$/mountinfo >"$0" &&
        mount --bind "$0" /proc/$$/mountinfo && exec "$@""#;
    lab.stop(3).await.unwrap();

    let check =
        format!("unshare --mount sh -c \"$COVER\" {table:?} \"$PROGRAM\" config check --config node3/flotilla.toml");
    let script =
        format!("COVER=$(cat <<'END'\n{cover}\nEND\n); refused 'lookupcache=none.*accept_missing_options' {check}");
    lab.shell(&script).await.unwrap();

    let storage = format!("name = 'files'\npath = {:?}\naccept_missing_options = ['lookupcache=none']", lab.files());
    std::fs::create_dir_all(lab.folder().join("node3/conf.d")).unwrap();
    std::fs::write(lab.folder().join("node3/conf.d/storage.toml"), format!("[[storage]]\n{storage}")).unwrap();
    lab.restart_under(3, &["unshare", "--mount", "sh", "-c", cover, table.to_str().unwrap()]).await.unwrap();
    lab.until_ready(SOON).await.unwrap();

    let is_shown = async |times: usize| {
        let (_, status) = lab.cli(1, &["cluster", "status"]).await?;
        let notes = status.matches("without lookupcache=none: an upload can land in a folder that another node");
        let (_, metrics) = lab.rest(3)?.get("/metrics").await?;
        let gauge = metrics.as_str().unwrap().lines().find(|line| line.starts_with("flotilla_mount_option_missing{"));
        Ok(notes.count() == times && gauge.is_some_and(|line| line.ends_with(&format!(" {times}"))))
    };
    lab.until(SOON, "the option is missed", async || is_shown(1).await).await.unwrap();

    let mended = std::fs::read_to_string(&table).unwrap().replace("rw,hard", "rw,hard,lookupcache=none");
    std::fs::write(&table, mended).unwrap();
    lab.until(SOON, "the option is found", async || is_shown(0).await).await.unwrap();
}
